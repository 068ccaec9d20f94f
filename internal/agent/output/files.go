package output

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/google/uuid"
	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/mask"
	"github.com/replicante-io/playbooks/internal/jsonkeys"
)

// filesPrefix is the name prefix of the temporary directories that hold the files of actions.
const filesPrefix = "replicante-action-"

// Files holds the standard streams and the payload file of one command. The streams are files rather than pipes, so that a command
// that outlives the agent does not die of a broken pipe. They are in memory, so secrets never reach the disk and a full disk cannot
// fail a write.
type Files struct {
	dir            string
	PayloadPath    string // the path in $REPLICANTE_OUTPUT
	Stdin          *os.File
	Stdout, Stderr *Log
}

// CreateFiles creates the files of an action's command. The payload file is world-writable, because the command may switch to any
// user. Other users cannot find the file: its name is random, and its directory cannot be listed.
func CreateFiles(dataDir string, action wire.Action) (f *Files, err error) {
	input, err := json.Marshal(action)
	if err != nil {
		return nil, fmt.Errorf("encode the action: %w", err)
	}
	// Prefer the system's temporary directory, because other users cannot enter the data directory, and perhaps not its parents.
	dir, err := os.MkdirTemp("", filesPrefix+action.ID+"-")
	if err != nil && dataDir != "" {
		dir, err = os.MkdirTemp(dataDir, filesPrefix+action.ID+"-")
	}
	if err != nil {
		return nil, err
	}
	created := &Files{dir: dir, PayloadPath: filepath.Join(dir, uuid.NewString()+".json")}
	f = created
	defer func() {
		if err != nil {
			created.Close() // the named result f is already nil here
		}
	}()
	if f.Stdin, err = memoryFile("stdin", input); err != nil {
		return nil, err
	}
	if f.Stdout, err = newLog(wire.Stdout); err != nil {
		return nil, err
	}
	if f.Stderr, err = newLog(wire.Stderr); err != nil {
		return nil, err
	}
	if err := os.WriteFile(f.PayloadPath, nil, 0o600); err != nil {
		return nil, err
	}
	return f, errors.Join(os.Chmod(f.PayloadPath, 0o666), os.Chmod(dir, 0o711))
}

// memoryFile creates an in-memory file, because a command's input and output may contain secrets. The command can reopen the file,
// for example as /dev/stderr, even after it has switched to another user.
func memoryFile(name string, content []byte) (*os.File, error) {
	fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC|unix.MFD_NOEXEC_SEAL)
	if errors.Is(err, unix.EINVAL) { // Linux before 6.3 does not support MFD_NOEXEC_SEAL
		fd, err = unix.MemfdCreate(name, unix.MFD_CLOEXEC)
	}
	if err != nil {
		return nil, fmt.Errorf("create a file in memory: %w", err)
	}
	file := os.NewFile(uintptr(fd), name)
	if _, err = file.Write(content); err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// Close closes and removes the files.
func (f *Files) Close() {
	if f.Stdin != nil {
		_ = f.Stdin.Close()
	}
	for _, log := range []*Log{f.Stdout, f.Stderr} {
		if log != nil {
			_ = log.File.Close()
		}
	}
	_ = os.RemoveAll(f.dir)
}

// RemoveFiles removes an action's files that are left over from before the agent restarted.
func RemoveFiles(dataDir, id string) {
	for _, dir := range []string{os.TempDir(), dataDir} {
		left, _ := filepath.Glob(filepath.Join(dir, filesPrefix+id+"-*"))
		for _, path := range left {
			_ = os.RemoveAll(path)
		}
	}
}

// ReadPayload reads the JSON object that a command wrote. It returns nil if the command wrote nothing.
func (f *Files) ReadPayload(hide mask.Mask) (json.RawMessage, error) {
	const name = "$REPLICANTE_OUTPUT"
	// The command may have replaced the file, so do not block on a pipe or follow a symlink.
	file, err := os.OpenFile(f.PayloadPath, os.O_RDONLY|syscall.O_NONBLOCK|syscall.O_NOFOLLOW, 0)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%s cannot be read: %w", name, err)
	}
	defer file.Close()
	if info, err := file.Stat(); err != nil || !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", name)
	}
	raw, err := io.ReadAll(io.LimitReader(file, wire.MaxPayload+1))
	if err != nil {
		return nil, fmt.Errorf("%s cannot be read: %w", name, err)
	}
	if len(raw) > wire.MaxPayload {
		return nil, fmt.Errorf("%s contains more than %d bytes", name, wire.MaxPayload)
	}
	raw = bytes.TrimSpace(raw)
	if len(raw) == 0 {
		return nil, nil
	}
	var object map[string]json.RawMessage
	if err := json.Unmarshal(raw, &object); err != nil || object == nil {
		return nil, fmt.Errorf("%s does not contain a JSON object", name)
	}
	raw = hide.Payload(raw) // mask first, because the errors below quote the payload
	if len(raw) > wire.MaxPayload {
		return nil, fmt.Errorf("%s contains more than %d bytes with %s substituted for secrets", name, wire.MaxPayload, mask.Placeholder)
	}
	if err := wire.CheckJSON(raw); err != nil {
		return nil, fmt.Errorf("%s contains a JSON object that cannot be stored: %w", name, err)
	}
	if err := jsonkeys.Check(raw); err != nil {
		return nil, fmt.Errorf("%s contains a JSON object that is not valid: %w", name, err)
	}
	return raw, nil
}
