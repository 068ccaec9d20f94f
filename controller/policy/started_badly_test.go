package policy_test

import (
	"testing"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/record"
)

func TestANodeThatRestartsBadlyEndsTheRunWhateverFailuresTheStageAllows(t *testing.T) {
	for _, lenient := range []string{"max_failures: 2", "on_failure: continue", "pick: 1"} {
		for code, wantNext := range map[string]record.NodeState{record.CodeStartedBadly: record.NodeNotReached, record.CodeExit: record.NodeDone} {
			t.Run(lenient+"/"+code, func(t *testing.T) {
				budget := lenient
				if lenient == "pick: 1" {
					budget += ", max_failures: 2"
				}
				w := newWorld(t, 3, "  stages: [{name: s, health: none, "+budget+", steps: [{name: a, action: x/a}]}]\n")
				w.apply(policy.Admit{})
				w.observe()
				id := w.orders["node-1"].Action.ID
				delete(w.orders, "node-1")
				w.apply(policy.Ended{Node: "node-1", ActionID: id, State: record.ActionFailed, Error: &record.Error{Code: code}})
				w.work()
				w.want("node-2", wantNext)
				if code != record.CodeStartedBadly {
					return
				}
				w.ended(record.RunFailed)
				w.retry()
				w.apply(policy.Admit{})
				w.work()
				w.ended(record.RunDone)
			})
		}
	}
}
