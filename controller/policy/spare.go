package policy

import (
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// defaultPatience is how long the run waits until its next batch can be spared, where the stage has no guard that says otherwise.
const defaultPatience = time.Hour

func (in LockAnswer) notAdmitted(p *Engine) *record.RejectedError {
	g := p.refusedBatch(in.LockRequest)
	if g == nil {
		return nil
	}
	if fit, why := p.admitted(g, p.named(in.Nodes), in.Beside); fit == 0 && why != nil {
		p.awaitSpare(g, why, in.Beside)
		g.refused = p.tries
		if asked, ok := p.requests[p.selectionKey(g)]; ok {
			p.overLimit = asked.ID
		}
	}
	return nil
}

func (p *Engine) named(names []string) []*node {
	var nodes []*node
	for _, name := range names {
		if n := p.nodes[name]; n != nil {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// awaitSpare has a group wait until the cluster can spare its next node. The wait has an end where nothing but nodes that are down, or copies
// that are missing, is in the way: batches that are open end by themselves.
func (p *Engine) awaitSpare(g *group, why *shortage, locked map[string]reservation.Holder) {
	wait := &record.Wait{For: record.WaitNode, Since: p.now, Stage: p.stageSpec().Name, Node: why.node.rec.Node}
	if why.most > 0 {
		p.describeLimit(wait, g, why, locked)
	} else {
		p.describeCopies(wait, why, locked)
	}
	if fit, _ := p.admitted(g, []*node{why.node}, nil); fit == 0 {
		patience, onTimeout := p.sparePatience()
		wait.Until, wait.Data["on_timeout"] = later(p.now, patience), string(onTimeout)
	}
	rec := p.groupRecord(g)
	if before := rec.Waiting; waitsForLimit(before) {
		wait.Since = before.Since
		if wait.Until != nil && before.Until != nil {
			wait.Until = before.Until
		}
	}
	p.replaceWait(&rec.Waiting, wait)
}

// describeLimit names what uses the limit up, first the nodes that are down.
func (p *Engine) describeLimit(wait *record.Wait, g *group, why *shortage, locked map[string]reservation.Holder) {
	named, out := []any{}, 0
	add := func(name string, fact *record.Node, holder *reservation.Holder) {
		if out++; len(named) >= maxNamed {
			return
		}
		one := map[string]any{"node": name}
		if fact != nil && fact.Status != record.StatusHealthy {
			addStatus(one, fact)
		}
		if holder != nil {
			one["run"], one["unsettled"] = holder.RunID, holder.Unsettled
		}
		named = append(named, one)
	}
	counts := func(n *node) bool {
		e := p.entryOf(n)
		return !why.group || e != nil && e.Group == g.key
	}
	down := p.clusterState().down
	for _, n := range down {
		if _, held := locked[n.rec.Node]; !held && counts(n) {
			if len(named) == 0 {
				wait.Node = n.rec.Node
			}
			add(n.rec.Node, n.seenFact(), nil)
		}
	}
	for _, name := range slices.SortedFunc(maps.Keys(locked), record.CompareIDs) {
		if n := p.nodes[name]; n == nil && !why.group || n != nil && counts(n) {
			holder := locked[name]
			if len(named) == 0 {
				wait.Node = name
			}
			add(name, nil, &holder)
		}
	}
	wait.Data = record.Document{"code": record.CauseMaxUnavailable, "default": true, "max_unavailable": int64(why.most),
		"nodes": int64(len(p.names)), "out": int64(out), "named": named, "next": why.node.rec.Node}
	if impliedEffect(p.stageSpec().steps) != playbook.EffectTrue {
		wait.Data["restarts"] = true
	}
	if why.group {
		wait.Data["group"] = g.key
	}
}

// seenFact is what is known of the node; one without a key is UNREACHABLE.
func (n *node) seenFact() *record.Node {
	if n.rec.GoneTS == nil && n.rec.Membership != record.MemberRemoved {
		return &n.fact
	}
	fact := n.fact
	if fact.Status != record.StatusUnreachable {
		fact.Status, fact.StatusReason = record.StatusUnreachable, ""
	}
	return &fact
}

// sparePatience is how long a batch waits until the cluster can spare it, and what follows then: as the guard of the stage says, if there is one.
func (p *Engine) sparePatience() (time.Duration, playbook.OnTimeout) {
	if guard := p.stageSpec().Guard; guard != nil {
		return guard.Timeout, guard.OnTimeout
	}
	return defaultPatience, playbook.TimeoutFail
}

// askKeepers asks the nodes that are down, while the run waits for them, what they are like: a key may be late, and those of other agents may not
// say it.
func (p *Engine) askKeepers() {
	key := FactKey{Purpose: ForStatus}
	var keepers []string
	if st := p.stage(); p.spec.Defaults >= 2 && st != nil && p.mayStart() && slices.ContainsFunc(st.Groups, func(g record.StageGroup) bool { return waitsForLimit(g.Waiting) }) {
		for _, n := range p.clusterState().down {
			keepers = append(keepers, n.rec.Node)
		}
	}
	if p.mayStart() {
		for n := range p.lost {
			if n.rec.LostTS != nil && !slices.Contains(keepers, n.rec.Node) {
				keepers = append(keepers, n.rec.Node)
			}
		}
	}
	slices.SortFunc(keepers, record.CompareIDs)
	if asked, ok := p.requests[key]; ok && !slices.Equal(asked.Nodes, keepers) {
		p.cancelRequest(key)
	}
	if p.spend(key); len(keepers) > 0 {
		p.request(key, guardEvery, false, keepers...)
	}
}

// overrideLimit has the run go on however many nodes are down, and whatever copies are missing: an operator has decided so.
func (p *Engine) overrideLimit(c Command) {
	p.run.OverrideLimit = true
	p.recordCommand(record.EventLimitOverridden, c, "", record.Document{})
	if p.stage() != nil {
		p.dropLimitWaits()
	}
	p.worthAnotherTry()
}

// expireLimit ends the run, or pauses it, where a group has waited for too long until the cluster can spare its next batch.
func (p *Engine) expireLimit() bool {
	for i := range p.stage().Groups {
		w := p.stage().Groups[i].Waiting
		if !waitsForLimit(w) || w.Until == nil || p.now.Before(*w.Until) {
			continue
		}
		patience, onTimeout := p.sparePatience()
		err := &record.Error{Code: record.CodeLimitTimeout, Data: record.Document{"stage": w.Stage, "timeout": patience.String(),
			"on_timeout": string(onTimeout), "why": asData(&record.Error{Code: w.Data["code"].(string), Data: w.Data})}}
		if onTimeout == playbook.TimeoutFail {
			p.failStage(err)
		} else {
			p.pauseFor(err)
		}
		return true
	}
	return false
}
