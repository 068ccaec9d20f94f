package choose

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// selection finds the nodes of a group's next batch.
type selection struct {
	view      *View
	group     *ledger.Group
	size      int
	queue     []candidate  // sorted by ID; valid until the next selection
	gone      *ledger.Node // the pending node whose etcd key has been gone longest
	firstHold *record.Hold // the first hold on a pending node
	notAfter  *any         // an upper bound on order_by; see TurnVerdict.NotAfter
	byFacts   bool         // true if order_by reads facts, in which case all candidates are polled
	seen      *Facts
	rank      func(*ledger.Node) int // breaks ties in order_by; if nil, ties are broken by node ID
}

// candidate is a pending node that has a live etcd key and no hold. Other pending nodes wait for their grace period or their hold to end.
type candidate struct {
	node    *ledger.Node
	expired record.WaitReason // the reason of the node's wait if that wait has timed out, or ""
	order   any               // the node's order_by value, set by sort()
}

// blockedNode is a candidate that is next in line, but cannot enter the batch yet.
type blockedNode struct {
	candidate
	reason record.WaitReason
	err    *record.Error // the node fails with this error if the wait times out
}

func newSelection(v *View, g *ledger.Group, pending []*ledger.Node, try Try) selection {
	s := selection{view: v, group: g, notAfter: try.NotAfter, byFacts: ReadsFacts(v.StageSpec().OrderBy), queue: v.candidates[:0], rank: rank(v, nil)}
	if v.Pass.Kind == record.PassRollback {
		pending = newestBatch(v.Records, downNodesFirst(v, pending))
		s.size = len(pending)
	} else {
		s.size = min(batchSize(v.Records, batchesBefore(v.Records, g)), try.Wanted)
	}
	for _, n := range pending {
		if hold := v.HoldOn(n); hold != nil {
			s.firstHold = cmp.Or(s.firstHold, hold)
			continue
		}
		if n.GoneTS != nil && !NeedsNoAgent(v.Records, n) {
			if s.gone == nil || n.GoneTS.Before(*s.gone.GoneTS) {
				s.gone = n
			}
			continue
		}
		c := candidate{node: n}
		if entry := v.Entry(n); entry != nil && entry.Waiting != nil && v.Due(entry.Waiting.Until) {
			c.expired = entry.Waiting.For
		}
		s.queue = append(s.queue, c)
	}
	v.candidates = s.queue
	return s
}

// NeedsNoAgent reports whether the run works on a node even if its agent is silent.
func NeedsNoAgent(r *ledger.Records, n *ledger.Node) bool {
	return TraitsOf(r).AgentOptionalOn == n.ID()
}

// nonCandidateWait returns the group's wait for a pending node that is held or gone, or nil if there is no such node.
func (s *selection) nonCandidateWait() *record.Wait {
	v := s.view
	switch hold := s.firstHold; {
	case hold != nil:
		return HeldWait(v.Records, s.group, []string{hold.Node}, map[string]reservation.Holder{hold.Node: {RunID: hold.RunID}})
	case s.gone != nil:
		return &record.Wait{For: record.WaitNode, Since: *s.gone.GoneTS, Until: new(s.gone.GoneTS.Add(v.Grace)), Stage: v.StageSpec().Name,
			Node: s.gone.ID(), Data: record.WaitData(nil, record.KeyCause.Is(record.CauseKeyGone))}
	}
	return nil
}

func (s *selection) observe(seen *Facts) { s.seen, s.rank = seen, rank(s.view, seen) }

// rank returns a function that breaks ties of order_by, or nil. Nodes that are down come first, because working on them costs no
// availability. Among them, a primary comes before its replicas. A node that still serves is not down. The others are
// sorted by Upkeep.GoesLate and then by Upkeep.Order, and JOINING nodes come last.
//
// If the default limit does not apply, nodes are reordered only if unhealthy nodes use up max_unavailable, because the run would otherwise
// wait forever. Unhealthy nodes then come first, except primaries that still serve.
func rank(v *View, seen *Facts) func(*ledger.Node) int {
	if defaultLimitApplies(v.Records) {
		return func(n *ledger.Node) int {
			const late = record.MaxOrder + 1
			switch down := n.Fact.Status == record.StatusUnavailable || n.Fact.Hangs; {
			case n.Fact.Status == record.StatusJoining:
				return 2 * late
			case down && len(LedShards(&n.Fact)) > 0:
				return -2
			case down:
				return -1
			case n.Fact.Upkeep == nil:
				return 0
			case n.Fact.Upkeep.GoesLate:
				return late + n.Fact.Upkeep.Order
			}
			return n.Fact.Upkeep.Order
		}
	}
	if limit := explicitLimit(v, seen); limit == nil || seen.countDown() < limit.Most {
		return nil
	}
	return func(n *ledger.Node) int {
		if fact := seen.Node(n.ID()); fact != nil && fact.Status != record.StatusHealthy && fact.Status != record.StatusUnreachable && (!serves(n) || len(LedShards(&n.Fact)) == 0) {
			return -1
		}
		return 0
	}
}

