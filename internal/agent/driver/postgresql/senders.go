package postgresql

import (
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/reason"
)

// senderFlushed reports whether a WAL sender's client has flushed the WAL up to the given position. The PID identifies the sender.
func (s *server) senderFlushed(pid int, position int64) bool {
	return slices.ContainsFunc(s.Senders, func(to sender) bool { return to.PID == pid && to.Flushed >= position })
}

// relevantSenders returns the senders whose client is a standby or can confirm commits.
func (s *server) relevantSenders() []sender {
	return slices.DeleteFunc(slices.Clone(s.Senders), func(to sender) bool { return !to.Replays && to.Priority == 0 })
}

// splitSenders splits the primary's WAL senders into two groups, depending on whether their client is within max_lag.
func (a *answers) splitSenders(senders []sender) (caughtUp, behind []sender) {
	for _, to := range senders {
		if slices.Contains(a.CaughtUp, to.PID) {
			caughtUp = append(caughtUp, to)
		} else {
			behind = append(behind, to)
		}
	}
	return caughtUp, behind
}

// find returns the index of a standby's sender, or -1. It matches by replication slot, or by name if the standby has no slot.
// If several senders have that name, any of them will do, because synchronous_standby_names treats them alike.
func (s *server) find(standby *server, senders []sender) int {
	if at := slices.IndexFunc(s.Slots, func(one slot) bool { return one.Name == standby.Receiver.Slot }); at >= 0 {
		return slices.IndexFunc(senders, func(to sender) bool { return to.PID == s.Slots[at].PID })
	}
	return slices.IndexFunc(senders, func(to sender) bool { return to.Replays && sameName(standby.name(), to.Name) })
}

// sameName reports whether a configured application name matches a name in pg_stat_replication. PostgreSQL truncates long names, and
// replaces non-ASCII characters.
func sameName(given, listed string) bool {
	const longest = 63
	if at := strings.IndexFunc(given, func(r rune) bool { return r < ' ' || r > '~' }); at >= 0 {
		return strings.HasPrefix(listed, given[:min(at, longest)])
	}
	return listed == given[:min(len(given), longest)]
}

// awaited describes the standbys that could confirm commits once they are back or have caught up.
func (s *server) awaited(behind []sender) (standbys []*reason.Reason) {
	var absent []*reason.Reason
	listed := s.synchronous().names
	for _, name := range listed {
		if name != "*" && !slices.ContainsFunc(s.Senders, func(to sender) bool { return to.Priority > 0 && strings.EqualFold(to.Name, name) }) {
			absent = append(absent, unfit(name))
		}
	}
	if slots := s.idleSlots(); slices.Contains(listed, "*") && len(slots) > len(absent) {
		absent = slots
	}
	for _, to := range behind {
		if to.Priority > 0 {
			standbys = append(standbys, unfit(to.String()))
		}
	}
	return append(standbys, absent...)
}

// unfit names a standby that lags or is disconnected. The primary cannot tell whether that standby is down.
func unfit(name string) *reason.Reason { return reason.Errorf("%s", reason.Unfit(name)) }

// idleSlots describes the members that have a replication slot but are not connected. The primary does not know their names.
func (s *server) idleSlots() (users []*reason.Reason) {
	for _, one := range s.Slots {
		if one.PID == 0 {
			users = append(users, reason.Text("the user of slot "+one.Name))
		}
	}
	return users
}
