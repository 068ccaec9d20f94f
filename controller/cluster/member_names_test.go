package cluster

import (
	"slices"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func inventoryWithAliases() *Inventory {
	return &Inventory{names: map[string]*memberNames{}, nodes: map[string]map[string]*record.Node{"c": {
		"db-1": {NodeID: "db-1", Upkeep: &record.Upkeep{Aliases: []string{"127.0.0.1:6379", "10.0.0.1:6379", "pg1", "leader"},
			Marks: []string{"m"}, Members: []record.Member{{ID: "2", Address: "[fd00::2]:6379"}}}},
		"db-2":   {NodeID: "db-2", Upkeep: &record.Upkeep{Aliases: []string{"127.0.0.1:6379", "2", "node 2"}}},
		"probed": {NodeID: "probed"},
	}}}
}

func TestACauseCallsMembersByTheirNodes(t *testing.T) {
	v, from := inventoryWithAliases(), record.NodeKey{Cluster: "c", Node: "db-2"}
	for cause, want := range map[string]string{
		"replica 10.0.0.1:6379: dial tcp 10.0.0.1:6379: refused": "replica db-1: dial tcp 10.0.0.1:6379: refused",
		"Sentinel names [fd00::2]:6379.":                         "Sentinel names db-2.",
		"waiting for node 2, node 23 (pg1)":                      "waiting for db-2, node 23 (db-1)",
		`pg1 has failed; it printed "no "x" on pg1"`:             `db-1 has failed; it printed "no "x" on pg1"`,
	} {
		if got := v.NameMembers(from, cause); got != want {
			t.Errorf("want %q; got %q", want, got)
		}
		if got := v.NameMembers(record.NodeKey{Cluster: "c", Node: "probed"}, cause); got != cause {
			t.Errorf("want a probe's text unchanged; got %q", got)
		}
	}
	const others = "the leader needs 2 of 127.0.0.1:6379, 10.0.0.1:63790, slot pg1 and /data/pg1; nothing listens at 10.0.0.1:6379"
	if got := v.NameMembers(from, others); got != others {
		t.Errorf("want %q; got %q", others, got)
	}
}

func TestNamingMembersChangesNeitherAdviceNorObjections(t *testing.T) {
	status, work := record.Reason{Cause: "pg1 is stale", Advice: "run patronictl reinit pg1"}, record.Reason{Cause: "pg1 takes a backup"}
	n := &record.Node{ClusterID: "c", StatusReason: status.String(), UnsafeToStop: work.Cause,
		Upkeep: &record.Upkeep{Aliases: []string{"2"}, Reasons: []record.Reason{status, work}, OtherWork: []record.OtherWork{{What: work.Cause}}}}
	inventoryWithAliases().nameMembers(n)
	if n.StatusReason != "db-1 is stale; run patronictl reinit pg1" || n.Upkeep.Parts(n.StatusReason) == nil || n.UnsafeToStop != "db-1 takes a backup" || n.Objection() != "" {
		t.Errorf("want db-1 only in the causes, and no objection; got %+v", n)
	}
}

func TestOnlyDeclaredMembersGetTheirNodes(t *testing.T) {
	n := &record.Node{ClusterID: "c", Status: record.StatusUnhealthy, Upkeep: &record.Upkeep{}}
	takeReasons(n, []record.NodeReason{{Kind: record.ReasonUnhealthy, Key: "of_a_later_agent", Advice: "reinit pg1",
		Cause:   "10.0.0.1:63790 and 10.0.0.1:6379: dial 10.0.0.1:6379; pg1, node 2 and the leader",
		Members: []record.NamedMember{{Name: "10.0.0.1:6379"}, {Name: "node 2"}, {Name: "leader"}, {Name: "127.0.0.1:6379", Node: "forged"}}}})
	inventoryWithAliases().nameMembers(n)
	var nodes []string
	for _, m := range n.Reasons[0].Members {
		nodes = append(nodes, m.Node)
	}
	const want = "10.0.0.1:63790 and db-1: dial 10.0.0.1:6379; pg1, db-2 and the leader; reinit pg1"
	if n.StatusReason != want || !slices.Equal(nodes, []string{"db-1", "db-2", "db-1", ""}) {
		t.Errorf("want %q, and no node for an alias that two claim; got %q and %q", want, n.StatusReason, nodes)
	}
}

func TestTheNamesFollowTheReportsOfNodes(t *testing.T) {
	v := inventoryWithAliases()
	names, first := v.namesIn("c"), v.nodes["c"]["db-1"]
	first.ClusterID, first.Upkeep = "c", &record.Upkeep{Aliases: []string{"pg9"}}
	v.noteAliases(first)
	for name, want := range map[string]string{"pg1": "", "pg9": "db-1", "127.0.0.1:6379": "db-2", "[fd00::2]:6379": "db-2"} {
		if got := names.node(name); got != want {
			t.Errorf("%s: want %q; got %q", name, want, got)
		}
	}
	names.set("db-1", nil)
	names.set("db-2", nil)
	if len(names.claims)+len(names.nodes)+len(names.ids) > 0 {
		t.Errorf("want nothing left of forgotten nodes; got %+v", names)
	}
}
