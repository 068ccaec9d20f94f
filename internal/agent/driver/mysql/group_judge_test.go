package mysql

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/record"
)

// groupOf returns the answers of the first member of a sound group, which is the primary. Member N has the UUID uN and the address mN.
func groupOf(size int) (a answers) {
	var view []groupMember
	for i := range size {
		view = append(view, groupMember{fmt.Sprint("u", i+1), fmt.Sprint("m", i+1), online, map[bool]string{true: "PRIMARY", false: roleSecondary}[i == 0], "8.4.2"})
	}
	for i, m := range view {
		s := &server{Group: &group{View: slices.Clone(view), Founded: "1"}, Variables: fields{"version": m.Version, "server_id": strconv.Itoa(i + 1), "server_uuid": m.UUID,
			"now": "100000", "uptime": "9000", readOnly: map[bool]string{true: "OFF", false: "ON"}[i == 0], "offline_mode": "OFF",
			groupName: "g", singlePrimary: "ON", groupAtStart: "ON", groupBootstrap: "OFF"}}
		if i == 0 {
			a.Own = s
		} else {
			a.Nodes = append(a.Nodes, reply{member: member{Address: m.Address}, Server: s})
		}
	}
	return a
}

// seenAs changes how all members list one of them.
func seenAs(index int, change func(*groupMember)) func(*answers) {
	return func(a *answers) {
		change(&a.Own.Group.View[index])
		for _, r := range a.Nodes {
			if r.Server != nil {
				change(&r.Server.Group.View[index])
			}
		}
	}
}

func inState(index int, state string) func(*answers) {
	return seenAs(index, func(m *groupMember) { m.State = state })
}

func crashed(index int) func(*answers) {
	return func(a *answers) {
		inState(index, unreachable)(a)
		a.Nodes[index-1] = reply{member: a.Nodes[index-1].member, Refused: true}
	}
}

func lastHasLeft(a *answers) {
	last := len(a.Nodes) - 1
	a.Nodes[last] = reply{member: a.Nodes[last].member, Refused: true}
	a.Own.Group.View = a.Own.Group.View[:last+1]
}

func outside(state string) func(*answers) {
	return func(a *answers) {
		a.Own.Group, a.Own.Variables[readOnly] = &group{View: []groupMember{{UUID: "u1", State: state}}}, "ON"
	}
}

func TestAMemberIsJudgedByItsGroup(t *testing.T) {
	const lost = "no_quorum(down m2, down m3; lacks 2)"
	for _, row := range []struct {
		name                      string
		size                      int
		changes                   changes
		status, obstacles, writes string
	}{
		{"sound", 3, nil, "", "", ""},
		{"two members", 2, nil, "", "", ""},
		{"alone", 1, nil, "", "unsupported", ""},
		{"one of three has left", 3, changes{lastHasLeft}, "", "quorum_at_risk(down m3; lacks 1)", ""},
		{"one of five has left", 5, changes{lastHasLeft}, "", "", ""},
		{"one of two has left", 2, changes{lastHasLeft}, "", "last_copy(down m2; lacks 1)", ""},
		{"one of five is joining", 5, changes{inState(4, recovering)}, "", "feeds_member(unfit m5)", ""},
		{"two of three have crashed", 3, changes{crashed(1), crashed(2)}, lost, lost, lost},
		{"it is cut off", 3, changes{func(a *answers) { a.Own.Group.View[1].State, a.Own.Group.View[2].State = unreachable, unreachable }}, "no_leader", "", ""},
		{"another does not see it yet", 3, changes{func(a *answers) { a.Nodes[0].Server.Group.View[0].State = recovering }}, "not_listed(m2)", "", ""},
		{"it has not applied its queue", 3, changes{func(a *answers) { a.NodeLag.Behind = "behind" }}, "lag", "", ""},
		{"the others have a later patch", 2, changes{seenAs(1, func(m *groupMember) { m.Version = "8.4.3" })}, "", "", ""},
		{"the others have a later series", 2, changes{seenAs(1, func(m *groupMember) { m.Version = "9.1.0" })}, "", "other_series", ""},
		{"it was stopped", 3, changes{outside(offline)}, "not_member", "", ""},
		{"it has just started", 3, changes{outside(offline), setOwn("uptime", "200")}, "not_joined", "", ""},
		{"it has bootstrapped", 3, changes{func(a *answers) {
			a.Own.Group = &group{View: a.Own.Group.View[:1], Founded: "2"}
			for _, r := range a.Nodes {
				r.Server.Group.View = r.Server.Group.View[1:]
			}
		}}, "second_primary(m2)", "", ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			a := groupOf(row.size)
			for _, change := range row.changes {
				change(&a)
			}
			f := judge(a, testOptions, new(history), testTime)
			recorded.Values(t, f.Reasons, row.status)
			recorded.Values(t, f.Obstacles, row.obstacles)
			recorded.Values(t, []record.NodeReason{f.NoWrites}, row.writes)
		})
	}
}

func TestAPrimaryHandsOverOnlyToTheLowestVersion(t *testing.T) {
	a, newer := groupOf(3), func(m *groupMember) { m.Version = "8.4.3" }
	seenAs(1, newer)(&a)
	if f := judge(a, testOptions, new(history), testTime); f.HandOverMode != driver.CanHandOver || f.Switchover.Refusal("u2") == "" || f.Switchover.Refusal("u3") != "" {
		t.Errorf("want a hand-over only to the old member; got the mode %d and %+v", f.HandOverMode, f.Switchover)
	}
	seenAs(2, newer)(&a)
	if f := judge(a, testOptions, new(history), testTime); f.HandOverMode != driver.NoHandOverNeeded || f.Role != record.RolePrimary {
		t.Errorf("want the last old member to stop as the primary; got the mode %d", f.HandOverMode)
	}
}

func TestARosterKeepsAMemberThatHasLeftForAnHour(t *testing.T) {
	a := groupOf(3)
	known := roster{}.with(a.Own, 0, testTime).saved(testTime.Add(time.Second)).recalled()
	lastHasLeft(&a)
	for _, c := range []struct {
		after      time.Duration
		size, want int
	}{{time.Minute, 0, 2}, {time.Minute, 2, 1}, {2 * time.Hour, 0, 1}} {
		if got := known.with(a.Own, c.size, testTime.Add(c.after)); len(got) != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
	outside(failed)(&a)
	if got := known.with(a.Own, 0, testTime.Add(2*time.Hour)); len(got) != 2 {
		t.Errorf("want a member outside its group to forget nobody; got %v", got)
	}
}
