package choose_test

import (
	"slices"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/record"
)

func pausing(f *fixture) { f.Stop(record.RunPausing) }

func TestWhatStopsARunComesBeforeItsWork(t *testing.T) {
	failing := func(f *fixture) { f.Fail(&record.Error{}) }
	table(t, []row{
		{"running", "", nil, words(choose.WorkOnStage)},
		{"a retry before the timeout", "", given(after(10*time.Hour), func(f *fixture) { f.SetPutBack([]string{"a"}) }), words(choose.PutBack)},
		{"the timeout before work", "", given(after(10 * time.Hour)), words(choose.TimeOut)},
		{"a pause waits for actions", "", given(inBatch("a"), pausing), words(choose.Rest)},
		{"but not for their batch", "", given(inBatch("a"), pausing, actionsDone), words(choose.Pause)},
		{"a failure waits for actions", "", given(inBatch("a"), failing), words(choose.Rest)},
		{"then the pass ends", "", given(inBatch("a"), failing, actionsDone), words(choose.LeavePass)},
		{"a stop that has waited", "", given(func(f *fixture) { f.StopAfterTogether(record.RunPausing) }), words(choose.StopNow)},
	}, func(f *fixture) string { return words(choose.Run(&f.Records)) }, opened)
}

func TestFailuresOfAStageComeBeforeItsPickAndItsBatches(t *testing.T) {
	overBudget := words(choose.OnFailure, record.CodeMaxFailures)
	table(t, []row{
		{"approval first", "approval: required", nil, words(choose.AwaitStageApproval)},
		{"then it opens", "approval: required", given((*fixture).ApproveStage), words(choose.OpenStage)},
		{"within the budget", "max_failures: 1", given(opened, failed("a")), words(choose.WorkOnGroups)},
		{"over the budget", "", given(opened, failed("a")), overBudget},
		{"accepted failures", "", given(opened, failed("a"), (*fixture).AcceptFailures), words(choose.WorkOnGroups)},
		{"continue has no budget", "on_failure: continue", given(opened, failed("abc")), words(choose.WorkOnGroups)},
		{"the budget before a short pick", "pick: 4, max_failures: 0", given(opened, failed("a")), overBudget},
		{"the budget before a full pick", "pick: 1, max_failures: 0", given(opened, failed("a"), done("b")), overBudget},
		{"a short pick", "pick: 4, max_failures: 1", given(opened, failed("a")), words(choose.FailStage, record.CodePickTooFew)},
		{"a full pick", "pick: 1", given(opened, done("a")), words(choose.ClosePick)},
		{"a full pick with an open batch", "pick: 1", given(opened, done("a"), inBatch("b")), words(choose.WorkOnGroups)},
		{"no stage left", "", given(opened, done("abcd"), (*fixture).CloseStage), words(choose.NextPass)},
	}, func(f *fixture) string { return words(choose.Stage(&f.Records, false)) })
}

func TestTargetsDivideTheNodes(t *testing.T) {
	const replicas = `targets: 'node.role == "SECONDARY"'`
	noRole := status("b", record.StatusHealthy)
	waits := func(f *fixture) { f.SetStageWait(choose.Targets(f.view, f.facts()).Wait) }
	table(t, []row{
		{"all", "", nil, "open abcd"},
		{"no facts", replicas, nil, "ask"},
		{"by role", replicas, given(asked), "open bcd"},
		{"a node that is down is kept for the end", replicas, given(status("b", record.StatusUnavailable), asked), "open cd b"},
		{"an absent fact", replicas, given(noRole, asked), "wait cd"},
		{"absent for too long", replicas, given(noRole, waits, after(choose.FactsTimeout), asked), "open cd b:" + record.CodeFactsAbsent},
		{"a wrong expression", `targets: 'int(node.id) > 0'`, given(asked), words("fail", record.CodeExpression)},
	}, func(f *fixture) string {
		targets := choose.Targets(f.view, f.try.Seen)
		return words(targets.Outcome, targets.Targets, targets.Down, targets.Undecided, targets.Err)
	})
	f := newFixture(t, replicas, `targets: 'node.role == "PRIMARY"'`)
	if later := choose.Targets(f.view, f.facts()).Later; !slices.Equal(later, []choose.Meant{{Node: f.Node("a"), Stage: "s1"}}) {
		t.Errorf("meant for later: %v", later)
	}
}

