package main

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestNodesAreListedInNaturalOrderWithTheReasonsOfTheirStatuses(t *testing.T) {
	d := newOperator(t)
	if err := d.SaveNodes(t.Context(), 1, []record.Node{
		{ClusterID: "demo", NodeID: "node-10", Status: record.StatusUnhealthy, StatusReason: "the replication link is down", Present: true},
	}); err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(d.ok("node", "list", "--cluster", "demo"), "\n")
	if len(lines) != 6 || !strings.HasPrefix(lines[2], "node-2 ") || !strings.HasPrefix(lines[4], "node-10 ") || !strings.HasSuffix(lines[4], "the replication link is down  not healthy") {
		t.Errorf("want six lines in natural order, with the reason of node-10; got %s", strings.Join(lines, "\n"))
	}
}

func TestANodeWithoutAProbeSaysSo(t *testing.T) {
	d := newOperator(t)
	if err := d.SaveNodes(t.Context(), 1, []record.Node{{ClusterID: "demo", NodeID: "blind", Status: record.StatusHealthy, Present: true, NoProbe: true}}); err != nil {
		t.Fatal(err)
	}
	if out := d.ok("node", "get", "blind", "--cluster", "demo"); !strings.Contains(out, "none: nothing says whether the datastore is healthy") {
		t.Error(out)
	}
}

func TestANodeWhoseKeyOutlivesItsAgentSaysSo(t *testing.T) {
	d := newOperator(t)
	if err := d.SaveNodes(t.Context(), 1, []record.Node{{ClusterID: "demo", NodeID: "by-hand", Status: record.StatusUnreachable, Present: true, NoLease: true}}); err != nil {
		t.Fatal(err)
	}
	if out := d.ok("node", "get", "by-hand", "--cluster", "demo"); !strings.Contains(out, "has no lease in etcd") {
		t.Error(out)
	}
}
