package pg

import (
	"cmp"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/agent/internal/machine"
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
	for i := 0; i < len(found); i++ { // the list grows
		matches, _ := filepath.Glob(found[i])
		for _, path := range matches {
			add(data, path)
		}
		text, _, _ := machine.ReadFile(found[i]) // the server validates its own files, so the agent need not be able to read them
		for _, include := range includeLine.FindAllStringSubmatch(string(text), maxFiles) {
			path := cmp.Or(include[2:]...)
			if strings.EqualFold(include[1], "_dir") {
				path = filepath.Join(path, "*.conf")
			}
			add(filepath.Dir(found[i]), path)
		}
	}
	if s.Running("ssl") == "on" {
		add(data, s.Running("ssl_cert_file"))
	}
	return found
}