func TestANodeEndsWithItsRun(t *testing.T) {
	// Each row lists the expected states for a failed run and for a cancelled run.
	table(t, []row{
		{"untouched", "", nil, "NOT_REACHED NOT_REACHED"},
		{"between stages", "", given(ended("a", record.NodeWaiting)), "INCOMPLETE INCOMPLETE"},
		{"in a batch", "", given(inBatch("a"), actionsDone), "INCOMPLETE CANCELLED"},
		{"between attempts", "", given(inBatch("a"), actionsDone, func(f *fixture) { f.CountAttempt(f.Node("a"), false) }), "FAILED FAILED"},
		{"in doubt", "", given(inBatch("a"), actionsDone, func(f *fixture) {
			f.SetEntry(f.Node("a"), f.Node("a").LastEntry(), record.NodeStageVerifying, nil)
		}), "UNKNOWN UNKNOWN"},
		{"put back by a retry", "", given(failed("a"), func(f *fixture) {
			f.SetNode(f.Node("a"), record.NodeWaiting, &record.Error{Code: record.CauseRetried})
		}), "FAILED FAILED"},
	}, func(f *fixture) string {
		return words(choose.NewView(&f.Records).NodeEnd(f.Node("a"), record.RunFailed).State, choose.NewView(&f.Records).NodeEnd(f.Node("a"), record.RunCancelled).State)
	}, opened)
}

func TestARunWithAFailedNodeFailsUnlessAPickReplacedIt(t *testing.T) {
	table(t, []row{
		{"all done", "", given(done("abcd")), "DONE"},
		{"within the budget", "max_failures: 1", given(failed("a"), done("bcd")), words("FAILED", record.CodeNodesFailed)},
		{"replaced", "pick: 1, max_failures: 1", given(failed("a"), done("b"), (*fixture).CloseStage), "DONE"},
	}, func(f *fixture) string { return words(choose.RunEnd(&f.Records, record.RunDone)) }, opened)
}

func TestARunNamesItsMostImportantWait(t *testing.T) {
	queued := func(f *fixture) { f.Enqueue(noon) }
	table(t, []row{
		{"it moves", "", given(inBatch("a")), ""},
		{"queued", "", given(queued), words(record.WaitQueue)},
		{"a freeze before the queue", "", given(queued, frozen), words(record.WaitFreeze)},
		{"between batches", "batch_pause: 1m", given(done("a")), words(record.WaitPause)},
		{"pausing", "", given(inBatch("a"), pausing), words(record.WaitAction)},
		{"a silent agent before that", "", given(inBatch("a"), pausing, func(f *fixture) { f.view.Silent[f.Node("a")] = choose.Silence{} }), words(record.WaitAgent, "a")},
	}, func(f *fixture) string { return words(choose.Waiting(f.view, choose.Queue{Behind: "other"})) }, opened)
}

func TestEveryReasonToExitMaintenanceComesBeforeEntering(t *testing.T) {
	ready := func(f *fixture) { inBatch("a")(f); actionsDone(f); f.SkipTo(f.Node("a"), 0) }
	lost := func(f *fixture) { f.SetMaintenance(record.Maintenance{Lost: []string{"d"}}) }
	table(t, []row{
		{"no batch yet", "", nil, words(choose.Stay, nil)},
		{"a step is due", "", given(ready), words(choose.Enter, nil)},
		{"a node went down", "", given(ready, lost), words(choose.Exit, "node_down")},
		{"a stop waits for actions", "", given(inBatch("a"), pausing), words(choose.Stay, nil)},
		{"but not for steps", "", given(ready, pausing), words(choose.Exit, "stopping")},
		{"batch_pause is work", "batch_pause: 1m", given(done("a")), words(choose.Stay, nil)},
		{"any other wait is not", "", given(func(f *fixture) { f.SetStageWait(&record.Wait{For: record.WaitGuard}) }), words(choose.Exit, "waiting")},
		{"the end", "", given(done("abcd"), (*fixture).CloseStage), words(choose.Exit, "done")},
	}, func(f *fixture) string {
		direction, why := choose.Maintenance(f.view)
		return words(direction, why["why"])
	}, opened)
}
