package controller_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"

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
