package mysql

import (
	"strconv"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
)

func TestOnlyAMemberThatWentDownInItsGroupIsToJoinAgain(t *testing.T) {
	for _, c := range []struct {
		name, seen string // "|" separates the processes, and the agent has started the last
		want       bool
	}{
		{"it has crashed", "ONLINE |", true},
		{"the new process has answered already", "ONLINE | OFFLINE OFFLINE", true},
		{"it had an error, which a restart may cure", "ONLINE ERROR |", true},
		{"it was taken out", "ONLINE OFFLINE |", false},
		{"it was left outside after an earlier crash", "ONLINE | OFFLINE |", false},
		{"it was taken out after the start", "ONLINE | ONLINE OFFLINE", false},
		{"it was never seen", "| OFFLINE", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			var seen attendance
			a, uptime := groupOf(3), 9000
			for _, state := range strings.Fields(c.seen) {
				if state == "|" {
					uptime -= 1000
					a.Own.Variables["uptime"] = strconv.Itoa(uptime)
					continue
				}
				a.Own.Group.View[0].State = state
				seen = seen.with(&a)
			}
			var m mysql
			m.attendance.Store(&seen)
			if got := m.stoppedMember(a.Own, statustest.Notes{driver.NoteUnprepared: "true"}); (got != "") != c.want {
				t.Errorf("want it to join: %t; got the start ID %q", c.want, got)
			}
			if got := m.stoppedMember(a.Own, statustest.Notes{}); got != "" {
				t.Errorf("want the word of Prepare to count if the server has answered; got the start ID %q", got)
			}
		})
	}
}
