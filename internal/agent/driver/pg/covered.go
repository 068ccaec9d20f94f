package pg

import (
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// This file decides which predicted values are checked after a restart, and applies the values that other servers had after theirs.

// cover sets Covered. Call it before tune.
func (p *Prediction) cover() {
	p.Covered = driver.Settings{}
	for name, value := range p.next {
		s, l := p.server.settings[name], p.lines[name]
		if s.Source == "command line" && !p.rewritten(l) {
			l = line{}
		}
		if !followsRole(name) && !p.computed(name) && !p.mayBeDiscarded(name) {
			p.Covered[s.Name] = s.show(value).At(l.File, l.Number)
		}
	}
}

// mayBeDiscarded reports whether a change depends on the file that the manager writes anew at the start. That file may have been edited
// by hand, and older versions of Patroni leave a value in it after the change has been taken back.
func (p *Prediction) mayBeDiscarded(name string) bool {
	l, inFile := p.lines[name]
	_, changes := p.Next(name)
	return changes && p.manager.Name != "" && (!inFile || p.rewritten(l))
}

// followsRole reports whether a failover manager may change a setting when the server or its primary gets another role.
func followsRole(name string) bool {
	return strings.HasPrefix(name, "recovery_") || slices.Contains([]string{"primary_conninfo", "primary_slot_name", "restore_command",
		"archive_cleanup_command", "promote_trigger_file", "synchronous_standby_names", "synchronized_standby_slots"}, name)
}

// computed reports whether the server, an extension or the manager chooses a value at each start.
func (p *Prediction) computed(name string) bool {
	s := p.server.settings[name]
	_, inFile := p.lines[name]
	_, tuned := values{}.tuned(name)
	managed := p.manager.Name != "" && (slices.Contains(LimitNames, name) || name == "hot_standby") // these depend on the primary's limits
	return managed || tuned && p.next[name] == s.Default || !inFile && (name == "max_stack_depth" || s.Source == "override" && s.Type != "string") ||
		name == "wal_buffers" && p.next.number(name) < 4
}

// applySeen assumes the public values that other servers had after their restarts.
func (p *Prediction) applySeen(seen driver.Settings) {
	for name, shown := range seen {
		name = strings.ToLower(name)
		if s := p.server.settings[name]; s != nil && s.Type != "string" && shown.Hash == "" {
			if value, valid := s.parse(shown.Text); valid {
				p.next[name] = value
				delete(p.lines, name)
			}
		}
	}
}
