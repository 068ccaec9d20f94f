package validate

import (
	"slices"
	"strings"
	"time"
)

// turn is a campaign's decision to start or retry the child run in one cluster. The child then starts, unless the cluster has become
// busy in the meantime.
type turn struct {
	*Event
	cluster string
}

// turnsIn extracts the decisions to start or retry a child run from the campaign event e.
func turnsIn(e *Event) []turn {
	if e.Type != "nodes.state" || e.Data.State != "RUNNING" || e.Data.Batch == 0 {
		return nil
	}
	var all []turn
	for _, cluster := range texts(e.Data.Nodes) {
		all = append(all, turn{e, cluster})
	}
	return all
}

// turns returns all of a campaign's decisions to start or retry a child, in order.
func (h *history) turns(campaign string) []turn {
	var all []turn
	for _, e := range h.eventsOf[campaign] {
		all = append(all, turnsIn(e)...)
	}
	return all
}

// byCampaign reports whether a child's event was caused by its campaign, or by an approval of the campaign.
func (e *Event) byCampaign() bool {
	reason, _ := e.Data.Reason.(string)
	return strings.HasPrefix(e.Actor, "campaign/") || strings.HasPrefix(reason, "with campaign ")
}

func (h *history) campaigns() []*Run {
	var all []*Run
	for i := range h.Runs {
		if h.Runs[i].Campaign != nil {
			all = append(all, &h.Runs[i])
		}
	}
	return all
}

// childrenOf returns the runs that name a campaign as their parent.
func (h *history) childrenOf(campaign *Run) []*Run {
	var all []*Run
	for i := range h.Runs {
		if r := &h.Runs[i]; r.Parent != nil && r.Parent.RunID == campaign.ID {
			all = append(all, r)
		}
	}
	return all
}

// created returns the time at which a run was first stored.
func (h *history) created(r *Run) time.Time {
	if commits := h.Commits[r.ID]; len(commits) > 0 {
		return commits[0].Stored
	}
	if events := h.eventsOf[r.ID]; len(events) > 0 {
		return events[0].TS
	}
	return time.Time{} // the rule "events" reports a run without events
}

// children checks that each child is listed exactly once, in the campaign's record for the child's cluster. That record must have
// been stored before the child.
func (h *history) children() {
	type owner struct {
		Parent
		cluster string
	}
	owners := map[string][]owner{}
	for i := range h.Nodes {
		n := &h.Nodes[i]
		for _, child := range n.Children {
			owners[child.RunID] = append(owners[child.RunID], owner{Parent{n.RunID, child.Stage}, n.Node})
		}
	}
	for i := range h.Runs {
		r := &h.Runs[i]
		if r.Parent == nil {
			if len(owners[r.ID]) > 0 {
				h.report(Violation{Run: r.ID}, "it has no parent, and is a child in the records %v", owners[r.ID])
			}
			continue
		}
		if want := (owner{*r.Parent, r.Cluster}); !slices.Equal(owners[r.ID], []owner{want}) {
			h.report(Violation{Run: r.ID}, "it is a child in the records %v instead of %v", owners[r.ID], want)
			continue
		}
		// The campaign must have made a separate start decision for this child and for each earlier child.
		created, needed, had := h.created(r), 0, 0
		for _, n := range h.nodesOf[r.Parent.RunID] {
			for _, child := range h.childrenIn(n, r.Parent.Stage) {
				if n.Node == r.Cluster && !h.created(child).After(created) {
					needed++
				}
			}
		}
		for _, t := range h.turns(r.Parent.RunID) {
			if t.cluster == r.Cluster && t.Stage == r.Parent.Stage && !t.TS.After(created) {
				had++
			}
		}
		if had < needed {
			h.report(Violation{Run: r.ID}, "it was created at %s as child %d of its cluster; campaign %s had stored %d starts by then", clock(created), needed, r.Parent.RunID, had)
		}
	}
}

// childrenIn returns the existing children of a cluster in one stage, in the order in which the cluster's record lists them.
func (h *history) childrenIn(n *Node, stage string) []*Run {
	var all []*Run
	for _, child := range n.Children {
		if r := h.runs[child.RunID]; r != nil && child.Stage == stage {
			all = append(all, r)
		}
	}
	return all
}

// oneChildAtATime checks that a stage starts another child in a cluster only after the previous child has ended.
func (h *history) oneChildAtATime() {
	for _, r := range h.campaigns() {
		for _, n := range h.nodesOf[r.ID] {
			for i := range r.Playbook.Spec.Stages {
				children := h.childrenIn(n, r.Playbook.Spec.Stages[i].Name)
				for j := 1; j < len(children); j++ {
					last, created := children[j-1], h.created(children[j])
					if !slices.ContainsFunc(h.eventsOf[last.ID], func(e *Event) bool { return e.Type == "run.finished" && !e.TS.After(created) }) {
						h.report(Violation{Run: r.ID, Node: n.Node}, "child %s was created at %s, before child %s had ended", children[j].ID, clock(created), last.ID)
					}
				}
			}
		}
	}
}

