package controller_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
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
