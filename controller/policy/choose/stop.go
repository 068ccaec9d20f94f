package choose

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// A batch may open hours before its stop step, which is the step that takes a node out of service. So the run checks limits, copies,
// failovers and guards again just before that step. Nodes in the run's own open batches count with the state that they had when their
// batch opened. Only changes to other nodes can therefore block the step.

// AtStop reports whether a node is about to start the step that takes it out of service, so that the safety rules may block it.
// Once the node is out of service, its remaining steps are never blocked.
func AtStop(v *View, n *ledger.Node) bool {
	entry := n.BatchEntry()
	if v.Simulated || entry == nil || entry.State != record.NodeStageReady || n.Unwinding() || !mayBlock(v.Records) {
		return false
	}
	step := v.Step(n)
	if step == nil || step.Always {
		return false
	}
	// Always check again before a hold step, because the hold may be granted long after the previous step.
	if step.IsHold() {
		return true
	}
	// A hand-over stops no node, but it waits for the same checks. See otherWorkWait.
	if step.HandsOver() {
		return n.Fact.Postpones()
	}
	effect, guessed := EffectOf(step, &n.Fact)
	return effect.TakesOut() && !slices.ContainsFunc(stepsRun(n, entry, v.StageSpec().Steps[:entry.Step]), func(before playbook.Step) bool {
		// An earlier step may only be guessed to have stopped the node. Ignore that guess if the current step declares its effect, or if the
		// datastore has not restarted.
		effect, unsure := EffectOf(&before, &n.Fact)
		return effect.TakesOut() && (!unsure || guessed && !sameStart(v.Records, n, &n.Fact))
	})
}

// FirstSkipped walks back from a node's current step over skipped steps and sleeps, and returns the index of the earliest one.
func FirstSkipped(v *View, n *ledger.Node) int {
	entry, steps := n.LastEntry(), v.StageSpec().Steps
	first := entry.Step
	for first > 0 && (steps[first-1].When != nil || steps[first-1].Sleep > 0 || steps[first-1].IsFollowUp()) &&
		len(stepsRun(n, entry, steps[first-1:first])) == 0 {
		first--
	}
	return first
}

// StopAsksAll reports whether the run polls all agents before a stop step. If not, nodes outside the batch are judged by their etcd keys.
func StopAsksAll(v *View) bool {
	return len(v.Nodes) <= fewNodes || AsksAll(v) || v.Spec.Maintenance != nil && v.Spec.Maintenance.IsOn().NeedsAllNodes()
}

// Entering returns the state to save when a node enters a batch. See WasHealthy and Opened in record.NodeStage.
func Entering(v *View, n *ledger.Node) (wasHealthy *bool, opened *record.Node) {
	wasHealthy = WasHealthy(v.Records, n)
	if !mayBlock(v.Records) || wasHealthy != nil && !Guarded(v) || !stopsNode(v.StageSpec().Steps, &n.Fact) {
		return wasHealthy, nil
	}
	f := &n.Fact
	if Guarded(v) {
		opened = &record.Node{Status: f.Status, Role: f.Role, Shards: f.Shards, Attributes: f.Attributes, StoreID: f.StoreID, StoreVersion: f.StoreVersion}
	}
	return new(f.Status == record.StatusHealthy), opened
}

// StopClosed returns a wait if a freeze or a closed window blocks a node's stop step, and otherwise nil.
// This applies only if the run has been paused since the batch opened.
func StopClosed(v *View, n *ledger.Node) *record.Wait {
	if !n.LastEntry().Resumed || CalendarAllows(v) || knownNotServing(n) {
		return nil
	}
	wait := *CalendarWait(v, v.Group(n.LastEntry().Group))
	wait.Data = atStep(v, n, wait.Data)
	return &wait
}

// knownNotServing reports whether a node's datastore is known not to serve clients. Stopping such a node costs no availability, and
// blocking its steps would keep it down. That does not hold for an old primary that is JOINING after its hand-over. It recovers by
// itself, and the other replicas may be resyncing too.
func knownNotServing(n *ledger.Node) bool {
	rejoins := n.Fact.Status == record.StatusJoining && len(n.Actions) > 0 && n.LastAction().HandedOver()
	return !serves(n) && !rejoins && currentStatus(n).Status != record.StatusUnreachable
}

