package policy

import (
	"cmp"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// batchID names a batch of a stage that was carried out.
type batchID struct {
	pass   record.PassKind
	number int
	group  string
	batch  int
	node   string // where it is not known which batch it was
}

// forwardEntry is the last entry by which the stage acted on the node or, where it never did, by which a batch took it; nil when there is none.
func (n *node) forwardEntry(stage string) *record.NodeStage {
	var taken *record.NodeStage
	for i := len(n.rec.Stages) - 1; i >= 0; i-- {
		e := &n.rec.Stages[i]
		switch {
		case e.Name != stage || e.Pass == record.PassRollback:
		case n.lastActionOf(e) != nil:
			return e
		case taken == nil && e.Batch > 0:
			taken = e
		}
	}
	return taken
}

// forwardBatch is the batch of the stage that the node was in.
func (n *node) forwardBatch(stage string) batchID {
	e := n.forwardEntry(stage)
	switch {
	case e == nil:
		return batchID{node: n.rec.Node}
	case e.Batch == 0:
		return batchID{pass: e.Pass, number: e.PassNumber, group: e.Group, node: n.rec.Node}
	}
	return batchID{pass: e.Pass, number: e.PassNumber, group: e.Group, batch: e.Batch}
}

// newestBatch are those of the nodes, in their order, that were in the batch of the stage which began last.
func (p *Engine) newestBatch(nodes []*node) []*node {
	stage := p.stageSpec().Name
	began := p.batchesBegan(stage)
	var newest batchID
	for i, n := range nodes {
		if id := n.forwardBatch(stage); i == 0 || p.compareBatches(stage, id, newest, began) > 0 {
			newest = id
		}
	}
	return slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return n.forwardBatch(stage) != newest })
}

// batchesBegan is when the batches of a stage began, by all their nodes, also those that have been rolled back. No batch of a group began before
// one with a smaller number, although it may have taken a node that an earlier one had.
func (p *Engine) batchesBegan(stage string) map[batchID]time.Time {
	began := map[batchID]time.Time{}
	for _, name := range p.names {
		n := p.nodes[name]
		e := n.forwardEntry(stage)
		if e == nil {
			continue
		}
		at := slices.IndexFunc(n.rec.Actions, func(a record.Action) bool { return of(&a, e) })
		if at < 0 {
			continue
		}
		id, first := n.forwardBatch(stage), n.rec.Actions[at].StartTS
		if known, ok := began[id]; !ok || first.Before(known) {
			began[id] = first
		}
	}
	ids := make([]batchID, 0, len(began))
	for id := range began {
		ids = append(ids, id)
	}
	slices.SortFunc(ids, func(a, b batchID) int { return cmp.Compare(a.batch, b.batch) })
	latest := map[batchID]time.Time{}
	for _, id := range ids {
		group := batchID{pass: id.pass, number: id.number, group: id.group}
		if id.batch > 0 && began[id].Before(latest[group]) {
			began[id] = latest[group]
		}
		if id.batch > 0 {
			latest[group] = began[id]
		}
	}
	return began
}

// compareBatches is above 0 where batch a of the stage began after batch b. Of those that began together, the one of the later pass did, or the one
// with the larger number.
func (p *Engine) compareBatches(stage string, a, b batchID, began map[batchID]time.Time) int {
	return cmp.Or(
		began[a].Compare(began[b]), cmp.Compare(p.recordAt(stage, a.pass, a.number), p.recordAt(stage, b.pass, b.number)),
		cmp.Compare(a.number, b.number), cmp.Compare(a.batch, b.batch), record.CompareIDs(a.group, b.group), record.CompareIDs(a.node, b.node))
}
