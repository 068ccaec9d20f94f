package policy

import (
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// A reboot kills the agent, so the result of a reboot action may never be reported. Such an action is in doubt, and the boot ID decides.
// A new boot ID proves that the action no longer runs, and makes it DONE regardless of the datastore's state.
// An unchanged boot ID proves nothing until the step times out.

// shutdownExits are the exit codes of a command that SIGHUP, SIGKILL or SIGTERM has ended, as a shutdown does.
var shutdownExits = []int{129, 137, 143}

// inDoubt reports whether an ended action may have been cut off by the reboot that it has caused.
func inDoubt(a *record.Action) bool {
	killed := a.State == record.ActionFailed && a.CancelCode == "" && a.ExitCode != nil && slices.Contains(shutdownExits, *a.ExitCode)
	return !a.Replayed && (a.State == record.ActionUnknown || killed)
}

// bootDecides reports whether the run waits for a new boot ID after a reboot action ended as FAILED or UNKNOWN.
// With `on_unknown: health`, the health check comes first.
func (e *stepper) bootDecides(n *ledger.Node) bool {
	a, step := n.LastAction(), e.ledger.Step(n)
	return step.Reboots() && inDoubt(a) && bootBefore(n.LastEntry()) != "" && e.refusal(n) == "" &&
		(a.State != record.ActionUnknown || step.OnUnknown != playbook.UnknownHealth) && (!e.ledger.Ending() || n.Unwinding() && !e.ledger.Run.Kill)
}

// bootBefore returns the boot ID that the node had when its current step was last sent, or "".
func bootBefore(entry *record.NodeStage) string {
	id, _ := entry.Before["boot_id"].(string)
	return id
}

// rebooted marks a reboot action with an uncertain result as DONE, because the machine has rebooted.
func (e *stepper) rebooted(n *ledger.Node, a *record.Action) {
	if a.Unsettled {
		e.writeOff(n)
	}
	e.ledger.ConfirmAction(n, a)
	e.ledger.AddEvent(record.Event{Type: record.EventActionSettled, Node: n.ID(), Stage: a.Stage, Step: a.Step,
		Data: record.Document{"action": a.ID, "state": string(a.State), "rebooted": true}})
}

// notRebooted stops waiting for a reboot. The action keeps its reported result, FAILED or UNKNOWN.
func (e *stepper) notRebooted(n *ledger.Node) {
	e.facts.cancel(nodeKey(ForEffect, n))
	if n.LastAction().State == record.ActionUnknown {
		e.actionUnknown(n)
	} else {
		e.attemptFailed(n)
	}
}

// lateReboot returns the last attempt of a reboot step if its result was uncertain and the machine has rebooted since. The step then
// needs no further attempt. lateReboot returns nil if an operator has resolved the attempt, or if the attempt was rolled back.
func (e *stepper) lateReboot(n *ledger.Node, seen *choose.Facts) *record.Action {
	entry, step, fact := n.LastEntry(), e.ledger.Step(n), seen.Node(n.ID())
	if !step.Reboots() || fact == nil || fact.BootID == "" {
		return nil
	}
	for i := range slices.Backward(n.Actions) {
		a := &n.Actions[i]
		if a.Stage != entry.Name || a.Step != step.Name {
			continue
		}
		sentIn := slices.IndexFunc(n.Stages, func(earlier record.NodeStage) bool {
			return ledger.BelongsTo(a, &earlier) && earlier.Step == entry.Step && bootBefore(&earlier) != "" && bootBefore(&earlier) != fact.BootID
		})
		if sentIn >= 0 && inDoubt(a) && a.Error.Data["later"] == nil && (ledger.BelongsTo(a, entry) || n.Stands(a)) {
			return a
		}
		break
	}
	return nil
}
