package policy_test

import (
	"fmt"
	"testing"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/record"
)

// checkStates checks that each change of a node's state in a commit is reported by an event.
func (w *world) checkStates(commit record.Commit) {
	w.t.Helper()
	told, batches := map[string]string{}, map[string]string{}
	for _, e := range commit.Events {
		switch e.Type {
		case record.EventNodeState:
			told[e.Node] = e.Data["state"].(string)
		case record.EventNodesState:
			names := e.Data["nodes"].([]any)
			if len(names) == 0 || len(names) > record.MaxEventNodes {
				w.t.Fatalf("an event is about %d nodes", len(names))
			}
			for _, name := range names {
				told[name.(string)] = e.Data["state"].(string)
				if e.Stage != "" {
					batches[name.(string)] = fmt.Sprint(e.Stage, e.Data["group"], e.Data["batch"], e.Data["pass"], e.Data["pass_number"])
				}
			}
		}
	}
	for _, n := range commit.Nodes {
		state, known := told[n.Node]
		if !known {
			state = string(w.nodes[n.Node].State)
		}
		if state != string(n.State) {
			w.t.Fatalf("%s is %s; for who follows the events it is %q", n.Node, n.State, state)
		}
		if old := w.nodes[n.Node].Stages; len(old) > 0 && len(old) <= len(n.Stages) && old[len(old)-1].Batch > 0 && n.Stages[len(old)-1].Batch == 0 && n.LastEntry().Batch == 0 {
			continue // a retry or a new role took the node out of its batch, and the node has not entered another
		}
		if batch := lastBatch(n); batch != lastBatch(w.nodes[n.Node]) && batch != "" && batch != batches[n.Node] {
			w.t.Fatalf("%s is in batch %q; for who follows the events it is in %q", n.Node, batch, batches[n.Node])
		}
	}
}

// lastBatch returns the node's last batch, in the form that events use.
func lastBatch(n record.RunNode) string {
	e := n.LastBatch()
	if e == nil {
		return ""
	}
	var group, pass, number any
	if e.Group != "" {
		group = e.Group
	}
	if e.Pass != record.PassMain {
		pass, number = e.Pass, e.PassNumber
	}
	return fmt.Sprint(e.Name, group, e.Batch, pass, number)
}

func TestAnEventTellsWhichNodesStart(t *testing.T) {
	w := newWorld(t, 1500, "  stages: [{name: a, batch: '100%', health: none, steps: [{name: s, action: x/s}]}]\n")
	w.apply(policy.Admit{})
	w.observe()
	started := map[string]bool{}
	events := 0
	for _, e := range w.events {
		if e.Type != record.EventNodesState {
			continue
		}
		if e.Data["state"] != string(record.NodeRunning) {
			t.Fatalf("want the state RUNNING; got %+v", e)
		}
		events++
		for _, name := range e.Data["nodes"].([]any) {
			started[fmt.Sprint(name)] = true
		}
	}
	if len(started) != 1500 || events > 4 {
		t.Errorf("%d events tell that %d nodes have started", events, len(started))
	}
}
