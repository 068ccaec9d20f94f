package main

import (
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/apitest"
)

func TestADoneRunSaysWhatItLeftOut(t *testing.T) {
	d := newOperator(t)
	id := d.start().ID
	c := &record.Conclusion{Primaries: &record.SomeNodes{Nodes: []string{"node-1"}, Count: 1}}
	c.Add("node-1", record.OmissionReason{Code: record.CodeNoHandOver})
	d.Move(id, apitest.Change{State: record.RunDone, Event: record.EventRunFinished, Conclusion: c})
	const message = "left out node-1 (cannot hand over); the primary is node-1"
	codes := map[string]int{"watch " + id: 7}
	for command, want := range map[string]string{"watch " + id: message + "\n", "get " + id: message, "report " + id: message, "list": "1 (cannot hand over)"} {
		if s := d.run(strings.Fields("run " + command)...); s.code != codes[command] || !strings.Contains(s.out, want) {
			t.Errorf("run %s: want %q; got %+v", command, want, s)
		}
	}
}

func TestWaitingSucceedsIfTheUserHasLeftNodesOutOrTheyNeededNothing(t *testing.T) {
	d := newOperator(t)
	id, c := d.start().ID, &record.Conclusion{}
	for _, code := range []string{record.CauseSubset, record.CauseNoStage, record.CauseDisabled, record.CauseNotNeeded} {
		c.Add("node-1", record.OmissionReason{Code: code})
	}
	d.Move(id, apitest.Change{State: record.RunDone, Event: record.EventRunFinished, Conclusion: c})
	if s := d.run("run", "watch", id); s.code != 0 {
		t.Errorf("want the exit code 0; got %+v", s)
	}
}

func TestABadStartSuggestsItsOverride(t *testing.T) {
	d := newOperator(t)
	id := d.start().ID
	named := []any{map[string]any{"node": "node-1", "error": map[string]any{"code": record.CodeBadStart}}}
	d.Move(id, apitest.Change{State: record.RunFailed, Event: record.EventRunFinished, Nodes: []record.RunNode{{Node: "node-1", State: record.NodeFailed}},
		Error: &record.Error{Code: record.CodeMaxFailures, Data: record.Document{"named": named}}})
	if s := d.run("run", "watch", id); !strings.Contains(s.out+s.err, "run retry "+id+" --override bad_start") {
		t.Errorf("want the override suggested; got %+v", s)
	}
}

func TestTheOfferToOverrideAnObjectionSaysWhatItCosts(t *testing.T) {
	for key, want := range map[record.ReasonKey]string{record.ReasonReplicationStopped: "can start the replication", record.ReasonProbe: "can lose writes"} {
		d := newOperator(t)
		id := d.start().ID
		data := record.WaitData(record.Document{"next": "node-1"}.WithNodeReason("why", record.NodeReason{Key: key, Cause: "it objects"}), record.KeyCause.Is(record.CauseUnsafeToStop))
		d.Move(id, apitest.Change{State: record.RunRunning, Event: record.EventRunWaiting,
			Waiting: &record.Wait{For: record.WaitNode, Node: "node-1", Since: record.Now(), Until: new(record.Now().Add(time.Hour)), Data: data}})
		if s := d.run("run", "get", id); !strings.Contains(s.out+s.err, want) || !strings.Contains(s.out+s.err, "--override unsafe_to_stop") {
			t.Errorf("want an offer with %q; got %+v", want, s)
		}
	}
}

func TestANodeSaysWhyItsNeedForARestartIsUnknown(t *testing.T) {
	d := newOperator(t)
	d.Know(record.Node{ClusterID: "demo", NodeID: "node-1", Upkeep: &record.Upkeep{RestartUnknown: "no record of the files"}})
	if out := d.run("node", "get", "node-1", "--cluster", "demo").out; !strings.Contains(out, "unknown: no record of the files") {
		t.Errorf("want the reason; got %s", out)
	}
}
