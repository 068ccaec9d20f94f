package validate

import (
	"slices"
	"time"
)

// span is the part of a command's execution during which the run waited for it. The span ends early if the action becomes UNKNOWN.
// The run then continues without the node, which stays out of service until the result is known (see oneExecutionPerNode).
type span struct {
	*action
	start, end time.Time
	batch      *batch // nil if the node was in no batch
}

// spans returns the execution spans of a run, sorted by start time.
func (h *history) spans(r *Run) []span {
	var all []span
	for _, n := range h.nodesOf[r.ID] {
		for i := range n.Actions {
			a := h.actions[n.Actions[i].ID]
			for _, x := range h.executions[a.ID] {
				s := span{action: a, start: x.Start, end: x.Start, batch: h.batchOf(a)}
				if x.End != nil {
					s.end = *x.End
				}
				if a.unknown != nil {
					if !a.unknown.After(s.start) {
						continue
					}
					if a.unknown.Before(s.end) {
						s.end = *a.unknown
					}
				}
				all = append(all, s)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b span) int { return a.start.Compare(b.start) })
	return all
}

// overlaps calls see() for each span, and passes the earlier spans that are still active when that span starts.
func overlaps(spans []span, see func(s span, others []span)) {
	var active []span
	for _, s := range spans {
		active = slices.DeleteFunc(active, func(a span) bool { return !a.end.After(s.start) })
		see(s, active)
		active = append(active, s)
	}
}

// period is a time range, such as the time during which a run occupied its cluster. A retry gives a run another such period.
type period struct {
	start time.Time
	end   *time.Time // nil if the period has not ended
}

func (h *history) activePeriods(r *Run) []period {
	var all []period
	for _, e := range h.eventsOf[r.ID] {
		switch {
		case e.Type == "run.started":
			all = append(all, period{start: e.TS})
		case e.Type == "run.finished" && len(all) > 0 && all[len(all)-1].end == nil:
			all[len(all)-1].end = &e.TS
		}
	}
	return all
}

func (l period) overlaps(o period) bool {
	return (l.end == nil || l.end.After(o.start)) && (o.end == nil || o.end.After(l.start))
}

// exclusiveRuns checks that an exclusive run overlaps with no other run in its cluster. It compares both the runs and their
// commands.
func (h *history) exclusiveRuns() {
	clusters := map[string][]span{}
	for i := range h.Runs {
		r := &h.Runs[i]
		if !r.queues() {
			continue
		}
		clusters[r.Cluster] = append(clusters[r.Cluster], h.spans(r)...)
		for j := range h.Runs {
			o := &h.Runs[j]
			if !r.exclusive() || o.ID == r.ID || !o.queues() || o.Cluster != r.Cluster || o.exclusive() && o.ID < r.ID {
				continue
			}
			for _, a := range h.activePeriods(r) {
				for _, b := range h.activePeriods(o) {
					if a.overlaps(b) {
						h.report(Violation{Run: r.ID}, "it is exclusive and lasted from %s to %s; run %s lasted from %s to %s",
							clock(a.start), clockOf(a.end), o.ID, clock(b.start), clockOf(b.end))
					}
				}
			}
		}
	}
	for _, spans := range clusters {
		slices.SortStableFunc(spans, func(a, b span) int { return a.start.Compare(b.start) })
		overlaps(spans, func(s span, others []span) {
			for _, o := range others {
				if s.run.ID != o.run.ID && (s.run.exclusive() || o.run.exclusive()) {
					h.report(s.violation(), "it was started at %s, while action %s of run %s was running on %s until %s, and one of the runs is exclusive",
						clock(s.start), o.ID, o.run.ID, o.node.Node, clock(o.end))
				}
			}
		})
	}
}

// queueOrder checks that mutually exclusive runs start in the order in which they were queued.
func (h *history) queueOrder() {
	for i := range h.Runs {
		for j := range h.Runs {
			first, second := &h.Runs[i], &h.Runs[j]
			if first.Cluster != second.Cluster || !first.exclusive() && !second.exclusive() || first.QueuedTS == nil || second.QueuedTS == nil ||
				!first.QueuedTS.Before(*second.QueuedTS) || !first.queues() || !second.queues() {
				continue
			}
			queued, started := h.lastQueued(first)
			queuedLater, startedLater := h.lastQueued(second)
			if started == nil || startedLater == nil || startedLater.Before(queuedLater) {
				continue
			}
			if h.latest(second.ID, *startedLater).Before(*started) && h.latest(first.ID, queued).Before(*startedLater) {
				h.report(Violation{Run: second.ID}, "it was queued at %s and started at %s; run %s was queued at %s and started at %s",
					clock(*second.QueuedTS), clock(*startedLater), first.ID, clock(*first.QueuedTS), clock(*started))
			}
		}
	}
}

// lastQueued returns the times at which the run last entered the queue and then started. The order of two runs matters only if both
// were queued at the same time. QueuedTS alone cannot show such an overlap, because leaders have different clocks.
func (h *history) lastQueued(r *Run) (queued time.Time, started *time.Time) {
	for _, e := range h.eventsOf[r.ID] {
		switch {
		case e.Type == "run.created", e.Type == "run.approved", e.Type == "run.retried" && e.Data.Pass != "":
			queued, started = e.TS, nil
		case e.Type == "run.started":
			started = &e.TS
		}
	}
	return queued, started
}

// maxFailures checks that a run starts no batch or step once more nodes have failed than the stage allows, until the run is resumed.
// Rollbacks, cleanups and maintenance are exempt. A retry resets the count.
func (h *history) maxFailures() {
	for i := range h.Runs {
		r := &h.Runs[i]
		for j := range r.Playbook.Spec.Stages {
			spec := &r.Playbook.Spec.Stages[j]
			if spec.OnFailure == "continue" || spec.Always {
				continue
			}
			for _, x := range h.exceeded(r, spec) {
				for _, n := range h.nodesOf[r.ID] {
					for k := range n.Actions {
						a := &n.Actions[k]
						if a.Pass != "rollback" && a.Pass != "cleanup" && !a.maintains() && a.StartTS.After(x.start) && (x.end == nil || a.StartTS.Before(*x.end)) {
							h.report(h.actions[a.ID].violation(), "it was saved at %s, after more nodes of stage %s had failed at %s than may", clock(a.StartTS), spec.Name, clock(x.start))
						}
					}
				}
			}
		}
	}
}

// exceeded returns the periods in which a stage had more failed nodes than it allows. A period ends when the run is retried, or is
// resumed after pausing for these failures.
func (h *history) exceeded(r *Run, spec *StageSpec) []period {
	failed := map[string]bool{}
	for _, n := range h.nodesOf[r.ID] {
		for _, e := range n.Stages {
			if e.Name == spec.Name && e.Pass != "rollback" && (e.State == "FAILED" || e.State == "UNKNOWN") {
				failed[n.Node] = true
			}
		}
	}
	var all []period
	count, paused, open, stage := 0, false, false, ""
	for _, e := range h.eventsOf[r.ID] {
		switch {
		case e.Type == "stage.started", e.Type == "batch.started":
			stage = e.Stage
		case e.Type == "node.state" && stage == spec.Name && failed[e.Node] && (e.Data.State == "FAILED" || e.Data.State == "UNKNOWN"):
			if count++; count == spec.failures(h.total(r, spec.Name))+1 {
				all, open = append(all, period{start: e.TS}), true
			}
		case e.Type == "run.pausing" && e.Data.Code == "max_failures":
			paused = open
		case e.Type == "run.retried":
			if open {
				all[len(all)-1].end = &e.TS
			}
			count, paused, open = 0, false, false
		case e.Type == "run.resumed" && spec.OnFailure == "pause" && paused && open:
			all[len(all)-1].end = &e.TS
			open = false
		}
	}
	return all
}

// pausedRuns checks that a PAUSED run has no action in flight, and starts none. The exception is maintenance.exit, which may have to
// undo a maintenance.enter that finished late.
func (h *history) pausedRuns() {
	for i := range h.Runs {
		r := &h.Runs[i]
		spans := slices.DeleteFunc(h.spans(r), func(s span) bool { return s.Stage == "maintenance.exit" })
		var since *time.Time
		for _, e := range h.eventsOf[r.ID] {
			switch e.Type {
			case "run.paused":
				since = &e.TS
				continue
			case "run.resumed", "run.cancelling", "run.finished", "run.retried":
			default:
				continue
			}
			if since == nil {
				continue
			}
			for _, s := range spans {
				// Stored timestamps have millisecond precision.
				if s.start.Before(e.TS) && s.end.After(since.Add(time.Millisecond)) {
					h.report(s.violation(), "it was running from %s to %s, and its run was paused from %s to %s", clock(s.start), clock(s.end), clock(*since), clock(e.TS))
				}
			}
			since = nil
		}
	}
}
