package policy

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// group is what follows from the records of a group of the open stage.
type group struct {
	key      string
	index    int      // in the stage's record
	pending  []*node  // that no batch has taken, by name; may hold some that are not pending any longer
	pendedAt int      // the changes of nodes after which it held none of those
	entered  []*node  // that have entered the open batch
	chosen   []string // nodes that are locked for the batch and have not entered it
	locking  bool     // the next batch waits for its nodes to be locked
	asked    int      // how many those are
	blocked  []string // the nodes that could not be locked for it
	refused  int      // the plan's tries when the cluster could not spare its next node
	working  int      // members of the open batch that have steps before them
	passed   int      // members that passed all steps and wait for the gate
	seen     *facts   // the last facts that the open gate has seen
	notAfter *any     // the next batch takes no node that is later by order_by; nil: any
	// unwell is why members of the batch are not healthy, where the gate has decided, for more nodes than one commit should hold; else nil.
	unwell map[*node]*unmet
}

func (g *group) count(state record.NodeStageState, by int) {
	switch {
	case state == record.NodeStagePassed || state == record.NodeStageChecking:
		g.passed += by
	case state.InBatch():
		g.working += by
	}
}

func (p *Engine) groupRecord(g *group) *record.StageGroup { return &p.stage().Groups[g.index] }

// progressGroup takes one decision about a group of the open stage.
func (p *Engine) progressGroup(g *group) bool {
	rec := p.groupRecord(g)
	if rec.State == record.GroupIdle {
		if w := rec.Waiting; w != nil && w.For == record.WaitPause {
			if p.now.Before(*w.Until) && p.anyPending() {
				return false
			}
			p.replaceWait(&rec.Waiting, nil)
		}
		if p.dropTaken(g); len(g.pending) == 0 || p.wanted() == 0 {
			return false
		}
		if !g.locking && !p.mayOpenBatch() {
			g.blocked = nil // awaitCalendar follows
			return false
		}
		return p.openBatch(g)
	}
	if p.enterBatch(g) {
		return true
	}
	if g.working > 0 || len(g.chosen) > 0 || p.more {
		return false
	}
	if g.passed > 0 {
		return p.gate(g)
	}
	p.closeBatch(g)
	return true
}

// closeBatch ends the open batch: all its nodes have ended their part.
func (p *Engine) closeBatch(g *group) {
	rec := p.groupRecord(g)
	p.finishBatch(p.stageSpec().Name, rec, p.batchState(g))
	acted := slices.ContainsFunc(g.entered, func(n *node) bool { e := p.entryOf(n); return e != nil && n.lastActionOf(e) != nil })
	rec.State, rec.Size, rec.Waiting, g.seen, g.unwell, g.entered = record.GroupIdle, 0, nil, nil, nil, nil
	p.pending.run = true
	if p.stageSpec().BatchPause > 0 && acted && p.anyPending() {
		until := p.now.Add(p.stageSpec().BatchPause)
		rec.Waiting = &record.Wait{For: record.WaitPause, Since: p.now, Until: &until, Stage: p.stageSpec().Name,
			Data: record.Document{"batch_pause": p.stageSpec().BatchPause.String()}}
	}
}

func (p *Engine) batchData(g *group) record.Document { return p.groupData(p.groupRecord(g)) }

// members are the nodes of the group's open batch that wait for its gate, by name.
func (p *Engine) members(g *group) []*node {
	members := make([]*node, 0, g.passed)
	for _, n := range g.entered {
		if e := n.batchEntry(); e != nil && (e.State == record.NodeStagePassed || e.State == record.NodeStageChecking) {
			members = append(members, n)
		}
	}
	slices.SortFunc(members, compareNodes)
	return slices.Compact(members)
}

func later(t time.Time, d time.Duration) *time.Time {
	t = t.Add(d)
	return &t
}

// addPending puts a node among those that no batch of the group has taken.
func (p *Engine) addPending(g *group, n *node) {
	if at, found := slices.BinarySearchFunc(g.pending, n, compareNodes); !found {
		g.pending = slices.Insert(g.pending, at, n)
	}
}

func compareNodes(a, b *node) int { return record.CompareIDs(a.rec.Node, b.rec.Node) }

// maxGroupKey bounds the value by which nodes are grouped, in bytes.
const maxGroupKey = 256

// groupOf is the key of the group of a node of the open stage; empty where the stage has no groups.
func (p *Engine) groupOf(n *node, seen *facts) (string, error) {
	groups := p.stageSpec().Groups
	if groups == nil {
		return "", nil
	}
	value, err := p.steps.Value(groups.By, p.vars(n, seen))
	if err != nil {
		return "", err
	}
	key := ""
	switch v := value.(type) {
	case string:
		key = v
	case int64:
		key = strconv.FormatInt(v, 10)
	case bool:
		key = strconv.FormatBool(v)
	default:
		return "", fmt.Errorf("expression %s returns neither a string nor an integer nor true or false", groups.By)
	}
	if len(key) > maxGroupKey {
		return "", fmt.Errorf("expression %s returns a text of more than %d bytes", groups.By, maxGroupKey)
	}
	return key, nil
}
