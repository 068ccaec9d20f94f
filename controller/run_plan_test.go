package controller_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
)

const afterCanary = `  stages:
    - name: canary
      pick: 1
      steps: [{name: one, action: agent.replicante.io/test.success}]
    - name: others
      approval: required
      targets: '!(node.id in results.canary.one)'
      batch: 2
      batch_pause: 24h
      steps: [{name: one, action: agent.replicante.io/test.success, args: {after: '${results.canary.one.size()}'}}]
    - name: last
      targets: 'node.id in results.others.one'
      steps: [{name: one, action: agent.replicante.io/test.success}]
`

func (h *installation) planRun(id string, fresh bool) record.Plan {
	h.t.Helper()
	plan, err := h.current.PlanRun(h.t.Context(), id, fresh)
	if err != nil {
		h.t.Fatal(err)
	}
	return text.ForPlan(plan)
}

func TestThePlanOfARunUsesItsResultsAndSaysWhatHasChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 4, afterCanary)
		h.lead()
		id := h.start(record.Request{}, record.RunRequest{}).ID
		time.Sleep(time.Minute)
		plan := h.planRun(id, false)
		if len(plan.Stages) != 2 || plan.RunID != id || plan.Error != nil || !plan.Changes.NodesCompared || plan.Changes.Total != 0 {
			t.Fatalf("want two stages of this run, and no changes; got %+v, %+v", plan, plan.Changes)
		}
		if st := plan.Stages[0]; st.Name != "others" || st.Approval == nil || st.Total != 3 || len(st.Batches) != 2 ||
			st.Batches[0].Nodes[0].Node != "node-2" || st.Batches[0].Nodes[0].Steps[0].Args["after"] != int64(1) {
			t.Errorf("the stage that waits: %+v", st)
		}
		if st := plan.Stages[1]; fmt.Sprint(st.AtRunTime) != "[targets]" || len(st.Batches) > 0 {
			t.Errorf("the stage that needs its results: %+v", st)
		}

		h.kill() // the next leader uses the same baselines
		h.lead()
		if err := h.applyDocuments(record.Documents{Playbooks: []record.Playbook{{Name: "test", Spec: record.Document{}, Digest: "another"}}}); err != nil {
			t.Fatal(err)
		}
		h.join <- membership.Update{Changes: []membership.Change{h.key("node-5")}}
		h.fleet.mu.Lock()
		h.fleet.down["http://node-3"] = true
		h.fleet.mu.Unlock()
		synctest.Wait()
		var changes []string
		for _, change := range h.planRun(id, true).Changes.Items {
			changes = append(changes, fmt.Sprint(change.Kind, " ", change.Node, " ", change.Now))
		}
		if want := "[status node-3 UNREACHABLE joined node-5  revision  2]"; fmt.Sprint(changes) != want {
			t.Errorf("the changes are %v, want %v", changes, want)
		}
		if err := commandOf(h, id, record.VerbReject); err != nil {
			t.Fatal(err)
		}
		h.await(id, record.RunCancelled)
		if plan := h.planRun(id, false); len(plan.Stages) > 0 {
			t.Errorf("a run that has ended will do %+v", plan.Stages)
		}
		h.kill()
	})
}

func TestAStageSaysHowLongItStoodStill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 4, slow)
		h.lead()
		id := h.start(record.Request{}, record.RunRequest{}).ID
		synctest.Wait()
		if err := commandOf(h, id, record.VerbPause); err != nil {
			t.Fatal(err)
		}
		since := h.await(id, record.RunPaused).Stages[0].HeldSince
		if since == nil {
			t.Fatal("the stage of a paused run does not stand still")
		}
		time.Sleep(time.Until(since.Add(time.Hour)))
		if err := commandOf(h, id, record.VerbResume); err != nil {
			t.Fatal(err)
		}
		if st := h.await(id, record.RunDone).Stages[0]; st.HeldSince != nil || time.Duration(st.HeldMS*1e6).Round(time.Second) != time.Hour {
			t.Errorf("want the stage held for an hour, and no longer; got %+v", st)
		}
		h.kill()
	})
}
