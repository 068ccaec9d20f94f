package pg

import (
	"cmp"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/replicante-io/playbooks/internal/agent/machine"
)

var includeLine = regexp.MustCompile(`(?im)^[ \t]*include(_dir|_if_exists)?[ \t=]+(?:'([^'\n]+)'|"([^"\n]+)"|([^\s#'"]+))`)

// files returns the paths and patterns for driver.Prediction.Files. The server's views name only files that have a setting or a rule.
// So files() looks for includes itself, to find empty files and folders too.
func (s *Server) files() (found []string) {
	const maxFiles = 200
	add := func(dir, path string) {
		if path != "" && !filepath.IsAbs(path) {
			path = filepath.Join(dir, path)
		}
		if filepath.IsAbs(path) && len(found) < maxFiles && !slices.Contains(found, path) {
			found = append(found, path)
		}
	}
	data := s.Running("data_directory")
	for _, path := range []string{s.Running("config_file"), s.Running("hba_file"), "postgresql.auto.conf"} {
		add(data, path)
	}
	for _, l := range s.lines {
		add(data, l.File)
	}
	for i := 0; i < len(found) && s.view != nil; i++ { // the list grows
		for _, path := range s.view.Glob(found[i]) {
			add(data, path)
		}
		text, _, _ := s.view.ReadFile(found[i]) // the server validates its own files, so the agent need not be able to read them
		for _, include := range includeLine.FindAllStringSubmatch(string(text), maxFiles) {
			path := cmp.Or(include[2:]...)
			if strings.EqualFold(include[1], "_dir") {
				path = filepath.Join(path, "*.conf")
			}
			add(filepath.Dir(found[i]), path)
		}
	}
	return found
}

// ReadFile returns a file as a server's process would read it, or "".
func ReadFile(pid int, path string) string {
	view, err := machine.ViewOf(pid)
	if err != nil {
		return ""
	}
	text, _, _ := view.ReadFile(path)
	return string(text)
}

// FirstLines remembers the lines that a server's files had when a driver first read them after the server's start. The time of a file
// does not tell which of its lines is an edit. It is safe for concurrent use.
type FirstLines struct{ first atomic.Pointer[Server] }

// Mark tells a server's answers which of their lines are not new.
func (f *FirstLines) Mark(s *Server) {
	if first := f.first.Load(); first != nil && first.started.Equal(s.started) {
		s.oldLines = first.oldLines
		return
	}
	s.oldLines = map[string]bool{}
	for _, l := range s.lines {
		s.oldLines[l.content()] = true
	}
	if s.noLines == "" {
		f.first.Store(&Server{started: s.started, oldLines: s.oldLines})
	}
}

// content identifies a line, wherever it stands in its file.
func (l line) content() string { return l.File + "\x00" + l.Name + "\x00" + l.Value }
