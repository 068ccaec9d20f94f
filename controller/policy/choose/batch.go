package choose

import (
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/record"
)

// Condition is one condition for opening a batch.
type Condition int

// The conditions for opening a batch, in the order in which Batch checks them. Those that need no agent come first.
const (
	PauseOver         Condition = iota // batch_pause has passed
	NodesLeft                          // the group has pending nodes, and pick wants more
	CalendarOpen                       // no freeze holds, and a window is open
	MaintenanceAtRest                  // neither enter nor exit is under way, and no pause waits for the open batches
	WorthTrying                        // no lock request is under way, and something has changed since the last refusal
	LookedAgain                        // the agents of a small cluster were asked since the run began or went on, and after the last batch
	StillWell                          // all nodes that have passed are still HEALTHY
	RoomInLimit                        // the run's own batches do not use up max_unavailable
	GuardHolds                         // the stage's and the cluster's, on fresh facts of all nodes
	FactsKnown                         // the facts for order_by, health and max_unavailable have arrived
	NodesReady                         // a node whose turn it is answers, and none has waited for too long
	Spared                             // the default limit, the copies of shards and the failovers allow the first of them
	NotHeld                            // no other run is known to work on them
	AllMet
)

var conditions = [AllMet]func(*batch) Outcome{
	PauseOver:         (*batch).pauseOver,
	NodesLeft:         (*batch).nodesLeft,
	CalendarOpen:      (*batch).calendarOpen,
	MaintenanceAtRest: (*batch).maintenanceAtRest,
	WorthTrying:       (*batch).worthTrying,
	LookedAgain:       (*batch).lookedAgain,
	StillWell:         (*batch).stillWell,
	RoomInLimit:       (*batch).roomInLimit,
	GuardHolds:        (*batch).guardHolds,
	FactsKnown:        (*batch).factsKnown,
	NodesReady:        (*batch).nodesReady,
	Spared:            (*batch).spared,
	NotHeld:           (*batch).notHeld,
}

// Batch decides whether an idle group may open its next batch, and with which nodes.
//
// Before it, Run and Stage have let the stage go on, and Turn has given the group one of the places of at_once. After Open, the engine sends
// the Reservation to the cluster, which counts the limits over all runs. The batch opens if StillWanted and CalendarAllows hold when the
// nodes are locked.
func Batch(v *View, g *ledger.Group, try Try) BatchVerdict {
	b := batch{view: v, group: g, try: try}
	for ; b.Stop < AllMet; b.Stop++ {
		b.Outcome = conditions[b.Stop](&b)
		if b.Outcome != Open {
			break
		}
	}
	return b.BatchVerdict
}

// Try is what the engine knows in memory about a group's next batch.
type Try struct {
	Wanted   int    // LeftToPick, less the nodes that other groups are about to take
	Locking  bool   // a lock request is under way
	Refused  bool   // the last one was refused, and the reason has not changed
	NotAfter *any   // see TurnVerdict
	Seen     *Facts // the answer to an earlier Ask, or nil
}

// BatchVerdict is what Batch has decided.
type BatchVerdict struct {
	Outcome Outcome
	Stop    Condition // the first that is not met

	Nodes     []*ledger.Node // of the batch
	Wait      *record.Wait   // for the guard, a node that is gone, or the limit
	Err       *record.Error  // the guard has timed out, or order_by is wrong
	Failed    []Failure      // nodes that have waited at their turn for too long
	Lasting   LastingVerdict // why StillWell is not met
	Need      *Need          // what the selection reads; nil: no facts
	Seen      *Facts         // what it has read
	Held      []*ledger.Node // nodes that wait at their turn
	TurnWaits []NodeWait     // the waits of nodes that begin or end
}

// NodeWait is the new wait of a node; nil ends it.
type NodeWait struct {
	Node *ledger.Node
	Wait *record.Wait
}

// Met reports whether a condition was checked and is met.
func (b *BatchVerdict) Met(c Condition) bool { return c < b.Stop }

