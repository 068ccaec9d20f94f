package driver

import (
	"errors"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/release"
)

// WontStartError is the error of Upgrader.StartsAs if the start would certainly fail. Its cause is a clause that can follow "because".
type WontStartError struct{ Why *reason.Reason }

func (e *WontStartError) Error() string { return e.Why.Error() }

func (e *WontStartError) Unwrap() error { return e.Why }

// WontStart returns a WontStartError.
func WontStart(why *reason.Reason) error { return &WontStartError{why} }

// StrandsError refuses a hand-over after which a replica could not follow the new primary. Waiting does not end it.
type StrandsError struct{ why *reason.Reason }

func (e *StrandsError) Error() string { return e.why.Error() }

func (e *StrandsError) Unwrap() error { return e.why }

// Strands returns a StrandsError, or nil for nil.
func Strands(s *release.Stranding) error {
	if s == nil {
		return nil
	}
	return &StrandsError{reason.Errorf(release.StrandingCause, reason.Named(s.Successor.Name), s.Successor.SeriesName(), reason.Named(s.Stranded.Name), s.Stranded.SeriesName()).
		Advise("%s", release.StrandingAdvice)}
}

// IsStranding reports whether err is or wraps a StrandsError.
func IsStranding(err error) bool {
	_, strands := errors.AsType[*StrandsError](err)
	return strands
}

// NextProgram describes the program that the next start runs.
type NextProgram struct {
	// Changed is false if the running server has the same program.
	Changed bool
	// Version is empty if it is unknown.
	Version string
	// WontStart is a WontStartError if the driver has found the program unable to start, or nil.
	WontStart error
}

// NoteJar sets Program from the name of the server's own jar. It uses the first of the directories that has such a jar, and returns it.
// The pattern's first group matches the version.
func (p *Prediction) NoteJar(process *needs.Process, dirs []string, jar *regexp.Regexp, running string) (dir string) {
	const maxJars = 2000
	for _, dir := range dirs {
		names, err := process.View.Names(dir, maxJars)
		if err != nil && !process.View.Missing(dir) {
			return ""
		}
		var versions []string
		for _, name := range names {
			if found := jar.FindStringSubmatch(name); found != nil {
				versions = append(versions, found[1])
			}
		}
		if versions == nil {
			continue
		}
		runs := slices.ContainsFunc(versions, func(version string) bool { return release.Compare(version, running) == 0 })
		p.Program, p.Files = &NextProgram{Changed: !runs || len(versions) > 1 && process.Edited(dir)}, append(p.Files, filepath.Join(dir, "*.jar"))
		if len(versions) == 1 {
			p.Program.Version = versions[0]
		}
		return dir
	}
	p.Program = &NextProgram{Changed: slices.ContainsFunc(dirs, process.Edited)}
	return ""
}

// BesideWrapper returns a directory of the installation whose script the process's unit starts, as libs for bin/kafka-server-start.sh. The
// unit may name another installation than the one that runs. The result is nil unless the script's path has the mark of a known wrapper.
func BesideWrapper(l *needs.List, name string) []string {
	if l.Definition == nil || len(l.Definition.Start) != 1 {
		return nil
	}
	script := l.Definition.Start[0].Program
	if !slices.ContainsFunc(l.Wrappers, func(w needs.Wrapper) bool { return strings.Contains(script, w.Mark) }) {
		return nil
	}
	return []string{filepath.Join(script, "../..", name)}
}

// NewestText returns the newest version that the first group of a pattern matches in any of the texts, or "".
func NewestText(texts []string, pattern *regexp.Regexp) (newest string) {
	for _, text := range texts {
		if found := pattern.FindStringSubmatch(text); found != nil && release.Compare(found[1], newest) > 0 {
			newest = found[1]
		}
	}
	return newest
}
