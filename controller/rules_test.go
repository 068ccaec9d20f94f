package controller_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// describe applies a document for cluster c.
func (h *installation) describe(spec record.Document) {
	h.t.Helper()
	h.applyLive(record.Documents{Clusters: []record.Cluster{{Name: "c", Labels: map[string]string{"first": "node-1"}, Spec: spec}}})
}

func windowAt(cron string) []any { return []any{map[string]any{"cron": cron, "for": "1h"}} }

func TestARunFollowsTheDocumentOfItsClusterWhoeverLeads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 4, `  stages: [{name: s, batch: "100%", health: {settle: 0s}, steps: [{name: a, action: x/a, args: {delay: 40s}}]}]`)
		h.lead()
		defer func() { h.kill() }()
		h.describe(record.Document{"max_unavailable": int64(1)})
		id := h.start(record.Request{}, record.RunRequest{}).ID
		held := func(reason record.WaitReason, done int) {
			t.Helper()
			time.Sleep(time.Minute)
			run := h.await(id, record.RunRunning)
			if w := run.Waiting; w == nil || w.For != reason || w.Data["cluster_rule"] != true || run.Counts[record.NodeDone] != done {
				t.Fatalf("%v, waits for %+v", run.Counts, w)
			}
		}
		time.Sleep(time.Second)
		h.describe(record.Document{"windows": windowAt("0 22 * * *")})
		held(record.WaitWindow, 1)
		h.kill()
		h.lead()
		held(record.WaitWindow, 1)
		h.describe(record.Document{"max_unavailable": int64(2)})
		time.Sleep(time.Second)
		h.describe(record.Document{"guard": "nodes.size() > 4"})
		held(record.WaitGuard, 3)
		if err := h.current.DeleteCluster(t.Context(), record.Request{}, "c"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		h.await(id, record.RunDone)
		h.onceEach()
	})
}

func TestPlansAndNewRunsKnowTheDocumentOfTheirCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 4, `  approval: {message: "from ${cluster.labels.first}"}
  stages: [{name: s, batch: "100%", steps: [{name: a, action: x/a, args: {say: "${cluster.labels.first}"}}]}]`)
		h.lead()
		defer h.kill()
		h.describe(record.Document{"max_unavailable": "50%", "guard": "nodes.size() > 4", "windows": windowAt("0 22 * * *")})
		request := record.RunRequest{Playbook: "test", Cluster: "c", Where: "node.id != cluster.labels.first"}
		plan, err := h.current.Plan(t.Context(), record.Request{}, request)
		if err != nil {
			t.Fatal(err)
		}
		if r := plan.Rules; r == nil || r.MaxUnavailable != 2 || r.Windows.OpensTS == nil || *r.Guard.Holds || r.Overridden {
			t.Errorf("rules %+v", r)
		}
		if b := plan.Stages[0].Batches; len(b) != 2 || len(b[0].Nodes) != 2 || b[0].Nodes[0].Node != "node-2" || b[0].Nodes[0].Steps[0].Args["say"] != "node-1" {
			t.Errorf("batches %+v", b)
		}
		if run := h.start(record.Request{}, request); run.Waiting.Data["message"] != "from node-1" || run.Counts[record.NodeSkipped] != 1 {
			t.Errorf("%v, waits for %+v", run.Counts, run.Waiting)
		}
		request.OverrideLimit, request.Reason = true, "urgent"
		if plan, err = h.current.Plan(t.Context(), record.Request{}, request); err != nil || !plan.Rules.Overridden || len(plan.Stages[0].Batches) != 1 {
			t.Errorf("overridden: %+v, %v", plan, err)
		}
	})
}