// batch is a verdict in the making.
type batch struct {
	BatchVerdict
	view      *View
	group     *ledger.Group
	try       Try
	selection selection
	orderErr  error
}

func waitIf(held bool) Outcome {
	if held {
		return Wait
	}
	return Open
}

func (b *batch) pauseOver() Outcome {
	pause := BatchPause(b.view.Records, b.group)
	return waitIf(pause != nil && !b.view.Due(pause.Until) && AnyPending(b.view.Records))
}

func (b *batch) nodesLeft() Outcome {
	return waitIf(len(b.view.Pending(b.group)) == 0 || b.try.Wanted == 0)
}

func (b *batch) calendarOpen() Outcome { return waitIf(!b.try.Locking && !CalendarAllows(b.view)) }

func (b *batch) maintenanceAtRest() Outcome { return waitIf(maintenanceHoldsBatches(b.view.Records)) }

func (b *batch) worthTrying() Outcome { return waitIf(b.try.Locking || b.try.Refused) }

func (b *batch) lookedAgain() Outcome {
	if b.view.StageSpec().Health != nil && (NeedsLook(b.view) || limitNeedsLook(b.view)) {
		return Ask
	}
	return Open
}

func (b *batch) stillWell() Outcome {
	if b.view.StageSpec().Health != nil {
		b.Lasting = Lasting(b.view.Records)
	}
	return b.Lasting.Outcome
}

func (b *batch) roomInLimit() Outcome { return waitIf(FillsLimit(b.view)) }

func (b *batch) guardHolds() Outcome {
	guard := Guard(b.view, b.try.Seen)
	b.Wait, b.Err = guard.Wait, guard.Err
	return guard.Outcome
}

func (b *batch) factsKnown() Outcome {
	b.selection = newSelection(b.view, b.group, b.try)
	var ask []string
	ask, b.orderErr = b.selection.needs()
	if len(ask) == 0 && !limited(b.view) {
		return Open
	}
	b.Need, b.Seen = (&Need{Nodes: ask}), b.try.Seen
	if b.Seen == nil {
		return Ask
	}
	b.selection.observe(b.Seen)
	return Open
}

func (b *batch) nodesReady() Outcome {
	v, s := b.view, &b.selection
	var held, waiting []hold
	if b.orderErr == nil {
		b.Nodes, held, b.orderErr = s.nodes()
	}
	if b.orderErr != nil {
		b.Err = orderError(v, b.orderErr)
		return Fail
	}
	for _, h := range held {
		if h.expired == h.reason {
			b.Failed = append(b.Failed, v.gaveUp(h.node, h.err))
		} else {
			b.Held, waiting = append(b.Held, h.node), append(waiting, h)
		}
	}
	b.TurnWaits = s.turnWaits(waiting)
	switch {
	case len(b.Failed) > 0: // they count against the budget before anything opens
		b.Nodes = nil
		return Fail
	case len(b.Nodes) > 0:
		return Open
	case len(b.Held) > 0:
		return Wait
	case s.held != nil:
		b.Wait = HeldWait(v.Records, b.group, []string{s.held.Node}, map[string]reservation.Holder{s.held.Node: {RunID: s.held.RunID}})
		return Wait
	case s.gone != nil:
		b.Wait = &record.Wait{For: record.WaitNode, Since: *s.gone.GoneTS, Until: new(s.gone.GoneTS.Add(v.Grace)), Stage: v.StageSpec().Name,
			Node: s.gone.ID(), Data: record.Document{"code": record.CauseKeyGone}}
		return Wait
	}
	return Ask // the turn has passed to nodes that were not asked
}

func (b *batch) spared() Outcome {
	b.Nodes, b.Wait = Spare(b.view, b.group, b.Nodes, b.view.ownLocks())
	return waitIf(len(b.Nodes) == 0)
}

