package policy

import (
	"slices"

	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/record"
)

// limited reports whether the stage limits how many nodes are out when a batch of it opens. What undoes a run or cleans up after it is not
// limited.
func (p *Engine) limited() bool { return p.stageSpec().MaxUnavailable != nil && !p.pass.afterOutcome }

// limit is the limit of the open stage; nil for none. All its groups see it on the same facts.
func (p *Engine) limit(seen *facts) *reservation.Limit {
	if !p.limited() || seen == nil {
		return nil
	}
	return &reservation.Limit{Most: p.mostOut(len(seen.nodes)), Known: seen.nodes}
}

// countDown is how many nodes were not HEALTHY.
func (f *facts) countDown() int {
	if f.down == nil {
		down := 0
		for _, fact := range f.nodes {
			if fact.Status != record.StatusHealthy {
				down++
			}
		}
		f.down = &down
	}
	return *f.down
}

func (p *Engine) mostOut(nodes int) int { return max(1, p.stageSpec().MaxUnavailable.Of(nodes)) }

// rank is which nodes a batch takes before others of the same order, the smallest first: a node that is down, and whose agent answers, costs
// nothing, and one that is joining comes last. Without the defaults of today, the first holds only where as many nodes are down as may be. It is nil
// where all are equal.
func (p *Engine) rank(seen *facts) func(*node) int {
	if p.protects() {
		return func(n *node) int {
			switch {
			case n.fact.Status == record.StatusJoining:
				return 1
			case n.fact.Status == record.StatusUnavailable || n.fact.Status == record.StatusUnhealthy || n.fact.Status == record.StatusLeaving:
				return -1
			}
			return 0
		}
	}
	limit := p.limit(seen)
	if limit == nil || seen.countDown() < limit.Most {
		return nil
	}
	return func(n *node) int {
		if fact := limit.Known[n.rec.Node]; fact != nil && fact.Status != record.StatusHealthy && fact.Status != record.StatusUnreachable {
			return -1
		}
		return 0
	}
}

// fillsLimit reports whether the open batches of the run itself take up the limit of the stage: then nobody is asked before one of them has
// ended. How many nodes the cluster has, beside those of the run, is not known without asking.
func (p *Engine) fillsLimit() bool {
	if !p.limited() {
		return false
	}
	open := 0
	for _, g := range p.groups {
		open += g.working + g.passed + len(g.chosen)
	}
	return open >= p.mostOut(len(p.names))
}

// refusedBatch is the group whose next batch could not have its nodes locked; nil where it matters no longer.
func (p *Engine) refusedBatch(in LockRequest) *group {
	g := p.groups[in.Group]
	if g == nil || !g.locking {
		return nil
	}
	if g.locking = false; !p.progresses() || p.ending() || p.exceeded() {
		return nil
	}
	return g
}

func (in LockAnswer) overLimit(p *Engine) *record.RejectedError {
	g := p.refusedBatch(in.LockRequest)
	if g == nil {
		return nil
	}
	key := p.selectionKey(g)
	if in.Outdated {
		p.cancelRequest(key)
		return nil
	}
	p.overLimit = p.requests[key].ID
	st := p.stageSpec()
	named := []any{}
	for _, out := range in.Out[:min(len(in.Out), maxNamed)] {
		one := map[string]any{"node": out.Node}
		if out.Status != "" && out.Status != record.StatusHealthy {
			one["status"] = string(out.Status)
		}
		if out.Holder.RunID != "" {
			one["run"], one["unsettled"] = out.Holder.RunID, out.Holder.Unsettled
		}
		named = append(named, one)
	}
	wait := &record.Wait{For: record.WaitNode, Since: p.now, Stage: st.Name, Data: record.Document{
		"code": record.CauseMaxUnavailable, "max_unavailable": int64(in.Limit.Most), "nodes": int64(len(in.Limit.Known)),
		"out": int64(len(in.Out)), "named": named}}
	rec := p.groupRecord(g)
	if waitsForLimit(rec.Waiting) {
		wait.Since = rec.Waiting.Since
	}
	if down := slices.IndexFunc(in.Out, func(out reservation.Out) bool { return out.Holder.RunID == "" }); p.spec.Defaults >= 2 && down >= 0 {
		patience, onTimeout := p.sparePatience()
		wait.Node, wait.Until, wait.Data["on_timeout"] = in.Out[down].Node, later(wait.Since, patience), string(onTimeout)
	}
	p.replaceWait(&rec.Waiting, wait)
	return nil
}

// waitsForLimit reports whether w is the wait of a group for fewer nodes to be out.
func waitsForLimit(w *record.Wait) bool {
	return w != nil && w.For == record.WaitNode && (w.Data["code"] == record.CauseMaxUnavailable || w.Data["code"] == record.CauseCopies)
}

// dropLimitWait ends the wait of a group for fewer nodes to be out: it does not ask for any.
func (p *Engine) dropLimitWait(g *group) {
	if rec := p.groupRecord(g); waitsForLimit(rec.Waiting) {
		p.replaceWait(&rec.Waiting, nil)
	}
}

func (p *Engine) dropLimitWaits() {
	for _, g := range p.groups {
		p.dropLimitWait(g)
	}
}

// askAgain has facts for the next batch asked again at once, where those that were had did not allow one: a run has given a node back.
func (p *Engine) askAgain() {
	for key, request := range p.requests {
		if key.Purpose == ForSelection && request.ID == p.overLimit {
			p.cancelRequest(key)
		}
	}
}
