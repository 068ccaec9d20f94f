package policy

import (
	"cmp"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// A step that affects the neighbours of its node runs under a linked hold on each of them. The engine only writes the phase into the node's
// record. Package holds acts as the holder from that record, and reports back. So a new leader continues in any phase.
//
//	reserving    each hold locks its node; no role moves before all have
//	preparing    one hold after the other hands over and leaves; then the node runs its own steps up to that one
//	granting     the node has passed the checks of its stop; if not all holds are granted while that is fresh, back to preparing
//	acting       the step runs; only the boot or a person ends the holds of a reboot
//	returning    the holds are released together, and the node waits for the neighbours that were healthy
//	withdrawing  the run has paused, failed or given up before the step has changed anything

// grant is the clearance of a node whose holds are being granted. It is not stored, so a new leader takes the grants back.
type grant struct {
	until *time.Time
	seen  *choose.Facts
}

// takeTurn records the turn that a batch has got with its lock.
func (e *core) takeTurn(n *ledger.Node, turn *reservation.Turn) {
	next := record.MachineTurn{}
	if n.Machine != nil {
		next = *n.Machine
	}
	next.Machine, next.Clusters = turn.Machine, turn.Clusters
	e.ledger.SetTurn(n, next)
	e.watchTurn(n)
}

func (e *core) watchTurn(n *ledger.Node) {
	if (n.Machine.Open() || n.Machine.Owned()) && !slices.Contains(e.view.Turns, n) {
		e.view.Turns = append(e.view.Turns, n)
	}
}

// changeTurn edits a copy of a node's turn.
func (e *core) changeTurn(n *ledger.Node, edit func(*record.MachineTurn)) {
	next := *n.Machine
	next.Holds = slices.Clone(next.Holds)
	edit(&next)
	e.ledger.SetTurn(n, next)
	e.worklist.add(n)
}

func (e *core) setPhase(n *ledger.Node, phase record.TurnPhase) {
	e.changeTurn(n, func(t *record.MachineTurn) {
		t.Phase = phase
		if !t.Prepares() {
			t.Since = e.ledger.Now
		}
	})
}

// neighboursReady reports whether a node's step may start as far as its machine is concerned. Otherwise it moves the turn on.
func (e *stepper) neighboursReady(n *ledger.Node, step *playbook.Step, seen *choose.Facts) bool {
	if e.view.Simulated || n.Unwinding() || !n.Fact.SharesMachine() {
		return true
	}
	next, t := choose.MachineStepOf(e.Records(), n, step), n.Machine
	if next == nil && choose.AwaitsNeighbours(step, &n.Fact) {
		next = choose.NextMachineStep(e.view, n, seen)
	}
	switch {
	case next == nil:
		return true
	case t.Open() && !t.Prepares(): // the holds of an earlier step or attempt end first
	case t.Prepares() && (t.Step != next.Step.Name || !slices.EqualFunc(t.Holds, next.Affected, func(h record.LinkedHold, key record.NodeKey) bool { return h.Key() == key })):
		e.setPhase(n, record.TurnWithdrawing)
	case !t.Open():
		e.reserve(n, next)
	case t.Is(record.TurnReserving) || t.Preparing < len(t.Holds) || e.view.Awaited(t) != nil:
	case next.Step != step:
		return true
	case t.Is(record.TurnGranting):
		return e.neighboursGranted(n)
	default:
		e.askGrants(n, next, seen)
	}
	return false
}

// reserve asks for the holds of a step. A node whose batch lacks the turn for them goes back, so that the run has nothing while it waits.
func (e *stepper) reserve(n *ledger.Node, next *choose.MachineStep) {
	var holds []record.LinkedHold
	for _, key := range next.Affected {
		if !choose.MayHoldIn(&e.ledger.Run, key.Cluster) {
			e.failForNeighbour(n, &choose.Link{LinkedHold: record.LinkedHold{Cluster: key.Cluster, Node: key.Node}, Err: &record.Error{Code: record.CodeSharedMachine,
				Data: record.Document{"node": n.ID(), "count": int64(1)}.WithReason("why", "the run was started without a right in cluster "+key.Cluster+"; start a new run", nil)}})
			return
		}
		if !n.Machine.Owned() || !slices.Contains(n.Machine.Clusters, key.Cluster) {
			e.putOff(n, &record.Error{Code: record.CauseTurnReturned})
			return
		}
		holds = append(holds, record.LinkedHold{RunID: record.LinkedHoldID(e.ledger.Run.ID+n.ID(), e.ledger.Run.Rev, key, e.ledger.Now), Cluster: key.Cluster, Node: key.Node})
	}
	e.changeTurn(n, func(t *record.MachineTurn) {
		*t = record.MachineTurn{Machine: t.Machine, Clusters: t.Clusters, Phase: record.TurnReserving, Since: e.ledger.Now, Step: next.Step.Name,
			Action: next.Step.Action, Reboots: next.Reboots, Holds: holds, Terms: record.HoldTerms{ForMS: next.Step.Timeout.Milliseconds()}}
	})
}

func (e *stepper) askGrants(n *ledger.Node, next *choose.MachineStep, seen *choose.Facts) {
	if next.Reboots && n.Fact.BootID == "" {
		e.failNode(n, &record.Error{Code: record.CodeCannotObserve, Data: record.Document{"step": next.Step.Name, "wait_for": "reboot", "fact": "boot_id"}})
		return
	}
	e.grants[n] = grant{e.ledger.After(clearanceLasts), seen}
	e.changeTurn(n, func(t *record.MachineTurn) {
		t.Phase = record.TurnGranting
		if next.Reboots {
			t.Terms.BootID = n.Fact.BootID
		}
	})
}

// neighboursGranted reports whether a node may begin the step that affects its neighbours in this Apply.
func (e *stepper) neighboursGranted(n *ledger.Node) bool {
	until := e.grants[n].until
	return n.Machine.Is(record.TurnGranting) && until != nil && !e.ledger.Due(until) && e.view.Lagging(n.Machine.Holds, choose.LinkGranted) == nil
}

// lacksGrants reports whether a node's step affects neighbours, and must not begin in this Apply.
func (e *stepper) lacksGrants(n *ledger.Node, step *playbook.Step) bool {
	return !e.view.Simulated && !n.Unwinding() && choose.MachineStepOf(e.Records(), n, step) != nil && !e.neighboursGranted(n)
}

// beginsStep notes that a node's current step begins, in the same commit as its action.
func (e *stepper) beginsStep(n *ledger.Node) {
	if !n.Machine.Is(record.TurnGranting) || n.Machine.Step != e.ledger.Step(n).Name {
		return
	}
	e.changeTurn(n, func(t *record.MachineTurn) { t.Phase, t.Acted = record.TurnActing, true })
	e.ledger.AddEvent(record.Event{Type: record.EventNeighboursHeld, Node: n.ID(), Stage: n.LastEntry().Name, Step: n.Machine.Step,
		Data: record.Document{"machine": n.Machine.Machine, "neighbours": ledger.ListData(heldPaths(n))}})
}

// heldPaths names the neighbours that are held for a node's current step.
func heldPaths(n *ledger.Node) []string {
	if n.Machine.Is(record.TurnGranting, record.TurnActing) {
		return n.Machine.Paths()
	}
	return nil
}

func (e *Engine) onLinked(in Linked) {
	n := e.ledger.Node(in.Of)
	if n == nil || !n.Machine.Open() || in.Round != n.Machine.Round {
		return
	}
	at := slices.IndexFunc(n.Machine.Holds, func(h record.LinkedHold) bool { return h.RunID == in.RunID })
	if at < 0 {
		return
	}
	before, h := e.view.Links[in.RunID].State, n.Machine.Holds[at]
	e.view.Links[in.RunID] = in.Link
	if n.Machine.Is(record.TurnReserving) && in.State == choose.LinkReserved {
		h.WasHealthy, h.Replicas = in.WasHealthy, in.Replicas
	}
	if in.HandedOver && !h.HandedOver {
		h.HandedOver = true
		e.ledger.AddEvent(record.Event{Type: record.EventNeighbourHandedOver, Node: n.ID(),
			Data: record.Document{"machine": n.Machine.Machine, "cluster": h.Cluster, "neighbour": h.Node}})
	}
	if h != n.Machine.Holds[at] {
		e.changeTurn(n, func(t *record.MachineTurn) { t.Holds[at] = h })
	}
	if in.State != before && e.view.Awaited(n.Machine) == nil {
		e.worklist.add(n)
		if e.neighboursGranted(n) {
			e.stops.cleared[n] = e.grants[n].seen
		}
	}
}

// advanceTurns makes one move of a turn, and reports whether it did.
func (e *stepper) advanceTurns() bool {
	e.view.Turns = slices.DeleteFunc(e.view.Turns, func(n *ledger.Node) bool { return !n.Machine.Open() && !n.Machine.Owned() })
	for _, n := range e.view.Turns {
		before := n.Machine
		switch {
		case before.Prepares():
			e.advanceBeforeStep(n)
		case before.Is(record.TurnActing):
			e.followStep(n)
		case before.Open():
			e.awaitEnd(n)
		}
		if n.Machine != before || e.timeOutTurn(n) || e.returnTurn(n) {
			return true
		}
	}
	return false
}

func (e *stepper) advanceBeforeStep(n *ledger.Node) {
	t, entry := n.Machine, n.BatchEntry()
	if entry == nil || n.Unwinding() || !choose.MayWork(e.Records()) || !t.Owned() || e.stepIndex(t.Step) < entry.Step || e.ledger.Run.Overrides(record.RuleSharedMachine) {
		e.setPhase(n, record.TurnWithdrawing)
		return
	}
	for _, h := range t.Holds {
		link := e.view.Links[h.RunID]
		link.LinkedHold = h
		closed := link.State == choose.LinkAsked && ledger.ByCalendar(link.Wait)
		if (link.State >= choose.LinkReleased || closed) && !n.Acts() {
			e.setPhase(n, record.TurnWithdrawing)
			e.loseNeighbour(n, &link, closed)
			return
		}
	}
	switch {
	case t.Is(record.TurnGranting):
		if until := e.grants[n].until; until == nil || e.ledger.Due(until) {
			e.takeGrantsBack(n)
		}
	case t.Is(record.TurnReserving) && e.view.Awaited(t) == nil,
		t.Is(record.TurnPreparing) && t.Preparing < len(t.Holds) && e.view.Lagging(t.Holds[:t.Preparing], choose.LinkCleared) == nil:
		e.changeTurn(n, func(t *record.MachineTurn) { t.Phase, t.Preparing = record.TurnPreparing, t.Preparing+1 })
	}
}

func (e *core) externalWork() bool { return choose.TraitsOf(e.Records()).ExternalWork }

func (e *core) stepIndex(name string) int {
	return slices.IndexFunc(e.ledger.StageSpec().Steps, func(step playbook.Step) bool { return step.Name == name })
}

func (e *stepper) takeGrantsBack(n *ledger.Node) {
	for _, h := range n.Machine.Holds {
		delete(e.view.Links, h.RunID)
	}
	e.changeTurn(n, func(t *record.MachineTurn) {
		t.Phase, t.Round, t.Terms.BootID, t.Acted = record.TurnPreparing, t.Round+1, "", false
	})
}

// loseNeighbour takes a node out of its batch, because one of its holds cannot be had.
func (e *stepper) loseNeighbour(n *ledger.Node, link *choose.Link, closed bool) {
	stays := link.Err != nil && link.Err.Code == record.CodeNoHandOver && !e.externalWork() && !e.ledger.Pass.AfterOutcome()
	if !closed && !stays || choose.TookOut(e.Records(), n) {
		e.failForNeighbour(n, link)
		return
	}
	e.putOff(n, &record.Error{Code: record.CauseTurnReturned})
	if stays {
		e.skipNode(n, record.NodeSkipped, choose.AboutNeighbour(record.CauseNeighbourStays, link.Key()))
	}
}

func (e *stepper) failForNeighbour(n *ledger.Node, link *choose.Link) {
	data := link.Data(n.Fact.HostName())
	if link.Err != nil {
		data["error"] = ledger.ErrorData(link.Err)
	} else if link.State < choose.LinkReleased || n.Machine.Is(record.TurnReturning) {
		record.KeyTimeout.Set(data, choose.TurnTimeout(e.Records(), n.Machine))
	}
	if n.Machine.Is(record.TurnActing, record.TurnReturning) {
		data["acted"], data["released"] = true, e.externalWork()
	}
	e.failNode(n, &record.Error{Code: record.CodeNeighbourFailed, Data: data})
}

// followStep ends the holds of a step that has begun. Nothing but a failed action disproves a reboot.
func (e *stepper) followStep(n *ledger.Node) {
	t, a := n.Machine, cmp.Or(n.LastAction(), &record.Action{})
	switch {
	case e.externalWork():
		e.followHolder(n)
	case a.Step == t.Step && (n.Acts() || n.Unsettled()):
	case a.Step == t.Step && a.Replayed: // it happened before the store was restored
		e.setPhase(n, record.TurnReturning)
	case a.Step == t.Step && a.Postponed() && n.BatchEntry() != nil:
		e.takeGrantsBack(n)
	case a.Step == t.Step && a.State == record.ActionFailed && !(t.Reboots && inDoubt(a)):
		e.setPhase(n, record.TurnWithdrawing)
	case t.Reboots && e.view.Lagging(t.Holds, choose.LinkReleased) != nil:
	case t.Reboots || n.BatchEntry() == nil || e.ledger.Step(n) == nil || e.ledger.Step(n).Name != t.Step || n.LastEntry().State == record.NodeStageBackoff:
		e.setPhase(n, record.TurnReturning)
	}
}

// awaitEnd closes a turn whose holds have ended. A node fails if a neighbour that was healthy has not come back.
func (e *stepper) awaitEnd(n *ledger.Node) {
	t, waits := n.Machine, n.Machine.Is(record.TurnReturning) && n.BatchEntry() != nil
	if e.view.Lagging(t.Holds, choose.LinkReleased) != nil || waits && (e.view.Awaited(t) != nil || !choose.AwaitsTurnWork(n)) {
		return
	}
	for _, h := range t.Holds {
		if link := e.view.Links[h.RunID]; waits && h.WasHealthy && link.Err != nil && n.BatchEntry() != nil {
			e.failForNeighbour(n, &link)
		}
		delete(e.view.Links, h.RunID)
	}
	e.setPhase(n, "")
}

// timeOutTurn fails a node that has waited too long for a neighbour, and reports whether it did. Only a person retries, because each try
// may move primaries.
func (e *stepper) timeOutTurn(n *ledger.Node) bool {
	if !e.ledger.Due(choose.TurnDeadline(e.Records(), n)) {
		return false
	}
	link := e.view.Awaited(n.Machine)
	if link == nil && n.Machine.Prepares() { // the node's own stop is blocked
		e.setPhase(n, record.TurnWithdrawing)
		e.failNode(n, choose.BlockedTooLong(e.Records(), n))
		return true
	}
	if link != nil {
		e.failForNeighbour(n, link)
	}
	return link != nil && n.BatchEntry() == nil
}

// returnTurn lets other runs have the turn once a node needs it no more, or the run does not go on. It reports whether it did.
func (e *stepper) returnTurn(n *ledger.Node) bool {
	t := n.Machine
	goesOn := choose.MayWork(e.Records()) && e.view.Locked[n] && !n.OnlyUnsettled() &&
		!(e.externalWork() && t.Is(record.TurnReturning)) // the next holder may come to repair the machine
	if !t.Owned() || n.Acts() || goesOn && (t.Open() || choose.NextMachineStep(e.view, n, nil) != nil) {
		return false
	}
	e.changeTurn(n, func(t *record.MachineTurn) { t.Clusters = nil })
	e.cycle.effects.ReturnTurns = append(e.cycle.effects.ReturnTurns, n.ID())
	if entry := n.BatchEntry(); entry != nil && entry.State == record.NodeStageReady && !e.ledger.Ending() && !t.Is(record.TurnActing, record.TurnReturning) &&
		choose.NextMachineStep(e.view, n, nil) != nil && !choose.TookOut(e.Records(), n) {
		e.putOff(n, &record.Error{Code: record.CauseTurnReturned})
	}
	return true
}

// turnDeadlines returns the times at which advanceTurns has to run again. Each may be nil.
func (e *stepper) turnDeadlines() (all []*time.Time) {
	for _, n := range e.view.Turns {
		all = append(all, e.grants[n].until, choose.TurnDeadline(e.Records(), n))
	}
	return all
}

// leaveTurnsAfterRestore stops tending the holds that the backup shows before their step. The step may have begun since, so they must not be
// released. They end as any hold whose holder is gone.
func (e *stepper) leaveTurnsAfterRestore() {
	for _, n := range e.view.Turns {
		if n.Machine.Prepares() {
			e.setPhase(n, "")
		}
	}
}

// skipRebooted takes the nodes out of the stage whose machine has just rebooted for another node.
func (e *core) skipRebooted(nodes []*ledger.Node, with record.NodeKey) {
	for _, n := range nodes {
		cause := choose.AboutNeighbour(record.CauseRebootedWith, with)
		if e.ledger.LastStage() {
			e.skipNode(n, record.NodeDone, cause)
		} else {
			e.ledger.SetEntry(n, e.ledger.EnsureEntry(n), record.NodeStageSkipped, cause)
		}
	}
}

// followCampaignReboots finishes the nodes that another run of the same campaign has held through a reboot.
func (e *core) followCampaignReboots() {
	run := &e.ledger.Run
	if run.Parent == nil || e.ledger.Pass.AfterOutcome() || !choose.OnlyReboots(e.ledger.Spec) {
		return
	}
	for _, h := range e.ledger.Holds {
		n := e.ledger.Node(h.Node)
		if n != nil && h.RebootedIn(run.Parent.RunID, run.Playbook.Name) && h.Link.RunID != run.ID && !n.State.Final() && n.BatchEntry() == nil {
			e.skipNode(n, record.NodeDone, choose.AboutNeighbour(record.CauseRebootedWith, record.NodeKey{Cluster: h.Link.Cluster, Node: h.Link.Node}))
		}
	}
}