// atStep returns a copy of a wait's data, with the names of the node and its step added.
func atStep(v *View, n *ledger.Node, data record.Document) record.Document {
	with := record.WaitData(nil, record.KeyNext.Is(n.ID()), record.KeyStep.Is(v.Step(n).Name))
	maps.Copy(with, data)
	return with
}

// Stops decides which nodes may leave service now, based on one status check.
type Stops struct {
	view        *View
	seen        *Facts
	locked      map[string]reservation.Holder
	admissions  map[*ledger.Group]*admission
	downOutside bool              // true if a hold exists, or a node outside all batches is unhealthy; otherwise no limit applies
	out         []reservation.Out // the nodes that are out, if they exceed an explicit max_unavailable
	guard       *playbook.Guard   // the first guard that is false; the reason is in the field `why`
	why         *record.Error
}

// NewStops prepares the decisions for one status check. The argument others lists the nodes that any run has locked.
//
// The argument lifted is a wait that ended when the run exited maintenance, or nil. If that wait was for a guard, the guard is
// skipped during maintenance. Maintenance itself makes such a guard false, so the guard would block the run forever.
func NewStops(v *View, seen *Facts, others map[string]reservation.Holder, lifted *record.Wait) *Stops {
	s := &Stops{view: v, seen: seen, locked: v.ownLocks(), admissions: map[*ledger.Group]*admission{}}
	for id, holder := range others {
		if holder.RunID != v.Run.ID {
			s.locked[id] = holder
		}
	}
	s.downOutside = anyHold(v.Records) || slices.ContainsFunc(v.Nodes, func(n *ledger.Node) bool {
		holder, locked := s.locked[n.ID()]
		forTask := holder.RunID == v.Run.ID && n.BatchEntry() == nil
		return !n.Steady() && (!locked || holder.Unsettled || forTask)
	})
	if limit := explicitLimit(v, seen); limit != nil {
		s.out = limit.Exceeded(s.locked, func(id string) bool { return v.Node(id) == nil || v.Node(id).Steady() })
	}
	excused := lifted != nil && lifted.For == record.WaitGuard && v.MaintenanceIs(record.MaintenanceOn, record.MaintenanceAlreadyOn)
	for _, guard := range v.guards() {
		if excused && ByClusterRule(lifted) == (guard != v.StageSpec().Guard) {
			continue
		}
		if s.why == nil && Check(v, guard.Check, nil, seen) != nil {
			s.guard, s.why = guard, Check(v, guard.Check, nil, asOpened(v, seen))
		}
	}
	return s
}

// asOpened copies the given facts, and resets each node of an open batch to its facts from when the batch opened. If a node's role
// has changed, the new role is kept.
func asOpened(v *View, seen *Facts) *Facts {
	nodes := maps.Clone(seen.Nodes)
	for _, n := range v.Members() {
		now := nodes[n.ID()]
		if now == nil {
			continue
		}
		opened := n.LastEntry().Opened
		then := *cmp.Or(opened, now)
		if opened == nil { // the guard was added after the batch opened
			then.Status = record.StatusHealthy
		} else if now.Role != "" && now.Role != then.Role {
			then.Role, then.Shards = now.Role, now.Shards
		}
		nodes[n.ID()] = &then
		for _, id := range v.along(n) { // the guard was true when they were reserved
			if other := nodes[id]; other != nil {
				nodes[id] = new(*other)
				nodes[id].Status = record.StatusHealthy
			}
		}
	}
	return &Facts{Nodes: nodes}
}

func (s *Stops) lacks(n *ledger.Node, healthy bool) *shortage {
	g := s.view.Group(n.LastEntry().Group)
	if s.admissions[g] == nil {
		s.admissions[g] = newAdmission(s.view, g, s.locked)
	}
	return s.admissions[g].lacks(n, healthy, 0)
}

