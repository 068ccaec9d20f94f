package preview_test

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/replicante-io/playbooks/controller/preview"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

func TestChangesAreToldMostSeriousFirst(t *testing.T) {
	var nodes []record.RunNode
	var known []record.Node
	for i := range 9 {
		fact := record.Node{NodeID: fmt.Sprint("node-", i+1), Present: true, Status: record.StatusHealthy, Role: "SECONDARY", StoreVersion: "1"}
		known, nodes = append(known, fact), append(nodes, record.RunNode{Node: fact.NodeID, Baseline: new(fact.Baseline())})
	}
	nodes[0].Baseline.Status = record.StatusJoining
	known[1].StoreVersion = "2"
	known[2].Role = "PRIMARY"
	known[3].Disabled = true
	known[4].NodeID = "node-10"
	known[5].Present = false
	nodes[6].Baseline = &record.NodeBaseline{Status: record.StatusUnknown} // a status that only became known is no change
	known[8].Status, known[8].StatusReason = record.StatusUnhealthy, "its disk is full"
	run := record.Run{Playbook: record.PlaybookCopy{Revision: 3}}
	var got []string
	for _, change := range text.ForPlan(record.Plan{Changes: preview.Changes(&run, nodes, known, 4)}).Changes.Items {
		got = append(got, change.Message)
	}
	if diff := cmp.Diff([]string{
		"node-6 is unreachable now", "node-9 is unhealthy now: its disk is full", "node-5 is no longer known", "node-4 is disabled now, so the run leaves it out",
		"node-3 is primary now; it was secondary", "node-10 has joined the cluster", "revision 4 was applied; the run keeps revision 3",
		"node-2 has version 2 now; it had 1", "node-1 is healthy now; it was joining",
	}, got); diff != "" {
		t.Error(diff)
	}
	if changes := preview.Changes(&run, []record.RunNode{{Node: "node-1"}}, known, 3); changes.NodesCompared || changes.Total > 0 {
		t.Errorf("a run without baselines has %+v", changes)
	}
}
