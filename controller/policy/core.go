package policy

import (
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// core is what all floors of the engine share. It ends nodes, gives their locks back, and stops the run.
type core struct {
	config   Config
	ledger   *ledger.Ledger
	view     *choose.View
	cycle    cycle
	agenda   agenda
	facts    factRequests
	refusals refusals
	refused  map[*ledger.Node]string // see refusal
}

// refusals says when a batch that a limit has refused is worth another try.
type refusals struct {
	changes   int   // grows with each change of the cluster that may end a refusal
	refusedOn int64 // the ID of the request for facts on which a limit last refused a batch
}

// cycle is what lasts for one Apply.
type cycle struct {
	effects  Effects
	entries  int // nodes that entered a batch, plus steps that start
	starts   []*start
	reserved int            // bytes that starts will add to the commit
	steps    playbook.Steps // bounds when and args
	looking  bool           // a decision waits for a look at all nodes
}

// Records returns all records as of the last Apply, to be read.
func (e *core) Records() *ledger.Records { return &e.ledger.Records }

// Grace returns how long a node may be gone, or its agent silent at its turn.
func (e *core) Grace() time.Duration { return e.view.Grace }

// yield reports whether the commit is full, and then asks for another Apply at once. Work that goes node by node stops there.
func (e *core) yield() bool {
	full := e.ledger.ChangedBytes() >= e.config.CommitBytes
	if full {
		e.cycle.effects.Continue = true
	}
	return full
}

// refusal returns why the store has refused the record of a node, or "".
func (e *core) refusal(n *ledger.Node) string { return e.refused[n] }

// fail makes the run end FAILED once no action is in flight, even if it is paused. The first outcome stands.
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

// stopSoon is stop, but lets stages that run together finish first, and for a pause also a batch in maintenance.
// It returns the data of the event, which names those stages.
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

// pauseNow pauses a run that cannot go on, not even with stages that run together. A cancel that was waiting for these takes effect instead.
func (e *core) pauseNow(err *record.Error) {
	switch {
	case e.ledger.Run.AfterTogether && e.ledger.Run.State == record.RunCancelling:
		e.stop(record.RunCancelling)
	case e.ledger.Running() || e.ledger.Run.AfterTogether:
		e.stop(record.RunPausing)
		e.reportPause(err, record.Document{})
	}
}

// pauseSoon pauses a run that needs an operator, after the stages that run together.
func (e *core) pauseSoon(err *record.Error) {
	if e.ledger.Running() {
		e.reportPause(err, e.stopSoon(record.RunPausing))
	}
}

func (e *core) reportPause(err *record.Error, data record.Document) {
	e.ledger.SetError(err)
	e.ledger.AddEvent(record.Event{Type: record.EventRunPausing, Data: ledger.WithCause(data, err)})
}

// stopAsking takes back all requests for locks and facts, and unlocks the nodes that have not entered their batch.
// Until the run has ended, it still finds out whether nodes are gone.
func (e *core) stopAsking() {
	e.giveBack(e.ledger.DropChosen())
	e.cycle.effects.WithdrawLocks = true
	clear(e.view.Holders) // the cluster no longer reports when they are free
	e.ledger.DropStageWait(record.WaitGuard)
	e.forgetLook()
	e.facts.cancelIf(func(r FactRequest) bool { return r.Key.Purpose != ForRemoval || e.ledger.Ended() })
	if e.nextAlways(0) >= 0 { // these go on, and ask again
		e.attendMembers()
	}
}

// retryRefused has batches that a limit refused tried again at once, on new facts.
func (e *core) retryRefused() {
	e.refusals.changes++
	if id := e.refusals.refusedOn; id != 0 {
		e.facts.cancelIf(func(r FactRequest) bool { return r.ID == id })
		e.refusals.refusedOn = 0
	}
}

// unlock gives a node back if the run has locked it and no longer needs it.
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

// giveBack unlocks nodes that did not enter a batch.
func (e *core) giveBack(ids []string) {
	for _, n := range e.ledger.Named(ids) {
		e.unlock(n)
	}
}
