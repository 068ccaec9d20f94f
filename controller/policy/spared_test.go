package policy_test

import (
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// This file checks the default limit and the copies rule. The checks use the facts that the engine received, but do their own counting.

// isOut reports whether a node counts as down, according to the facts that the engine received.
func (w *world) isOut(name string) bool {
	n, fact := w.nodes[name], w.facts[name]
	if fact.Disabled || fact.NeverHealthy || n.Membership == record.MemberRemoved {
		return false
	}
	return fact.Status != record.StatusHealthy || n.GoneTS != nil
}

// checkSpared checks that the cluster can spare the nodes of a batch that has just opened.
func (w *world) checkSpared(e record.Event) {
	w.t.Helper()
	if e.Type != record.EventBatchStarted || w.run.OverrideLimit || w.afterOutcome(e) {
		return
	}
	spec := w.stageSpec(e.Stage)
	if spec.Health == nil || w.isLaterTogether(e.Stage) {
		return
	}
	out, taken := map[string]bool{}, map[string]bool{}
	for _, name := range e.Data["nodes"].([]any) {
		taken[name.(string)] = !w.isOut(name.(string)) && !w.facts[name.(string)].NeverHealthy
	}
	for name := range w.nodes {
		_, held := w.others[name]
		if w.isOut(name) || (held || w.locked[name]) && !w.facts[name].NeverHealthy {
			out[name] = true
		}
	}
	more := slices.ContainsFunc(slices.Collect(maps.Values(taken)), func(healthy bool) bool { return healthy })
	w.checkCopiesKept(e, spec, out, more)
	if spec.MaxUnavailable != nil || spec.OnFailure == playbook.FailureContinue || !more {
		return
	}
	total, accepted, groups := 0, 0, 1
	for _, st := range w.sinceRetry() {
		if st.Name == spec.Name && st.Pass != record.PassRollback {
			total, accepted = total+st.Total, max(accepted, st.AcceptedFailures)
			groups = max(groups, len(st.Groups))
		}
	}
	most := 1
	for _, size := range spec.Batch {
		most = max(most, size.Of(total))
	}
	most += max(spec.MaxFailures.Of(total), accepted)
	if spec.Groups != nil {
		most *= max(1, spec.Groups.AtOnce.Of(groups))
	}
	if len(out) > most {
		w.t.Fatalf("batch %v of stage %s takes %v, and with it %v are out; %d may be\n%s", e.Data["batch"], e.Stage, e.Data["nodes"],
			slices.Sorted(maps.Keys(out)), most, w.story())
	}
}

// isLaterTogether reports whether a stage runs together with one before it.
func (w *world) isLaterTogether(stage string) bool {
	return slices.Index(w.spec.TogetherWith(stage), stage) > 0
}

// checkCopiesKept checks that each shard keeps enough healthy copies when a batch takes one of them.
func (w *world) checkCopiesKept(e record.Event, spec *playbook.Stage, out map[string]bool, more bool) {
	w.t.Helper()
	if !more {
		return
	}
	copies, healthy, needs := map[string]int{}, map[string]int{}, map[string]int{}
	for _, fact := range w.facts {
		for _, shard := range append(slices.Clone(fact.Shards), fact.LastShards...) {
			copies[shard.ID]++
			needs[shard.ID] = max(needs[shard.ID], shard.MinHealthyCopies, spec.MinHealthyCopies, 1)
			if !out[fact.NodeID] && fact.Status == record.StatusHealthy {
				healthy[shard.ID]++
			}
		}
	}
	for _, name := range e.Data["nodes"].([]any) {
		if w.isOut(name.(string)) {
			continue
		}
		for _, shard := range w.facts[name.(string)].Shards {
			if id := shard.ID; healthy[id] < min(needs[id], copies[id]-1) {
				w.t.Fatalf("batch %v of stage %s takes %s, and leaves shard %s %d healthy copies of %d; it needs %d\n%s", e.Data["batch"], e.Stage,
					name, id, healthy[id], copies[id], needs[id], w.story())
			}
		}
	}
}

// checkLasted checks that the nodes which passed are still healthy when a run ends DONE.
func (w *world) checkLasted(e record.Event) {
	w.t.Helper()
	if e.Type != record.EventRunFinished || e.Data["state"] != string(record.RunDone) {
		return
	}
	for name, n := range w.nodes {
		last := n.LastBatch()
		if last == nil || last.Pass == record.PassCleanup || last.Pass == record.PassRollback || last.State != record.NodeStageDone || n.Membership == record.MemberRemoved ||
			w.stageSpec(last.Name).Health == nil || !last.Well {
			continue
		}
		if fact := w.facts[name]; fact.Status != record.StatusHealthy && !fact.Disabled {
			w.t.Fatalf("the run ends DONE, and %s is %s, which passed %s as HEALTHY\n%s", name, fact.Status, last.Name, w.story())
		}
	}
}
