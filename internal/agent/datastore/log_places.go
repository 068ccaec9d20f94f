package datastore

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
)

// logPlaces says where a process logs, and as whom its files are read. Treat it as immutable.
type logPlaces struct {
	User *machine.User `json:"user,omitempty"` // nil if no agent has seen the process
	// Files begins with the most important file. A path with * stands for the newest file that matches.
	Files []string `json:"files,omitempty"`
	// Ref is the supervisor that keeps what the process prints.
	supervisor.Ref
}

func isPattern(path string) bool { return strings.Contains(path, "*") }

// lastingFile returns the main log, or "" if there is none or its name changes.
func (p logPlaces) lastingFile() string {
	if len(p.Files) == 0 || isPattern(p.Files[0]) {
		return ""
	}
	return p.Files[0]
}

// findLogs returns where the server or its companion logs. The result is zero if the agent does not see that process.
func (s *server) findLogs(ctx context.Context, pid int) (places logPlaces) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	p, err := needs.Find(ctx, s.config.Host, nil, pid)
	if err != nil {
		return places
	}
	places.User = &p.View.User
	if p.Definition != nil {
		places.Ref = p.Definition.By.Ref()
	}
	own := s.openLog(pid)
	_ = s.with(func(d driver.Driver) error {
		if finder, finds := d.(driver.LogFinder); finds {
			own = finder.LogFile(ctx, p)
		}
		return nil
	})
	// The agent cannot read a path inside a container once the process has ended.
	inside, _ := p.View.Stat(filepath.Dir(own))
	outside, _ := p.View.Outside().Stat(filepath.Dir(own))
	if own != "" && os.SameFile(inside, outside) {
		places.Files = []string{own}
	}
	if stderr := machine.Stderr(pid); stderr != "" && stderr != own {
		places.Files = append(places.Files, stderr)
	}
	return places
}

// openLog returns the log among the files that a process writes, or "". Special logs, such as that of slow queries, have longer names.
func (s *server) openLog(pid int) (path string) {
	if s.kind.LogName == nil {
		return ""
	}
	const maxFiles = 500 // a server opens its log before its data
	files, _ := machine.OpenFiles(pid, maxFiles)
	for _, file := range files {
		name := filepath.Base(file.Path)
		if file.Writes && !file.Deleted && s.kind.LogName.MatchString(name) && name != "gc.log" && (path == "" || len(name) < len(filepath.Base(path))) {
			path = file.Path
		}
	}
	return path
}

// view returns the rights with which a log is read: those of the process's user.
func (p logPlaces) view(path string) machine.View {
	if p.User != nil {
		return machine.View{}.Outside().As(*p.User)
	}
	return machine.View{}.Outside().As(ownerOfPath(path))
}

// ownerOfPath stands in for the user of a server that no agent has seen. It returns the first user besides root who could make the path
// lead to another file. That is root only if there is no such user.
func ownerOfPath(path string) machine.User {
	const nobody = 65534
	resolved, _ := filepath.EvalSymlinks(filepath.Dir(path)) // after an error, the file cannot be read anyway
	var steps []string
	for _, step := range []string{resolved, path} {
		for ; filepath.IsAbs(step) && step != "/"; step = filepath.Dir(step) {
			steps = append(steps, step)
		}
	}
	user := machine.User{}
	for _, step := range slices.Backward(steps) {
		info, err := os.Lstat(step)
		if err != nil {
			return machine.User{UID: nobody, GID: nobody}
		}
		if owner := info.Sys().(*syscall.Stat_t); owner.Uid != 0 {
			user = machine.User{UID: int(owner.Uid), GID: nobody}
			user.Groups = user.ListedGroups()
			return user
		}
		if mode := info.Mode(); mode.IsDir() && mode&0o022 != 0 && mode&fs.ModeSticky == 0 || step == path && mode&fs.ModeSymlink != 0 {
			user = machine.User{UID: nobody, GID: nobody}
		}
	}
	return user
}

// newest returns the file that a pattern stands for, or "".
func (p logPlaces) newest(pattern string) (path string) {
	view := p.view(pattern)
	var latest fs.FileInfo
	for _, match := range view.Glob(pattern) {
		if info, err := view.Stat(match); err == nil && (latest == nil || info.ModTime().After(latest.ModTime())) {
			path, latest = match, info
		}
	}
	return path
}
