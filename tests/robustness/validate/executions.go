package validate

import (
	"cmp"
	"slices"
	"time"
)

// neverStarted lists the error codes that mean that an action's command did not run.
var neverStarted = []string{"never_started", "unreachable", "rejected"}

// maxNeverStarted limits the attempts that an agent queued but never started. They do not count against retry.attempts.
const maxNeverStarted = 13

// unknownAttempts is the attempt limit for "on_unknown: retry" if the step does not set retry.attempts.
const unknownAttempts = 3

func (h *history) startedOnce() {
	for id, executions := range h.executions {
		for _, x := range executions[1:] {
			h.report(Violation{Run: h.runOf(id), Node: x.Node, Action: id}, "it was started at %s on %s and again at %s on %s",
				clock(executions[0].Start), executions[0].Node, clock(x.Start), x.Node)
		}
	}
}

func (h *history) runOf(id string) string {
	if a := h.actions[id]; a != nil {
		return a.node.RunID
	}
	return ""
}

func (h *history) savedBeforeSent() {
	for i := range h.Executions {
		x := &h.Executions[i]
		a := h.actions[x.Action]
		switch {
		case a == nil:
			h.report(Violation{Node: x.Node, Action: x.Action}, "it was started at %s by a leader of term %d, and no record contains it", clock(x.Start), x.Term)
		case a.node.Node != x.Node:
			h.report(a.violation(), "it was started on %s", x.Node)
		case x.Start.Before(a.StartTS):
			h.report(a.violation(), "it was started at %s and saved at %s", clock(x.Start), clock(a.StartTS))
		}
	}
}

// steps groups a node's actions by step, and sorts each group by attempt. Rollback steps form separate groups.
func (h *history) steps(n *Node) [][]*action {
	type key struct {
		stage, step string
		undoes      bool
	}
	at := map[key]int{}
	var all [][]*action
	for i := range n.Actions {
		a := h.actions[n.Actions[i].ID]
		k := key{a.Stage, a.Step, a.Pass == "rollback"}
		if _, known := at[k]; !known {
			at[k] = len(all)
			all = append(all, nil)
		}
		all[at[k]] = append(all[at[k]], a)
	}
	for _, actions := range all {
		slices.SortStableFunc(actions, func(a, b *action) int { return cmp.Compare(a.Attempt, b.Attempt) })
	}
	return all
}

// attempts checks that each repeated attempt within a pass has a recorded reason, and that the previous attempt had ended.
func (h *history) attempts() {
	for i := range h.Nodes {
		for _, actions := range h.steps(&h.Nodes[i]) {
			first := actions[0]
			var step *StepSpec
			if first.run != nil {
				step = first.run.step(first.Action)
			}
			if step == nil {
				h.report(first.violation(), "the run's playbook has no step %s in a stage %s", first.Step, first.Stage)
				continue
			}
			from := 0
			for j, a := range actions {
				if a.Attempt != j+1 {
					h.report(a.violation(), "attempt %d of step %s is number %d in the record", a.Attempt, a.Step, j+1)
				}
				if j > 0 && h.beginsAgain(actions[j-1], a) {
					h.attemptsOf(actions[from:j], step)
					from = j
				}
			}
			h.attemptsOf(actions[from:], step)
		}
	}
}

// beginsAgain reports whether an action starts a new series of attempts. That happens in a new pass, and after an operator
// retries the run. Maintenance steps are idempotent, so each of their attempts starts a new series.
func (h *history) beginsAgain(before, a *action) bool {
	return a.maintains() || before.place() != a.place() || h.retriedBetween(a.node.RunID, before.StartTS, a.StartTS)
}

func (h *history) retriedBetween(run string, from, to time.Time) bool {
	return slices.ContainsFunc(h.eventsOf[run], func(e *Event) bool {
		return e.Type == "run.retried" && !e.TS.Before(from) && !e.TS.After(to)
	})
}

func (h *history) attemptsOf(actions []*action, step *StepSpec) {
	counted, unknown, queued := 0, 0, 0
	for i, a := range actions {
		if i > 0 {
			h.nextAttempt(actions[i-1], a, step)
		}
		switch {
		case a.code() == "never_started":
			queued++
		case a.State == "UNKNOWN":
			counted, unknown = counted+1, unknown+1
		default:
			counted++
		}
	}
	allowed := max(1, step.Retry.Attempts)
	if allowed == 1 && step.OnUnknown == "retry" {
		allowed = 1 + min(unknown, unknownAttempts-1)
	}
	if last := actions[len(actions)-1]; counted > allowed || queued > maxNeverStarted {
		h.report(last.violation(), "step %s had %d attempts of %d, and %d that were only queued", last.Step, counted, allowed, queued)
	}
}