func (f *Facts) countDown() int {
	if f.down == nil {
		f.down = new(0)
		for _, fact := range f.Nodes {
			if fact.Status != record.StatusHealthy {
				*f.down++
			}
		}
	}
	return *f.down
}

// mustAsk reports whether a node's agent has to answer before a batch takes the node.
func (s *selection) mustAsk(n *ledger.Node) bool {
	return s.byFacts || defaultCheck(s.view.Records) || n.Absent || n.WaitsAtTurn()
}

// needs returns the nodes to ask before the batch can be selected.
func (s *selection) needs() ([]string, error) {
	turn := s.queue
	if !s.byFacts {
		ordered, undecided, err := s.sort(s.queue)
		if err != nil {
			return nil, err
		}
		turn = slices.Clip(s.take(ordered))
		for _, b := range undecided[:min(s.size-len(turn), len(undecided))] {
			turn = append(turn, b.candidate)
		}
	}
	ask := make([]string, 0, len(turn))
	for _, c := range turn {
		if s.mustAsk(c.node) {
			ask = append(ask, c.node.ID())
		}
	}
	return ask, nil
}

// nodes returns the nodes that the batch takes, and the nodes that are next in line but blocked. A node without an order_by value goes last.
func (s *selection) nodes() (chosen []*ledger.Node, blocked []blockedNode, err error) {
	queue := s.queue
	var unreachable []blockedNode
	if s.byFacts {
		queue, unreachable = s.reachable(queue)
	}
	ordered, undecided, err := s.sort(queue)
	if err != nil {
		return nil, nil, err
	}
	if len(ordered) == 0 {
		return nil, append(unreachable, undecided...), nil
	}
	ready, blocked := s.reachable(s.take(ordered))
	for _, c := range ready {
		if holder := s.view.Holders[c.node.ID()]; holder.Unsettled || c.node.Unsettled() {
			blocked = append(blocked, blockedNode{c, record.WaitUnsettled, &record.Error{Code: record.CodeUnsettled, Data: record.WaitData(record.Document{"node": c.node.ID()},
				record.KeyRun.Is(cmp.Or(holder.RunID, s.view.Run.ID)))}})
		} else {
			chosen = append(chosen, c.node)
		}
	}
	return chosen, blocked, nil
}

// reachable splits candidates by whether their agents answered. It drops candidates that still have to be polled, which get a later turn.
func (s *selection) reachable(turn []candidate) (ready []candidate, unreachable []blockedNode) {
	ready = make([]candidate, 0, len(turn))
	for _, c := range turn {
		switch fact := s.seen.Node(c.node.ID()); {
		case fact != nil && fact.Status == record.StatusUnreachable && !NeedsNoAgent(s.view.Records, c.node):
			data := WithStatus(record.Document{"agent_url": c.node.Fact.AgentURL}, fact)
			unreachable = append(unreachable, blockedNode{c, record.WaitAgent, &record.Error{Code: record.CodeUnreachable, Data: data}})
		case fact != nil || !s.mustAsk(c.node):
			ready = append(ready, c)
		}
	}
	return ready, unreachable
}

// sort returns the candidates in the order of their turns. Two kinds of nodes go first regardless of order_by: those that an earlier try
// of the run has left out of service, and one that stays unhealthy until it is restarted. Otherwise all other nodes would wait for a
// recovery that cannot happen.
func (s *selection) sort(queue []candidate) (ordered []candidate, undecided []blockedNode, err error) {
	for _, c := range queue {
		if LeftOutOfService(s.view.Records, c.node) {
			ordered = append(ordered, c)
		}
	}
	if ordered != nil {
		return s.ranked(ordered), nil, nil
	}
	at := slices.IndexFunc(queue, func(c candidate) bool { return canRepairByRestart(s.view, s.group, c.node) })
	if at >= 0 {
		return []candidate{queue[at]}, nil, nil // the node gets a batch of its own
	}
	return s.sortByOrder(queue)
}

