package main

import (
	"reflect"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/console"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/apitest"
)

// ended starts a run, which ends with one node done, one failed and one not reached.
func (d *operator) ended(args ...string) string {
	d.t.Helper()
	run := read[record.Run](d.t, d.ok(append([]string{"run", "start", "restart", "--cluster", "demo", "-o", "json"}, args...)...))
	d.Move(run.ID, apitest.Change{State: record.RunFailed, Event: record.EventRunFinished, Nodes: []record.RunNode{
		{Node: "node-1", State: record.NodeDone}, {Node: "node-2", State: record.NodeFailed}, {Node: "node-3", State: record.NodeNotReached}}})
	return run.ID
}

func TestARetrySendsItsRevisionAndItsNodes(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	id := d.ended()
	d.ok("run", "retry", id, "--revision", "2", "--node", "node-3", "--reason", "corrected")
	d.ok("run", "retry", id, "--revision", "latest", "--failed")
	want := []record.Command{{Verb: record.VerbRetry, Revision: 2, Nodes: []string{"node-3"}, Reason: "corrected"}, {Verb: record.VerbRetry, Latest: true, Failed: true}}
	if _, _, got := d.Received(); !reflect.DeepEqual(got, want) {
		t.Errorf("want %+v; got %+v", want, got)
	}
	for _, wrong := range []string{"0", "-1", "newest"} {
		d.fails(exit.Usage, "Use a number from 1, or latest", "run", "retry", id, "--revision="+wrong)
	}
	d.Fail(&record.RejectedError{Code: record.CodeKeepsRevision, Data: record.Document{"run": id, "state": "RUNNING", "revision": 1}})
	d.fails(exit.Error, "replictl run cancel "+id, "run", "retry", id, "--revision", "2")
}

func TestAMistypedClusterIsNotAnsweredAsAPlaybookThatIsMissing(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	d.Fail(&record.RejectedError{Code: record.CodeNoNodes, Data: record.Document{"cluster": "dmeo"}})
	s := d.runAt(t.Context(), console.Terminal{In: strings.NewReader("y\n"), Asks: true}, "run", "start", "restart", "--cluster", "dmeo")
	if s.code != exit.Error || !strings.Contains(s.err, "id you mean demo?") || strings.Contains(s.err, "Start it?") || !strings.Contains(s.err, "replictl cluster list") || strings.Contains(s.err, "apply") {
		t.Errorf("want the cluster that was meant, and no advice to apply; got %+v", s)
	}
}
