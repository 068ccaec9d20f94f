package main

import (
	"slices"
	"strings"
	"testing"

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

func (d *operator) lastStart() record.RunRequest {
	_, starts, _ := d.Received()
	return starts[len(starts)-1]
}

func TestARetryWithAnotherRevisionIsANewRunOfTheNodesThatAreLeft(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	id := d.ended("-p", "grace=none", "-p", "count=2")
	d.write(d.file, strings.Replace(apitest.Playbook, "default: none", "default: 20s", 1))
	d.ok("apply", "-f", d.file)

	d.ok("run", "retry", id, "--revision", "2", "--node", "node-3", "--reason", "corrected")
	if got := d.lastStart(); !slices.Equal(got.Nodes, []string{"node-3"}) || got.Reason != "corrected" {
		t.Errorf("of one node, it starts %+v", got)
	}
	if s := d.run("run", "retry", id, "--revision", "latest"); s.code != 0 || !strings.Contains(s.out, "run "+id+" stays as it ended") || !strings.Contains(s.out, "revision 2") {
		t.Fatalf("want a new run of revision 2, and the old one left alone; got %+v", s)
	}
	got := d.lastStart()
	if _, old := got.Params["grace"]; old || len(got.Params) != 1 {
		t.Errorf("a param with the default that the revision had stays: %v", got.Params)
	}
	if got.Revision != 2 || got.Cluster != "demo" || !slices.Equal(got.Nodes, []string{"node-2", "node-3"}) || got.Reason != "retries run "+id {
		t.Errorf("it starts %+v", got)
	}
	d.fails(exitError, "of revision 2 was already started on these nodes, and is RUNNING", "run", "retry", id, "--revision", "latest")
	d.fails(exitError, "node node-1 is DONE", "run", "retry", id, "--revision", "2", "--node", "node-1")
	d.fails(exitError, "has no node node-9", "run", "retry", id, "--revision", "2", "--node", "node-9")
	d.fails(exitError, "there is no revision 7", "run", "retry", id, "--revision", "7")
	for _, wrong := range []string{"0", "-1", "newest"} {
		d.fails(exitUsage, "use a number from 1, or latest", "run", "retry", id, "--revision="+wrong)
	}

	_, before, _ := d.Received()
	d.ok("run", "retry", id, "--revision", "1") // its own: the nodes continue where they were
	if _, starts, commands := d.Received(); len(starts) != len(before) || commands[len(commands)-1].Verb != record.VerbRetry {
		t.Errorf("with its own revision: %+v, %+v", starts[len(before):], commands)
	}
	d.fails(exitError, "replictl run cancel "+id, "run", "retry", id, "--revision", "2")
}

func TestARetryWhoseParamsDoNotFitTheRevisionNamesTheCommand(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	id := d.ended()
	d.write(d.file, strings.Replace(apitest.Playbook, "  params:\n", "  params:\n    - {name: bucket, type: string, required: true}\n", 1))
	d.ok("apply", "-f", d.file)
	d.Fail(&record.RejectedError{Code: record.CodeBadParams, Problems: record.Problems{{Message: "param bucket: is required (type string)"}}})
	s := d.fails(exitError, "param bucket: is required", "run", "retry", id, "--revision", "latest")
	if want := "replictl run start restart --revision 2 --cluster demo --node node-2 --node node-3 -p NAME=VALUE\n"; !strings.Contains(s.err, want) {
		t.Errorf("want the command that starts the new run; got %s", s.err)
	}
}

func TestAMistypedClusterIsNotAnsweredAsAPlaybookThatIsMissing(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	s := d.runAt(t.Context(), terminal{in: strings.NewReader("y\n"), asks: true}, "run", "start", "restart", "--cluster", "dmeo")
	if s.code != exitError || !strings.Contains(s.err, "did you mean demo?") || !strings.Contains(s.err, "replictl cluster list") || strings.Contains(s.err, "apply") {
		t.Errorf("want the cluster that was meant, and no advice to apply; got %+v", s)
	}
}
