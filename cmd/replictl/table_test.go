package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mattn/go-runewidth"
	"pgregory.net/rapid"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/apitest"
)

// at is a terminal of so many columns.
func at(columns int) terminal {
	return terminal{draws: true, size: func() (int, int) { return columns, 40 }}
}

// busyCluster has nodes that are gone and do not answer, and a run in which two of them failed.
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

func TestATableGivesWayWhereItMattersLeast(t *testing.T) {
	nodes := table{columns: "NODE\tSTATUS\tAGENT\tREASON", text: "REASON", spare: []string{"AGENT"}}
	cells := func() [][]string {
		return [][]string{{"node-1", "HEALTHY", "https://node-1", "-"}, {"node-2", "UNREACHABLE", "https://node-2", "connection refused, again and again"}}
	}
	for _, test := range []struct {
		width int
		want  string
	}{
		{0, `
NODE    STATUS       AGENT           REASON
node-1  HEALTHY      https://node-1  -
node-2  UNREACHABLE  https://node-2  connection refused, again and again
`},
		{40, `
NODE    STATUS       AGENT
node-1  HEALTHY      https://node-1
node-2  UNREACHABLE  https://node-2
  reason: connection refused, again and
    again
`},
		{20, `
NODE    STATUS
node-1  HEALTHY
node-2  UNREACHABLE
  reason: connection
    refused, again
    and again
`},
		{16, `
NODE    STATUS
node-1  HEALTHY
node-2  UNREACH…
  reason:
    connection
    refused,
    again and
    again
`},
	} {
		if got := "\n" + nodes.fitted(cells(), test.width); got != test.want {
			t.Errorf("in %d columns:\n%s", test.width, got)
		}
	}
	runs := table{columns: "RUN\tSTATE", runs: true}
	if got := runs.fitted([][]string{{"01a298c5-56ab-7cdc-9b1d-0c4782afe789", "DONE"}, {"01a298c5-56ab-7cdf-9b1d-0c4782afe789", "DONE"}}, 40); got != `RUN                 STATE
01a298c5-56ab-7cdc  DONE
01a298c5-56ab-7cdf  DONE
` {
		t.Errorf("ids of runs are not told from each other:\n%s", got)
	}
}

func TestNoTableIsWiderThanItsTerminal(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		cells := rapid.SliceOfN(rapid.SliceOfN(rapid.StringN(0, 40, -1), 5, 5), 0, 5).Draw(t, "cells")
		for i := range cells {
			cells[i][0] = fmt.Sprint("n", i)
		}
		width := rapid.IntRange(2+3*(minColumn+2), 200).Draw(t, "width")
		for line := range strings.Lines(table{columns: "A\tB\tC\tD\tE", text: "C", spare: []string{"E"}}.fitted(cells, width)) {
			if got := runewidth.StringWidth(strings.TrimSuffix(line, "\n")); got > width {
				t.Fatalf("%d columns instead of %d: %q", got, width, line)
			}
		}
	})
}
