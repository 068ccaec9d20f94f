package policy_test

import (
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/record"
)

func TestABatchDoesNotTrustAStatusFromBeforeTheRunBeganOrWentOn(t *testing.T) {
	dies := func(w *world) { w.status("node-3", record.StatusUnavailable) } // its key still says HEALTHY
	for name, history := range map[string]func(*world){
		"start": func(w *world) { dies(w); w.admit() },
		"resume": func(w *world) {
			w.admit()
			w.apply(command(record.VerbPause))
			dies(w)
			w.apply(command(record.VerbResume))
		},
		"retry": func(w *world) {
			w.admit()
			w.apply(command(record.VerbCancel))
			dies(w)
			w.retried = true
			w.apply(command(record.VerbRetry))
			w.admit()
		},
		"freeze": func(w *world) {
			w.admit()
			w.freeze("a", 0, time.Hour)
			dies(w)
			w.pass(time.Hour)
		},
		"another run gives the node back": func(w *world) {
			w.others["node-3"] = reservation.Holder{RunID: "run-2"}
			w.admit()
			w.observe()
			dies(w)
			w.free("node-3")
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 3, `  stages: [{name: s, targets: 'node.id != "node-3"', `+checkedStep+"}]\n")
			w.checks = basicChecks // the other checks assume that etcd keys are up to date
			history(w)
			w.observe()
			if len(w.orders) > 0 || w.run.HeldByLimit() == nil || w.run.Waiting.Node != "node-3" {
				t.Fatalf("orders %v, waits for %+v\n%s", sorted(w.orders), w.run.Waiting, w.story())
			}
		})
	}
}

func TestANewLeaderAsksAllAgentsBeforeTheFirstBatchOnlyInASmallCluster(t *testing.T) {
	for nodes, all := range map[int]bool{100: true, 101: false} {
		w := newWorld(t, nodes, "  stages: [{name: s, "+checkedStep+"}]\n")
		w.admit()
		if _, effects := w.fresh(true).Resume(w.now); len(effects.RequestFacts) != 1 || effects.RequestFacts[0].All != all {
			t.Errorf("%d nodes: asks %+v", nodes, effects.RequestFacts)
		}
	}
}

func TestTheWaitForAHealthCheckNamesANodeThatHasPassedAndIsDown(t *testing.T) {
	w := newWorld(t, 2, "  stages: [{name: s, "+checkedStep+"}]\n")
	for w.admit(); w.orders["node-2"].Node == ""; {
		w.step()
	}
	w.status("node-1", record.StatusUnavailable)
	w.status("node-2", record.StatusUnavailable)
	w.members(true)
	w.end("node-2", record.ActionDone, "")
	w.observe()
	if also, _ := w.run.Waiting.Data["also_down"].([]any); len(also) != 1 || also[0].(map[string]any)["node"] != "node-1" {
		t.Fatalf("waits for %+v", w.run.Waiting)
	}
}
