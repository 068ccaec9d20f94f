package controller_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const ruled = `params: [{name: keep, type: int, min: 1, default: 7}, {name: ticket, type: string, required: true}],
	stages: [{name: s, health: none, steps: [{name: t, action: x/t}]}]`

func TestTheRulesOfParamsHoldForStartsPlansAndTheChildrenOfCampaigns(t *testing.T) {
	withCampaigns(t, 1, func(t *testing.T, h *campaigns) {
		h.document("Playbook", "ruled", ruled)
		h.document("Campaign", "all", `stages: [{name: a, run: {playbook: ruled, params: {keep: 0, ticket: ""}}}]`)
		direct := record.RunRequest{Playbook: "ruled", Cluster: "k1", Params: record.Document{"keep": "0", "ticket": ""}}
		for _, start := range []record.RunRequest{direct, everywhere} {
			_, started := h.current.Start(t.Context(), record.Request{}, start)
			_, planned := h.current.Plan(t.Context(), record.Request{}, start)
			for _, err := range []error{started, planned} {
				var rejected *record.RejectedError
				if !errors.As(err, &rejected) || rejected.Code != record.CodeBadParams || len(rejected.Problems) != 2 ||
					!strings.HasSuffix(rejected.Problems[0].Message, "must be at least 1, not 0") || rejected.Problems[1].Path != "params.ticket" {
					t.Errorf("%s: %v", start.Playbook, err)
				}
			}
		}
	})
}

func TestAStoredScheduleMayKeepAnEmptyTextButNotBreakARule(t *testing.T) {
	withCampaigns(t, 1, func(t *testing.T, h *campaigns) {
		h.document("Playbook", "ruled", ruled)
		due := record.Request{Caller: record.Caller{Kind: record.CallerSchedule, Name: "nightly"}}
		for keep, allowed := range map[string]bool{"1": true, "0": false} {
			_, err := h.current.Plan(t.Context(), due, record.RunRequest{Playbook: "ruled", Cluster: "k1", Params: record.Document{"keep": keep, "ticket": ""}})
			if (err == nil) != allowed {
				t.Errorf("keep=%s: %v", keep, err)
			}
		}
	})
}

func TestADraftIsPlannedButNeverStarted(t *testing.T) {
	withCampaigns(t, 1, func(t *testing.T, h *campaigns) {
		parsed, err := playbook.Parse("", []byte("{apiVersion: replicante.io/v1, kind: Playbook, metadata: {name: draft}, spec: {"+ruled+"}}"))
		if err != nil {
			t.Fatal(err)
		}
		request := record.Request{Draft: &record.Playbook{Name: "draft", Spec: parsed[0].Document}}
		start := record.RunRequest{Playbook: "draft", Cluster: "k1", Params: record.Document{"ticket": "T-1"}}
		if plan, err := h.current.Plan(t.Context(), request, start); err != nil || len(plan.Stages) != 1 || len(plan.Stages[0].Batches) == 0 || plan.Playbook.Revision != 0 {
			t.Errorf("want a plan with batches and no revision; got %+v, %v", plan, err)
		}
		if _, err := h.current.Start(t.Context(), request, start); err == nil {
			t.Error("a playbook that was not applied has started")
		}
	})
}

const paced = `params: [{name: size, type: int, min: 1, max: 2, default: 1}, {name: rest, type: duration, min: 0s, max: 1h, default: 1h}], approval: required,
	stages: [{name: s, health: none, batch: "${params.size}", batch_pause: "${params.rest}", steps: [{name: t, action: x/t}]}]`

func TestPlansRunsAndChildrenHaveThePaceOfTheirOwnParams(t *testing.T) {
	withCampaigns(t, 2, func(t *testing.T, h *campaigns) {
		h.document("Playbook", "paced", paced)
		start := record.RunRequest{Playbook: "paced", Cluster: "k1", Params: record.Document{"size": "3"}}
		var rejected *record.RejectedError
		if _, err := h.current.Start(t.Context(), record.Request{}, start); !errors.As(err, &rejected) || rejected.Problems[0].Path != "params.size" {
			t.Fatalf("want a size beyond its bounds refused; got %v", err)
		}
		start.Params = record.Document{"size": "2", "rest": "7m"}
		plan, err := h.current.Plan(t.Context(), record.Request{}, start)
		run, startErr := h.current.Start(t.Context(), record.Request{}, start)
		if err := errors.Join(err, startErr); err != nil {
			t.Fatal(err)
		}
		if stored := fmt.Sprint(h.read(run.ID).Playbook.Spec); !strings.Contains(stored, "${params.size}") {
			t.Errorf("want the run to keep the reference, which earlier versions refuse; got %s", stored)
		}
		h.kill()
		h.lead()
		for _, plan := range []record.Plan{plan, h.planRun(run.ID, false)} {
			if st := plan.Stages[0]; len(st.Batches) != 1 || st.BatchPause != "7m0s" {
				t.Errorf("want one batch and a pause of 7m; got %+v", st)
			}
		}
		h.tell(run.ID, record.Command{Verb: record.VerbApprove})
		h.label("k1", `size: "1"`)
		h.label("k2", `size: "2"`)
		h.document("Playbook", "paced", strings.Replace(paced, "approval: required,", "", 1))
		h.begin(`stages: [{name: a, run: {playbook: paced, params: {size: "${cluster.labels.size}", rest: 0s}}}]`)
		h.after(10 * time.Minute)
		runs, _, err := h.store.Runs(t.Context(), store.RunFilter{Playbook: "paced"}, store.Page{})
		if err != nil || len(runs) != 3 {
			t.Fatalf("want a run and two children; got %d, %v", len(runs), err)
		}
		for _, r := range runs {
			if r = h.read(r.ID); r.State != record.RunDone || int64(r.Stages[0].Batch)*r.Params["size"].(int64) != 2 {
				t.Errorf("want two nodes DONE in batches of %v; got %s after %d batches", r.Params["size"], r.State, r.Stages[0].Batch)
			}
		}
	})
}
