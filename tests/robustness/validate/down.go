package validate

import (
	"maps"
	"slices"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
)

// commitDelay is the longest expected time between the decision to open a batch and its commit. A batch must therefore treat a node
// as down only if the store has had that status for at least this long.
const commitDelay = 5 * time.Second

// down reports whether the control plane knew at the given time that the node was down. It also consults the probe's own log,
// because the probe reports a recovery before the store has it.
func (h *history) down(node nodeKey, at time.Time) bool {
	var since *StoredStatus
	for i, t := range h.statusesOf[node] {
		switch {
		case t.TS.After(at):
		case t.Status == "HEALTHY" || !t.Present || t.Out:
			since = nil
		case since == nil:
			since = &h.statusesOf[node][i]
		}
	}
	return since != nil && !since.TS.After(at.Add(-commitDelay)) && len(h.probesOf[node.Node]) > 0 && !h.probed(node.Node, since.TS, at, true)
}

// probed reports whether the node's probe returned a result in the given period. The argument "healthy" selects which results
// count: only HEALTHY if true, and all others if false.
func (h *history) probed(node string, from, to time.Time, healthy bool) bool {
	return slices.ContainsFunc(h.probesOf[node], func(s ProbeResult) bool {
		return (s.Status == "HEALTHY") == healthy && !s.TS.Before(from) && !s.TS.After(to.Add(time.Millisecond))
	})
}

// opening describes the state of the cluster at the moment when a batch opened.
type opening struct {
	*batch
	run  *Run
	spec *StageSpec
	// The field "out" lists the nodes that were already out of service: down, held, or in another batch. The field "taken" lists
	// this batch's nodes that were up.
	out, taken map[string]bool
}

// openings calls see() for each batch that takes healthy nodes out of service. It skips rollbacks and cleanups, because limits do
// not apply to them.
func (h *history) openings(see func(o opening)) {
	busy := map[string][]span{} // keyed by cluster
	for i := range h.Runs {
		r := &h.Runs[i]
		if _, known := busy[r.Cluster]; !known {
			busy[r.Cluster] = h.heldSpans(r.Cluster)
		}
		for _, s := range h.spans(r) {
			if spec := r.stage(s.Stage); spec != nil && spec.checksHealth() && s.Pass != "rollback" && s.Pass != "cleanup" {
				busy[r.Cluster] = append(busy[r.Cluster], s)
			}
		}
	}
	for i := range h.Runs {
		r := &h.Runs[i]
		for _, b := range h.batchesOf[r.ID] {
			o := opening{b, r, r.stage(b.stage), map[string]bool{}, map[string]bool{}}
			if o.spec == nil || b.pass == "rollback" || b.pass == "cleanup" {
				continue
			}
			for _, k := range h.Known {
				if k.Cluster == r.Cluster && h.down(nodeKey{k.Cluster, k.Node}, b.at) {
					o.out[k.Node] = true
				}
			}
			for _, s := range busy[r.Cluster] {
				if s.start.Before(b.at) && s.end.After(b.at) {
					o.out[s.node.Node] = true
				}
			}
			for _, node := range b.nodes {
				if !o.out[node] && !h.mayBeOut(node, b.at) {
					o.taken[node] = true
				}
			}
			if len(o.taken) > 0 {
				see(o)
			}
		}
	}
}

func (s *StageSpec) checksHealth() bool { return s.Health != "none" }

// protected reports whether the default availability limits apply to a stage. They do not apply if the stage has no health check,
// or if an operator overrides them. Among stages that run together, they apply only to the first.
func (r *Run) protected(spec *StageSpec) bool {
	if !spec.checksHealth() || r.OverrideLimit {
		return false
	}
	lists, _ := r.Playbook.Spec.Together.(bson.A)
	return !slices.ContainsFunc(lists, func(list any) bool { return slices.Index(texts(list), spec.Name) > 0 })
}

