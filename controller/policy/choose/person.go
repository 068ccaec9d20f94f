package choose

import (
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/record"
)

// personAfter is how long a wait must have lasted before a node's reason can make it need a person. Just after a start, the agent may
// still have to restore a state such as running replication.
const personAfter = 10 * time.Second

// withPerson marks a wait for the health of nodes if only a person can end it, and lists those nodes. The wait may be nil.
func withPerson(v *View, w *record.Wait) *record.Wait {
	forHealth := w != nil && slices.Contains([]record.WaitReason{record.WaitGate, record.WaitHealth, record.WaitFinalCheck}, w.For)
	if !forHealth && w.Cause() != record.CauseLocked {
		return w
	}
	var stuck []string
	var hold *ledger.Node
	for _, n := range v.Named(append(w.NamedNodes(), w.Node)) {
		switch {
		case v.HoldOn(n) != nil: // the holder is the person
		case blocksItsHold(v.Records, n):
			stuck, hold = append(stuck, n.ID()), n
		case forHealth && (n.Fact.FailedStart() != nil || n.Fact.NeedsPerson() && v.Now.Sub(w.Since) >= personAfter):
			stuck = append(stuck, n.ID())
		}
	}
	if stuck == nil {
		return w
	}
	shown := *w
	shown.Data = record.Document{}
	maps.Copy(shown.Data, w.Data)
	record.KeyNeedsPerson.Set(shown.Data, ledger.ListData(stuck))
	if hold != nil {
		shown.Data["lost_hold"] = map[string]any{"node": hold.ID(), "cluster": v.Run.Cluster, "run": v.Run.ID, "hold_run": hold.Fact.LeftFor()}
	}
	return &shown
}

// blocksItsHold reports whether a node of an open batch is out of service for a hold, which in turn waits for the batch's lock. A restore
// of the store brings such a batch back.
func blocksItsHold(r *ledger.Records, n *ledger.Node) bool {
	return n.Fact.LeftFor() != "" && n.BatchEntry() != nil && !TraitsOf(r).ExternalWork
}

// heldElsewhere returns the wait of a stop step whose node blocksItsHold. It has no deadline, because only a person can end it.
func heldElsewhere(v *View, n *ledger.Node, since *record.Wait) *record.Wait {
	if since.Cause() == record.CauseLocked {
		return since
	}
	return &record.Wait{For: record.WaitNode, Since: v.Now, Stage: v.StageSpec().Name, Node: n.ID(),
		Data: atStep(v, n, record.WaitData(nil, record.KeyCause.Is(record.CauseLocked), record.KeyRun.Is(n.Fact.LeftFor())))}
}
