package announce

import (
	"slices"

	"github.com/replicante-io/playbooks/internal/condition"
	"github.com/replicante-io/playbooks/record"
)

// state has the parts of a finding whose change is worth a message.
type state struct {
	rank           record.Rank
	nodes, outages []string // both are sorted by record.CompareIDs
}

func stateOf(a *record.Announcement) state { return newState(&a.Finding, a.Outages) }

func newState(f *record.ClusterFinding, outages []string) state {
	if condition.ConcernsShard(f.Code) && f.Data != nil { // which nodes report it does not matter; without data, it stands for many shards
		return state{rank: f.Rank, outages: outages}
	}
	return state{f.Rank, f.Nodes, outages}
}

// exceeds reports whether one state has anything that is worse than in another.
func exceeds(one, other state) bool {
	lacks := func(all []string) func(string) bool {
		return func(id string) bool {
			_, has := slices.BinarySearchFunc(all, id, record.CompareIDs)
			return !has
		}
	}
	return one.rank.Compare(other.rank) < 0 || slices.ContainsFunc(one.nodes, lacks(other.nodes)) || slices.ContainsFunc(one.outages, lacks(other.outages))
}

// observed is what the facts now say about an announcement.
type observed struct {
	record.ClusterFinding
	state
	effects     []record.ClusterFinding // the findings that follow it in the condition
	unexplained bool
}

// observe collects the findings with an announcement's cause, and reports whether the problem may still exist. An announced node remains
// while another finding explains its problem, and while there is no evidence of the end.
func (t *tracker) observe(a *record.Announcement) (o observed, exists bool) {
	var nodes []string
	for i := range t.found {
		f := &t.found[i]
		unexplained := f.ExplainedBy == ""
		if !sameCause(&a.Finding, f) || !unexplained && !overlap(&a.Finding, f) {
			continue
		}
		if !exists || unexplained && !o.unexplained { // the worse comes first
			o.ClusterFinding, o.effects, o.unexplained, exists = *f, t.effectsOf(i), unexplained, true
		}
		o.outages = append(o.outages, t.outagesOf(i)...)
		for _, node := range f.Nodes {
			if unexplained || a.Finding.Concerns(node) {
				nodes = append(nodes, node)
			}
		}
	}
	unproven := slices.DeleteFunc(slices.Clone(a.Finding.Nodes), func(node string) bool { return !condition.MayLast(t.facts, t.next, &a.Finding, node) })
	if !exists {
		exists = len(unproven) > 0 || len(a.Finding.Nodes) == 0 && condition.MayLast(t.facts, t.next, &a.Finding, "")
		o.ClusterFinding = a.Finding
		o.Explains = slices.DeleteFunc(slices.Clone(o.Explains), func(code record.FindingCode) bool { return code == record.FindingWritesDown })
	}
	o.Nodes, o.LaterMS, o.outages = sorted(append(nodes, unproven...)), nil, sorted(o.outages)
	if o.Rank == record.RankWrites && o.outages == nil { // an outage counts for the announcement that has it
		o.Rank = condition.RankOf(o.Code)
	}
	o.state = newState(&o.ClusterFinding, o.outages)
	return o, exists
}

// effectsOf returns the findings that the one at an index explains, directly or not.
func (t *tracker) effectsOf(at int) []record.ClusterFinding {
	causes, end := map[string]bool{t.found[at].ID: true}, at+1
	for ; end < len(t.found) && causes[t.found[end].ExplainedBy]; end++ {
		causes[t.found[end].ID] = true
	}
	return t.found[at+1 : end]
}

// outagesOf returns the shards whose outage the finding at an index explains, except those that were announced before their cause was known.
func (t *tracker) outagesOf(at int) (shards []string) {
	for _, effect := range t.effectsOf(at) {
		if effect.Code != record.FindingWritesDown {
			continue
		}
		if own := t.open(&effect); own == nil || own.Revision == 0 {
			shards = append(shards, effect.Shard)
		}
	}
	return shards
}

func sorted(ids []string) []string {
	if len(ids) == 0 {
		return nil
	}
	return slices.Compact(slices.SortedFunc(slices.Values(ids), record.CompareIDs))
}
