package pg

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// This file finds the faults in a server's files that prevent its start.

// notApplied is the error of both an invalid value and a valid change that waits for a restart. The view is never translated.
const notApplied = "setting could not be applied"

// rejects reports whether the server finds the value in a line invalid. The server sets pending_restart only for a valid value.
// That flag may be left from an earlier value, so the value must also fit the setting.
func (s *setting) rejects(l line) bool {
	_, fits := s.parse(l.Value)
	if l.Applied {
		return s.Type == "bool" && !fits // old versions do not check the settings that are fixed for a session, such as log_connections
	}
	return l.Error != "" && (s.Context != "postmaster" || !s.Pending || !fits)
}

// mayStartAnyway reports whether a starting server may accept a value that a session rejects. A session also looks in its database,
// and has the locales and resource limits of the old process. An invalid setting of an extension causes only a warning.
func mayStartAnyway(name string) bool {
	return strings.Contains(name, ".") || strings.HasPrefix(name, "lc_") || slices.Contains([]string{"default_text_search_config",
		"default_tablespace", "temp_tablespaces", "default_table_access_method", "max_stack_depth", "synchronized_standby_slots",
		"wal_consistency_checking", "log_statement_stats", "log_parser_stats", "log_planner_stats", "log_executor_stats"}, name)
}

// rewritten reports whether a manager writes the file of this line anew at the next start.
func (p *Prediction) rewritten(l line) bool {
	return p.manager.Name != "" && l.File == p.server.Running("config_file")
}

// readLines finds the line that decides each setting, and reports the faulty lines. It returns false if the server gave up before
// it looked at the values.
func (p *Prediction) readLines() (complete bool) {
	complete = true
	for _, l := range p.server.lines {
		name := strings.ToLower(l.Name)
		s := p.server.settings[name]
		if name != "" && (s == nil || s.Source != "command line" || p.rewritten(l)) {
			p.lines[name] = l
		}
		switch {
		case l.Error == "" && s == nil, l.File == "" && strings.Contains(l.Error, "without restarting"): // a removed line has no file
		case l.Error != "" && l.Error != notApplied:
			complete = false
			what := "a syntax error, or names a file that the server cannot read"
			if name != "" {
				what = "an unknown setting"
			} else if l.File == "" {
				what = "gone, or the server cannot read it"
			}
			certain := !p.rewritten(l) && (l.File != "" || p.manager.Name == "")
			p.fault(l, "", what, certain)
			if certain && name != "" {
				p.Details[p.Harms[len(p.Harms)-1].CauseID()] = fmt.Sprintf("The setting is %.80q.", l.Name)
			}
		case s == nil:
			p.fault(l, "", "a setting that the server rejects", false)
		case s.rejects(l):
			p.rejected[name] = l
			p.fault(l, s.Name, "an invalid value for "+s.Name, !p.rewritten(l) && !s.ofSession() && !mayStartAnyway(name))
		}
	}
	return complete
}

// fault reports a faulty line: as a harm if it is certain to prevent the start, and otherwise in NotChecked.
func (p *Prediction) fault(l line, setting, what string, certain bool) {
	clause := p.place(l) + " has " + what
	if !certain {
		p.AddNotChecked(clause + ", which may prevent the start")
		return
	}
	p.Harm(record.HarmFileError, setting, strings.ToUpper(clause[:1])+clause[1:]+".", "Correct the file. After a reload, the server's log has the details.")
}

// noteUntested names the values that only a start can test.
func (p *Prediction) noteUntested() {
	if value, changes := p.Next("huge_pages"); changes && value == "on" { // the needs have only a lower bound
		p.AddNotChecked("only a start shows whether the machine has enough huge pages for huge_pages on")
	}
	untested := []string{"shared_preload_libraries"}
	if p.server.view == nil {
		untested = append(untested, "data_directory")
	}
	if p.server.view == nil && p.next["ssl"] == "on" {
		untested = append(untested, "ssl", "ssl_cert_file", "ssl_key_file", "ssl_ca_file")
	}
	for _, name := range untested {
		if value, changes := p.Next(name); changes && value != "" {
			p.AddNotChecked("only a start shows whether the files for the new " + name + " can be loaded")
		}
	}
}

// judgeRules finds the faults of pg_hba.conf.
func (p *Prediction) judgeRules() {
	s, file := p.server, p.server.Running("hba_file")
	_, moves := p.Next("hba_file")
	switch certain := !p.manager.MayReplaceRules; {
	case s.noRules != "":
		p.AddNotChecked(s.noRules)
	case moves:
		p.AddNotChecked("the server does not read the new hba_file before its start")
	case s.rulesUnreadable:
		p.fault(line{File: file}, "", "gone, or the server cannot read it", certain)
	case len(s.rules) == 0:
		p.fault(line{File: file}, "", "no rules", certain)
	default:
		if at := slices.IndexFunc(s.rules, func(r rule) bool { return r.Type == "" }); at >= 0 {
			p.fault(line{File: cmp.Or(s.rules[at].File, file), Number: s.rules[at].Number}, "", "an invalid rule", certain)
		}
	}
}

// nameOverrides names the lines that may be edits without an effect, because a later line or the command line wins. Many servers have
// overridden lines on purpose. So a line counts only if it is new, and its file was written after the server's start and not before the
// winning file.
func (p *Prediction) nameOverrides() {
	const maxNamed = 3
	named := 0
	for _, l := range p.server.lines {
		name := strings.ToLower(l.Name)
		s, winner := p.server.settings[name], p.lines[name]
		written, edited := p.server.edited[l.File]
		next, known := p.next[name]
		if _, changes := p.Next(name); !edited || !known || changes || l == winner || p.server.oldLines[l.content()] || written.Before(p.server.edited[winner.File]) {
			continue
		}
		if value, fits := s.parse(l.Value); !fits || s.show(value) == s.show(next) || slices.Contains(p.manager.Owned, name) {
			continue
		}
		named++
		if named > maxNamed {
			p.AddNotChecked("further lines are overridden too")
			return
		}
		by := "the server's command line"
		if winner.File != "" {
			by = p.place(winner)
		}
		p.AddNotChecked(fmt.Sprintf("an edit of %s in %s has no effect, because %s overrides it", s.Name, p.place(l), by))
	}
}