// work returns the time at which a child run finished or paused, according to the child's own events. t is the decision that
// started the child. The argument "next" is the following decision for the same cluster, or nil. The result "followed" is false if
// t started no child. Children that need an approval are ignored, because they give up their at_once slot while they wait.
func (h *history) work(children []*Run, t turn, next *turn) (until *time.Time, followed bool) {
	for _, child := range children {
		if child.Cluster != t.cluster || child.Parent.Stage != t.Stage || child.asksApproval() {
			continue
		}
		for _, e := range h.eventsOf[child.ID] {
			switch {
			case followed && (e.Type == "run.finished" || e.Type == "run.paused"):
				return &e.TS, true
			case e.Type == "run.created", e.Type == "run.retried" && e.byCampaign():
				followed = followed || !e.TS.Before(t.TS) && (next == nil || e.TS.Before(next.TS))
			}
		}
		if followed {
			break
		}
	}
	return nil, followed
}

func (r *Run) asksApproval() bool {
	return wanted(r.Playbook.Spec.Approval) || slices.ContainsFunc(r.Playbook.Spec.Stages, func(s StageSpec) bool { return wanted(s.Approval) })
}

// atOnce checks that a campaign never starts more concurrent children than at_once allows. A retry starts again with the first entry
// of at_once. Children that an operator resumes or retries by hand do not count.
func (h *history) atOnce() {
	type slot struct {
		turn
		until *time.Time
	}
	for _, r := range h.campaigns() {
		children, turns := h.childrenOf(r), h.turns(r.ID)
		var slots []slot
		for i, t := range turns {
			var next *turn
			if at := slices.IndexFunc(turns[i+1:], func(o turn) bool { return o.cluster == t.cluster }); at >= 0 {
				next = &turns[i+1+at]
			}
			until, followed := h.work(children, t, next)
			spec := r.stage(t.Stage)
			if !followed || spec == nil {
				continue
			}
			slots = append(slots, slot{t, until})
			now, working := h.latest(r.ID, t.TS), map[string]bool{}
			for _, s := range slots {
				if s.Stage == t.Stage && (s.until == nil || s.until.After(now)) {
					working[s.cluster] = true
				}
			}
			if most := sizeAt(spec.AtOnce, t.Data.Batch-h.wavesBeforeRetry(t), h.total(r, t.Stage)); len(working) > most {
				h.report(Violation{Run: r.ID, Node: t.cluster}, "it was taken at %s; stage %s then worked on %v, and may work on %d", clock(now), t.Stage, sorted(working), most)
			}
		}
	}
}

// wavesBeforeRetry finds the last retry before t, and returns how many entries of at_once the stage had used by then.
func (h *history) wavesBeforeRetry(t turn) (waves int) {
	used := 0
	for _, e := range h.eventsOf[t.RunID] {
		switch {
		case e == t.Event:
			return waves
		case e.Type == "run.retried":
			waves = used
		case e.Stage == t.Stage && len(turnsIn(e)) > 0:
			used = max(used, e.Data.Batch)
		}
	}
	return waves
}

// decisions groups a campaign's events by the decision that produced them. Within a group, the events that start children always
// come last, even if the campaign decided on them first.
func (h *history) decisions(r *Run) [][]*Event {
	var all [][]*Event
	var last *Event
	for _, e := range h.eventsOf[r.ID] {
		if last == nil || !last.LeaderTS.Equal(e.LeaderTS) || last.Type == "nodes.state" && e.Type != "nodes.state" {
			all = append(all, nil)
		}
		all[len(all)-1], last = append(all[len(all)-1], e), e
	}
	return all
}

// failedClusters checks that no child starts once more clusters have failed than the stage allows. An operator accepts the remaining
// failures by retrying the campaign, or by resuming a campaign that paused because of them.
func (h *history) failedClusters() {
	for _, r := range h.campaigns() {
		stageOf, failed, accepted, exceeded := map[string]string{}, map[string]map[string]bool{}, map[string]int{}, false
		for _, events := range h.decisions(r) {
			var turns []turn
			accepts := false
			for _, e := range events {
				turns = append(turns, turnsIn(e)...)
				switch e.Type {
				case "run.pausing":
					exceeded = exceeded || e.Data.Code == "clusters_failed"
				case "run.resumed", "run.retried":
					accepts, exceeded = accepts || exceeded || e.Type == "run.retried", false
				case "nodes.state": // this event reports only non-final states
					for _, cluster := range texts(e.Data.Nodes) {
						delete(failed[stageOf[cluster]], cluster)
						if e.Stage != "" {
							stageOf[cluster] = e.Stage
						}
					}
				case "node.state":
					stage := stageOf[e.Node]
					if failed[stage] == nil {
						failed[stage] = map[string]bool{}
					}
					if delete(failed[stage], e.Node); e.Data.State == "FAILED" {
						failed[stage][e.Node] = true
					}
				}
			}
			if accepts {
				for stage := range failed {
					accepted[stage] = len(failed[stage])
				}
			}
			for _, t := range turns {
				spec := r.stage(t.Stage)
				if spec == nil || spec.OnFailure == "continue" {
					continue
				}
				if most := spec.failures(h.total(r, t.Stage)) + accepted[t.Stage]; len(failed[t.Stage]) > most {
					h.report(Violation{Run: r.ID, Node: t.cluster}, "it was taken at %s; %v had failed in stage %s, and %d may", clock(t.TS), sorted(failed[t.Stage]), t.Stage, most)
				}
			}
		}
	}
}