// nextAttempt checks that the previous attempt's result allowed another attempt, and that the two attempts did not overlap.
func (h *history) nextAttempt(before, a *action, step *StepSpec) {
	switch {
	case before.State != "FAILED" && before.State != "UNKNOWN" || before.code() == "":
		h.report(a.violation(), "step %s was tried again after attempt %d, which is %s without a reason", a.Step, before.Attempt, before.State)
	case !before.retried:
		h.report(a.violation(), "step %s was tried again, and no event announces it for attempt %d (%s)", a.Step, before.Attempt, before.code())
	case before.State == "UNKNOWN" && step.OnUnknown != "retry":
		h.report(a.violation(), "step %s was tried again although it is not known how attempt %d ended", a.Step, before.Attempt)
	case before.FinishTS == nil || before.FinishTS.After(a.StartTS):
		h.report(a.violation(), "step %s was tried again at %s; attempt %d ended at %s", a.Step, clock(a.StartTS), before.Attempt, clockOf(before.FinishTS))
	}
	for _, x := range h.executions[a.ID] {
		for _, earlier := range h.executions[before.ID] {
			if earlier.Start.After(x.Start) || earlier.End != nil && earlier.End.After(x.Start) {
				h.report(a.violation(), "it was started at %s; attempt %d ran from %s to %s", clock(x.Start), before.Attempt, clock(earlier.Start), clockOf(earlier.End))
			}
		}
	}
}

// oneExecutionPerNode checks that a node executes one command at a time. The rule applies across runs, and includes unsettled
// actions.
func (h *history) oneExecutionPerNode() {
	last := map[string]*Execution{}
	for i := range h.Executions {
		x := &h.Executions[i]
		before := last[x.Node]
		if before != nil && before.End != nil && before.End.After(x.Start) {
			h.report(Violation{Run: h.runOf(x.Action), Node: x.Node, Action: x.Action}, "it was started at %s; action %s of run %s ran until %s",
				clock(x.Start), before.Action, h.runOf(before.Action), clock(*before.End))
		}
		if before == nil || before.End == nil || x.End != nil && x.End.After(*before.End) {
			last[x.Node] = x
		}
	}
	for _, a := range h.actions {
		if a.unknown == nil || a.settled == nil && !a.Unsettled {
			continue
		}
		for i := range h.Executions {
			x := &h.Executions[i]
			if x.Node == a.node.Node && x.Action != a.ID && x.Start.After(*a.unknown) && (a.settled == nil || x.Start.Before(*a.settled)) {
				h.report(Violation{Run: h.runOf(x.Action), Node: x.Node, Action: x.Action}, "it was started at %s, while action %s of run %s may have been running, from %s to %s",
					clock(x.Start), a.ID, a.node.RunID, clock(*a.unknown), clockOf(a.settled))
			}
		}
	}
}

// results checks that the stored result of each action matches the result that its command logged.
func (h *history) results() {
	for _, a := range h.actions {
		executions := h.executions[a.ID]
		ended := func(success bool) bool {
			return slices.ContainsFunc(executions, func(x *Execution) bool { return x.End != nil && (x.Code == 0) == success })
		}
		switch {
		case a.State == "DONE" && !ended(true):
			h.report(a.violation(), "it is DONE, and its command did not succeed: %s", describe(executions))
		case a.State == "FAILED" && a.code() == "exit" && !ended(false):
			h.report(a.violation(), "its command is recorded as failed, and did not fail: %s", describe(executions))
		case slices.Contains(neverStarted, a.code()) && len(executions) > 0:
			h.report(a.violation(), "its end is recorded as %s, and it was started: %s", a.code(), describe(executions))
		}
	}
}

func describe(executions []*Execution) string {
	if len(executions) == 0 {
		return "it never ran"
	}
	x := executions[0]
	if x.End == nil {
		return "it ran from " + clock(x.Start) + " and was killed"
	}
	return "it ran from " + clock(x.Start) + " for " + x.End.Sub(x.Start).Round(time.Millisecond).String()
}
