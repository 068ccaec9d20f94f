package campaign

import (
	"slices"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

func TestAReviewGoesByWhatAgentsDeclareAndWhatHasRun(t *testing.T) {
	spec := &playbook.Spec{Stages: []playbook.Stage{{Name: "s", Health: &playbook.Health{Timeout: time.Minute},
		Steps: []playbook.Step{{Name: "first", Action: "x/first"}, {Name: "never", Action: "x/never"}}}}}
	effects := map[string]record.Effect{"x/inspect": record.EffectNone, "x/stop": record.EffectStop}
	for name, c := range map[string]struct {
		action                record.Action
		healthy               bool // whether the node was healthy when it passed its check
		canary, stopped, down bool
	}{
		"it declares none":           {action: record.Action{Kind: "x/inspect"}, down: true},
		"it declares nothing":        {action: record.Action{Kind: "x/put"}, canary: true, down: true},
		"it has died since":          {action: record.Action{Kind: "x/put"}, healthy: true, canary: true},
		"it stops the node":          {action: record.Action{Kind: "x/stop"}, canary: true, stopped: true, down: true},
		"its agent has rejected it":  {action: record.Action{Kind: "x/put", Error: &record.Error{Code: record.CodeRejected}}, down: true},
		"it only enters maintenance": {action: record.Action{Kind: "x/put", Pass: record.PassMaintenance}, down: true},
	} {
		c.action.Stage, c.action.Step = "s", "first"
		node := record.RunNode{Node: "n", Actions: []record.Action{c.action}, Stages: []record.NodeStage{{Name: "s", Batch: 1, State: record.NodeStageDone, Well: c.healthy}}}
		f := Review{}.Find(spec, []record.RunNode{node}, []record.Node{{NodeID: "n", Status: record.StatusUnavailable, Effects: effects}})
		if f.canary != c.canary || slices.Contains(f.watch.Stopped, "n") != c.stopped || slices.Contains(f.watch.Down, "n") != c.down {
			t.Errorf("%s: want canary %t, stopped %t, down %t; got %t and %+v", name, c.canary, c.stopped, c.down, f.canary, f.watch)
		}
	}
}