// downNodes checks that no batch takes a healthy node if too many nodes would then be out of service. The limit is max_unavailable,
// counted across the cluster. A stage without max_unavailable has defaultLimit in each group, or no limit with on_failure: continue.
func (h *history) downNodes() {
	known := map[string]int{} // keyed by cluster
	for i := range h.Known {
		known[h.Known[i].Cluster]++
	}
	h.openings(func(o opening) {
		all, grouped := len(o.out)+len(o.taken), 0
		switch {
		case len(o.out) == 0: // the rule "batches" checks the size of the batch itself
		case o.spec.MaxUnavailable != nil:
			if most := max(1, count(o.spec.MaxUnavailable, known[o.run.Cluster])); all > most {
				h.tooMany(o, "", all, most)
			}
		case o.run.protected(o.spec) && o.spec.OnFailure != "continue":
			most, atOnce := h.defaultLimit(o), 1
			if groups := o.spec.Groups; groups != nil {
				atOnce = max(1, count(groups.AtOnce, known[o.run.Cluster]))
				for _, nodes := range []map[string]bool{o.out, o.taken} {
					for node := range nodes {
						if value, known := h.attribute(o.run, node, groups.By); known && value == o.group {
							grouped++
						}
					}
				}
			}
			if all > most*atOnce {
				h.tooMany(o, "", all, most*atOnce)
			} else if grouped > most {
				h.tooMany(o, " of group "+o.group, grouped, most)
			}
		}
	})
}

func (h *history) tooMany(o opening, of string, out, most int) {
	h.report(Violation{Run: o.run.ID}, "batch %d of stage %s took %v at %s: with %v, which were out, these are %d nodes%s instead of %d",
		o.number, o.stage, sorted(o.taken), clock(o.at), sorted(o.out), out, of, most)
}

// defaultLimit returns how many nodes of a group may be out of service if the stage has no max_unavailable. The limit is the largest
// batch size, plus the failures that the stage allows or an operator has accepted.
func (h *history) defaultLimit(o opening) int {
	total := h.total(o.run, o.stage)
	largest, sizes := 0, 1
	if list, ok := o.spec.Batch.(bson.A); ok {
		sizes = len(list)
	}
	for i := range sizes {
		largest = max(largest, o.spec.size(i+1, total))
	}
	accepted, failed := 0, map[string]bool{}
	for _, e := range h.eventsOf[o.run.ID] {
		switch {
		case e.TS.After(o.at):
		case e.Type == "run.resumed", e.Type == "run.retried":
			accepted = len(failed)
		case e.Type == "node.state" && (e.Data.State == "FAILED" || e.Data.State == "UNKNOWN"):
			failed[e.Node] = true
		}
	}
	return largest + max(o.spec.failures(total), accepted)
}

// copies checks that each batch leaves every shard enough healthy copies. A shard needs at least one, or more if the stage or the
// datastore says so. A shard never needs all of its copies.
func (h *history) copies() {
	clusters := map[string]string{} // keyed by node
	for i := range h.Known {
		clusters[h.Known[i].Node] = h.Known[i].Cluster
	}
	type shard struct{ cluster, id string }
	shards := map[shard][]Copy{}
	for _, c := range h.Copies {
		key := shard{clusters[c.Node], c.Shard}
		shards[key] = append(shards[key], c)
	}
	h.openings(func(o opening) {
		if !o.run.protected(o.spec) {
			return
		}
		for key, copies := range shards {
			if key.cluster != o.run.Cluster {
				continue
			}
			needed, left, takes := max(1, o.spec.MinHealthy), 0, false
			for _, c := range copies {
				needed = max(needed, c.Needed)
				takes = takes || o.taken[c.Node]
				if !o.out[c.Node] && !slices.Contains(o.nodes, c.Node) {
					left++
				}
			}
			if needed = min(needed, len(copies)-1); takes && left < needed {
				h.report(Violation{Run: o.run.ID}, "batch %d of stage %s took %v at %s, while %v were out: shard %s had %d healthy copies left of %d, and needs %d",
					o.number, o.stage, sorted(o.taken), clock(o.at), sorted(o.out), key.id, left, len(copies), needed)
			}
		}
	})
}

// shareShard reports whether node has a shard in common with any of the other nodes.
func (h *history) shareShard(node string, others []string) bool {
	return slices.ContainsFunc(h.Copies, func(c Copy) bool {
		return c.Node == node && slices.ContainsFunc(h.Copies, func(o Copy) bool { return o.Shard == c.Shard && slices.Contains(others, o.Node) })
	})
}

func sorted(nodes map[string]bool) []string { return slices.Sorted(maps.Keys(nodes)) }
