package validate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
)

// recoveryDelay is how long the control plane may still consider a node down after the node or its agent has recovered.
const recoveryDelay = 15 * time.Second

// mayBeOut reports whether the control plane may have considered a node unreachable or unhealthy at the given time.
func (h *history) mayBeOut(node string, at time.Time) bool {
	return h.probed(node, at.Add(-recoveryDelay), at, false) || slices.ContainsFunc(h.Faults, func(f AgentFault) bool {
		return (f.Node == "" || f.Node == node) && f.From.Before(at) && f.To.Add(recoveryDelay).After(at)
	})
}

// possiblyOut returns the nodes of a cluster that may have been down or held at the given time.
func (h *history) possiblyOut(cluster string, at time.Time) []string {
	nodes := h.mayBeHeld(cluster, at)
	for _, k := range h.Known {
		if k.Cluster == cluster && h.mayBeOut(k.Node, at) {
			nodes = append(nodes, k.Node)
		}
	}
	return nodes
}

// attribute evaluates an expression of the form node.attributes.NAME for a node. For any other expression, it returns false.
func (h *history) attribute(r *Run, node, expression string) (value string, known bool) {
	name, known := strings.CutPrefix(expression, "node.attributes.")
	for i := range h.Known {
		if k := &h.Known[i]; known && k.Cluster == r.Cluster && k.Node == node {
			value, known := k.Attributes[name]
			return fmt.Sprint(value), known
		}
	}
	return "", false
}

// groups checks that no batch mixes groups, and that at most at_once groups are active at the same time.
func (h *history) groups() {
	for i := range h.Runs {
		r := &h.Runs[i]
		all := map[place]map[string]bool{}
		for _, b := range h.batchesOf[r.ID] {
			spec := r.stage(b.stage)
			if spec == nil || spec.Groups == nil || b.pass == "rollback" {
				continue
			}
			if all[b.place] == nil {
				all[b.place] = map[string]bool{}
			}
			for _, node := range b.nodes {
				value, known := h.attribute(r, node, spec.Groups.By)
				all[b.place][value] = true
				if known && value != b.group {
					h.report(Violation{Run: r.ID, Node: node}, "it is of group %s, and in batch %d of group %s of stage %s", value, b.number, b.group, b.stage)
				}
			}
		}
		overlaps(h.spans(r), func(s span, others []span) {
			spec := r.stage(s.Stage)
			if spec == nil || spec.Groups == nil || s.Pass == "rollback" || s.batch == nil {
				return
			}
			open := map[string]bool{s.batch.group: true}
			for _, o := range others {
				if o.place() == s.place() && o.batch != nil {
					open[o.batch.group] = true
				}
			}
			atOnce := 1
			if spec.Groups.AtOnce != nil {
				atOnce = max(1, count(spec.Groups.AtOnce, len(all[s.place()])))
			}
			if len(open) > atOnce {
				h.report(s.violation(), "it was started at %s: then %d groups of stage %s were worked on instead of %d", clock(s.start), len(open), s.Stage, atOnce)
			}
		})
	}
}

// order checks that no batch skips an available node that comes earlier in its group. A node is unavailable if another copy of one
// of its shards is in the batch, down or held. Only ordering by ID or by attribute is checked, because these values never change.
func (h *history) order() {
	for i := range h.Runs {
		r := &h.Runs[i]
		batches := h.batchesOf[r.ID]
		for j, b := range batches {
			spec := r.stage(b.stage)
			if spec == nil || b.pass == "rollback" {
				continue
			}
			for _, later := range batches[j+1:] {
				if later.place != b.place || later.group != b.group {
					continue
				}
				for _, taken := range b.nodes {
					for _, left := range later.nodes {
						if order, known := h.compare(r, spec, left, taken); !known || order >= 0 || takenBefore(batches[:j+1], b.place, left) ||
							slices.Contains(h.possiblyOut(r.Cluster, b.at), left) || h.mayBeOut(taken, b.at) || h.shareShard(left, b.nodes) ||
							r.protected(spec) && h.shareShard(left, h.possiblyOut(r.Cluster, b.at)) {
							continue
						}
						h.report(Violation{Run: r.ID, Node: left}, "it comes before %s by the order of stage %s, which batch %d took at %s; batch %d took it at %s",
							taken, b.stage, b.number, clock(b.at), later.number, clock(later.at))
					}
				}
			}
		}
	}
}

