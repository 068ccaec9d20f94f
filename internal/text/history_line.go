package text

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// Occurrence is what one line of a cluster's history tells. Its entries must have their explanations.
type Occurrence struct {
	First   *record.HistoryEntry
	End     *record.HistoryEntry   // the end of the problem that First begins; nil if none is known
	Changes []*record.HistoryEntry // what a run has changed, or what followed the beginning of a problem
	Run     *record.Run            // set if First stands for a run or a hold
	Parts   []*Occurrence          // the problems that belong to it, such as the outage of a failover
	// Followers are the nodes that were unhealthy only while they changed roles or turned to a new primary.
	Followers []string
}

// OnlyUnhealthy reports whether the occurrence is about servers that were unhealthy, but kept running and answering.
func (o *Occurrence) OnlyUnhealthy() bool {
	return o.First.To == string(record.StatusUnhealthy) && !slices.ContainsFunc(o.Changes, func(e *record.HistoryEntry) bool {
		return e.Kind != record.HistoryUp && e.Kind != record.HistoryRole
	})
}

// Line returns the occurrence in one line, with its length and its cause.
func (o *Occurrence) Line(now time.Time) string {
	what, cause := o.describe(now)
	clauses, explained := []string{what + inBrackets(cause)}, cause != ""
	if o.Run != nil {
		clauses = append(clauses, o.runEffects()...)
	}
	var unhealthy []string
	for _, part := range o.Parts {
		if part.End != nil && part.OnlyUnhealthy() && part.First.From != record.RolePrimary {
			for _, node := range part.First.Nodes {
				if !slices.Contains(part.Followers, node) {
					unhealthy = append(unhealthy, node)
				}
			}
			continue
		}
		what, cause := part.describe(now)
		clauses, explained = append(clauses, what+when(!explained, inBrackets(cause))), explained || cause != ""
	}
	slices.SortFunc(unhealthy, record.CompareIDs)
	return strings.Join(clauses, "; ") + optional("; unhealthy meanwhile: ", List(slices.Compact(unhealthy)))
}

func inBrackets(cause string) string {
	return when(cause != "", " ("+strings.TrimSuffix(cause, ".")+")")
}

// describe says what has happened and why, without the parts.
func (o *Occurrence) describe(now time.Time) (what, cause string) {
	e := o.First
	what, cause = e.Explanation.Headline, o.causeIn(e)
	v := historyValues(e)
	if o.End != nil {
		v["length"] = lengthOf(e.TS, o.End.LastTS)
	}
	switch {
	case o.Run != nil:
		return o.describeRun(now)
	case e.Repeats():
		what += fmt.Sprintf(", %d times until %s", e.Times, Time(e.LastTS))
	case e.Unplanned && slices.Contains([]record.HistoryKind{record.HistoryRestart, record.HistoryReboot, record.HistoryVersion}, e.Kind):
		what += " outside any run or hold"
	case e.Kind == record.HistoryDown || e.Kind == record.HistorySilent:
		what, cause = o.describeNodes(v)
	case o.End == nil:
	case e.Kind == record.HistoryWritesDown:
		what = v.text("writes") + " were down for " + when(o.End.Late, "up to ") + pauseText(o.End.PauseMS) +
			when(o.End.To != string(record.WritesUp), ", and then no node could tell")
	case e.Kind == record.HistoryFinding:
		what = v.headline("found for {length}: {finding}").Headline
	}
	return what + when(e.Late, ", noticed late"), cause
}

// eachNode precedes a cause that all nodes of a line have reported, each about itself.
const eachNode = "each node: "

// causeIn returns the reason of an entry. If the occurrence is about several nodes, it says whose reason that is.
func (o *Occurrence) causeIn(e *record.HistoryEntry) string {
	nodes := slices.DeleteFunc(sortedNodesOf(e), func(node string) bool { return !slices.Contains(o.First.Nodes, node) })
	switch {
	case e.Reason == "", o.First.NodeCount <= 1, e.Kind == record.HistoryWritesDown, e.Kind == record.HistoryWritesUp:
		return e.Reason
	case len(nodes) == len(o.First.Nodes):
		return eachNode + e.Reason
	case len(nodes) == 1:
		return "node " + nodes[0] + ": " + e.Reason
	}
	return "each of " + List(nodes) + ": " + e.Reason
}

