package choose

import (
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// A restart command may return before the restart happens, and the node stays HEALTHY in between. If the step has no wait_for, the health
// check guards against this in two ways:
//
//   - If an action is expected to restart the node, the check waits to see the restart. Each batch that passes without a restart halves
//     this wait, because the action may restart something else, or restart only when needed.
//   - If a node goes down some time after its action although it had passed, the check watches later nodes for longer than that delay.

const (
	// restartTimeout is how long the first health check of a stage waits to see a restart.
	restartTimeout = time.Minute
	// maxDelay is how long after an action an outage is still attributed to that action.
	maxDelay = 2 * time.Minute
)

// impliedEffect returns the restart or reboot that the steps cause on a node. It returns "" if they cause none, or if a step already
// waits for the effect with wait_for.
func impliedEffect(steps []playbook.Step, fact *record.Node) (implied record.Effect) {
	for i := range steps {
		if waitFor := steps[i].WaitFor; waitFor != nil && (waitFor.Kind != playbook.EffectTrue || waitFor.Expr.MentionsBefore()) {
			return ""
		}
		if effect, _ := EffectOf(&steps[i], fact); effect == record.EffectRestart || effect == record.EffectReboot {
			implied = effect
		}
	}
	return implied
}

// StartID returns an ID that changes when the node restarts or reboots as the stage expects. It returns "" if there is no such ID.
func StartID(r *ledger.Records, fact *record.Node) string {
	if !Disrupts(r) {
		return ""
	}
	switch effect := impliedEffect(r.StageSpec().Steps, fact); {
	case effect == record.EffectRestart:
		return fact.StartID
	case effect == record.EffectReboot && fact.StartTS != nil: // a reboot also restarts the agent
		return fact.BootID + " " + fact.StartTS.Format(time.RFC3339Nano)
	}
	return ""
}

// RestartsAgain reports whether a node's next step is a restart, and an earlier step may have restarted the node too, as an upgrade
// often does. The health check then compares with the StartID from just before this step.
func RestartsAgain(r *ledger.Records, n *ledger.Node) bool {
	entry := n.LastEntry()
	if entry.Start == "" || entry.FailedAttempts > 0 {
		return false
	}
	effect, guessed := EffectOf(r.Step(n), &n.Fact)
	return effect == record.EffectRestart && (!guessed || strings.Contains(r.Step(n).Action, string(effect))) &&
		impliedEffect(r.StageSpec().Steps[:entry.Step], &n.Fact) == effect
}

// sameStart reports whether an action has run on a node, but the node has not restarted since it entered its batch.
func sameStart(r *ledger.Records, n *ledger.Node, fact *record.Node) bool {
	entry := n.LastEntry()
	a := n.LastActionOf(entry)
	return entry.Start != "" && a != nil && !a.Replayed && entry.Start == StartID(r, fact)
}

// notRestarted returns a cause while the health check waits for a node to restart, or nil.
func notRestarted(r *ledger.Records, g *ledger.Group, n *ledger.Node, seen *Facts) *record.Error {
	if !sameStart(r, n, seen.Node(n.ID())) {
		return nil
	}
	if a := n.LastActionOf(n.LastEntry()); !record.IsCommand(a.Kind) && upgradedBeside(r, n, a.Kind) { // the package has restarted it then
		return nil
	}
	timeout := restartTimeout >> min(r.Stage().Unseen, 30)
	if r.Now.Sub(r.GroupRecord(g).Waiting.Since) >= timeout {
		return nil
	}
	return &record.Error{Code: record.CauseNotRestarted, Data: record.Document{"timeout": timeout.String()}}
}

// PassedWithoutRestart reports whether one of the nodes has just passed without the restart that the stage implies.
func PassedWithoutRestart(r *ledger.Records, members []*ledger.Node) bool {
	return slices.ContainsFunc(members, func(n *ledger.Node) bool {
		return n.LastEntry().State == record.NodeStageDone && sameStart(r, n, &n.Fact)
	})
}

// LateEffect reports whether a node that passed the open stage has just gone down because of its action. It also returns the time
// since the action ended.
func LateEffect(r *ledger.Records, n *ledger.Node) (delay time.Duration, late bool) {
	if n.Healthy() || n.Fact.Status == record.StatusUnhealthy || r.IsLost(n) || !r.MustStayHealthy(n) {
		return 0, false
	}
	entry := n.PassedHealthy()
	// A replica that resyncs after a hand-over is JOINING too, but its process is still the one that passed.
	resyncs := n.Fact.Status == record.StatusJoining && n.Fact.StartID != "" && n.Fact.StartID == entry.StartID
	if resyncs || !r.IsCurrent(entry) || !r.StageOpen() {
		return 0, false
	}
	a := n.LastActionOf(entry)
	if a == nil || a.FinishTS == nil {
		return 0, false
	}
	delay = r.Now.Sub(*a.FinishTS)
	return delay, delay < maxDelay
}

// Changed reports whether a node has run an action in its current batch, not counting test actions.
func Changed(n *ledger.Node) bool {
	return slices.ContainsFunc(n.Actions, func(a record.Action) bool {
		return ledger.BelongsTo(&a, n.LastEntry()) && !record.IsTestAction(a.Kind)
	})
}

// Settle returns the settle time of a node in an open batch.
func Settle(r *ledger.Records, n *ledger.Node) time.Duration {
	return r.StageSpec().Health.SettleAt(n.LastEntry().Rung)
}

// watchTime returns how long a node has to stay healthy before it passes: the settle time, or 1.5 times the longest LateEffect if that is more.
// It is 0 if nothing was done on the node.
func watchTime(r *ledger.Records, n *ledger.Node) time.Duration {
	if !Changed(n) && !TraitsOf(r).ExternalWork {
		return 0
	}
	expectedDelay := time.Duration(r.Stage().DelayMS) * time.Millisecond * 3 / 2
	return max(Settle(r, n), min(expectedDelay, r.StageSpec().Health.Timeout*3/4))
}

// leastWatchTime returns how long a node must have been healthy to pass when the health check times out. A node with at most one
// relapse (healthy, then unhealthy again) may just be slow to start, and needs only the settle time. After more relapses, it also
// needs 1.5 times its longest healthy period.
func leastWatchTime(r *ledger.Records, n *ledger.Node) time.Duration {
	if n.Relapses > 1 {
		return min(max(Settle(r, n), n.LongestWell*3/2), watchTime(r, n))
	}
	return min(Settle(r, n), watchTime(r, n))
}

// Unseen describes a stage whose restarts the run cannot observe, because some nodes report no start_id.
type Unseen struct {
	Stage  string
	Settle time.Duration // the health check misses a restart that takes effect later than this
	Nodes  []string
}

// UnseenRestarts returns the first stage that could miss a late restart, or nil.
func UnseenRestarts(spec *playbook.Spec, known []record.Node) *Unseen {
	for _, stage := range spec.Stages {
		if stage.Health == nil {
			continue
		}
		unseen := Unseen{Stage: stage.Name, Settle: stage.Health.Settle}
		for i := range known {
			if n := &known[i]; n.Status == record.StatusHealthy && n.StartID == "" && !n.NoProbe && impliedEffect(stage.Steps, n) == record.EffectRestart {
				unseen.Nodes = append(unseen.Nodes, n.NodeID)
			}
		}
		if len(unseen.Nodes) > 0 {
			return &unseen
		}
	}
	return nil
}
