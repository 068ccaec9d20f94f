package text

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestTextsSpeakOfClustersAndTheirRules(t *testing.T) {
	rule := record.Document{"cluster_rule": true}
	refusal := map[string]any{"code": record.CodeNoRight, "data": map[string]any{"caller": "alice", "playbook": "p", "cluster": "c"}}
	for _, c := range [][2]string{
		{waitText(&record.Wait{For: record.WaitWindow, Data: rule}), "no window of the cluster"},
		{waitText(&record.Wait{For: record.WaitGuard, Data: rule}), "the guard of the cluster is not true"},
		{Error(&record.Error{Code: record.CodeGuardTimeout, Data: rule}), "the guard of the cluster"},
		{waitText(&record.Wait{For: record.WaitChild, Node: "c", Data: record.Document{"run": "r", "needs": "pause"}}), "run r in cluster c is paused"},
		{Error(&record.Error{Code: record.CodeChildRefused, Data: record.Document{"error": refusal}}), "may not start p in cluster c. It acts with the rights of alice"},
		{Rejection(&record.RejectedError{Code: record.CodeNoSuchNode, Data: record.Document{"run": "r", "node": "c", "campaign": true}}), "run r has no cluster c"},
		{CampaignSummary(&record.Event{Type: record.EventNodeState, Node: "node-db", Data: record.Document{"state": "DONE"}}), "cluster node-db is DONE"},
		{CampaignSummary(&record.Event{Type: record.EventRunRetried, Data: record.Document{"nodes": 2}}), "the campaign was retried (clusters: 2)"},
		{Error(&record.Error{Code: record.CodeNodesFailed, Data: record.Document{"failed": int64(2), "nodes": int64(1)}}), "2 nodes failed"},
	} {
		if !strings.Contains(c[0], c[1]) {
			t.Errorf("%q lacks %q", c[0], c[1])
		}
	}
}

func TestWhatACampaignSaysOfItsClusters(t *testing.T) {
	lost := record.Document{"campaign": true, "clusters": int64(1), "stage": "a", "timeout": "2m0s", "node": "n1", "nodes": int64(2), "status": "UNAVAILABLE"}
	last := record.PlanCampaign{Stages: []record.PlanCampaignStage{{Clusters: []record.PlanCluster{{Last: true, Waiting: &record.Wait{For: record.WaitGuard}}}}}}
	for want, got := range map[string]string{
		"cluster c got worse after stage a. Node n1 (and 1 more node) is UNAVAILABLE": waitText(
			&record.Wait{For: record.WaitHealth, Stage: "a", Node: "c", Data: lost}),
		"cluster c got worse after stage a. Its nodes are HEALTHY again. The campaign continues once they have stayed healthy for long enough.": waitText(
			&record.Wait{For: record.WaitHealth, Stage: "a", Node: "c", Data: record.Document{"campaign": true}}),
		"the cluster got worse after stage a. Node n1 (and 1 more node) is UNAVAILABLE. The cluster did not recover within 2m0s": Error(
			&record.Error{Code: record.CodeClusterWorse, Data: lost}),
		"campaign f may undo what this run does. The campaign (run r) has not ended, and will later work on a and 2 more": Error(
			&record.Error{Code: record.CodeOpenCampaign, Data: record.Document{"campaign": "f", "run": "r", "named": []any{"a"}, "clusters": int64(3)}}),
		"goes last, because no batch could open now": forCampaignPlan(&last).Stages[0].Clusters[0].Waiting.Message,
	} {
		if got != want && !strings.HasPrefix(got, want+". ") { // advice may follow
			t.Errorf("want %q; got %q", want, got)
		}
	}
}
