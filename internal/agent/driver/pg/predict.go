package pg

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

// Prediction is the result of comparing a server with its files.
type Prediction struct {
	driver.Prediction
	server   *Server
	manager  Manager
	next     values          // the values after a restart; lacks those that are in doubt
	byFiles  values          // like next, without the values that other servers had
	lines    map[string]line // the line that decides each setting
	rejected map[string]line // the lines whose values a session rejects
	doubts   []string        // the parts of NotChecked
}

// Manager describes a program that writes postgresql.conf and the command line anew at each start, as Patroni does. The zero value
// stands for a server without a manager, whose command line is assumed to stay the same.
type Manager struct {
	Name string
	// Limits has the values that the manager puts on the command line. It takes the other options from its postgresql.conf.
	Limits map[string]int64
	// Owned lists the settings that the manager changes by itself. They are not compared.
	Owned []string
	// MayReplaceRules is true if the server may start with another pg_hba.conf than it has now.
	MayReplaceRules bool
}

// FileHarms returns the harms that cannot be ruled out without the server's view of its files.
func FileHarms() []record.HarmKind {
	return []record.HarmKind{record.HarmFileError, record.HarmCannotFollow, record.HarmForeignSource, record.HarmReplicaLimit}
}

// AddNotChecked adds a reason why the prediction is incomplete, unless the report has that reason already.
func (p *Prediction) AddNotChecked(reason string) {
	if !slices.Contains(p.doubts, reason) {
		p.doubts = append(p.doubts, reason)
		p.NotChecked = agent.JoinReasons(p.NotChecked, reason)
	}
}

// Harm adds a harm.
func (p *Prediction) Harm(kind record.HarmKind, setting, cause, advice string) {
	p.Harms = append(p.Harms, record.Harm{Kind: kind, Setting: setting, Cause: cause, Advice: advice})
}

// Next returns the value of a setting after a restart, and whether that is certain to be a change. The value may be secret.
func (p *Prediction) Next(name string) (value string, changes bool) {
	value, known := p.next[name]
	return value, known && p.server.settings[name].show(value) != p.server.settings[name].show(p.server.Running(name))
}

// Place names the line that sets a setting, or else the main file.
func (p *Prediction) Place(name string) string { return p.place(p.lines[name]) }

func (p *Prediction) place(l line) string {
	if l.File == "" || l.Number == 0 {
		return cmp.Or(l.File, p.server.Running("config_file"))
	}
	return fmt.Sprintf("line %d of %s", l.Number, l.File)
}

// Predict compares the server with its files. It sends no requests, and knows no other server.
func (s *Server) Predict(m Manager) *Prediction { return s.PredictAfter(m, nil) }

// PredictAfter is Predict for a server that starts with the values that other servers had after their restarts. See driver.Restart.Seen.
func (s *Server) PredictAfter(m Manager, seen driver.Settings) *Prediction {
	p := &Prediction{server: s, manager: m, next: values{}, lines: map[string]line{}, rejected: map[string]line{}}
	p.Files, p.Details = s.paths, map[string]string{}
	if s.failed {
		p.Undecided = FileHarms()
	}
	p.AddNotChecked(s.noLines)
	if s.noLines == "" && p.readLines() {
		for _, name := range slices.Sorted(maps.Keys(s.settings)) {
			if value, known := p.nextValue(name); known {
				p.next[name] = value
			}
		}
	}
	for name, limit := range m.Limits {
		if s.settings[name] != nil {
			p.next[name] = strconv.FormatInt(limit, 10)
		}
	}
	p.Compared, p.Reloaded, p.OnlyEdits = s.noLines == "", s.reloaded, m.Name == ""
	p.cover()
	p.byFiles = maps.Clone(p.next)
	p.applySeen(seen)
	p.tune()
	p.listChanges()
	p.listLimits()
	p.judgeConflicts()
	p.judgeUse()
	p.noteUntested()
	p.judgeRules()
	p.nameOverrides()
	return p
}

