package choose

import (
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/record"
)

// Condition is one condition for opening a batch.
type Condition int

// The conditions for opening a batch, in the order in which Batch checks them. Conditions that need no request to an agent come first.
const (
	PauseOver         Condition = iota // batch_pause has passed
	NodesLeft                          // the group has pending nodes, and the stage's `pick` is not reached yet
	CalendarOpen                       // no freeze is in effect, and a window is open
	MaintenanceAtRest                  // the run is not entering or exiting maintenance, and no pause is pending
	WorthTrying                        // no lock request is under way, and something has changed since the last refusal
	StatusChecked                      // in a small cluster, all statuses were checked since the last batch, start or resume
	StillHealthy                       // all nodes that have passed are still HEALTHY, or the run has left a pending node down
	RoomInLimit                        // the run's own batches do not use up max_unavailable
	GuardHolds                         // the guards of the stage and of the cluster are true on fresh facts
	FactsKnown                         // the facts for order_by, health and max_unavailable have arrived
	NodesReady                         // at least one of the next nodes is ready, and none of them has timed out
	AgentsSupported                    // the agent of the first selected node is not too old for new work
	Spared                             // the safety rules (`limit`, `copies`, `failover`, `split`) allow the first selected node
	NotHeld                            // no other run is known to have locked the selected nodes for a batch
	AllMet
)

var conditions = [AllMet]func(*batch) Outcome{
	PauseOver:         (*batch).pauseOver,
	NodesLeft:         (*batch).nodesLeft,
	CalendarOpen:      (*batch).calendarOpen,
	MaintenanceAtRest: (*batch).maintenanceAtRest,
	WorthTrying:       (*batch).worthTrying,
	StatusChecked:     (*batch).statusChecked,
	StillHealthy:      (*batch).stillHealthy,
	RoomInLimit:       (*batch).roomInLimit,
	GuardHolds:        (*batch).guardHolds,
	FactsKnown:        (*batch).factsKnown,
	NodesReady:        (*batch).nodesReady,
	AgentsSupported:   (*batch).agentsSupported,
	Spared:            (*batch).spared,
	NotHeld:           (*batch).notHeld,
}

// Batch decides whether an idle group may open its next batch, and with which nodes.
//
// The engine calls Batch after Run and Stage have let the stage continue, and Turn has given the group one of the at_once slots.
// If the outcome is Open, the engine sends the Reservation to the cluster, which enforces the limits across all runs.
// Once the nodes are locked, the batch opens if StillWanted and CalendarAllows are true.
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

// Try holds the engine's in-memory state for a group's next batch.
type Try struct {
	Wanted   int    // LeftToPick, minus the nodes that other groups are about to take
	Locking  bool   // true while a lock request is in flight
	Refused  bool   // true if the last lock request was refused, and the reason still applies
	NotAfter *any   // an upper bound on order_by; see TurnVerdict.NotAfter
	Seen     *Facts // the answer to an earlier Ask, or nil
}

// BatchVerdict is what Batch has decided.
type BatchVerdict struct {
	Outcome Outcome
	Stop    Condition // the first condition that is not met

	Nodes     []*ledger.Node // the nodes selected for the batch
	Wait      *record.Wait   // set if the batch waits for the guard, a missing node or a limit
	Err       *record.Error  // set if the guard has timed out, order_by cannot be evaluated, or an agent is too old
	Failed    []Failure      // nodes that were next in line, and stayed blocked until their timeout
	Lasting   LastingVerdict // why StillHealthy is not met
	Need      *Need          // the facts that the selection needs, or nil if it needs none
	Seen      *Facts         // the facts that the selection used
	Held      []*ledger.Node // nodes that are next in line, but blocked
	TurnWaits []NodeWait     // the changes to make to the nodes' waits
}

// NodeWait is a change to the wait of a node. A nil Wait clears the current wait.
type NodeWait struct {
	Node *ledger.Node
	Wait *record.Wait
}

// Met reports whether a condition was checked and is met.
func (b *BatchVerdict) Met(c Condition) bool { return c < b.Stop }

// batch is the working state of Batch while it checks the conditions.
type batch struct {
	BatchVerdict
	view      *View
	group     *ledger.Group
	try       Try
	eligible  []*ledger.Node // the pending nodes from which the batch selects
	selection selection
	orderErr  error
}

