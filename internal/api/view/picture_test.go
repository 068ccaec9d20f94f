package view

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
)

var drawnAt = time.Date(2026, 3, 2, 9, 0, 0, 0, time.UTC)

// drawn returns a healthy node with shards such as "a:PRIMARY".
func drawn(name string, shards ...string) record.Node {
	n := record.Node{NodeID: name, Status: record.StatusHealthy, Present: true, ObservedTS: &drawnAt}
	for _, shard := range shards {
		id, role, _ := strings.Cut(shard, ":")
		n.Shards = append(n.Shards, record.Shard{ID: id, Role: role})
	}
	return n
}

func changed(n record.Node, change func(*record.Node)) record.Node {
	change(&n)
	return n
}

func TestAPictureHasOnlyTheLinesThatTheFactsSupport(t *testing.T) {
	primary, secondary := drawn("p", "a:PRIMARY"), drawn("s", "a:SECONDARY")
	role := func(name, role string) record.Node {
		return changed(drawn(name), func(n *record.Node) { n.Role = role })
	}
	gone := func(n *record.Node) { n.Status, n.Shards, n.LastShards = record.StatusUnreachable, nil, n.Shards }
	for name, c := range map[string]struct {
		nodes []record.Node
		want  string
	}{
		"two shards":        {[]record.Node{primary, secondary, drawn("q", "b:PRIMARY"), drawn("t", "b:SECONDARY")}, "trees a p p>s b q q>t"},
		"two primaries":     {[]record.Node{primary, drawn("q", "a:PRIMARY"), secondary}, "trees a p q s"},
		"a primary is gone": {[]record.Node{changed(primary, gone), secondary}, "trees a p s"},
		"a failover":        {[]record.Node{changed(primary, gone), drawn("q", "a:PRIMARY"), secondary}, "trees a p q q>s"},
		"an arbiter":        {[]record.Node{primary, drawn("s", "a:ARBITER")}, "trees a p s"},
		"a broken copy":     {[]record.Node{primary, changed(secondary, func(n *record.Node) { n.Status = record.StatusUnhealthy })}, "trees a p s"},
		"a cascade": {[]record.Node{primary, changed(secondary, func(n *record.Node) { n.Attributes = record.Document{"primary": "p:1", "upstream": "x:1"} })},
			"trees a p s"},
		"votes": {[]record.Node{changed(drawn("p", "a:PRIMARY", "votes:PRIMARY"), func(n *record.Node) { n.Upkeep = &record.Upkeep{Driver: "redis", VotingShard: "votes"} }), secondary},
			"trees a p p>s"},
		"roles alone":    {[]record.Node{role("p", "PRIMARY"), role("s", "SECONDARY")}, "trees  p p>s"},
		"several shards": {[]record.Node{drawn("p", "a:PRIMARY", "b:"), drawn("s", "b:")}, "matrix a p b p s"},
		"no roles":       {[]record.Node{drawn("p"), drawn("s")}, "nodes"},
	} {
		p := Draw(c.nodes, nil, Newest{}, "", drawnAt)
		got := string(p.Shape)
		for _, shard := range p.Shards {
			got += " " + shard.ID
			for _, held := range shard.Copies {
				got += " " + strings.TrimPrefix(held.Source+">"+held.Node, ">")
			}
		}
		if got != c.want {
			t.Errorf("%s: want %q; got %q", name, c.want, got)
		}
	}
}

func TestALargeClusterIsASummaryWithItsWorstNodes(t *testing.T) {
	nodes := make([]record.Node, 5000)
	for i := range nodes {
		nodes[i] = drawn(fmt.Sprint("n", i), "a:SECONDARY")
		nodes[i].StoreVersion, nodes[i].Upkeep, nodes[i].Attributes = "7.2.4", &record.Upkeep{Driver: "redis"}, record.Document{"zone": fmt.Sprint(i % 10)}
	}
	for i := range 100 {
		nodes[i].StoreVersion = "7.0.15"
	}
	nodes[4000].Status, nodes[3000].Shards[0].Lag = record.StatusUnhealthy, &record.Lag{Value: 184_220, Unit: "messages"}
	p := Draw(nodes, map[string]string{"n3500": "no answer"}, Newest{}, "n777", drawnAt)
	got := fmt.Sprint(p.Shape, len(p.Nodes), p.Unusual, p.Exceptions[:5], p.Needs, p.Versions, p.Zones[maxTallies-1:])
	if want := "summary13 103 [n4000 n3000 n3500 n0 n1] map[behind:1 silent:1] [{7.2.4 4900 false} {7.0.15 100 true}] [{ 1500 false}]"; got != want {
		t.Errorf("want %s; got %s", want, got)
	}
}

func TestARunMarksTheNodesOfItsOpenStage(t *testing.T) {
	run := &record.Run{State: record.RunRunning, Stages: []record.RunStage{{Name: "download", State: record.StageDone}, {Name: "patch", State: record.StageRunning}}}
	in := func(name, stage string, state record.NodeStageState) record.RunNode {
		return record.RunNode{Node: name, State: record.NodeWaiting, Stages: []record.NodeStage{{Name: stage, State: state}}, Actions: []record.Action{{Step: "reboot"}}}
	}
	p := Draw([]record.Node{drawn("a"), drawn("b"), drawn("c"), drawn("d"), drawn("e")}, nil, Newest{}, "", drawnAt)
	p.Mark(run, []record.RunNode{in("a", "patch", record.NodeStageDone), in("b", "patch", record.NodeStageActing), in("c", "patch", record.NodeStageChecking),
		in("d", "patch", record.NodeStagePending), in("e", "download", record.NodeStageDone)})
	got := ""
	for i := range p.Nodes {
		got += fmt.Sprint(p.Nodes[i].InRun)
	}
	if want := "&{DONE  }&{RUNNING ACTING reboot}&{RUNNING CHECKING }&{PENDING  }<nil>"; got != want {
		t.Errorf("want %s; got %s", want, got)
	}
}