// nextValue returns the value that the server would start with, before it tunes any value.
func (p *Prediction) nextValue(name string) (value string, known bool) {
	s := p.server.settings[name]
	l, inFile := p.lines[name]
	switch {
	case s.ofSession():
		return "", false
	case s.masked():
		if inFile {
			p.AddNotChecked("the driver's user has its own " + s.Name + ", which hides the server's value")
		}
		return "", false
	case s.Context == "internal", name == "config_file", s.Source == "command line" && !p.rewritten(l):
		return s.Running, true
	case !inFile:
		return p.withoutLine(s)
	case s.Context == "postmaster" && s.Type == "string" && l.Applied: // the server has found the values equal
		return s.Running, true
	case s.rejects(l):
		return "", false
	}
	value, known = s.parse(l.Value)
	// The server resolves these spellings: a relative path against the directory of its start, and an offset to a zone name.
	relative := s.Source == "override" && s.Type == "string" && !filepath.IsAbs(value)
	offset := name == "timezone" && (number.MatchString(value) || strings.HasPrefix(value, "interval"))
	if !known || relative || offset {
		p.AddNotChecked("the agent cannot interpret " + s.Name + " in " + p.place(l))
		p.Unsure = true
		return "", false
	}
	return value, true
}

// withoutLine returns the next value of a setting that no file mentions.
func (p *Prediction) withoutLine(s *setting) (value string, known bool) {
	_, tuned := values{}.tuned(s.Name)
	switch {
	case s.Name == "hba_file" || s.Name == "ident_file": // pg_settings does not tell where these values came from
		dir := p.server.Running("data_directory") // the default is in the directory that -D or PGDATA names
		if _, moved := p.lines["data_directory"]; moved || dir == "" {
			dir = filepath.Dir(p.server.Running("config_file"))
		}
		if s.Running != filepath.Join(dir, "pg_"+strings.TrimSuffix(s.Name, "_file")+".conf") {
			p.AddNotChecked("no file sets the " + s.Name + " that is in use; add it to " + p.Place(s.Name))
			return "", false
		}
		return s.Running, true
	case s.Source != "configuration file" && !tuned:
		return s.Running, true
	case s.Name == "timezone_abbreviations":
		return "Default", true
	case s.Name == "max_stack_depth":
		return "2048", true // with any stack limit from 2.5 MB
	}
	return s.Default, true
}

// tune replaces the values that the server computes at its start.
func (p *Prediction) tune() {
	for name, value := range p.next {
		tuned, isTuned := p.next.tuned(name)
		switch automatic := isTuned && value == p.server.settings[name].Default; {
		case automatic && p.next["shared_buffers"] == "":
			delete(p.next, name)
		case automatic:
			p.next[name] = tuned
		case name == "wal_buffers" && p.next.number(name) < 4:
			p.next[name] = "4"
		}
	}
}

func (p *Prediction) listChanges() {
	before, after := p.server.shown(p.manager.Owned), driver.Settings{}
	for name, s := range p.server.settings {
		now, compared := before[s.Name]
		if value, known := p.next[name]; known {
			after[s.Name] = s.show(value).At(p.lines[name].File, p.lines[name].Number)
		} else if compared && s.Pending && s.Source != "command line" {
			p.Changes = append(p.Changes, record.SettingChange{Name: s.Name, Before: now.Text, Hidden: now.Hash != "", AfterUnknown: true})
		}
	}
	for name, l := range p.lines {
		if p.server.settings[name] == nil && l.Applied && strings.Contains(name, ".") { // no loaded library defines it, so its type is unknown
			before[name], after[name] = driver.Private(l.Running), driver.Private(l.Value).At(l.File, l.Number)
		}
	}
	p.Changes = append(p.Changes, driver.Diff(before, after)...)
	slices.SortFunc(p.Changes, func(a, b record.SettingChange) int { return cmp.Compare(a.Name, b.Name) })
}

// shown returns the server's own settings, except for the named settings.
func (s *Server) shown(except []string) driver.Settings {
	all := driver.Settings{}
	for name, one := range s.settings {
		if one.Context != "internal" && !one.ofSession() && !one.masked() && !slices.Contains(except, name) {
			all[one.Name] = one.show(one.Running).At(one.File, one.Line)
		}
	}
	return all
}
