package choose

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// AtOnce returns how many groups of the open stage may have a batch at the same time.
func AtOnce(r *ledger.Records) int {
	if groups := r.StageSpec().Groups; groups != nil {
		return max(1, groups.AtOnce.Of(len(r.Stage().Groups)))
	}
	return 1
}

// AsksAll reports whether each batch needs facts of all nodes, because the stage or the cluster has a guard or a max_unavailable.
func AsksAll(v *View) bool { return Guarded(v) || limited(v) }

// SharesFacts reports whether all groups of the open stage share one request for facts to select their batches.
func SharesFacts(v *View) bool {
	return AsksAll(v) || len(v.Stage().Groups) > 1 && ReadsFacts(v.StageSpec().OrderBy)
}

// ReusesFacts reports whether a batch may be selected on a recent poll of all nodes. Otherwise a guard would make a large cluster answer
// once for each of its groups. A max_unavailable needs facts that are newer than the last unlock of any run.
func ReusesFacts(v *View) bool {
	return len(v.Nodes) > fewNodes && len(v.Groups) > 1 && Guarded(v) && !limited(v)
}

// GuardDue reports whether the guard has to be evaluated again after some batches have been chosen on the same facts. An evaluation
// reads all nodes, so a large cluster fills its at_once slots with a bounded number of evaluations.
func GuardDue(v *View, chosen int) bool {
	const evaluations = 8
	return Guarded(v) && (!ReusesFacts(v) || chosen%max(1, AtOnce(v.Records)/evaluations) == 0)
}

// TurnVerdict gives the order in which idle groups get the free at_once slots.
type TurnVerdict struct {
	Outcome Outcome
	Need    *Need         // the facts that the decision needs, or nil if it needs none
	Err     *record.Error // set if Outcome is Fail
	Groups  []*ledger.Group
	// NotAfter is an upper bound on order_by for the first group's nodes. Above this value, the second group goes next. Nil means no bound.
	NotAfter *any
}

// Turn sorts idle groups by the order_by value of their first nodes. Ties go to a group that has already begun, then to the smaller
// key. A group with a node that is LeftOutOfService goes before all others. The argument seen contains the facts that an earlier call requested, or is nil.
func Turn(v *View, idle []*ledger.Group, seen *Facts) TurnVerdict {
	t := TurnVerdict{Groups: slices.Clone(idle)}
	if len(v.Groups) == 1 {
		return t
	}
	var first map[*ledger.Group]any
	var values comparer
	if v.StageSpec().OrderBy != nil {
		t.Need = turnNeed(v, idle)
		if t.Need == nil {
			seen = nil
		} else if seen == nil {
			return TurnVerdict{Outcome: Ask, Need: t.Need}
		}
		first, values.err = firstValues(v, idle, seen)
	}
	left := map[*ledger.Group]bool{}
	for _, g := range idle {
		left[g] = v.Run.Retries > 0 && slices.ContainsFunc(v.Pending(g), func(n *ledger.Node) bool { return LeftOutOfService(v.Records, n) })
	}
	slices.SortStableFunc(t.Groups, func(a, b *ledger.Group) int {
		valueA, knownA := first[a]
		valueB, knownB := first[b]
		by := trueFirst(knownA, knownB)
		if knownA && knownB {
			by = values.compare(valueA, valueB)
		}
		return cmp.Or(trueFirst(left[a], left[b]), by, trueFirst(v.GroupRecord(a).Batch > 0, v.GroupRecord(b).Batch > 0))
	})
	if values.err != nil {
		return TurnVerdict{Outcome: Fail, Need: t.Need, Err: orderError(v, values.err)}
	}
	if len(t.Groups) > 1 && AtOnce(v.Records) == 1 {
		if value, known := first[t.Groups[1]]; known {
			t.NotAfter = &value
		}
	}
	return t
}