// Recovered reports whether a node was admitted while it was down, has recovered since, and now exceeds a limit.
func (s *Stops) Recovered(n *ledger.Node) bool {
	was := n.LastEntry().WasHealthy
	return was != nil && !*was && n.Healthy() && (len(s.out) > 0 || s.lacks(n, true) != nil)
}

// PutsOff returns why a node has to move to a later batch, or nil. During a split, an open batch would use up the limit, and so block
// the hold that the repair needs.
func (s *Stops) PutsOff(n *ledger.Node) *record.Error {
	switch why := s.view.splitBlocker(n); {
	case why != nil && why.split.Settled && !TraitsOf(s.view.Records).ExternalWork:
		return &record.Error{Code: record.CauseSplit, Data: why.split.Data()}
	case s.Recovered(n):
		return &record.Error{Code: record.CauseRecovered}
	}
	return nil
}

// BlockedBy returns why a node may not start its stop step now, or nil. The argument since is the previous wait, or nil. If the
// reason is unchanged, the new wait keeps the previous deadline.
func (s *Stops) BlockedBy(n *ledger.Node, since *record.Wait) *record.Wait {
	v, g := s.view, s.view.Group(n.LastEntry().Group)
	if blocksItsHold(v.Records, n) { // the holder may still be at work
		return heldElsewhere(v, n, since)
	}
	was := n.LastEntry().WasHealthy
	healthy := n.Healthy() || !knownNotServing(n) && (was == nil || *was)
	timeout, onTimeout := WaitTimeout(v.Records)
	var wait record.Wait
	caveat := blockingCaveat(&v.Run, v.Step(n), &n.Fact)
	switch why, obstacle := s.lacks(n, healthy), otherWorkWait(v, n); {
	case why != nil && (why.rule == record.RuleSplit || why.outage != nil):
		wait = why.wait(v, g, s.locked)
	case v.Step(n).HandsOver() && caveat == nil && obstacle == nil:
		return nil
	case v.Step(n).HandsOver() && caveat == nil, obstacle != nil && n.Fact.Status == record.StatusUnreachable: // show other work even if the agent is unreachable
		wait = *obstacle
	case why != nil && (why.rule == record.RuleFailover || s.downOutside):
		wait = why.wait(v, g, s.locked)
	case caveat != nil:
		wait = *v.NewWait(record.WaitNode, 0, n.ID(), record.WaitData(record.Document{}.WithNodeReason("why", caveat.AsReason()),
			record.KeyCause.Is(record.WaitCause(caveat.Code))))
	case knownNotServing(n):
		return nil
	case healthy && len(s.out) > 0 && s.downOutside:
		wait = *OverLimit(v, g, explicitLimit(v, s.seen), s.out)
	case s.why != nil:
		wait, timeout, onTimeout = guardWait(v, s.guard, s.why), s.guard.Timeout, s.guard.OnTimeout
	case obstacle != nil:
		wait = *obstacle
	case len(n.Fact.Objections()) > 0 && !v.Run.Overrides(record.RuleUnsafeToStop):
		wait = *v.NewWait(record.WaitNode, 0, n.ID(), record.WaitData(unsafeReasonData(n.Fact.Objections()),
			record.KeyCause.Is(record.CauseUnsafeToStop)))
	default:
		return nil
	}
	wait.Since, wait.Until, wait.Data = v.Now, v.After(timeout), atStep(v, n, wait.Data)
	record.KeyOnTimeout.Set(wait.Data, string(onTimeout))
	if since != nil && since.For == wait.For && ByClusterRule(since) == ByClusterRule(&wait) {
		wait.Since, wait.Until = since.Since, cmp.Or(since.Until, wait.Until)
	}
	if followsHandOver(n, &wait) {
		record.KeyHandedOver.Set(wait.Data, true)
	}
	if wait.FollowsHandOver() && !wait.Routine(v.Now) {
		record.KeyOverdue.Set(wait.Data, true)
	}
	return forOtherWork(v, wait)
}

