package agent

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/journal"
	"github.com/replicante-io/playbooks/internal/agent/mask"
)

// Anybody who may read a run sees its digests, and could use them to verify a guessed password. So no digest depends on the value of
// a secret, on the arguments of a step, or on a data file, which may hold a password.

const (
	digestDigits = 12
	// maxScript is the size limit for scripts. A script is reread for each digest, and its secrets are masked before hashing. A file
	// larger than maxProgram gets no digest.
	maxScript  = 1 << 20
	maxProgram = 1 << 30
	// maxWords limits how many words of a command line are checked as possible file paths.
	maxWords = 64
	// maxBinaries limits the size of the hash cache. A file is cached only after it has been unchanged for settleTime, because two
	// writes in quick succession may get the same timestamp.
	maxBinaries = 1024
	settleTime  = 2 * time.Second
)

var (
	interpreter = regexp.MustCompile(`^((a|ba|da|k|z)?sh|(python|perl|ruby|php|lua)[0-9.]*|node)$`)
	shortFlag   = regexp.MustCompile(`^-[A-Za-z]+$`)
	pathInWord  = regexp.MustCompile(`[^\s=;&|()'"]*/[^\s;&|()'"]*`)
	scriptName  = regexp.MustCompile(`\.(sh|bash|py|pl|rb|js|lua|jar)$`)
)

// digest computes the digest of an action from the current contents of its files. It returns the zero value for a test action or an
// unknown kind.
func (a *Agent) digest(setup *Setup, kind string) wire.Digest {
	builtin, isBuiltin := a.cfg.Builtins[kind]
	name, external := strings.CutPrefix(kind, wire.KindExternalPrefix)
	command, configured := setup.Actions[name]
	if !isBuiltin && (!external || !configured) {
		return wire.Digest{}
	}
	hide := newMask(readSecrets(setup.Secrets), readSecrets(a.cfg.Passwords))
	if !isBuiltin {
		return command.digest(hide)
	}
	actions, programs := []string{kind}, []string{a.cfg.Version.Number}
	var shapes, files []string
	for _, name := range builtin.Commands {
		var part wire.Digest
		if command, configured := setup.Actions[name]; configured {
			part = command.digest(hide)
		}
		actions, programs = append(actions, part.Action), append(programs, part.Program)
		shapes, files = append(shapes, part.Shape), append(files, part.Files)
	}
	digest := wire.Digest{Action: sumOf(actions), Program: sumOf(programs), Shape: sumOf(shapes)}
	// If there are no file hashes, leave Files empty, as agents do that do not report it.
	if strings.Join(files, "") != "" {
		digest.Files = sumOf(files)
	}
	return digest
}

func (c Command) digest(hide mask.Mask) wire.Digest {
	definition := []string{c.User, c.Effect, c.Timeout.String()}
	if c.Daemon {
		definition = append(definition, "\x00daemon")
	}
	if c.ReadOnly {
		definition = append(definition, "\x00read only")
	}
	for _, name := range slices.Sorted(maps.Keys(c.Args)) {
		definition = append(definition, "\x00"+name, hide.Text(c.Args[name].Pattern), hide.Text(strings.Join(c.Args[name].Choices, "\x00")))
	}
	shape := slices.Clone(definition)
	for _, word := range c.Command {
		shape = append(shape, pathInWord.ReplaceAllString(hide.Text(word), "/"))
		if dir := filepath.Dir(word); c.Check != nil && filepath.Base(dir) == "actions.d" { // ignore the folder's path, which may differ between agents
			word = filepath.Base(word)
		}
		definition = append(definition, hide.Text(word))
	}
	var sums, names []string
	for _, path := range programFiles(c.Command) {
		sums = append(sums, fileSum(path, hide))
		names = append(names, hide.Text(filepath.Base(path)))
	}
	digest := wire.Digest{Action: sumOf(definition), Shape: sumOf(shape), Files: sumOf(names)}
	if len(sums) == 1 { // use a single file's hash directly, so that it matches the output of sha256sum
		digest.Program = sums[0]
	} else if len(sums) > 1 && !slices.Contains(sums, "") {
		digest.Program = sumOf(sums)
	}
	return digest
}

