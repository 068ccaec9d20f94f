package render

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestNodesOnWhichNothingWasDoneShareALine(t *testing.T) {
	var out strings.Builder
	events := EventPrinter{To: &out}
	ends := func(node string, state record.NodeState, message string) {
		events.Print(record.Event{TS: started, Type: record.EventNodeState, Node: node, Data: record.Document{"state": string(state), "message": message}})
	}
	ends("a", record.NodeDone, "")
	ends("b", record.NodeNotReached, "the run failed")
	ends("c", record.NodeNotReached, "the run failed")
	ends("d", record.NodeSkipped, "no stage was for it")
	ends("e", record.NodeFailed, "exit code 1")
	ends("f", record.NodeNotReached, "the run failed")
	events.Flush()
	events.Flush()
	const want = `2026-03-01T12:00:00Z  node a: DONE
2026-03-01T12:00:00Z  2 nodes: NOT_REACHED: the run failed: b, c
2026-03-01T12:00:00Z  node d: SKIPPED: no stage was for it
2026-03-01T12:00:00Z  node e: FAILED: exit code 1
2026-03-01T12:00:00Z  node f: NOT_REACHED: the run failed
`
	if out.String() != want {
		t.Errorf("printed\n%s", out.String())
	}
}

func TestARunThatWaitsForSomethingElseDoesNotContinue(t *testing.T) {
	var out strings.Builder
	waiting := func(message string) record.Event {
		return record.Event{TS: started, Type: record.EventRunWaiting, Data: record.Document{"message": message}}
	}
	(&EventPrinter{To: &out}).PrintAll([]record.Event{waiting("an approval"), {TS: started, Type: record.EventRunApproved}, waiting(""),
		waiting("run x of the same cluster has to end first"), waiting(""), {TS: started, Type: record.EventRunStarted}, waiting("a guard"), waiting("")})
	const want = `2026-03-01T12:00:00Z  waiting: an approval
2026-03-01T12:00:00Z  run approved
2026-03-01T12:00:00Z  waiting: run x of the same cluster has to end first
2026-03-01T12:00:00Z  run continues
2026-03-01T12:00:00Z  run started
2026-03-01T12:00:00Z  waiting: a guard
2026-03-01T12:00:00Z  run continues
`
	if out.String() != want {
		t.Errorf("printed\n%s", out.String())
	}
}