// describeNodes describes nodes that were not healthy. If their status has changed meanwhile, it gives the last known cause.
func (o *Occurrence) describeNodes(v values) (what, cause string) {
	status, cause, restart := cmp.Or(o.First.To, "silent"), o.causeIn(o.First), ""
	for _, c := range o.Changes {
		switch c.Kind {
		case record.HistoryDown, record.HistorySilent:
			if c.To != o.First.To {
				status, cause = "not healthy", cmp.Or(when(c.Kind == record.HistoryDown, o.causeIn(c)), cause)
			}
		case record.HistoryRestart, record.HistoryReboot:
			restart = ", and " + strings.TrimPrefix(c.Explanation.Headline, v.text("nodes")+" ")
		}
	}
	if o.End == nil {
		return o.First.Explanation.Headline + restart, o.causeIn(o.First)
	}
	return v.with("status", status).headline("{nodes} {was} {status} for "+when(o.First.NodeCount > 1, "up to ")+"{length}").Headline + restart, cause
}

func (o *Occurrence) describeRun(now time.Time) (what, cause string) {
	run, what := o.Run, o.First.Explanation.Headline
	switch {
	case run.EndTS != nil:
	case run.Hold != nil:
		if run.Hold.Is(record.HoldGranted) && !run.Hold.IsReplacement() {
			what = "node " + run.Hold.Node + " is held by " + run.Hold.Holder
		}
		what += ", for " + RoughAge(*cmp.Or(run.Hold.GrantedTS, &run.CreatedTS), now) + " so far" + when(run.Hold.Overdue != "", ", and the hold is overdue")
	case run.Waiting != nil && run.Error == nil && o.First.State != string(record.RunRunning):
		what = "run of " + run.Playbook.Name + " has been waiting for " + RoughAge(run.Waiting.Since, now)
		if e := ForWait(run.Waiting).Explanation; e != nil {
			cause = e.Headline
		}
	default:
		what = "run of " + run.Playbook.Name + " is " + o.First.State + " after " + RoughAge(startOf(run), now)
	}
	if run.Error != nil {
		cause = errorInBrief(run.Error)
	}
	return what, cmp.Or(cause, optional("reason: ", Shorten(run.Reason)))
}

// errorInBrief returns the headline of a run's error, and the first line of its cause.
func errorInBrief(err *record.Error) string {
	d := explainError(err)
	return strings.Join(append([]string{d.Headline}, d.Cause[:min(1, len(d.Cause))]...), ". ")
}

// retriesInBrief says that a run was retried, and why it had first failed if a stage has kept that error. It returns "" for any other run.
func retriesInBrief(run *record.Run) string {
	retried := "was retried" + when(run.Retries > 1, fmt.Sprintf(" %d times", run.Retries))
	var failure *record.Error
	for i := range run.Stages {
		switch stage := &run.Stages[i]; {
		case failure != nil && stage.Pass == record.PassRetry && (run.Stages[i-1].Pass != stage.Pass || run.Stages[i-1].PassNumber != stage.PassNumber): // a retry begins
			return "it had FAILED" + inBrackets(errorInBrief(failure)) + ", and " + retried
		case stage.State == record.StageFailed:
			failure = cmp.Or(failure, stage.Error)
		}
	}
	return when(run.Retries > 0, "it "+retried)
}

// runEffects says what a run has changed in the cluster, and what its clients have noticed.
func (o *Occurrence) runEffects() (clauses []string) {
	if retries := retriesInBrief(o.Run); retries != "" {
		clauses = append(clauses, retries)
	}
	if r := o.Run.Rollback; r != nil && o.Run.EndTS != nil {
		clauses = append(clauses, "its rollback ended "+string(r.State))
	}
	for _, kind := range []record.HistoryKind{record.HistoryVersion, record.HistoryPrimary} {
		changes := slices.DeleteFunc(slices.Clone(o.Changes), func(e *record.HistoryEntry) bool { return e.Kind != kind })
		if len(changes) == 1 {
			clauses = append(clauses, changes[0].Explanation.Headline)
		} else if len(changes) > 1 {
			clauses = append(clauses, "several changes of "+string(kind))
		}
	}
	if w := o.Run.Writes; w != nil && w.LongestPause != nil && len(w.DownDuringRun()) == 0 {
		clauses = append(clauses, "writes paused for "+pauseText(w.LongestPause.MS))
	}
	return clauses
}

// LastingProblem describes a finding in one line, with its age and its cause. The finding must have its explanation.
func LastingProblem(f *record.ClusterFinding, now time.Time) string {
	what, cause := f.Explanation.Headline, values(f.Data).text("cause")
	if own := values(f.Data).objects("causes"); len(own) > 0 {
		cause = "on " + own[0].text("node") + ": " + own[0].text("cause")
	} else if len(f.Nodes) > 1 && f.Code != record.FindingWritesDown {
		cause = optional(eachNode, cause)
	}
	if cause == "" && len(f.Explanation.Cause) > 0 {
		cause = f.Explanation.Cause[0]
	}
	return what + ", for " + RoughAge(f.Since, now) + " so far" + inBrackets(cause)
}