func turnNeed(v *View, groups []*ledger.Group) *Need {
	if !SharesFacts(v) {
		return nil
	}
	var present []string
	for _, g := range groups {
		for _, n := range v.Pending(g) {
			if n.GoneTS == nil {
				present = append(present, n.ID())
			}
		}
	}
	if len(present) == 0 {
		return nil
	}
	return &Need{Nodes: present}
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// firstValues returns the smallest order_by value of each group. It omits a group if no node of the group has a value.
func firstValues(v *View, groups []*ledger.Group, seen *Facts) (map[*ledger.Group]any, error) {
	first := map[*ledger.Group]any{}
	var values comparer
	for _, g := range groups {
		for _, n := range v.Pending(g) {
			if n.GoneTS != nil {
				continue
			}
			value, err := v.orderValue(n, seen)
			if errors.Is(err, playbook.ErrAbsent) {
				continue
			}
			if err != nil {
				return nil, fmt.Errorf("node %s: %w", n.ID(), err)
			}
			if least, known := first[g]; !known || values.compare(value, least) < 0 {
				first[g] = value
			}
			if values.err != nil {
				return nil, values.err
			}
		}
	}
	return first, nil
}

// comparer compares values of order_by, and keeps the last error.
type comparer struct{ err error }

func (c *comparer) compare(a, b any) int {
	by, err := playbook.Compare(a, b)
	if err != nil {
		c.err = err
	}
	return by
}

// orderMemo caches a node's order_by value for one set of facts.
type orderMemo struct {
	by          *playbook.Expr
	observation int // the value of Facts.number; a pointer to the Facts would keep them in memory
	value       any
	err         error
}

func (v *View) orderValue(n *ledger.Node, seen *Facts) (any, error) {
	by := v.StageSpec().OrderBy
	if seen == nil {
		return v.steps.Value(by, v.Vars(n, nil))
	}
	memo := v.order.At(n)
	if memo.by != by || memo.observation != seen.number {
		value, err := v.steps.Value(by, v.Vars(n, seen))
		*memo = orderMemo{by, seen.number, value, err}
	}
	return memo.value, memo.err
}

func orderError(v *View, err error) *record.Error {
	return Place{Key: "order_by", Stage: v.StageSpec().Name}.Failure(err)
}

// A rollback has no order_by. It reuses the batches of the original stage, newest first.

// batchID names a batch of the stage that is rolled back.
type batchID struct {
	pass   record.PassKind
	number int
	group  string
	batch  int
	node   string // set only if the node's original batch is unknown
}

func forwardBatch(n *ledger.Node, stage string) batchID {
	switch entry := n.ForwardEntry(stage); {
	case entry == nil:
		return batchID{node: n.ID()}
	case entry.Batch == 0:
		return batchID{pass: entry.Pass, number: entry.PassNumber, group: entry.Group, node: n.ID()}
	default:
		return batchID{pass: entry.Pass, number: entry.PassNumber, group: entry.Group, batch: entry.Batch}
	}
}

// RollbackBatches returns how many batches it takes to roll the current stage back on the nodes.
func RollbackBatches(r *ledger.Records, nodes []*ledger.Node) int {
	batches := map[batchID]bool{}
	for _, n := range nodes {
		batches[forwardBatch(n, r.StageSpec().Name)] = true
	}
	return len(batches)
}

// newestBatch returns the nodes whose original batch began last. Ties go to the later pass, then to the higher batch number.
func newestBatch(r *ledger.Records, nodes []*ledger.Node) []*ledger.Node {
	stage := r.StageSpec().Name
	began := batchesBegan(r, stage)
	newest := forwardBatch(slices.MaxFunc(nodes, func(x, y *ledger.Node) int {
		a, b := forwardBatch(x, stage), forwardBatch(y, stage)
		return cmp.Or(began[a].Compare(began[b]), cmp.Compare(r.RecordIndex(stage, a.pass, a.number), r.RecordIndex(stage, b.pass, b.number)),
			cmp.Compare(a.number, b.number), cmp.Compare(a.batch, b.batch), record.CompareIDs(a.group, b.group), record.CompareIDs(a.node, b.node))
	}), stage)
	return slices.DeleteFunc(slices.Clone(nodes), func(n *ledger.Node) bool { return forwardBatch(n, stage) != newest })
}

// batchesBegan returns the time at which each batch of a stage started its first action. A node that moved to a later batch brings
// its old actions along. So the times are adjusted: within a group, a batch is never older than a batch with a lower number.
func batchesBegan(r *ledger.Records, stage string) map[batchID]time.Time {
	began := map[batchID]time.Time{}
	for _, n := range r.Nodes {
		entry := n.ForwardEntry(stage)
		at := slices.IndexFunc(n.Actions, func(a record.Action) bool { return entry != nil && ledger.BelongsTo(&a, entry) })
		if at < 0 {
			continue
		}
		id, start := forwardBatch(n, stage), n.Actions[at].StartTS
		if earliest, known := began[id]; !known || start.Before(earliest) {
			began[id] = start
		}
	}
	latest := map[batchID]time.Time{}
	for _, id := range slices.SortedFunc(maps.Keys(began), func(a, b batchID) int { return cmp.Compare(a.batch, b.batch) }) {
		if id.batch == 0 {
			continue
		}
		group := batchID{pass: id.pass, number: id.number, group: id.group}
		if began[id].Before(latest[group]) {
			began[id] = latest[group]
		}
		latest[group] = began[id]
	}
	return began
}