// sortByOrder sorts candidates by order_by, rank and ID. A candidate that lacks a fact for order_by is returned as undecided.
// If the fact is missing because the node is down, the node goes first instead.
func (s *selection) sortByOrder(queue []candidate) (ordered []candidate, undecided []blockedNode, err error) {
	if s.view.StageSpec().OrderBy == nil {
		return s.ranked(queue), nil, nil
	}
	ordered = make([]candidate, 0, len(queue))
	var down []candidate
	for _, c := range queue {
		switch value, err := s.view.orderValue(c.node, s.seen); {
		case err == nil:
			c.order = value
			ordered = append(ordered, c)
		case !errors.Is(err, playbook.ErrAbsent):
			return nil, nil, fmt.Errorf("node %s: %w", c.node.ID(), err)
		case defaultLimitApplies(s.view.Records) && (s.rank(c.node) < 0 || unhealthyWithoutRole(c.node)):
			down = append(down, c)
		default:
			undecided = append(undecided, blockedNode{c, record.WaitFacts, undecidable("order_by", c.node, err)})
		}
	}
	var values comparer
	ordered = s.ranked(ordered)
	slices.SortStableFunc(ordered, func(a, b candidate) int { return values.compare(a.order, b.order) })
	if s.notAfter != nil && values.err == nil {
		if at := slices.IndexFunc(ordered, func(c candidate) bool { return values.compare(c.order, *s.notAfter) > 0 || values.err != nil }); at >= 0 {
			ordered = ordered[:at]
		}
	}
	return slices.Insert(ordered, 0, s.ranked(down)...), undecided, values.err
}

// unhealthyWithoutRole reports whether a node is unhealthy, reports no role, and was not a primary. Waiting for its role would be pointless.
func unhealthyWithoutRole(n *ledger.Node) bool {
	return (n.Fact.Status == record.StatusUnhealthy || n.Fact.Status == record.StatusLeaving) && n.Fact.Role == "" && len(LedShards(&n.Fact)) == 0
}

func (s *selection) ranked(candidates []candidate) []candidate {
	if s.rank != nil && slices.ContainsFunc(candidates, func(c candidate) bool { return s.rank(c.node) != 0 }) {
		candidates = slices.Clone(candidates)
		slices.SortStableFunc(candidates, func(a, b candidate) int { return cmp.Compare(s.rank(a.node), s.rank(b.node)) })
	}
	return candidates
}

// take returns the first candidates that the cluster can spare together. If the cluster can spare none, take() returns the first
// candidate, and the batch waits for that node.
func (s *selection) take(ordered []candidate) []candidate {
	if !admissionApplies(s.view) && !s.view.StageSpec().Spread || len(ordered) == 0 {
		return ordered[:min(s.size, len(ordered))]
	}
	a := newAdmission(s.view, s.group, s.view.ownLocks())
	taken, inBatch := make([]candidate, 0, min(s.size, len(ordered))), shardsOut{}
	var skipped *candidate // the first candidate that was not admitted
	for i, c := range ordered {
		overtakes := skipped != nil && (!sameOrder(c.order, skipped.order) || s.rank != nil && s.rank(c.node) > 0)
		// An order_by such as node.role == "PRIMARY" puts some nodes last. These nodes never share a batch with the others.
		mixes := len(taken) > 0 && c.order == true && taken[len(taken)-1].order != true
		if len(taken) == s.size || overtakes || mixes {
			break
		}
		if skipped != nil && serves(c.node) && !c.node.Healthy() && !c.node.Fact.NeverHealthy {
			continue // the node is not down, so it must not overtake the skipped node
		}
		if len(inBatch.otherCopies(s.view, c.node)) == 0 && a.admit(c.node) == nil { // no override lifts the check of otherCopies
			taken = append(taken, c)
			inBatch.add(s.view, c.node)
		} else if skipped == nil {
			skipped = &ordered[i]
		}
	}
	if len(taken) == 0 {
		return ordered[:1]
	}
	return taken
}

func sameOrder(a, b any) bool {
	if a == nil || b == nil {
		return a == nil && b == nil
	}
	by, err := playbook.Compare(a, b)
	return err == nil && by == 0
}

// turnWaits returns a new wait for each newly blocked node, and a nil wait for each node that is no longer blocked.
func (s *selection) turnWaits(blocked []blockedNode) []NodeWait {
	byNode := make(map[*ledger.Node]*blockedNode, len(blocked))
	for i := range blocked {
		byNode[blocked[i].node] = &blocked[i]
	}
	var waits []NodeWait
	for _, c := range s.queue {
		var old *record.Wait
		if entry := s.view.Entry(c.node); entry != nil {
			old = entry.Waiting
		}
		switch b := byNode[c.node]; {
		case b == nil && old != nil && c.expired == "":
			waits = append(waits, NodeWait{Node: c.node})
		case b != nil && (old == nil || old.For != b.reason):
			waits = append(waits, NodeWait{c.node, b.wait(s.view)})
		}
	}
	return waits
}

func (b *blockedNode) wait(v *View) *record.Wait {
	timeout := FactsTimeout
	switch b.reason {
	case record.WaitAgent:
		timeout = v.Grace
	case record.WaitFacts:
		timeout = v.factTimeout(b.node)
	}
	data := record.Document{"stage": v.StageSpec().Name}
	maps.Copy(data, b.err.Data)
	return v.NewWait(b.reason, timeout, b.node.ID(), data)
}
