package condition

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// Objection has the reasons for which a node objects to a stop or a hand-over.
type Objection struct {
	Node    *record.Node
	Reasons []record.NodeReason
}

// Cause is a problem on one node. It is or becomes part of a finding with the code.
type Cause struct {
	Code record.FindingCode
	Node string
}

// CausesOf returns for each objection the problems whose repair would end it, or nil. The rule is that for the finding restart_waits.
// It judges only the current reports, so a cause may not be a finding yet.
func CausesOf(objections []Objection, nodes []*record.Node, at time.Time) [][]Cause {
	j := &judge{Facts: &Facts{Nodes: nodes, At: at}, once: true}
	j.survey()
	outages := map[string]bool{}
	for _, n := range nodes {
		if shard := n.WriteShard(); !outages[shard] && reports(n) && n.Upkeep != nil && n.Upkeep.Writes.Is(record.WritesDown) {
			outages[shard] = true
			j.add(outageOf(n, &record.ShardWrites{Shard: shard, Node: n.NodeID}))
		}
		j.judgeFailover(n)
		j.judgeServerDown(n)
		j.judgeStatus(n)
	}
	effects := make([]*problem, len(objections))
	for i, o := range objections {
		effects[i] = because(record.FindingRestartWaits, o.Node, o.Reasons...)
		effects[i].causes = j.ownServerDown(o)
		if effects[i].causes == nil {
			j.add(effects[i])
		}
	}
	explain(j.found)
	causes := make([][]Cause, len(objections))
	for i, p := range effects {
		causes[i] = p.addRoots(nil, map[*problem]bool{})
	}
	return causes
}

// ownServerDown returns the problem that the objecting node's server is down, or nil. The start of that server ends what the driver
// objects to, but not what the agent, a probe or a third-party agent may object to.
func (j *judge) ownServerDown(o Objection) []*problem {
	outlasting := []record.ReasonKey{record.ReasonHeld, record.ReasonStopOrdered, record.ReasonUnfinished, record.ReasonNoHandOver, record.ReasonUnit,
		record.ReasonSettingInTheWay, record.ReasonProbe, record.ReasonOlderAgent, record.ReasonOlderAgentMessage}
	if slices.ContainsFunc(o.Reasons, func(r record.NodeReason) bool {
		return slices.Contains(outlasting, r.Key) || r.Lacks > 0 || lacked(r) != nil
	}) {
		return nil
	}
	return first(j.found, func(p *problem) bool { return p.code == record.FindingServerDown && p.node == o.Node })
}

// addRoots appends the problems that explain p, directly or not, and that nothing explains in turn.
func (p *problem) addRoots(roots []Cause, seen map[*problem]bool) []Cause {
	for _, c := range p.causes {
		switch root := (Cause{c.code, c.nodeID()}); {
		case seen[c]:
		case c.causes != nil:
			roots = c.addRoots(roots, seen)
		case !slices.Contains(roots, root):
			roots = append(roots, root)
		}
		seen[c] = true
	}
	return roots
}