func (b *batch) notHeld() Outcome {
	return waitIf(len(b.view.Holders) > 0 && !b.view.AllLocked(b.Nodes) && b.view.AnyHeld(ledger.IDs(b.Nodes)))
}

// StillWanted reports whether the answer to a lock request still matters.
func StillWanted(r *ledger.Records) bool {
	return r.Progresses() && !r.Ending() && !OverBudget(r) && !maintenanceHoldsBatches(r)
}

// AllLocked reports whether this run has locked all the nodes.
func (v *View) AllLocked(nodes []*ledger.Node) bool {
	return !slices.ContainsFunc(nodes, func(n *ledger.Node) bool { return !v.Locked[n] })
}

// AnyHeld reports whether another run is known to work on one of the nodes.
func (v *View) AnyHeld(ids []string) bool {
	return len(v.Holders) > 0 && slices.ContainsFunc(ids, func(id string) bool { return worksOn(v.Holders, id) })
}

func worksOn(holders map[string]reservation.Holder, id string) bool {
	holder, held := holders[id]
	return held && !holder.Unsettled
}

// HeldWait returns a group's wait for nodes that other runs work on, or nil if they work on none. It names the same node for as long as it can.
func HeldWait(r *ledger.Records, g *ledger.Group, ids []string, holders map[string]reservation.Holder) *record.Wait {
	w := r.GroupRecord(g).Waiting
	if w != nil && w.For == record.WaitNode && worksOn(holders, w.Node) && w.Data["run"] == holders[w.Node].RunID && slices.Contains(ids, w.Node) {
		return w
	}
	for _, id := range ids {
		if holder := holders[id]; holder.Ahead && w != nil && w.For == record.WaitQueue && w.Data["run"] == holder.RunID {
			return w
		} else if holder.Ahead {
			return aheadWait(r, holder)
		}
		if worksOn(holders, id) {
			return &record.Wait{For: record.WaitNode, Since: r.Now, Stage: r.StageSpec().Name, Node: id,
				Data: record.Document{"code": record.CauseLocked, "run": holders[id].RunID}}
		}
	}
	return nil
}

// aheadWait returns the wait for a run that goes first.
func aheadWait(r *ledger.Records, holder reservation.Holder) *record.Wait {
	data := record.Document{"run": holder.RunID}
	if holder.Hold != nil {
		data["hold"] = holder.Hold.Data()
	} else if r.Run.Hold != nil {
		data["unbroken"] = true
	}
	return &record.Wait{For: record.WaitQueue, Since: r.Now, Stage: r.StageSpec().Name, Data: data}
}

// BatchPause returns the wait of a group that pauses after a batch, or nil.
func BatchPause(r *ledger.Records, g *ledger.Group) *record.Wait {
	if w := r.GroupRecord(g).Waiting; w != nil && w.For == record.WaitPause {
		return w
	}
	return nil
}

// PauseAfter returns the pause that follows a group's open batch. It is nil if the batch did nothing, or no batch follows.
func PauseAfter(r *ledger.Records, g *ledger.Group) *record.Wait {
	pause := r.StageSpec().BatchPause
	if pause <= 0 || !r.Acted(g) || !AnyPending(r) {
		return nil
	}
	return r.NewWait(record.WaitPause, pause, "", record.Document{"batch_pause": pause.String()})
}

// batchSize returns the size of the batch that follows so many others of its group. The last size of the ladder repeats.
func batchSize(r *ledger.Records, before int) int {
	stage := r.StageSpec()
	return max(1, stage.Batch[min(before, len(stage.Batch)-1)].Of(r.Budget(stage).Total))
}

// BatchesAhead returns how many batches it takes to do the wanted number of pending nodes, if none fails.
func BatchesAhead(r *ledger.Records, wanted int) int {
	batches := 0
	for _, g := range r.Groups {
		for left, before := min(len(r.Pending(g)), wanted), r.BatchesBefore(g); left > 0; before++ {
			left -= batchSize(r, before)
			batches++
		}
	}
	return min(batches, wanted)
}