// takenBefore reports whether one of the batches already contained the node. A retry can queue such a node again.
func takenBefore(batches []*batch, at place, node string) bool {
	return slices.ContainsFunc(batches, func(b *batch) bool { return b.place == at && slices.Contains(b.nodes, node) })
}

// compare returns a negative number if node a comes before node b in a stage.
func (h *history) compare(r *Run, spec *StageSpec, a, b string) (order int, known bool) {
	if spec.OrderBy != "" && spec.OrderBy != "node.id" {
		x, knownX := h.attribute(r, a, spec.OrderBy)
		y, knownY := h.attribute(r, b, spec.OrderBy)
		if !knownX || !knownY {
			return 0, false
		}
		order = cmp.Compare(x, y)
	}
	return cmp.Or(order, cmp.Compare(a, b)), true // string order works, because the numbers in node IDs have equal length
}

// picks checks that no stage picks too many nodes, and that a run is DONE only if its stages picked enough.
func (h *history) picks() {
	for i := range h.Runs {
		r := &h.Runs[i]
		for j := range r.Playbook.Spec.Stages {
			spec := &r.Playbook.Spec.Stages[j]
			if spec.Pick == nil {
				continue
			}
			most, least := picked(spec.Pick)
			// A stage may have failed nodes only if the full number of picked nodes still succeeded.
			if r.Counts["FAILED"]+r.Counts["UNKNOWN"] > 0 {
				least = most
			}
			done := map[string]bool{}
			for _, n := range h.nodesOf[r.ID] {
				for _, e := range n.Stages {
					if e.Name == spec.Name && e.State == "DONE" {
						done[n.Node] = true
					}
				}
			}
			if len(done) > most {
				h.report(Violation{Run: r.ID}, "stage %s picked %d nodes instead of %d", spec.Name, len(done), most)
			}
			if r.State == "DONE" && len(done) < least {
				h.report(Violation{Run: r.ID}, "it is DONE, and stage %s picked %d nodes instead of at least %d", spec.Name, len(done), least)
			}
		}
	}
}

func picked(pick any) (most, least int) {
	mapping, ok := pick.(bson.D)
	if !ok {
		return count(pick, 0), count(pick, 0)
	}
	for _, e := range mapping {
		if e.Key == "count" {
			most, least = count(e.Value, 0), count(e.Value, 0)
		}
	}
	for _, e := range mapping {
		if e.Key == "at_least" {
			least = count(e.Value, 0)
		}
	}
	return most, least
}

// maxUnavailable checks max_unavailable across all runs of a cluster that set it. Together they must not work on more nodes at once
// than the highest of their limits allows. Nodes that may already have been down do not count.
func (h *history) maxUnavailable() {
	known := map[string]int{} // keyed by cluster
	for i := range h.Known {
		known[h.Known[i].Cluster]++
	}
	limited := map[string][]span{}
	for i := range h.Runs {
		r := &h.Runs[i]
		for _, n := range h.nodesOf[r.ID] {
			for j := range n.Actions {
				a := h.actions[n.Actions[j].ID]
				spec := r.stage(a.Stage)
				if spec == nil || spec.MaxUnavailable == nil || a.Pass == "rollback" || a.Pass == "cleanup" {
					continue
				}
				for _, x := range h.executions[a.ID] {
					if x.End != nil {
						limited[r.Cluster] = append(limited[r.Cluster], span{action: a, start: x.Start, end: *x.End})
					}
				}
			}
		}
	}
	for cluster, spans := range limited {
		slices.SortStableFunc(spans, func(a, b span) int { return a.start.Compare(b.start) })
		overlaps(spans, func(s span, others []span) {
			most, out := 0, map[string]bool{}
			for _, o := range append(slices.Clone(others), s) {
				most = max(most, 1, count(o.run.stage(o.Stage).MaxUnavailable, known[cluster]))
				if !h.mayBeOut(o.node.Node, o.StartTS) {
					out[o.node.Node] = true
				}
			}
			if len(out) > most {
				h.report(s.violation(), "it was started at %s: then %d nodes of cluster %s were worked on instead of %d", clock(s.start), len(out), cluster, most)
			}
		})
	}
}
