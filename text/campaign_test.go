package text

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestTextsSpeakOfClustersAndTheirRules(t *testing.T) {
	const override = "a rule of the cluster, which --override-limit --reason WHY overrides"
	rule := record.Document{"cluster_rule": true}
	refusal := map[string]any{"code": record.CodeNoRight, "data": map[string]any{"caller": "alice", "playbook": "p", "cluster": "c"}}
	for _, c := range [][2]string{
		{waitText(&record.Wait{For: record.WaitWindow, Data: rule}), override},
		{waitText(&record.Wait{For: record.WaitGuard, Data: rule}), "the guard of the cluster does not hold, so no batch opens; this is " + override},
		{Error(&record.Error{Code: record.CodeGuardTimeout, Data: rule}), override},
		{waitText(&record.Wait{For: record.WaitChild, Node: "c", Data: record.Document{"run": "r", "needs": "pause"}}), "run r in cluster c is paused"},
		{Error(&record.Error{Code: record.CodeChildRefused, Data: record.Document{"error": refusal}}), "alice, who started the campaign, may not start p"},
		{Rejection(&record.RejectedError{Code: record.CodeNoSuchNode, Data: record.Document{"run": "r", "node": "c", "campaign": true}}), "run r has no cluster c"},
		{CampaignSummary(&record.Event{Type: record.EventNodeState, Node: "node-db", Data: record.Document{"state": "DONE"}}), "cluster node-db is DONE"},
		{CampaignSummary(&record.Event{Type: record.EventRunRetried, Data: record.Document{"nodes": 2}}), "the campaign was retried (clusters: 2)"},
		{failuresText(values{"failed": int64(2), "nodes": int64(1)}), "2 nodes failed"},
	} {
		if !strings.Contains(c[0], c[1]) {
			t.Errorf("%q lacks %q", c[0], c[1])
		}
	}
}
