package policy

import (
	"time"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// batchSize is how many nodes a batch takes that comes after so many others of its group.
func (p *Engine) batchSize(before int) int {
	amounts := p.stageSpec().Batch
	amount := playbook.Amount{Count: 1}
	if len(amounts) > 0 {
		amount = amounts[min(before+1, len(amounts))-1]
	}
	return max(1, amount.Of(p.stageTotal()))
}

// batchesBefore is how many batches of the group came before the next one, in all passes that share the stage's budget.
func (p *Engine) batchesBefore(g *group) int {
	before := 0
	for _, st := range p.sharing(p.stageSpec().Name) {
		for i := range st.Groups {
			if st.Groups[i].Key == g.key {
				before += st.Groups[i].Batch - st.Groups[i].LadderFrom
			}
		}
	}
	return before
}

// batchesFor is how many batches so many nodes make.
func (p *Engine) batchesFor(g *group, nodes int) int {
	batches := 0
	for before := p.batchesBefore(g); nodes > 0; before++ {
		nodes -= p.batchSize(before)
		batches++
	}
	return batches
}

// batchesAhead is how many batches the pending nodes of the open stage make, if none fails.
func (p *Engine) batchesAhead() int {
	batches, wanted := 0, p.wanted()
	for _, g := range p.groups {
		p.dropTaken(g)
		batches += p.batchesFor(g, min(len(g.pending), wanted))
	}
	return min(batches, wanted)
}

// openBatch selects the nodes of a group's next batch and has them locked.
func (p *Engine) openBatch(g *group) bool {
	if may, decided := p.mayTake(g); !may {
		return decided
	}
	rec, key := p.groupRecord(g), p.selectionKey(g)
	v, gone := p.view(g, nil)
	ask, err := v.needs()
	if len(ask) == 0 && !p.sharesSelection() {
		p.cancelRequest(key)
	} else if len(ask) > 0 || p.limited() {
		seen := p.requestSelection(key, ask...)
		if seen == nil {
			return false
		}
		v, gone = p.view(g, seen)
	}
	var s Selection
	if err == nil {
		s, err = selectBatch(v)
	}
	if err != nil {
		p.cancelRequest(key)
		p.failStage(&record.Error{Code: record.CodeExpression, Data: about{what: "order_by"}.data(p.stageSpec().Name, err)})
		return true
	}
	p.updateTurnWaits(v.queue, s.waiting)
	switch {
	case len(s.failed) > 0:
		p.cancelRequest(key)
		p.replaceWait(&rec.Waiting, nil)
		for _, f := range s.failed {
			f.err.Data["stage"], f.err.Data["waited"] = p.stageSpec().Name, p.patience(f.node).String()
			p.endNode(f.node, record.NodeFailed, f.err)
		}
		return true
	case len(s.chosen) > 0:
		return p.takeBatch(g, s.chosen, v.seen)
	case len(s.waiting) > 0:
		p.replaceWait(&rec.Waiting, nil)
		p.requestSelection(key, names(s.waiting)...)
		if !p.sharesSelection() {
			p.spend(key)
		}
	case gone != nil:
		p.replaceWait(&rec.Waiting, &record.Wait{For: record.WaitNode, Since: *gone.rec.GoneTS, Until: later(*gone.rec.GoneTS, p.Grace()),
			Stage: p.stageSpec().Name, Node: gone.rec.Node, Data: record.Document{"code": record.CauseKeyGone}})
	default: // those whose turn it is came after the others were asked
		p.cancelRequest(key)
		return true
	}
	return false
}

// mayTake reports whether a group may select its next batch now. Where it may not, decided is whether something was decided instead.
func (p *Engine) mayTake(g *group) (may, decided bool) {
	if g.locking || p.anyHeld(g.blocked) || g.refused == p.tries {
		return false, false
	}
	g.blocked = nil
	if p.stageSpec().Health != nil {
		if !p.looksFresh() {
			return false, false
		}
		if ok, decided := p.lasts(); !ok {
			p.cancelRequest(p.selectionKey(g))
			p.forgetTurns([]*group{g})
			return false, decided
		}
	}
	if p.fillsLimit() {
		p.dropLimitWait(g)
		return false, false
	}
	return p.guardHolds(g)
}

// takeBatch has as many of the chosen nodes locked as the cluster can spare, or waits until it can spare the first.
func (p *Engine) takeBatch(g *group, chosen []*node, seen *facts) bool {
	own, key := p.ownLocks(), p.selectionKey(g)
	fit, why := p.admitted(g, chosen, own)
	if fit > 0 {
		return p.lockBatch(g, chosen[:fit], seen)
	}
	if p.awaitSpare(g, why, own); seen == nil {
		g.refused = p.tries
	} else if p.overLimit = p.requests[key].ID; !p.sharesSelection() {
		p.spend(key)
	}
	return false
}

func names(waits []turnWait) []string {
	names := make([]string, len(waits))
	for i, w := range waits {
		names[i] = w.node.rec.Node
	}
	return names
}

// updateTurnWaits records what keeps nodes whose turn it is, each from when it was first seen.
func (p *Engine) updateTurnWaits(queue []candidate, waiting []turnWait) {
	kept := make(map[*node]turnWait, len(waiting))
	for _, w := range waiting {
		kept[w.node] = w
	}
	for _, c := range queue {
		e := p.entryOf(c.node)
		w, waits := kept[c.node]
		switch {
		case !waits && e != nil && e.Waiting != nil && c.expired == "":
			p.setWait(c.node, e, nil)
		case !waits || e != nil && e.Waiting != nil && e.Waiting.For == w.reason:
		default:
			e = p.entry(c.node)
			p.setWait(c.node, e, &record.Wait{For: w.reason, Since: p.now, Until: later(p.now, p.turnPatience(w)), Stage: e.Name,
				Node: c.rec.Node, Data: w.data(e.Name)})
			p.touch(c.node)
		}
	}
}

// patience is how long a fact of a node is waited for, or, where it does not answer, the node.
func (p *Engine) patience(n *node) time.Duration {
	if n.answers() {
		return factsPatience
	}
	return p.Grace()
}

// turnPatience is how long a node is waited for at its turn.
func (p *Engine) turnPatience(w turnWait) time.Duration {
	switch w.reason {
	case record.WaitAgent:
		return p.Grace()
	case record.WaitFacts:
		return p.patience(w.node)
	}
	return factsPatience
}

func (w turnWait) data(stage string) record.Document {
	data := record.Document{"stage": stage}
	for key, value := range w.err.Data {
		data[key] = value
	}
	return data
}

// view is what the next batch of a group may take, on what was seen; without seen, only what needs no facts. Nodes whose key is
// gone are not in it: their grace decides about them first. It returns the one that is gone longest. The view holds until the next one.
func (p *Engine) view(g *group, seen *facts) (v view, gone *node) {
	spec := p.stageSpec()
	v = view{size: min(p.batchSize(p.batchesBefore(g)), p.wanted()), orderBy: spec.OrderBy, notAfter: g.notAfter, asksHealth: p.remembersHealth(), seen: seen, rank: p.rank(seen),
		value: func(c candidate) (any, error) { return p.orderValue(c.node, seen) }}
	if p.protects() {
		v.downFirst = true
		v.spares = func() func(*node) bool {
			a := p.admission(g, p.ownLocks())
			return func(n *node) bool { return a.admit(n) == nil }
		}
	}
	pending := g.pending
	if p.pass.kind == record.PassRollback {
		pending = p.newestBatch(pending)
		v.size = max(1, len(pending))
	}
	v.queue = p.candidates[:0]
	for _, n := range pending {
		if n.rec.GoneTS != nil {
			if gone == nil || n.rec.GoneTS.Before(*gone.rec.GoneTS) {
				gone = n
			}
			continue
		}
		c := candidate{node: n}
		if holder, locked := p.holders[n.rec.Node]; locked && holder.Unsettled {
			of := holder // else each candidate takes memory
			c.locked = &of
		}
		if e := p.entryOf(n); e != nil && e.Waiting != nil && !p.now.Before(*e.Waiting.Until) {
			c.expired = e.Waiting.For
		}
		v.queue = append(v.queue, c)
	}
	p.candidates = v.queue
	return v, gone
}

// remembersHealth reports whether the stage's gate needs to know how nodes were before.
func (p *Engine) remembersHealth() bool {
	health := p.stageSpec().Health
	return health != nil && health.Check == nil
}

// startBatch opens a batch of nodes that are locked.
func (p *Engine) startBatch(g *group, names []string) {
	st, rec := p.stage(), p.groupRecord(g)
	p.cancelRequest(p.selectionKey(g))
	if wanted := p.wanted(); len(names) > wanted { // some may be done meanwhile
		p.giveBack(names[wanted:])
		if names = names[:wanted]; wanted == 0 {
			return
		}
	}
	rec.State, rec.Size, rec.Waiting = record.GroupOpen, len(names), nil
	rec.Batch++
	st.Batch++
	st.Batches = max(st.Batches, st.Batch)
	g.chosen = names
	p.pending.run = true
	data := p.batchData(g)
	shown := make([]any, min(len(names), 100))
	for i := range shown {
		shown[i] = names[i]
	}
	data["size"], data["nodes"] = int64(len(names)), shown
	p.event(record.EventBatchStarted, "", p.stageSpec().Name, "", data)
}

// finishBatch tells how the open batch of a group ended. Every batch that was opened has this event, whatever becomes of its run.
func (p *Engine) finishBatch(stage string, rec *record.StageGroup, state record.StageState) {
	data := p.groupData(rec)
	data["state"] = string(state)
	p.event(record.EventBatchFinished, "", stage, "", data)
}

// finishBatches ends the open batches of a stage that ends before they do: its run has failed, or was cancelled.
func (p *Engine) finishBatches(st *record.RunStage, state record.StageState) {
	for i := range st.Groups {
		if rec := &st.Groups[i]; rec.State != record.GroupIdle {
			p.finishBatch(st.Name, rec, state)
		}
	}
}

// batchState is how a batch ends whose nodes have all ended their part.
func (p *Engine) batchState(g *group) record.StageState {
	for _, n := range g.entered {
		if e := p.entryOf(n); e != nil && e.Batch == p.groupRecord(g).Batch && (e.State == record.NodeStageFailed || e.State == record.NodeStageUnknown) {
			return record.StageFailed
		}
	}
	return record.StageDone
}

// inOpenBatch reports whether an entry is of the open batch of its group, also where the node has ended its part in it.
func inOpenBatch(rec *record.StageGroup, e *record.NodeStage) bool {
	return e.State.InBatch() || rec.State != record.GroupIdle && e.Batch == rec.Batch && e.State != record.NodeStagePending
}

// groupData names the last batch of a group.
func (p *Engine) groupData(rec *record.StageGroup) record.Document {
	data := record.Document{"batch": int64(rec.Batch)}
	if rec.Key != "" {
		data["group"] = rec.Key
	}
	return p.passData(data)
}

// enterBatch lets chosen nodes into the open batch, as many as one commit should hold.
func (p *Engine) enterBatch(g *group) bool {
	entered := false
	for len(g.chosen) > 0 {
		if p.entered >= maxEntries || !p.room() {
			p.more = true
			break
		}
		n := p.nodes[g.chosen[0]]
		g.chosen = g.chosen[1:]
		if p.pendingIn(n) != g || p.missing() <= 0 {
			p.unlock(n)
			continue
		}
		p.enter(g, n)
		entered = true
	}
	return entered
}

func (p *Engine) enter(g *group, n *node) {
	e := p.entry(n)
	e.Batch = p.groupRecord(g).Batch
	if p.remembersHealth() && e.WasHealthy == nil {
		was := n.fact.Status == record.StatusHealthy
		if before := n.forwardEntry(e.Name); p.pass.kind == record.PassRollback && before != nil && before.WasHealthy != nil {
			was = *before.WasHealthy // what is rolled back may be why it is not
		}
		e.WasHealthy = &was
	}
	p.noteStart(n, e)
	n.rec.Absent = false // it may have no key, but its agent answers
	p.setEntry(n, e, record.NodeStageReady, nil)
	p.setNode(n, record.NodeRunning, nil)
	n.entered = true
	p.checkLasting(n) // whatever became of it, this stage has taken it
	p.entered++
	p.touch(n)
}
