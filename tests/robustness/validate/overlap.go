package validate

import (
	"slices"
	"time"
)

// span is the part of an execution that its run waited for. A run that has recorded that it does not know how an action
// ended continues without its node, which is out of service until the end is known (see oneExecutionPerNode).
type span struct {
	*action
	start, end time.Time
	batch      *batch // nil where its node was in none
}

// spans are those of a run, by start.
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

// overlaps calls see with every span and with those before it that have not ended when it starts.
func overlaps(spans []span, see func(s span, others []span)) {
	var active []span
	for _, s := range spans {
		active = slices.DeleteFunc(active, func(a span) bool { return !a.end.After(s.start) })
		see(s, active)
		active = append(active, s)
	}
}

// life is a time in which a run had its place in its cluster: until it ended, and again after a retry.
type life struct {
	start time.Time
	end   *time.Time // nil: it has not ended
}

func (h *history) lives(r *Run) []life {
	var all []life
	for _, e := range h.eventsOf[r.ID] {
		switch {
		case e.Type == "run.started":
			all = append(all, life{start: e.TS})
		case e.Type == "run.finished" && len(all) > 0 && all[len(all)-1].end == nil:
			all[len(all)-1].end = &e.TS
		}
	}
	return all
}

func (l life) overlaps(o life) bool {
	return (l.end == nil || l.end.After(o.start)) && (o.end == nil || o.end.After(l.start))
}

// exclusiveRuns: neither the executions of an exclusive run nor the run itself overlap with those of another run of its cluster.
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
			for _, a := range h.lives(r) {
				for _, b := range h.lives(o) {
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

// queueOrder: of two runs of a cluster that may not run at the same time, the one that was queued first starts first.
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

// lastQueued is when the run got its last place in the queue, and when it started from there. A run that was not in the queue yet, or not any more,
// says nothing about the order of the others. Leaders with different clocks number them differently.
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

// maxFailures: once more nodes have failed than a stage allows, no batch and no step of the run starts, or none until it is resumed. What undoes
// the run, what always runs, and maintenance do. A retry counts from 0.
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

// exceeded are the times from when one node more had failed than the stage allows, until a run that paused for it was resumed, or a retry.
func (h *history) exceeded(r *Run, spec *StageSpec) []life {
	failed := map[string]bool{}
	for _, n := range h.nodesOf[r.ID] {
		for _, e := range n.Stages {
			if e.Name == spec.Name && e.Pass != "rollback" && (e.State == "FAILED" || e.State == "UNKNOWN") {
				failed[n.Node] = true
			}
		}
	}
	var all []life
	count, paused, open, stage := 0, false, false, ""
	for _, e := range h.eventsOf[r.ID] {
		switch {
		case e.Type == "stage.started", e.Type == "batch.started":
			stage = e.Stage
		case e.Type == "node.state" && stage == spec.Name && failed[e.Node] && (e.Data.State == "FAILED" || e.Data.State == "UNKNOWN"):
			if count++; count == spec.failures(h.total(r, spec.Name))+1 {
				all, open = append(all, life{start: e.TS}), true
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

// pausedRuns: while a run is PAUSED nothing of it is in flight, and nothing starts. Only an exit of maintenance may: it undoes an enter that ended late.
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
				// Records have whole milliseconds.
				if s.start.Before(e.TS) && s.end.After(since.Add(time.Millisecond)) {
					h.report(s.violation(), "it was running from %s to %s, and its run was paused from %s to %s", clock(s.start), clock(s.end), clock(*since), clock(e.TS))
				}
			}
			since = nil
		}
	}
}
