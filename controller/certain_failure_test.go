package controller_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
)

func TestOnlyARunThatIsCertainToFailIsRefused(t *testing.T) {
	const first, byFact, byName = "{name: first, health: none, steps: [{name: a, action: x/a}]}", `'node.status == "JOINING"'`, `'node.id == "typo"'`
	stage := func(keys string) string {
		return "{name: s, health: none, " + keys + ", steps: [{name: a, action: x/a}]}"
	}
	for name, c := range map[string]struct {
		spec    string
		certain bool
	}{
		"no target":                   {"stages: [" + stage("targets: "+byFact) + "]", true},
		"too few nodes":               {"stages: [" + stage("pick: 5") + "]", true},
		"an earlier step":             {"stages: [" + first + ", " + stage("targets: "+byFact) + "]", false},
		"a name that no step changes": {"stages: [" + first + ", " + stage("targets: "+byName) + "]", true},
		"a fact that may come":        {"stages: [" + stage("targets: 'node.attributes.ready'") + "]", false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newInstallation(t, 2, "  "+c.spec+"\n")
				h.lead()
				defer h.kill()
				request := record.RunRequest{Playbook: "test", Cluster: "c"}
				if plan, err := h.current.Plan(t.Context(), record.Request{}, request); err != nil || (plan.Verdict == record.VerdictWouldFail) != c.certain {
					t.Errorf("want would_fail: %t; got %s, %v", c.certain, plan.Verdict, err)
				}
				run, err := h.current.Start(t.Context(), record.Request{}, request)
				refusal, _ := errors.AsType[*record.RejectedError](err)
				if c.certain && (refusal == nil || refusal.Code != record.CodeWouldFail) || !c.certain && !slices.Contains(codesOf(run.Warnings), record.CodeMayFail) {
					t.Errorf("want a refusal: %t, and otherwise a warning; got %v and %v", c.certain, err, run.Warnings)
				}
			})
		})
	}
}

func TestASilentAgentRefusesAStepAcrossSeriesUntilItsNodeIsDisabled(t *testing.T) {
	withShard(t, restarts, func(h *shard) {
		h.switchOff("node-2")
		request := record.RunRequest{Playbook: "builtin.upgrade-series", Cluster: "c", Nodes: []string{"node-1"}, Params: record.Document{"from": "7.0", "to": "7.2"}}
		_, err := h.current.Plan(h.t.Context(), record.Request{}, request)
		if refusal, _ := errors.AsType[*record.RejectedError](err); refusal == nil || refusal.Code != record.CodeNoUpgrade || refusal.Data["node"] != "node-2" {
			h.t.Fatalf("want no_upgrade for node-2; got %v", err)
		}
		h.deliver(membership.Change{Node: h.key("node-2").Node, Gone: true, Disabled: "it is off"})
		if _, err := h.current.Plan(h.t.Context(), record.Request{}, request); err != nil && strings.Contains(err.Error(), record.CodeNoUpgrade) {
			h.t.Errorf("want no such refusal without the disabled node; got %v", err)
		}
	})
}
