package text

import (
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// Error returns the message of an error, a cause or a reason, which may be nil.
func Error(e *record.Error) string {
	if e == nil {
		return ""
	}
	return explainError(e).oneLine()
}

// ForError returns a copy of the error with its message and explanation filled in. For a failed action, the message names the step.
func ForError(e *record.Error) *record.Error {
	if e == nil || e.Message != "" {
		return e
	}
	return explainError(e).describe(e)
}

// ofNode returns a copy of the error with its texts filled in, and prefixed with the node's name.
func (a Audience) ofNode(e *record.Error) *record.Error {
	node := values(e.Data).text("node")
	if e.Message != "" || node == "" {
		return a.ForError(e)
	}
	explained := explainError(a.address(e))
	explained.Headline = "node " + node + ": " + explained.Headline
	return explained.describe(e)
}

// ForWait returns a copy of the wait with its message and explanation filled in.
func ForWait(w *record.Wait) *record.Wait {
	if w == nil || w.Message != "" {
		return w
	}
	now := record.Now()
	text := explainSteadily(w, now).describeWait(w)
	text.Explanation = explainWaitAt(w, now).done()
	if w.For == record.WaitGate {
		text.Data = namedWithTexts(w.Data)
	}
	return text
}

// namedWithTexts returns a copy of the data of a health check wait. Each listed node gets a message that says why it is not healthy.
func namedWithTexts(data record.Document) record.Document {
	named, _ := data["named"].([]any)
	if len(named) == 0 {
		return data
	}
	texts := make([]any, len(named))
	for i, item := range named {
		one, _ := item.(map[string]any)
		text := maps.Clone(one)
		if why := values(one).inner("error").summary(); why != "" {
			text["message"] = why
		}
		texts[i] = text
	}
	data = maps.Clone(data)
	data["named"] = texts
	return data
}

// ForRun returns the run with the texts of its errors and waits, and with its activity and progress.
func ForRun(run record.Run) record.Run {
	a := AudienceOf(run.Playbook.Name)
	run.Activity, run.Progress, run.NeedsPerson = run.Doing(), run.Counted(), run.AwaitsPerson()
	run.Error, run.Waiting = a.ForError(run.Error), a.ForWait(run.Waiting)
	if run.RoleMovedAgain() {
		run.Error = explainRoleMovedAgain(run.Error).describe(run.Error)
	}
	run.Writes = forWrites(run.Writes, run.State.Final())
	run.FinalCheck, run.Conclusion = a.ForWait(run.FinalCheck), ForConclusion(run.Conclusion)
	run.Warnings = slices.Clone(run.Warnings)
	for i := range run.Warnings {
		run.Warnings[i] = *a.ForError(&run.Warnings[i])
	}
	if run.Hold != nil {
		run.Hold = ForOpenHold(run.Hold)
		run.Hold.Explanation = explainHoldRun(&run).done()
	}
	if run.Maintenance != nil {
		m := *run.Maintenance
		m.Error, m.Failure = a.ForError(m.Error), a.ForError(m.Failure)
		run.Maintenance = &m
	}
	run.Stages = slices.Clone(run.Stages)
	for i := range run.Stages {
		st := &run.Stages[i]
		st.Error, st.Waiting, st.Progress = a.ForError(st.Error), a.ForWait(st.Waiting), st.Counted()
		st.Groups = slices.Clone(st.Groups)
		for j := range st.Groups {
			st.Groups[j].Waiting = a.ForWait(st.Groups[j].Waiting)
		}
	}
	return run
}

// ForPlan returns the plan with the texts of its errors and warnings.
func ForPlan(plan record.Plan) record.Plan {
	a := AudienceOf(plan.Playbook.Name)
	plan.Error, plan.Campaign = a.ForError(plan.Error), forCampaignPlan(plan.Campaign)
	plan.Changes, plan.WouldWait = forChanges(plan.Changes), a.ForWait(plan.WouldWait)
	plan.Conclusion = ForConclusion(plan.Conclusion)
	waiting := &record.Run{Waiting: plan.WouldWait}
	rule, _ := waiting.HeldBy()
	if plan.Refused() {
		rule = record.RuleBadStart
	}
	if rule != "" && plan.Refused() == plan.Error.LiftedByBadStart() {
		plan.Override = &record.PlanOverride{Rule: rule, Label: Override(rule), Consequence: pastRule(waiting, rule)}
	}
	if plan.Rules != nil && plan.Rules.Guard != nil {
		rules, guard := *plan.Rules, *plan.Rules.Guard
		guard.Error, rules.Guard, plan.Rules = a.ForError(guard.Error), &guard, &rules
	}
	plan.Warnings = slices.Clone(plan.Warnings)
	for i := range plan.Warnings {
		plan.Warnings[i] = *a.ForError(&plan.Warnings[i])
	}
	plan.Clients, plan.Objections = forClients(&plan), slices.Clone(plan.Objections)
	for i := range plan.Objections {
		plan.Objections[i] = *a.ForError(&plan.Objections[i])
	}
	plan.Holds = slices.Clone(plan.Holds)
	for i, h := range plan.Holds {
		plan.Holds[i] = ForOpenHold(h)
	}
	plan.OtherWork = slices.Clone(plan.OtherWork)
	for i := range plan.OtherWork {
		work := &plan.OtherWork[i]
		explained := explainOtherWork(values(work.Data).with("Now", Time(plan.ObservedTS)))
		explained.Command = ""
		explained.Advice = "If the work is still under way at the node's turn, the run waits for it, unless the rule other_work is overridden."
		work.Message, work.Explanation = explainError(work).summary(), explained.done()
	}
	plan.Stages = slices.Clone(plan.Stages)
	for i := range plan.Stages {
		st := &plan.Stages[i]
		st.Error = a.ForError(st.Error)
		if st.Guard != nil && st.Guard.Error != nil {
			guard := *st.Guard
			guard.Error = a.ForError(guard.Error)
			st.Guard = &guard
		}
		if st.Health != nil && st.Health.Error != nil {
			health := *st.Health
			health.Error = a.ofNode(health.Error)
			st.Health = &health
		}
	}
	plan.Undecided = slices.Clone(plan.Undecided)
	for i := range plan.Undecided {
		plan.Undecided[i].Error = a.ForError(plan.Undecided[i].Error)
	}
	return plan
}

// ForNode returns the record of a node with the texts of its errors, causes and waits.
func ForNode(n record.RunNode) record.RunNode { return Audience{}.ForNode(n) }

// ForNode is like the function ForNode, for this audience.
func (a Audience) ForNode(n record.RunNode) record.RunNode {
	n.Error = a.ForError(n.Error)
	n.Stages = slices.Clone(n.Stages)
	for i := range n.Stages {
		n.Stages[i].Reason, n.Stages[i].Waiting = a.Error(n.Stages[i].Cause), a.ForWait(n.Stages[i].Waiting)
		if n.Stages[i].Interrupted != nil {
			interrupted := *n.Stages[i].Interrupted
			interrupted.Error = a.ForError(interrupted.Error)
			n.Stages[i].Interrupted = &interrupted
		}
	}
	n.Actions = slices.Clone(n.Actions)
	for i := range n.Actions {
		if e := n.Actions[i].Error; e != nil {
			n.Actions[i].Error = &record.Error{Code: e.Code, Message: attemptLine(e), Data: e.Data, Explanation: explainError(a.address(e)).done()}
		}
	}
	if n.Before != nil {
		before := *n.Before
		before.Reason = a.Error(before.Cause)
		n.Before = &before
	}
	n.History = slices.Clone(n.History)
	for i := range n.History {
		n.History[i].Reason = a.Error(n.History[i].Cause)
	}
	return n
}
