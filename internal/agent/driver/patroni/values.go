package patroni

import (
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// These are the values of Patroni 3.0 to 4.1.
var (
	joiningStates = []string{"starting", "creating replica", "initializing new cluster", "running custom bootstrap script", "starting after custom bootstrap"}
	knownStates   = append([]string{"running", "restarting", "stopping", "stopped", "crashed", stateUnknown,
		"initdb failed", "custom bootstrap failed", "start failed", "restart failed", "stop failed"}, joiningStates...)
	serverRoles = []string{"primary", "master", "replica", "standby_leader", "promoted", "demoted", "uninitialized"}
	memberRoles = []string{"leader", "standby_leader", "sync_standby", "quorum_standby", "replica"}
	onValues    = []string{"on", "true", "yes", "1", "quorum"}
	offValues   = []string{"off", "false", "no", "0", ""}
)

// isOn parses a boolean setting. Patroni accepts the same spellings as postgresql.conf.
func isOn(value any) bool { return slices.Contains(onValues, strings.ToLower(fmt.Sprint(value))) }

// stateKey returns the key for the state of a server that does not run.
func (s *status) stateKey() record.ReasonKey {
	switch {
	case s.State == "creating replica":
		return record.ReasonSyncing
	case slices.Contains(joiningStates, s.State):
		return record.ReasonStarting
	case s.State == "stopping", s.State == "restarting":
		return record.ReasonStopping
	case s.State == "running", s.State == stateUnknown, s.State == "stop failed":
		return record.ReasonNoAnswer
	}
	return record.ReasonServerDown
}

// checkValues reports the values of a status that the driver does not know.
func (s *status) checkValues(f *driver.Facts) {
	if !strings.HasPrefix(s.State, "restart failed (") { // Patroni 3 appends the previous state
		f.Knows("the state of PostgreSQL", s.State, knownStates...)
	}
	if !s.runs() {
		return
	}
	f.Knows("the role of PostgreSQL", s.Role, serverRoles...)
	if s.isPrimary() && s.Log.Written <= 0 { // every replica would seem to have caught up
		f.NotKnown("the primary's WAL position", s.Log.Written)
	}
	for _, to := range s.Streams {
		pg.CheckSender(f, to.Name, to.State)
		if to.State == "streaming" {
			f.Knows("the sync_state of "+to.Name, to.Sync, "async", "potential", "sync", "quorum")
		}
	}
}

// checkValues may be called only for a member that has answered.
func (m *member) checkValues(f *driver.Facts) {
	m.status.checkValues(f)
	f.Knows("the member's role", m.Role, memberRoles...)
}

// checkValues checks the settings and this node's member. Another member with an unknown value merely counts as unhealthy.
func (c *cluster) checkValues(f *driver.Facts) {
	c.self.checkValues(f)
	mode := func(name string, value any) {
		if value != nil && !isOn(value) {
			f.Knows(name, strings.ToLower(fmt.Sprint(value)), offValues...)
		}
	}
	mode("synchronous_mode", c.settings.Synchronous)
	if c.settings.synchronous() {
		mode("synchronous_mode_strict", c.settings.Strict)
	}
}

// unreadable returns an error if the member has not answered, or has answered with a value that the driver does not know. PostgreSQL can
// outlive its Patroni, so a member that may still serve does not count as down.
func (m *member) unreadable(mayServe bool) error {
	if m.err != nil {
		return reason.Errorf("%s cannot be queried: %w", m.faulty(mayServe), driver.Brief(m.err))
	}
	if err := driver.UnknownIn(m.checkValues); err != nil {
		return reason.Errorf("%s cannot be judged: %w", reason.Unfit(m.Name), err)
	}
	return nil
}