// forOtherWork completes a wait that other work causes, and returns any other wait unchanged.
//
// A backup can make its node unhealthy, for example with a lock that stops replication. A wait for that node's health then becomes a
// wait for the backup. If a person overrides the other work, the wait for the node's health remains.
func forOtherWork(v *View, wait record.Wait) *record.Wait {
	if n := v.Node(wait.Node); n != nil && AwaitsRepair(&wait) && n.Fact.Status == record.StatusUnhealthy && !n.NeedsLock() && !v.Run.Overrides(record.RuleOtherWork) {
		work := n.Fact.Upkeep.AllOtherWork()
		if at := slices.IndexFunc(work, func(w record.OtherWork) bool { return w.Kind == record.WorkLock || w.Kind == record.WorkBackup }); at >= 0 {
			wait.Data = workData(work[at])
			record.KeyNext.Set(wait.Data, n.ID())
		}
	}
	if wait.Cause() == record.CauseOtherWork { // a backup may take many hours, so a person decides how long to wait
		wait.Until = nil
		record.KeyOnTimeout.Delete(wait.Data)
		if v.Now.Sub(wait.Since) >= record.OtherWorkOverdueAfter {
			record.KeyOverdue.Set(wait.Data, true)
		}
	}
	return &wait
}

// followsHandOver reports whether the node's own hand-over may have caused a wait, because nodes need a moment to follow a new primary.
func followsHandOver(n *ledger.Node, wait *record.Wait) bool {
	cause := wait.Cause()
	return len(n.Actions) > 0 && n.LastAction().HandedOver() &&
		(AwaitsRepair(wait) || cause == record.CauseFailover || cause == record.CauseUnsafeToStop || record.KeyUnsettled.Get(wait.Data))
}

// unsafeReasonData returns the data of a wait for a node that reports that a stop or a hand-over is unsafe.
func unsafeReasonData(objections []record.NodeReason) record.Document {
	return record.Document{}.WithNodeReason("why", record.JoinReasons(objections...))
}

func workData(w record.OtherWork) record.Document {
	return record.WaitData(record.Document{"why": w.What, "kind": string(w.Kind), "work_since": w.Since.Format(time.RFC3339), "advice": w.Advice},
		record.KeyCause.Is(record.CauseOtherWork))
}

// otherWorkWait returns the wait for other work on a node, such as a backup, or for a hand-over that cannot begin. It returns nil if
// there is neither.
func otherWorkWait(v *View, n *ledger.Node) *record.Wait {
	upkeep, step := n.Fact.Upkeep, v.Step(n)
	switch work := upkeep.AllOtherWork(); {
	case upkeep == nil || n.Fact.Disabled && n.Fact.Status == record.StatusUnreachable:
	case len(work) > 0 && !v.Run.Overrides(record.RuleOtherWork):
		return v.NewWait(record.WaitNode, 0, n.ID(), WithSilence(workData(work[0]), &n.Fact))
	case n.Fact.Status == record.StatusUnreachable: // see StopsUnheard
	case len(n.Fact.HandOverObjections()) > 0 && (step.HandsOver() || n.LastEntry().Postponed > 0):
		return v.NewWait(record.WaitNode, 0, n.ID(), record.WaitData(unsafeReasonData(n.Fact.HandOverObjections()),
			record.KeyCause.Is(record.CauseHandOverBlocked)))
	}
	return nil
}

// AwaitsRepair reports whether a stop step waits for other nodes to return to service.
func AwaitsRepair(wait *record.Wait) bool {
	return wait.Cause() == record.CauseMaxUnavailable || wait.Cause() == record.CauseCopies
}

// SwitchedOff reports whether somebody else has turned maintenance off while the run believes that it is on.
func SwitchedOff(v *View, seen *Facts) bool {
	if !v.MaintenanceIs(record.MaintenanceOn, record.MaintenanceAlreadyOn) {
		return false
	}
	isOn, answering := v.Spec.Maintenance.IsOn(), Answering(v, seen)
	for _, n := range v.Nodes {
		if !n.Part().On || isOn.MentionsNode() && answering.Node(n.ID()) == nil {
			continue
		}
		if on, err := v.Matches(isOn, n, answering); err == nil && !on || !isOn.MentionsNode() {
			return err == nil && !on && len(answering.Nodes) > 0
		}
	}
	return false
}
