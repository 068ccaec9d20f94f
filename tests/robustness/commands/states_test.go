//go:build integration

package commands

import (
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

var verbs = []record.Verb{record.VerbPause, record.VerbResume, record.VerbApprove, record.VerbReject, record.VerbCancel, record.VerbRetry, record.VerbResolve}

// statesOfCommands takes runs through all their states. In each state it first sends the commands that must be refused, and then an
// allowed command.
func statesOfCommands(o *operator) {
	release := o.hold("apply 1")
	before := o.run("change")
	o.awaitStarted("apply 1")

	id := o.run("approved")
	o.refusesAllBut(id, record.RunPendingApprove, record.VerbApprove, record.VerbReject, record.VerbCancel)
	o.ok("run", "approve", id)
	o.refusesAllBut(id, record.RunPending, record.VerbCancel)
	release()
	o.awaitStarted("apply 2")
	release = o.hold("apply 1")
	o.AwaitState(before, record.RunDone)
	wait.Until(o.T, "the queued run begins", func() bool { return len(o.started()) == 7 })
	o.refusesAllBut(id, record.RunRunning, record.VerbPause, record.VerbCancel)
	o.ok("run", "pause", id)
	o.refusesAllBut(id, record.RunPausing, record.VerbResume, record.VerbCancel)
	release()
	o.AwaitState(id, record.RunPaused)
	o.refusesAllBut(id, record.RunPaused, record.VerbResume, record.VerbCancel)
	o.ok("run", "resume", id)
	wait.Until(o.T, "a stage waits for its approval", func() bool {
		w := o.Run(id).Waiting
		return w != nil && w.For == record.WaitApproval
	})
	o.refusesAllBut(id, record.RunRunning, record.VerbApprove, record.VerbReject, record.VerbPause, record.VerbCancel)
	release = o.hold("apply 2")
	o.ok("run", "approve", id, "--stage", "others")
	wait.Until(o.T, "the stage begins", func() bool { return len(o.started()) == 8 })
	o.ok("run", "cancel", id)
	o.refusesAllBut(id, record.RunCancelling)
	release()
	o.AwaitState(id, record.RunCancelled)
	o.refusesAllBut(id, record.RunCancelled, record.VerbRetry)
	o.ok("run", "retry", id, "--wait")
	o.refusesAllBut(id, record.RunDone)

	repair := o.fail("apply 1")
	release, releaseCleanup := o.hold("restore 1"), o.hold("report 1")
	id = o.run("change")
	o.awaitStarted("restore 1")
	o.refusesAllBut(id, record.RunRollingBack)
	release()
	o.AwaitState(id, record.RunRunning)
	o.refusesAllBut(id, record.RunRunning)
	releaseCleanup()
	o.AwaitState(id, record.RunFailed)
	o.refusesAllBut(id, record.RunFailed, record.VerbRetry)
	repair()
	o.ok("run", "retry", id, "--wait")
}

// refusesAllBut sends a run every command except the allowed ones. Each refusal must name the run's state, and say what to do.
func (o *operator) refusesAllBut(id string, state record.RunState, allowed ...record.Verb) {
	o.T.Helper()
	for _, verb := range verbs {
		if slices.Contains(allowed, verb) {
			continue
		}
		command := record.Command{Verb: verb}
		if verb == record.VerbResolve {
			command.Node, command.State, command.Reason = o.nodes[0], record.NodeDone, "a test"
		}
		run, err := o.Client.Command(o.T.Context(), id, command)
		var refused *client.Error
		if !errors.As(err, &refused) || refused.Status != http.StatusConflict {
			o.T.Errorf("%s of a run that is %s is answered %s, %v", verb, state, run.State, err)
			continue
		}
		o.T.Logf("%s: %s: %s", state, verb, refused.Message)
		if verb != record.VerbResolve && !strings.Contains(refused.Message, string(state)) && refused.Code == record.CodeWrongState {
			o.T.Errorf("%q does not say that the run is %s", refused.Message, state)
		}
	}
	if now := o.Run(id).State; now != state {
		o.T.Errorf("the run is %s instead of %s", now, state)
	}
}
