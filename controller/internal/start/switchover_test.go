package start

import (
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestASwitchoverIsRefusedUnlessTheRoleCanMoveOrIsThereAlready(t *testing.T) {
	var known []record.Node
	selected := map[string]bool{}
	add := func(id, role string, status record.Status, limits *record.Switchover) {
		selected[id] = id != "a5"
		known = append(known, record.Node{NodeID: id, Role: role, Status: status, Shards: []record.Shard{{ID: id[:1]}},
			Upkeep: &record.Upkeep{MemberID: "member-" + id, Switchover: limits}})
	}
	add("a1", record.RolePrimary, record.StatusUnhealthy, &record.Switchover{Barred: []record.BarredMember{{ID: "member-a3", Why: "barred"}}})
	add("b1", record.RolePrimary, record.StatusHealthy, &record.Switchover{NoChoice: "no choice"})
	add("c1", record.RolePrimary, record.StatusHealthy, &record.Switchover{Impossible: "impossible"})
	add("d1", record.RolePrimary, record.StatusHealthy, nil)
	add("a4", "", record.StatusUnavailable, nil)
	for _, id := range []string{"a2", "a3", "a5", "b2", "c2", "e2"} {
		add(id, "SECONDARY", record.StatusHealthy, nil)
	}
	for _, c := range []struct{ from, to, want string }{
		{"a1", "", ""}, {"", "a2", ""}, {"a1", "a2", ""}, {"b1", "", ""}, {"a2", "", ""}, {"b2", "b1", ""}, {"", "c1", ""},
		{"", "a3", "barred"}, {"", "b2", "no choice"}, {"c1", "", "impossible"}, {"", "c2", "impossible"},
		{"", "", "the cluster has 4 primaries; name one with -p from=NODE"},
		{"", "a2 ", `the cluster has no enabled node "a2 "`},
		{"", "a5", "--node or --where excludes a5"},
		{"", "a4", "a4 is UNAVAILABLE"},
		{"a4", "", "a4 is UNAVAILABLE"},
		{"b1", "b1", "from and to name the same node"},
		{"a1", "b2", "a1 and b2 are not copies of the same shard"},
		{"a3", "a2", "a3 is not the primary"},
		{"", "e2", "no selected node reports that it is the primary"},
		{"d1", "", "the agent of d1 has no driver that can make a switchover"},
	} {
		if got := whyNoSwitchover(known, selected, c.from, c.to); got != c.want {
			t.Errorf("from %q to %q: want %q; got %q", c.from, c.to, c.want, got)
		}
	}
}
