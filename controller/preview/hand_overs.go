package preview

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// handOvers follows the releases of the nodes through a plan, to foresee what their agents will say at each hand-over.
type handOvers struct {
	plan  *record.Plan
	known []record.Node
	// now has the release of each node at the current batch, and next the release that a restart gives it.
	now, next map[string]release.Release
}

// JudgeHandOvers adds an error for a hand-over that could strand a replica, and a warning for a primary that would return too old for its
// successor. The argument installed has the nodes whose next start runs another version.
func JudgeHandOvers(plan *record.Plan, spec *playbook.Spec, known []record.Node, installed map[string]release.Release) {
	h := handOvers{plan, known, map[string]release.Release{}, map[string]release.Release{}}
	target, _ := plan.Params[record.ParamTo].(string)
	for i := range known {
		id, runs := known[i].NodeID, release.Of(&known[i])
		h.now[id], h.next[id] = runs, cmp.Or(installed[id], runs)
		if spec.ChangesSeries() {
			h.next[id] = runs.At(target)
		}
	}
	for i := range plan.Stages {
		st := &plan.Stages[i]
		for _, batch := range st.Batches {
			for _, n := range batch.Nodes {
				stops := st.StopsServer(&n)
				if st.HandsOver(&n) || stops && n.Role == record.RolePrimary && !n.InPlace {
					h.judge(st, &n)
				}
				if stops {
					h.now[n.Node] = h.next[n.Node]
				}
			}
		}
	}
}

func (h *handOvers) judge(st *record.PlanStage, planned *record.PlanNode) {
	const maxWarnings = 40
	id := planned.Node
	at := slices.IndexFunc(h.known, func(n record.Node) bool { return n.NodeID == id })
	if at < 0 || len(h.plan.Warnings) > maxWarnings {
		return
	}
	replicas, by := h.replicasOf(&h.known[at])
	about := func(code, advice, format string, args ...any) record.Error {
		why := record.NodeReason{Key: record.ReasonTooOld, Cause: fmt.Sprintf(format, args...), Advice: advice}
		return record.Error{Code: code, Data: record.Document{"node": id, "count": int64(1)}.WithNodeReason("why", why)}
	}
	if s := release.MayStrand(h.now[id], replicas, by); s != nil {
		refusal := about(record.CodeStrandsReplica, release.StrandingAdvice, "by then, "+release.StrandingCause,
			s.Successor.Name, s.Successor.SeriesName(), s.Stranded.Name, s.Stranded.SeriesName())
		if h.plan.Error == nil && st.SurelyHandsOver(planned) {
			h.plan.Error = &refusal
		} else {
			h.plan.Warnings = append(h.plan.Warnings, refusal)
		}
		return
	}
	returns := h.now[id]
	if st.StopsServer(planned) {
		returns = h.next[id]
	}
	for _, successor := range release.Successors(replicas, by) {
		if returns.TooOldFor(successor.Release) && release.Strands(h.now[id], successor, replicas) == nil {
			h.plan.Warnings = append(h.plan.Warnings, about(record.CodeRisk, "upgrade it first, or right after the run",
				"it would return as a replica with %s, and may be unable to load the dump of %s, which runs %s by then", returns.SeriesName(), successor.Name, successor.SeriesName()))
			return
		}
	}
}

// replicasOf returns the replicas in a primary's shard, and who chooses among them. Only the driver redis reports these attributes.
func (h *handOvers) replicasOf(primary *record.Node) (replicas []release.Replica, by release.Chooser) {
	to, _ := h.plan.Params[record.ParamTo].(string)
	for i := range h.known {
		n := &h.known[i]
		if n == primary || n.Role == record.RolePrimary || n.WriteShard() != primary.WriteShard() || n.Upkeep.Foreign(primary.Upkeep) {
			continue
		}
		priority, _ := strconv.ParseInt(fmt.Sprint(n.Attributes["priority"]), 10, 64) // a server that is down has none
		if h.plan.Playbook.Name == record.SwitchoverPlaybook && to != "" && to != n.NodeID {
			priority = 0
		}
		replicas = append(replicas, release.Replica{Name: n.NodeID, Release: h.now[n.NodeID], Priority: priority})
	}
	switch primary.Attributes["topology"] {
	case "sentinel":
		return replicas, release.ByPriority
	case "cluster":
		return replicas, release.ByDriver
	}
	return replicas, release.ByCommand
}
