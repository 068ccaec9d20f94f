package choose

import (
	"cmp"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// A batch may open hours before the step that takes its node out of service. So the limits, the copies, the failovers and the guards are asked
// again before that step. The members of the run's open batches count as they did when these opened: only changes outside them hold the step.

// AtStop reports whether the step of a member of a batch takes it out of service, and may be held. The steps after that one never are.
func AtStop(v *View, n *ledger.Node) bool {
	entry := n.BatchEntry()
	if v.Simulated || entry == nil || entry.State != record.NodeStageReady || n.Unwinding() || !mayHold(v.Records) {
		return false
	}
	step := v.Step(n)
	if step == nil || step.Always {
		return false
	}
	if step.IsHold() { // its holder may come much later than the step before
		return true
	}
	effect, guessed := EffectOf(step, &n.Fact)
	return effect.TakesOut() && !slices.ContainsFunc(stepsRun(n, entry, v.StageSpec().Steps[:entry.Step]), func(before playbook.Step) bool {
		effect, unsure := EffectOf(&before, &n.Fact) // a guess gives way to a declaration, or to a datastore that has not started again
		return effect.TakesOut() && (!unsure || guessed && !sameStart(v.Records, n, &n.Fact))
	})
}

// FirstSkipped returns where the row of steps begins that a member of a batch has skipped, or slept in, just before its current one.
func FirstSkipped(v *View, n *ledger.Node) int {
	entry, steps := n.LastEntry(), v.StageSpec().Steps
	first := entry.Step
	for first > 0 && (steps[first-1].When != nil || steps[first-1].Sleep > 0) && len(stepsRun(n, entry, steps[first-1:first])) == 0 {
		first--
	}
	return first
}

// StopAsksAll reports whether all agents are asked before such a step. Otherwise the node keys speak for those outside the batch.
func StopAsksAll(v *View) bool {
	return len(v.Nodes) <= fewNodes || AsksAll(v) || v.Spec.Maintenance != nil && v.Spec.Maintenance.IsOn().NeedsAllNodes()
}

// Entering returns what a batch has to remember of a node that enters it: see WasHealthy and Opened in record.NodeStage.
func Entering(v *View, n *ledger.Node) (wasHealthy *bool, opened *record.Node) {
	wasHealthy = WasHealthy(v.Records, n)
	if !mayHold(v.Records) || wasHealthy != nil && !Guarded(v) || !stopsNode(v.StageSpec().Steps, &n.Fact) {
		return wasHealthy, nil
	}
	f := &n.Fact
	if Guarded(v) {
		opened = &record.Node{Status: f.Status, Role: f.Role, Shards: f.Shards, Attributes: f.Attributes, StoreID: f.StoreID, StoreVersion: f.StoreVersion}
	}
	return new(f.Status == record.StatusHealthy), opened
}

// StopClosed returns the wait of a node at such a step if its run has been paused, and the calendar has closed meanwhile. Otherwise it returns nil.
func StopClosed(v *View, n *ledger.Node) *record.Wait {
	if !n.LastEntry().Resumed || CalendarAllows(v) || inert(n) {
		return nil
	}
	wait := *CalendarWait(v, v.Group(n.LastEntry().Group))
	wait.Data = atStep(v, n, wait.Data)
	return &wait
}

// inert reports whether a node's datastore is known not to serve. Stopping it costs nothing, and holding it would keep it down.
func inert(n *ledger.Node) bool {
	return !serves(n) && currentStatus(n).Status != record.StatusUnreachable
}

// atStep returns a copy of the data of a wait that names the node and the step.
func atStep(v *View, n *ledger.Node, data record.Document) record.Document {
	with := record.Document{"next": n.ID(), "step": v.Step(n).Name}
	maps.Copy(with, data)
	return with
}

// Stops decides on one look which nodes may leave service now.
type Stops struct {
	view        *View
	seen        *Facts
	locked      map[string]reservation.Holder
	admissions  map[*ledger.Group]*admission
	downOutside bool              // there is a hold, or a node is not healthy that no run has in a batch. Otherwise no limit blocks a step
	out         []reservation.Out // if they exceed an explicit max_unavailable
	guard       *playbook.Guard   // the first that is false, and why
	why         *record.Error
}

// NewStops takes in a look. Others are the nodes that runs have locked. Lifted is nil, or a hold that ended once the run had left maintenance.
// If it was a guard's, that guard is not asked during maintenance: maintenance itself makes it false, so it would hold the run for ever.
func NewStops(v *View, seen *Facts, others map[string]reservation.Holder, lifted *record.Wait) *Stops {
	s := &Stops{view: v, seen: seen, locked: v.ownLocks(), admissions: map[*ledger.Group]*admission{}}
	for id, holder := range others {
		if holder.RunID != v.Run.ID {
			s.locked[id] = holder
		}
	}
	s.downOutside = Patient(v.Records) || slices.ContainsFunc(v.Nodes, func(n *ledger.Node) bool {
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

// asOpened returns a look in which the members of open batches are as they were when these opened. A role that has moved stays where it is now.
func asOpened(v *View, seen *Facts) *Facts {
	nodes := maps.Clone(seen.Nodes)
	for _, n := range v.Members() {
		now := nodes[n.ID()]
		if now == nil {
			continue
		}
		opened := n.LastEntry().Opened
		then := *cmp.Or(opened, now)
		if opened == nil { // the guard is newer than the batch
			then.Status = record.StatusHealthy
		} else if now.Role != "" && now.Role != then.Role {
			then.Role, then.Shards = now.Role, now.Shards
		}
		nodes[n.ID()] = &then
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

// Recovered reports whether a node that its batch took as down is healthy by now, and no longer fits into that batch. It needs a later one.
func (s *Stops) Recovered(n *ledger.Node) bool {
	was := n.LastEntry().WasHealthy
	return was != nil && !*was && n.Healthy() && (len(s.out) > 0 || s.lacks(n, true) != nil)
}

// Hold returns why a node at its stop may not leave service now, or nil. Since is an earlier hold whose time goes on, or nil.
func (s *Stops) Hold(n *ledger.Node, since *record.Wait) *record.Wait {
	v, g := s.view, s.view.Group(n.LastEntry().Group)
	was := n.LastEntry().WasHealthy
	healthy := n.Healthy() || !inert(n) && (was == nil || *was)
	patience, onTimeout := Patience(v.Records)
	var wait record.Wait
	caveat := forbidding(&v.Run, v.Step(n), &n.Fact)
	switch why := s.lacks(n, healthy); {
	case why != nil && (why.rule == record.RuleFailover || s.downOutside):
		wait = why.wait(v, g, s.locked)
	case caveat != nil:
		wait = *v.NewWait(record.WaitNode, 0, n.ID(), record.Document{"code": caveat.Code, "why": caveat.Message})
	case inert(n):
		return nil
	case healthy && len(s.out) > 0 && s.downOutside:
		wait = *OverLimit(v, g, explicitLimit(v, s.seen), s.out)
	case s.why != nil:
		wait, patience, onTimeout = guardWait(v, s.guard, s.why), s.guard.Timeout, s.guard.OnTimeout
	case n.Fact.UnsafeToStop != "" && !v.Run.Overrides(record.RuleUnsafeToStop):
		wait = *v.NewWait(record.WaitNode, 0, n.ID(), record.Document{"code": record.CauseUnsafeToStop, "why": n.Fact.UnsafeToStop})
	default:
		return nil
	}
	wait.Since, wait.Until, wait.Data = v.Now, v.After(patience), atStep(v, n, wait.Data)
	wait.Data["on_timeout"] = string(onTimeout)
	if since != nil && since.For == wait.For && ByClusterRule(since) == ByClusterRule(&wait) {
		wait.Since, wait.Until = since.Since, since.Until
	}
	return &wait
}

// AwaitsRepair reports whether a hold is for nodes that are out of service.
func AwaitsRepair(hold *record.Wait) bool {
	return hold.Data["code"] == record.CauseMaxUnavailable || hold.Data["code"] == record.CauseCopies
}

// SwitchedOff reports whether somebody has ended the maintenance that the run takes to be on.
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