func waitIf(blocked bool) Outcome {
	if blocked {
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

func (b *batch) maintenanceAtRest() Outcome {
	return waitIf(maintenanceBlocksBatches(b.view.Records) || pausesForRules(b.view.Records))
}

func (b *batch) worthTrying() Outcome { return waitIf(b.try.Locking || b.try.Refused) }

func (b *batch) statusChecked() Outcome {
	if b.view.StageSpec().Health != nil && (NeedsStatusCheck(b.view) || limitNeedsStatusCheck(b.view)) {
		return Ask
	}
	return Open
}

// stillHealthy blocks all pending nodes except those that this run has left down. Such a node may be the reason why the nodes that have
// passed are unhealthy. For example, replicas are unhealthy if their primary did not start.
func (b *batch) stillHealthy() Outcome {
	r := b.view.Records
	b.eligible = b.view.Pending(b.group)
	if r.StageSpec().Health == nil {
		return Open
	}
	if lasting := Lasting(r); lasting.Outcome != Open {
		b.eligible = slices.DeleteFunc(slices.Clone(b.eligible), func(n *ledger.Node) bool { return !knownNotServing(n) || !TookOut(r, n) })
		if len(b.eligible) == 0 {
			b.Lasting = lasting
		}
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
	b.selection = newSelection(b.view, b.group, b.eligible, b.try)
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
	var blocked, waiting []blockedNode
	if b.orderErr == nil {
		b.Nodes, blocked, b.orderErr = s.nodes()
	}
	if b.orderErr != nil {
		b.Err = orderError(v, b.orderErr)
		return Fail
	}
	for _, c := range blocked {
		if c.expired == c.reason {
			b.Failed = append(b.Failed, v.timeoutFailure(c.node, c.err))
		} else {
			b.Held, waiting = append(b.Held, c.node), append(waiting, c)
		}
	}
	b.TurnWaits = s.turnWaits(waiting)
	switch {
	case len(b.Failed) > 0: // these failures must count against max_failures before a batch opens
		b.Nodes = nil
		return Fail
	case len(b.Nodes) > 0:
		return Open
	case len(b.Held) > 0:
		return Wait
	}
	b.Wait = s.nonCandidateWait()
	if b.Wait != nil {
		return Wait
	}
	return Ask // other nodes are next now, and their facts were not requested
}

// agentsSupported ends the batch before the first node whose agent is too old. Such a node may still finish what it has begun.
func (b *batch) agentsSupported() Outcome {
	r := b.view.Records
	at := slices.IndexFunc(b.Nodes, func(n *ledger.Node) bool {
		return n.Fact.AgentTooOld && n.Fact.Present && !b.view.Simulated && beginsNewWork(r) && !hasBegun(r, n)
	})
	if at == 0 {
		b.Err = record.AgentsTooOld(b.Nodes[0].Fact)
	}
	if at >= 0 {
		b.Nodes = b.Nodes[:at]
	}
	return waitIf(at == 0)
}

// hasBegun reports whether a pending node has done some of the stage's steps, and was then put off or left out of service.
func hasBegun(r *ledger.Records, n *ledger.Node) bool {
	entry := r.Entry(n)
	return entry != nil && entry.Step > 0 || LeftOutOfService(r, n)
}

func (b *batch) spared() Outcome {
	b.Nodes, b.Wait = Spare(b.view, b.group, oneMachine(b.view, b.Nodes), b.view.ownLocks())
	return waitIf(len(b.Nodes) == 0)
}

func (b *batch) notHeld() Outcome {
	return waitIf(len(b.view.Holders) > 0 && !b.view.AllLocked(b.Nodes) && b.view.AnyHeld(ledger.IDs(b.Nodes)))
}

// StillWanted reports whether the answer to a lock request still matters.
func StillWanted(r *ledger.Records) bool {
	return r.Progresses() && !r.Ending() && !OverBudget(r) && !maintenanceBlocksBatches(r)
}

// AllLocked reports whether this run has locked all the nodes.
func (v *View) AllLocked(nodes []*ledger.Node) bool {
	return !slices.ContainsFunc(nodes, func(n *ledger.Node) bool { return !v.Locked[n] })
}

// AnyHeld reports whether another run is known to have locked one of the nodes for a batch. "Held" here means locked by any run, not only
// by a hold.
func (v *View) AnyHeld(ids []string) bool {
	return len(v.Holders) > 0 && slices.ContainsFunc(ids, func(id string) bool { return lockedForBatch(v.Holders, id) })
}

func lockedForBatch(holders map[string]reservation.Holder, id string) bool {
	holder, locked := holders[id]
	return locked && !holder.Unsettled
}

// HeldWait returns a wait if other runs have locked nodes that the group needs, and otherwise nil. The wait keeps naming the same
// node while that node stays locked.
func HeldWait(r *ledger.Records, g *ledger.Group, ids []string, holders map[string]reservation.Holder) *record.Wait {
	w := r.GroupRecord(g).Waiting
	if w != nil && w.For == record.WaitNode && lockedForBatch(holders, w.Node) && w.IsForRun(holders[w.Node].RunID) && slices.Contains(ids, w.Node) &&
		record.KeyNeeds.Get(w.Data) == holders[w.Node].Needs {
		return w
	}
	for _, id := range ids {
		if holder := holders[id]; holder.Ahead && w != nil && w.For == record.WaitQueue && w.IsForRun(holder.RunID) && record.KeyNeeds.Get(w.Data) == holder.Needs {
			return w
		} else if holder.Ahead {
			return aheadWait(r, holder)
		}
		if lockedForBatch(holders, id) {
			return &record.Wait{For: record.WaitNode, Since: r.Now, Stage: r.StageSpec().Name, Node: id,
				Data: withHolder(record.WaitData(nil, record.KeyCause.Is(record.CauseLocked)), holders[id])}
		}
	}
	return nil
}

// withHolder adds to data the run that is in the way, and why that run waits for a person. It returns data.
func withHolder(data record.Document, holder reservation.Holder) record.Document {
	record.KeyRun.Set(data, holder.RunID)
	if holder.Needs != "" {
		record.KeyNeeds.Set(data, holder.Needs)
	}
	return data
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

// batchSize returns the size of a group's next batch, given how many batches came before it. The last size in the list repeats.
func batchSize(r *ledger.Records, before int) int {
	stage := r.StageSpec()
	return max(1, stage.Batch[min(before, len(stage.Batch)-1)].Of(r.Budget(stage).Total))
}

// BatchesAhead returns how many more batches the stage needs to process the wanted number of nodes, if no node fails.
func BatchesAhead(r *ledger.Records, wanted int) int {
	batches := 0
	for _, g := range r.Groups {
		for left, before := min(len(r.Pending(g)), wanted), batchesBefore(r, g); left > 0; before++ {
			left -= batchSize(r, before)
			batches++
		}
	}
	return min(batches, wanted)
}
