package controller_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

func codesOf(warnings []record.Error) (codes []string) {
	for _, w := range warnings {
		codes = append(codes, w.Code)
	}
	return codes
}

func TestPlanAndStartSayWhatARunMayCostTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 2, "  stages: [{name: a, batch: 2, min_healthy_copies: 2, steps: [{name: a, action: x/restart}]}]\n")
		h.fleet.reports = map[string]wire.NodeInfo{"http://node-1": {NodeStatus: wire.FormatStatus("HEALTHY", ""), Role: "PRIMARY", OneProbe: true}}
		h.lead()
		defer func() { h.kill() }()
		plan := func() record.Plan {
			plan, err := h.current.Plan(t.Context(), record.Request{}, record.RunRequest{Playbook: "test", Cluster: "c"})
			if err != nil {
				t.Fatal(err)
			}
			return plan
		}
		healthy := plan()
		if codes := codesOf(healthy.Warnings); !slices.Contains(codes, record.CodeNoSpareCopy) || !slices.Contains(codes, record.CodePrimaryFirst) || healthy.WouldWait != nil {
			t.Errorf("want no_spare_copy, primary_first and no wait; got %v, %+v", codes, healthy.WouldWait)
		}
		if st := healthy.Stages[0]; len(st.Batches) != 2 || st.Steps[0].Effect != record.EffectRestart || !st.Steps[0].Guessed {
			t.Errorf("want the nodes one by one, and a guessed restart; got %+v", st)
		}

		h.fleet.mu.Lock()
		h.fleet.reports["http://node-1"] = wire.NodeInfo{NodeStatus: wire.FormatStatus("UNKNOWN", "wrong password"), OneProbe: true}
		h.fleet.mu.Unlock()
		refused := plan()
		warning, wait := text.ForError(&refused.Warnings[0]), text.ForWait(refused.WouldWait)
		for _, said := range []string{warning.Message, warning.Explanation.String(), wait.Message, wait.Explanation.String()} {
			if !strings.Contains(said, "wrong password") || strings.Contains(said, "is down") || strings.Contains(said, "romote") {
				t.Errorf("want the refused login, and no dead primary; got %q", said)
			}
		}

		h.fleet.mu.Lock()
		h.fleet.reports["http://node-1"] = wire.NodeInfo{NodeStatus: wire.FormatStatus("UNAVAILABLE", ""), OneProbe: true}
		h.fleet.mu.Unlock()
		if w := plan().WouldWait; w == nil || w.Data["code"] != record.CauseFailover {
			t.Errorf("want the plan to say that the run would wait for a failover; got %+v", w)
		}
		run := h.start(record.Request{}, record.RunRequest{})
		if codes := codesOf(run.Warnings); !slices.Equal(codes, []string{record.CodePrimaryDown, record.CodeNoSpareCopy}) {
			t.Errorf("want primary_down before no_spare_copy; got %v", codes)
		}
		time.Sleep(30 * time.Minute)
		if _, byNode := h.fleet.starts(); len(byNode) > 0 {
			t.Errorf("want no timer to start the dead primary; got %v", byNode)
		}
	})
}

func TestAnOverrideStandsInTheAudit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 1, minutes)
		h.lead()
		defer func() { h.kill() }()
		run := h.start(record.Request{}, record.RunRequest{Override: []record.Rule{record.RuleCopies}, Reason: "why"})
		entries, _, err := h.store.AuditEntries(t.Context(), store.AuditFilter{RunID: run.ID}, store.Page{})
		if err != nil || len(entries) != 1 || !slices.Equal(entries[0].Target.Objects, []string{"override/copies"}) || run.Overrides(record.RuleLimit) {
			t.Errorf("want one entry that names copies, and no other rule lifted; got %+v, %v", entries, err)
		}
	})
}

func TestAPlanNamesTheObjectionOfANodeThatGoesLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 2, "  stages: [{name: a, steps: [{name: a, action: x/restart}]}]\n")
		h.fleet.reports = map[string]wire.NodeInfo{"http://node-2": {NodeStatus: wire.FormatStatus("HEALTHY", ""), UnsafeToStop: "it feeds a replica", OneProbe: true}}
		h.lead()
		defer func() { h.kill() }()
		// With only node-2, its unsafe_to_stop is the plan's first wait, so Objections does not repeat it.
		for where, want := range map[string]int{"true": 1, `node.id == "node-1"`: 0, `node.id == "node-2"`: 0} {
			plan, err := h.current.Plan(t.Context(), record.Request{}, record.RunRequest{Playbook: "test", Cluster: "c", Where: where})
			if err != nil || len(plan.Objections) != want || want > 0 && plan.Objections[0].Data["why"] != "it feeds a replica" {
				t.Errorf("where %s: want %d objections; got %+v, %v", where, want, plan.Objections, err)
			}
		}
	})
}

func TestAPlanMarksAPrimaryThatStopsInPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 2, "  stages: [{name: a, steps: [{name: a, action: x/restart}]}]\n")
		h.fleet.reports = map[string]wire.NodeInfo{"http://node-2": {NodeStatus: wire.FormatStatus("HEALTHY", ""), Role: record.RolePrimary, OneProbe: true,
			Upkeep: json.RawMessage(`{"stops_in_place": true}`)}}
		h.lead()
		defer func() { h.kill() }()
		plan, err := h.current.Plan(t.Context(), record.Request{}, record.RunRequest{Playbook: "test", Cluster: "c"})
		if err != nil || len(plan.Stages[0].Batches) != 2 {
			t.Fatalf("want two batches; got %+v, %v", plan, err)
		}
		for _, batch := range plan.Stages[0].Batches {
			if n := batch.Nodes[0]; n.InPlace != (n.Node == "node-2") {
				t.Errorf("want only node-2 in place; got %+v", n)
			}
		}
	})
}