// programFiles returns the files that a command runs: its program, and the scripts and binaries among its arguments. The interpreter of a script is
// left out, so "sh script" has the same digest as a script that begins with "#!/bin/sh".
func programFiles(command []string) []string {
	program, err := exec.LookPath(command[0])
	if err != nil {
		return nil
	}
	var files []string
	tried, interpreted := 0, false
	for i, argument := range command {
		words := []string{argument}
		if interpreted && strings.HasPrefix(command[i-1], "-") && strings.HasSuffix(command[i-1], "c") { // the command has the form sh -c '/path/script argument'
			words, interpreted = strings.FieldsFunc(argument, func(r rune) bool { return strings.ContainsRune(" \t\n;&|()'\"", r) }), false
		}
		for _, word := range words {
			tried++
			if i > 0 && tried <= maxWords && isCode(word, interpreted) {
				files = append(files, word)
			}
		}
		interpreted = interpreter.MatchString(filepath.Base(argument)) || interpreted && shortFlag.MatchString(argument)
	}
	if len(files) > 0 && interpreter.MatchString(filepath.Base(program)) {
		return files
	}
	return append([]string{program}, files...)
}

// isCode reports whether a word names a script or a binary. The argument "interpreted" is true if the word is passed to an
// interpreter such as sh.
func isCode(word string, interpreted bool) bool {
	file, _ := openRegular(word)
	if file == nil {
		return false
	}
	defer file.Close()
	head := readHead(file)
	return interpreted || scriptName.MatchString(word) || bytes.HasPrefix(head, []byte("#!")) || bytes.HasPrefix(head, []byte("\x7fELF"))
}

// openRegular opens a readable regular file, and returns nil for any other path. It never opens a device or blocks on a pipe.
func openRegular(path string) (*os.File, os.FileInfo) {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return nil, nil
	}
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, nil
	}
	info, err := file.Stat()
	if err != nil {
		_ = file.Close()
		return nil, nil
	}
	return file, info
}

// readHead returns the first 256 bytes of a program. Linux reads the same amount to find the interpreter.
func readHead(file *os.File) []byte {
	head := make([]byte, 256)
	n, _ := file.ReadAt(head, 0)
	return head[:n]
}

// fileVersion identifies one version of a file. It changes with every write, even if the size and the modification time are
// preserved.
type fileVersion struct {
	device, inode uint64
	size          int64
	changed       syscall.Timespec
}

// binaries caches the hashes of binaries and large files. All agents in the process share the cache.
var binaries = struct {
	sync.Mutex
	sums map[fileVersion]string
}{sums: map[fileVersion]string{}}

// fileSum returns the digest of a file's content, or "" if the file cannot be read.
func fileSum(path string, hide mask.Mask) string {
	file, info := openRegular(path)
	if file == nil {
		return ""
	}
	defer file.Close()
	if info.Size() > maxScript || bytes.IndexByte(readHead(file), 0) >= 0 {
		return binarySum(file, info)
	}
	text, err := io.ReadAll(io.LimitReader(file, maxScript))
	if err != nil {
		return ""
	}
	return sum([]byte(hide.Text(string(text))))
}

func binarySum(file *os.File, info os.FileInfo) string {
	status := info.Sys().(*syscall.Stat_t) // this assertion holds on every Unix
	version := fileVersion{status.Dev, status.Ino, info.Size(), status.Ctim}
	settled := time.Since(time.Unix(status.Ctim.Unix())).Abs() > settleTime
	binaries.Lock()
	found, known := binaries.sums[version]
	binaries.Unlock()
	if known || info.Size() > maxProgram {
		return found
	}
	hash := sha256.New()
	if _, err := io.CopyN(hash, file, info.Size()); err != nil {
		return ""
	}
	found = hex.EncodeToString(hash.Sum(nil))[:digestDigits]
	binaries.Lock()
	defer binaries.Unlock()
	if len(binaries.sums) >= maxBinaries {
		clear(binaries.sums)
	}
	if settled {
		binaries.sums[version] = found
	}
	return found
}

func sumOf(texts []string) string {
	encoded, _ := json.Marshal(texts) // strings always encode
	return sum(encoded)
}

func sum(content []byte) string {
	hash := sha256.Sum256(content)
	return hex.EncodeToString(hash[:])[:digestDigits]
}

// recordDigest adds the digest to an action that is about to run. A command's digest is written to the journal later,
// together with its process ID.
func (a *Agent) recordDigest(t *task) {
	digest := a.digest(t.setup, t.kind)
	if digest == (wire.Digest{}) {
		return
	}
	_, builtin := a.cfg.Builtins[t.kind]
	if err := a.update(t, builtin, func(e *journal.Entry) { e.Action.State.Digest = digest }); err != nil {
		a.log.Warn("digest of an action cannot be recorded", "action", t.id, "error", err)
	}
}
