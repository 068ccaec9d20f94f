//go:build integration

package commands

import (
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

// Each scenario has its own cluster. All scenarios share the control plane, whose leader is killed at the end.
func TestOperatorsStopRepeatAndUndoRuns(t *testing.T) {
	t.Parallel()
	scenarios := []struct {
		name string
		test func(o *operator)
	}{
		{"AnObjectionIsOverridden", overridden}, // this scenario uses the cluster that contains objectingNode
		{"AChangeIsRolledBackAndRetried", rolledBackAndRetried},
		{"ARollbackFails", rollbackFails},
		{"AllStagesAreRolledBack", allStagesRolledBack},
		{"ARunIsCancelled", cancelled},
		{"AnActionIsUnsettled", unsettled},
		{"StagesRunTogether", together},
		{"ApprovalsAreGiven", approved},
		{"ApprovalsAreNotGivenInTime", approvedInTime},
		{"EveryCommandHasItsStates", statesOfCommands},
	}
	var clusters []string
	for _, s := range scenarios {
		clusters = append(clusters, strings.ToLower(s.name))
	}
	clusters = append(clusters, "killed-in-rollback", "killed-in-cleanup")
	in := start(t, clusters)
	var all sync.WaitGroup // the scenarios mostly wait, so run them all at once, regardless of the CPU count
	for i, s := range scenarios {
		all.Go(func() { t.Run(s.name, func(t *testing.T) { s.test(operatorOf(t, in, clusters, i)) }) })
	}
	all.Wait()
	t.Run("TheLeaderIsKilled", func(t *testing.T) {
		leaderKilled(operatorOf(t, in, clusters, len(scenarios)), operatorOf(t, in, clusters, len(scenarios)+1))
	})
}

func overridden(o *operator) {
	id := o.StartRun(record.RunRequest{Playbook: "bounce", Cluster: o.cluster, Nodes: o.nodes[:1]}).ID
	o.AwaitRun(id, "the step is held", func(run record.Run) bool { return run.Waiting != nil && run.Waiting.Data["step"] == "bounce" })
	o.ends(0, []string{"a backup is running", "--override unsafe_to_stop"}, "run", "get", id)
	o.ends(1, []string{"the rule unsafe_to_stop blocks it"}, "run", "resume", id, "--override-limit", "--reason", "another rule")
	o.checkStarted("prepare 1")
	o.ok("run", "resume", id, "--override", "unsafe_to_stop", "--reason", "the backup is not needed")
	o.AwaitState(id, record.RunDone)
	o.checkStarted("prepare 1, bounce 1")
	o.ends(0, []string{"override/unsafe_to_stop"}, "audit", "--run", id, "-o", "json")
}

func rolledBackAndRetried(o *operator) {
	repair := o.fail("apply 2")
	o.ends(3, nil, "run", "start", "change", "--wait")
	const first = "apply 1, apply 2, restore 2, restore 1, report 1, report 2, report 3"
	o.checkStarted(first)
	run := o.ends(0, []string{"FAILED", "ROLLED_BACK"}, "run", "get", "last")
	id := regexp.MustCompile(`(?m)^run (\S+)`).FindStringSubmatch(run)[1]
	o.checkNodes(id, record.NodeRolledBack, record.NodeRolledBack, record.NodeNotReached)
	repair()
	o.ok("run", "retry", id, "--wait", "--reason", "the disk has space again")
	o.checkStarted(first + ", apply 1, apply 2, apply 3, report 1, report 2, report 3")
	o.checkNodes(id, record.NodeDone, record.NodeDone, record.NodeDone)
}

func rollbackFails(o *operator) {
	const metric = `replicante_rollbacks_total{state="FAILED"}`
	before := o.metric(metric)
	repair, repairRollback := o.fail("apply 2"), o.fail("restore 1")
	id := o.run("change")
	run := o.AwaitState(id, record.RunFailed)
	o.checkStarted("apply 1, apply 2, restore 2, restore 1, report 1, report 2, report 3")
	o.checkNodes(id, record.NodeRollbackFailed, record.NodeRolledBack, record.NodeNotReached)
	if r := run.Rollback; r == nil || r.State != record.RollbackFailed || r.RolledBack != 1 || r.Failed != 1 {
		o.T.Errorf("the rollback is %+v", r)
	}
	if e := o.event(id, record.EventRunRollbackFailed); e.Stage != "change" {
		o.T.Errorf("the event is %+v", e)
	}
	if now := o.metric(metric); now != before+1 {
		o.T.Errorf("%s grew from %d to %d", metric, before, now)
	}
	o.ends(0, []string{"ROLLBACK_FAILED", o.nodes[0]}, "run", "get", id)
	o.ends(0, []string{"rollback", o.nodes[0]}, "run", "events", id)
	repair()
	repairRollback()
	o.ok("run", "retry", id, "--wait")
	o.checkNodes(id, record.NodeDone, record.NodeDone, record.NodeDone)
}

func allStagesRolledBack(o *operator) {
	o.fail("apply 2")
	id := o.run("two-changes")
	o.AwaitState(id, record.RunFailed)
	o.checkStarted("prepare 1, prepare 2, prepare 3, apply 1, apply 2, restore 2, restore 1, tidy 3, tidy 2, tidy 1")
	o.checkNodes(id, record.NodeRolledBack, record.NodeRolledBack, record.NodeRolledBack)
}

func cancelled(o *operator) {
	release := o.hold("apply 2")
	id := o.run("change")
	o.awaitStarted("apply 2")
	o.ends(0, []string{"CANCELLING", "what was done on 2 of 3 nodes is not undone"}, "run", "cancel", id, "--reason", "wrong cluster")
	release()
	o.AwaitState(id, record.RunCancelled)
	const first = "apply 1, apply 2, report 1, report 2, report 3"
	o.checkStarted(first)
	o.ends(0, []string{"wrong cluster"}, "run", "get", id)

	defer o.hold("apply 1")()
	id = o.run("change")
	wait.Until(o.T, "the next run is in its first action", func() bool { return len(o.started()) > 5 })
	o.ok("run", "cancel", id, "--kill")
	o.AwaitState(id, record.RunCancelled)
	o.checkStarted(first + ", apply 1, report 1, report 2, report 3")
}

// unsettled tests an agent that stops responding while an action runs.
func unsettled(o *operator) {
	release := o.hold("apply 2")
	id := o.run("short-timeout")
	o.awaitStarted("apply 2")
	agent := o.Agents[slices.Index(o.Nodes, o.nodes[1])]
	agent.Freeze()
	defer agent.Thaw()
	run := o.AwaitState(id, record.RunFailed)
	if run.Unsettled != 1 || run.FinishTS != nil {
		o.T.Errorf("%d actions are unsettled, and the run finished at %v", run.Unsettled, run.FinishTS)
	}
	const first = "apply 1, apply 2, report 1, report 3"
	o.checkStarted(first)
	o.checkNodes(id, record.NodeDone, record.NodeUnknown, record.NodeNotReached)
	o.ends(1, []string{"may still be running", "Resolve the node first"}, "run", "retry", id, "--node", o.nodes[1])
	o.ends(0, []string{"FAILED"}, "run", "resolve", id, o.nodes[1], "FAILED", "--reason", "its process is gone")
	release()
	agent.Thaw()
	o.AwaitNodes(o.cluster, nodesPerCluster, record.StatusHealthy) // the run would postpone a node that is not registered yet
	o.ok("run", "retry", id, "--wait")
	o.checkStarted(first + ", apply 2, apply 3, report 1, report 2, report 3")
	o.checkNodes(id, record.NodeDone, record.NodeDone, record.NodeDone)
}

func together(o *operator) {
	release := o.hold("prepare 2")
	id := o.run("switchover")
	o.awaitStarted("prepare 2")
	o.ends(0, []string{"PAUSING", "promote"}, "run", "pause", id)
	release()
	o.AwaitState(id, record.RunPaused)
	const first = "prepare 1, prepare 2, prepare 3, apply 1, apply 2, apply 3"
	o.checkStarted(first)
	o.ok("run", "resume", id)
	o.AwaitState(id, record.RunDone)
	o.checkStarted(first + ", report 1, report 2, report 3")
}

func approved(o *operator) {
	upgrade := o.run("approved")
	o.ends(0, []string{"PENDING_APPROVE", "upgrade " + o.cluster + " to 8.0?", "run approve " + upgrade}, "run", "get", upgrade)
	other := o.run("change")
	o.AwaitState(other, record.RunDone) // this run did not queue behind the waiting run
	o.ok("run", "approve", upgrade, "--reason", "tested")
	wait.Until(o.T, "the second stage waits for its approval", func() bool {
		w := o.Run(upgrade).Waiting
		return w != nil && w.For == record.WaitApproval && w.Stage == "others"
	})
	o.ends(0, []string{"is the canary of " + o.cluster + " healthy?"}, "run", "get", upgrade)
	const first = "apply 1, apply 2, apply 3, report 1, report 2, report 3, apply 1"
	o.checkStarted(first)
	o.ends(0, []string{"what was done on 1 of 3 nodes is not undone"}, "run", "reject", upgrade, "--stage", "others", "--reason", "it is slow")
	o.AwaitState(upgrade, record.RunCancelled)
	o.checkStarted(first)
	o.ok("run", "retry", upgrade)
	wait.Until(o.T, "the stage waits for its approval again", func() bool {
		w := o.Run(upgrade).Waiting
		return w != nil && w.For == record.WaitApproval
	})
	o.ok("run", "approve", upgrade)
	o.AwaitState(upgrade, record.RunDone)
	o.checkStarted(first + ", apply 2, apply 3")
}

func approvedInTime(o *operator) {
	id := o.run("approved-in-time")
	o.AwaitState(id, record.RunCancelled)
	o.checkStarted("apply 1")
	o.event(id, record.EventRunApproved)
	o.event(id, record.EventStageRejected)
	o.ends(0, []string{"others", "1s"}, "run", "get", id)
}

// leaderKilled kills the leader while one cluster is in a rollback and another one in a cleanup.
func leaderKilled(rollback, cleanup *operator) {
	rollback.fail("apply 3")
	release, releaseCleanup := rollback.hold("restore 2"), cleanup.hold("report 2")
	undone, cleaned := rollback.run("change"), cleanup.run("change")
	rollback.awaitStarted("restore 2")
	cleanup.awaitStarted("report 2")
	leader, err := rollback.Leader(rollback.T.Context())
	rollback.Must(err)
	leader.Kill()
	_, err = rollback.Leader(rollback.T.Context())
	rollback.Must(err)
	release()
	releaseCleanup()
	rollback.AwaitState(undone, record.RunFailed)
	cleanup.AwaitState(cleaned, record.RunDone)
	rollback.checkStarted("apply 1, apply 2, apply 3, restore 3, restore 2, restore 1, report 1, report 2, report 3")
	rollback.checkNodes(undone, record.NodeRolledBack, record.NodeRolledBack, record.NodeRolledBack)
	cleanup.checkStarted("apply 1, apply 2, apply 3, report 1, report 2, report 3")
	cleanup.checkNodes(cleaned, record.NodeDone, record.NodeDone, record.NodeDone)
}
