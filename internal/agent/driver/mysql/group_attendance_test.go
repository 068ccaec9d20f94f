package mysql

import (
	"fmt"
	"slices"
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

func TestAMemberJoinsOnlyAMajorityThatHasExpelledItsFormerProcess(t *testing.T) {
	expelled := func(a *answers) {
		for _, r := range a.Nodes {
			r.Server.Group.View = r.Server.Group.View[1:]
		}
	}
	for _, c := range []struct {
		name    string
		changes changes
		want    string
	}{
		{"it is expelled", changes{expelled}, "<nil>"},
		{"it is still listed", nil, "expelled its former process"},
		{"the majority has gone with it", changes{crashed(2)}, "no other member"},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := groupOf(3)
			for _, change := range slices.Concat(changes{inState(0, unreachable)}, c.changes, changes{outside(offline)}) {
				change(&a)
			}
			if got := fmt.Sprint(a.Own.mayJoin(a.Nodes)); !strings.Contains(got, c.want) {
				t.Errorf("want %q; got %q", c.want, got)
			}
		})
	}
}
