package policy_test

import (
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/record"
)

// selectionKey identifies the stage and group that requested facts to select a batch.
type selectionKey struct{ stage, group string }

// noteOrder saves the facts that were reported for the next batch.
func (w *world) noteOrder(in policy.Facts) {
	if asked, ok := w.asked[in.Key]; in.Key.Purpose != policy.ForSelection || !ok || asked.ID != in.ID {
		return
	}
	if w.selections == nil {
		w.selections = map[selectionKey][]record.Node{}
	}
	w.selections[selectionKey{in.Key.Stage, in.Key.Group}] = in.Nodes
}

// checkOrder checks that a batch takes nodes in order, according to their reported facts. Primaries go last if order_by says so, and
// ties go to the smaller name.
func (w *world) checkOrder(e record.Event, before map[string]record.RunNode) {
	w.t.Helper()
	if e.Type != record.EventBatchStarted || w.afterOutcome(e) {
		return
	}
	spec, group := w.stageSpec(e.Stage), ""
	if spec.Groups != nil {
		group, _ = e.Data["group"].(string)
	}
	seen := w.selections[selectionKey{e.Stage, group}]
	if shared := w.selections[selectionKey{e.Stage, ""}]; seen == nil {
		seen = shared
	}
	byRole := spec.OrderBy != nil && strings.Contains(spec.OrderBy.String(), "PRIMARY")
	if spec.OrderBy != nil && !byRole {
		return
	}
	facts := map[string]record.Node{}
	for _, n := range seen {
		facts[n.NodeID] = n
	}
	taken := map[string]bool{}
	for _, name := range e.Data["nodes"].([]any) {
		taken[name.(string)] = true
	}
	for name, fact := range facts {
		if taken[name] || fact.Status == record.StatusUnreachable || byRole && fact.Role == "" || !w.couldEnter(before[name], e) || !w.couldEnter(w.nodes[name], e) {
			continue
		}
		sameGroup := spec.Groups == nil || w.known[name].Attributes["zone"] == group
		for other := range taken {
			later := byRole && facts[other].Role == "PRIMARY" && fact.Role != "PRIMARY"
			equal := !byRole || !strings.Contains(spec.OrderBy.String(), "zone") && (facts[other].Role == "PRIMARY") == (fact.Role == "PRIMARY")
			oneByOne := spec.Groups == nil || spec.Groups.AtOnce.Count == 1
			// Under a limit, a node that is already out may overtake nodes of equal order, because the cluster cannot spare them yet.
			// Any node may overtake a node that has to stay for one of its shards.
			overtakes := spec.MaxUnavailable != nil || facts[other].Status == record.StatusUnreachable || hasLastCopy(fact, seen, taken)
			if later && (sameGroup || oneByOne) || equal && sameGroup && !overtakes && record.CompareIDs(name, other) < 0 {
				w.t.Fatalf("batch %v of stage %s takes %s (%s) before %s (%s)\n%s", e.Data["batch"], e.Stage, other, facts[other].Role, name, fact.Role, w.story())
			}
		}
	}
}

// hasLastCopy reports whether a node has the only healthy copy of a shard outside the batch, and the batch has taken another copy.
func hasLastCopy(node record.Node, all []record.Node, taken map[string]bool) bool {
	return slices.ContainsFunc(node.Shards, func(shard record.Shard) bool {
		inBatch := false
		for _, other := range all {
			switch {
			case other.NodeID == node.NodeID || !slices.ContainsFunc(other.Shards, func(s record.Shard) bool { return s.ID == shard.ID }):
			case taken[other.NodeID]:
				inBatch = true
			case other.Status == record.StatusHealthy:
				return false
			}
		}
		return inBatch
	})
}

// couldEnter reports whether a node is pending in the stage and not blocked.
func (w *world) couldEnter(n record.RunNode, e record.Event) bool {
	if _, held := w.others[n.Node]; held || n.GoneTS != nil || n.Unsettled() || n.Membership == record.MemberRemoved ||
		n.State != record.NodePending && n.State != record.NodeWaiting || w.run.Pass == record.PassNewcomers != n.Newcomer && w.run.Pass != record.PassRetry {
		return false
	}
	for _, entry := range n.Stages {
		if entry.Name == e.Stage && entry.Pass == w.run.Pass && entry.PassNumber == w.run.PassNumber {
			return entry.State == record.NodeStagePending && entry.Waiting == nil
		}
	}
	spec := w.stageSpec(e.Stage)
	return spec.Targets == nil && spec.Groups == nil && w.run.Pass != record.PassRetry
}

// checkWaits checks that a run reports a wait reason if it has no actions and no requests for facts.
func (w *world) checkWaits(moves bool) {
	w.t.Helper()
	if !moves && len(w.orders) == 0 && !w.more && !w.run.State.Final() && w.run.State != record.RunPending && w.run.Waiting == nil {
		w.t.Fatalf("the run is %s, does nothing, and does not say what it waits for; asked %v\n%s", w.run.State, w.asked, w.story())
	}
}