// heldCampaigns checks that a campaign decides to start children only while it is running, and only in approved stages. A decision
// from before a pause may still create its child, but not after the campaign is PAUSED or has ended.
func (h *history) heldCampaigns() {
	for _, r := range h.campaigns() {
		held, approved := "run.created", map[string]bool{}
		var rests []period
		for _, e := range h.eventsOf[r.ID] {
			resting := len(rests) > 0 && rests[len(rests)-1].end == nil
			switch e.Type {
			case "stage.approved":
				approved[e.Stage] = true
			case "run.pausing", "run.cancelling", "run.rejected", "stage.rejected":
				if e.Actor != "" { // failedClusters checks the automatic cases
					held = e.Type
				}
			case "run.paused", "run.finished":
				if held = e.Type; !resting {
					rests = append(rests, period{start: h.latest(r.ID, e.TS)})
				}
			case "run.started", "run.resumed", "run.retried":
				if held = ""; resting {
					rests[len(rests)-1].end = &e.TS
				}
			}
			for _, t := range turnsIn(e) {
				if held != "" {
					h.report(Violation{Run: r.ID, Node: t.cluster}, "it was taken at %s, after %s", clock(t.TS), held)
				}
				if spec := r.stage(t.Stage); spec != nil && wanted(spec.Approval) && !approved[t.Stage] {
					h.report(Violation{Run: r.ID, Node: t.cluster}, "it was taken at %s, and stage %s was not approved before", clock(t.TS), t.Stage)
				}
			}
		}
		for _, child := range h.childrenOf(r) {
			for _, rest := range rests {
				if created := h.created(child); created.After(rest.start) && (rest.end == nil || created.Before(*rest.end)) {
					h.report(Violation{Run: r.ID, Node: child.Cluster}, "child %s was created at %s; the campaign was paused or over from %s to %s",
						child.ID, clock(created), clock(rest.start), clockOf(rest.end))
				}
			}
		}
	}
}

// doneClusters checks that a cluster is DONE in a stage only if its last child completed all nodes, or an operator resolved the
// cluster.
func (h *history) doneClusters() {
	for _, r := range h.campaigns() {
		for _, n := range h.nodesOf[r.ID] {
			resolved := 0
			for _, e := range h.eventsOf[r.ID] {
				if e.Type == "node.resolved" && e.Node == n.Node && e.Actor != "" {
					resolved++
				}
			}
			if n.State == "DONE" && (len(n.Stages) == 0 || slices.ContainsFunc(n.Stages, func(s NodeStage) bool { return s.State != "DONE" })) {
				h.report(Violation{Run: r.ID, Node: n.Node}, "it is DONE, and its stages are %+v", n.Stages)
			}
			for _, stage := range n.Stages {
				children := h.childrenIn(n, stage.Name)
				if stage.State != "DONE" || len(children) > 0 && h.complete(children[len(children)-1]) {
					continue
				}
				if resolved--; resolved < 0 {
					h.report(Violation{Run: r.ID, Node: n.Node}, "it is DONE in stage %s; none of its %d children there has done all nodes last, and nobody has resolved it", stage.Name, len(children))
				}
			}
		}
	}
}

// complete reports whether a run has no work left. A run that is not DONE can be complete if an operator has resolved its failed
// nodes.
func (h *history) complete(r *Run) bool {
	nodes := h.nodesOf[r.ID]
	return r.State == "DONE" || slices.ContainsFunc(nodes, func(n *Node) bool { return n.State == "DONE" }) &&
		!slices.ContainsFunc(nodes, func(n *Node) bool { return n.State != "DONE" && n.State != "SKIPPED" })
}

// keptChildren checks that each child that a campaign has seen still exists. A child's retention period starts at its finish_ts, so
// that time must not be before the end of the campaign.
func (h *history) keptChildren() {
	for _, r := range h.campaigns() {
		for _, n := range h.nodesOf[r.ID] {
			for _, child := range n.Children {
				if child.State != "" && h.runs[child.RunID] == nil {
					h.report(Violation{Run: r.ID, Node: n.Node}, "its child %s was %s, and does not exist", child.RunID, child.State)
				}
			}
		}
		for _, child := range h.childrenOf(r) {
			if child.FinishTS != nil && (r.EndTS == nil || h.latest(child.ID, *child.FinishTS).Before(*r.EndTS)) {
				h.report(Violation{Run: child.ID}, "it finished at %s; its campaign %s ended at %s", clockOf(child.FinishTS), r.ID, clockOf(r.EndTS))
			}
		}
	}
}
