package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mattn/go-runewidth"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/console"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/apitest"
)

// at returns a terminal with this many columns.
func at(columns int) console.Terminal {
	return console.Terminal{Draws: true, Size: func() (int, int) { return columns, 40 }}
}

// busyCluster sets up a cluster with one gone node, one unresponsive node, and a run in which two nodes have failed.
func busyCluster(t *testing.T) *operator {
	d := newOperator(t)
	seen := time.Date(2026, 12, 21, 13, 21, 26, 0, time.UTC)
	nodes := make([]record.Node, 4)
	for i := range nodes {
		nodes[i] = record.Node{ClusterID: "orders", NodeID: fmt.Sprintf("redis-orders-%d", i+1), Role: "SECONDARY", StoreVersion: "7.0.15", ObservedTS: &seen,
			Status: record.StatusHealthy, Present: true, AgentURL: fmt.Sprintf("https://redis-orders-%d.example:16018", i+1)}
	}
	nodes[1].Status, nodes[1].StatusReason = record.StatusUnreachable, "its agent cannot be reached: connection refused (https://redis-orders-2.example:16018)"
	nodes[2].Status, nodes[2].Present, nodes[2].GoneTS = record.StatusUnreachable, false, &seen
	if err := d.SaveNodes(t.Context(), 1, nodes); err != nil {
		t.Fatal(err)
	}
	run := d.start()
	failed := func(node, message string) record.RunNode {
		return record.RunNode{Node: node, State: record.NodeFailed, Membership: record.MemberKnown, Error: &record.Error{Code: "exit", Message: message},
			Stages: []record.NodeStage{{Name: "restart", State: record.NodeStageFailed}}}
	}
	d.Move(run.ID, apitest.Change{State: record.RunFailed, Event: record.EventRunFinished, Nodes: []record.RunNode{
		failed("node-1", "step restart failed: exit code 3: \"could not connect to redis-orders-1.example:6379: connection refused\""), failed("node-2", "no")}})
	return d
}

func TestTablesFitATerminalOf100Columns(t *testing.T) {
	d := busyCluster(t)
	for _, args := range [][]string{{"node", "list", "--cluster", "orders"}, {"run", "list"}, {"run", "nodes", "last"}} {
		name := strings.Join(args, " ")
		s := d.runAt(t.Context(), at(100), args...)
		if s.code != 0 {
			t.Fatalf("%s: exit %d: %s", name, s.code, s.err)
		}
		for line := range strings.Lines(s.out) {
			if runewidth.StringWidth(strings.TrimSuffix(line, "\n")) > 100 {
				t.Errorf("%s prints a line that is too long: %s", name, line)
			}
		}
		whole := d.ok(args...)
		if wide := d.runAt(t.Context(), at(1000), args...); wide.out != whole {
			t.Errorf("%s prints on a wide terminal\n%s and elsewhere\n%s", name, wide.out, whole)
		}
		header, _, _ := strings.Cut(whole, "\n")
		if name == "node list --cluster orders" && (!strings.Contains(header, "OBSERVED") || !strings.Contains(whole, "https://redis-orders-4.example:16018")) {
			t.Errorf("%s leaves something out where there is no terminal:\n%s", name, whole)
		}
	}
	out := d.runAt(t.Context(), at(100), "run", "list").out
	id, _, _ := strings.Cut(strings.Split(out, "\n")[1], " ")
	if shown := d.ok("run", "get", id); !strings.Contains(shown, "run "+id) {
		t.Errorf("%q of the table is not the run: %s", id, shown)
	}
}
