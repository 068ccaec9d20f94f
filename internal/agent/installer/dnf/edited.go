package dnf

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/installer"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/atomicfile"
)

// saveEdited copies the edited files in /etc that an installation would overwrite. rpm itself keeps a file only if its package marks it as
// configuration, and OpenSearch's package does not mark the files of its plugins.
func (d *Dnf) saveEdited(ctx context.Context, changes []installer.Change) error {
	const config, ghost = 1, 64 // of %{FILEFLAGS}
	args := []string{"--query", "--queryformat", "[%{=NAME}-%{=VERSION}-%{=RELEASE} %{FILEFLAGS} %{FILEMTIMES} %{FILESIZES} %{FILENAMES}\n]", "--"}
	options := len(args)
	for _, change := range changes {
		if change.From != "" {
			args = append(args, change.Package)
		}
	}
	if len(args) == options {
		return nil
	}
	lines, err := d.Query(ctx, "rpm", args...)
	if err != nil {
		return err
	}
	var saved []string
	dir := filepath.Join(d.Dir, "edited")
	for _, line := range lines {
		fields := strings.SplitN(line, " ", 5)
		if len(fields) < 5 || !strings.Contains(fields[4], "/etc/") {
			continue
		}
		flags, _ := strconv.Atoi(fields[1])
		path := fields[4]
		info, err := os.Lstat(path)
		if flags&(config|ghost) != 0 || err != nil || !info.Mode().IsRegular() || fmt.Sprint(info.ModTime().Unix(), info.Size()) == fields[2]+" "+fields[3] {
			continue
		}
		if err := keepCopy(path, filepath.Join(dir, fields[0], path)); err != nil {
			return fmt.Errorf("keep a copy of %s, which rpm would overwrite: %w", path, err)
		}
		saved = append(saved, path)
	}
	if len(saved) > 0 {
		d.Action.WarnOf(reason.Errorf("rpm overwrites these edited files, because their package does not mark them as configuration: %s", machine.Some(saved)).
			Advise("take your edits from the copies in %s", dir))
	}
	return nil
}

func keepCopy(from, to string) error {
	content, err := os.ReadFile(from)
	if err == nil {
		err = os.MkdirAll(filepath.Dir(to), 0o700)
	}
	if err != nil {
		return err
	}
	return atomicfile.Write(to, content, 0o600)
}
