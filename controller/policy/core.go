package policy

import (
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// core is the bottom layer of the engine, which all other layers use. It ends nodes, unlocks them, and stops the run.
type core struct {
	config   Config
	ledger   *ledger.Ledger
	view     *choose.View
	cycle    cycle
	worklist worklist
	facts    factRequests
	refusals refusals
	refused  map[*ledger.Node]string // see refusal()
}

// refusals tracks when to retry a batch that a limit has refused.
type refusals struct {
	changes   int   // counts the changes in the cluster after which a refused batch may be allowed
	refusedOn int64 // the ID of the FactRequest whose answer led to the last refusal
}

// cycle is the state of one Apply.
type cycle struct {
	effects        Effects
	entries        int // the number of nodes that entered a batch, plus the number of starting steps
	starts         []*start
	reserved       int            // the bytes that the prepared actions will add to the commit
	steps          playbook.Steps // the cost budget for evaluating `when` and `args`
	awaitsStatuses bool           // true if a decision is waiting for a status check of all nodes
	inFinalCheck   bool           // true if the run has nothing left to do but its final check
}

// Records returns all records as of the last Apply. The caller must not change them.
func (e *core) Records() *ledger.Records { return &e.ledger.Records }

// Grace returns how long a node's etcd key may be gone, and how long a batch waits for the silent agent of its next node.
func (e *core) Grace() time.Duration { return e.view.Grace }

// yield reports whether the commit is full. If so, it requests another Apply at once, and the caller must stop its loop over nodes.
func (e *core) yield() bool {
	full := e.ledger.ChangedBytes() >= e.config.CommitBytes
	if full {
		e.cycle.effects.Continue = true
	}
	return full
}

// refusal returns why the store has refused the record of a node, or "".
func (e *core) refusal(n *ledger.Node) string { return e.refused[n] }

// fail makes the run end as FAILED once no action is in flight, even if the run is paused. It does nothing if the run has an outcome.
func (e *core) fail(err *record.Error) {
	if e.ledger.Run.Outcome == "" {
		e.ledger.Fail(err)
		e.stopAsking()
	}
}

// stop makes the run PAUSING or CANCELLING. No step starts from now on.
func (e *core) stop(state record.RunState) {
	e.ledger.Stop(state)
	e.stopAsking()
}

// stopSoon makes the run PAUSING or CANCELLING, but first lets stages that run together finish. A pause also lets a batch finish while
// maintenance is on. stopSoon returns event data that names the stages which will finish.
func (e *core) stopSoon(state record.RunState) record.Document {
	stages, data := e.ledger.Together(), record.Document{}
	later := stages != nil || state == record.RunPausing && choose.FinishesBatch(e.Records())
	if !e.ledger.Run.AfterTogether && (!e.ledger.Running() || !later) {
		e.stop(state)
		return data
	}
	e.ledger.StopAfterTogether(state)
	if stages != nil {
		data["together"] = ledger.ListData(stages)
	}
	return data
}

// pauseNow pauses the run at once, even in the middle of stages that run together. If a cancel was waiting for those stages, the run is
// cancelled instead.
func (e *core) pauseNow(err *record.Error) {
	switch {
	case e.ledger.Run.AfterTogether && e.ledger.Run.State == record.RunCancelling:
		e.stop(record.RunCancelling)
	case e.ledger.Running() || e.ledger.Run.AfterTogether:
		e.stop(record.RunPausing)
		e.reportPause(err, record.Document{})
	}
}

// pauseSoon pauses a run that needs an operator. Stages that run together finish first.
func (e *core) pauseSoon(err *record.Error) {
	if e.ledger.Running() {
		e.reportPause(err, e.stopSoon(record.RunPausing))
	}
}

func (e *core) reportPause(err *record.Error, data record.Document) {
	e.ledger.SetError(err)
	e.ledger.AddEvent(record.Event{Type: record.EventRunPausing, Data: ledger.WithCause(data, err)})
}

// stopAsking cancels the requests for locks and facts, and unlocks the nodes that have not entered their batch.
// Requests that check whether a node is gone stay active until the run has ended.
func (e *core) stopAsking() {
	e.unlockUnused(e.ledger.DropChosen())
	e.cycle.effects.WithdrawLocks = true
	// Forget the locks of other runs. Once the lock requests are withdrawn, this run is not told when those locks are released.
	clear(e.view.Holders)
	e.ledger.DropStageWait(record.WaitGuard)
	e.invalidateStatuses()
	e.facts.cancelIf(func(r FactRequest) bool { return r.Key.Purpose != ForRemoval || e.ledger.Ended() })
	if e.nextAlways(0) >= 0 { // `always` steps still run, and have to request their facts again
		e.enqueueMembers()
	}
}

// retryRefused retries the batches that a limit has refused, at once and with fresh facts.
func (e *core) retryRefused() {
	e.refusals.changes++
	if id := e.refusals.refusedOn; id != 0 {
		e.facts.cancelIf(func(r FactRequest) bool { return r.ID == id })
		e.refusals.refusedOn = 0
	}
}

// unlock unlocks a node if the run has locked it and no longer needs it.
func (e *core) unlock(n *ledger.Node) {
	switch effects := &e.cycle.effects; {
	case !e.view.Locked[n]:
	case !n.NeedsLock():
		delete(e.view.Locked, n)
		e.retryRefused()
		effects.UnlockNodes = append(effects.UnlockNodes, n.ID())
	case n.OnlyUnsettled():
		effects.UnsettledNodes = append(effects.UnsettledNodes, n.ID())
	}
}

// unlockUnused unlocks nodes that did not enter a batch.
func (e *core) unlockUnused(ids []string) {
	for _, n := range e.ledger.Named(ids) {
		e.unlock(n)
	}
}
