package condition

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// A problem is explained if the repair of other problems would end each of its reasons. In doubt it stays unexplained: a second
// finding costs a moment, and a hidden one may cost a night.

// explainer finds the causes of problems.
type explainer struct {
	onNode   map[string][]*problem
	ofShard  map[string][]*problem // the problems that may explain others anywhere in their shard
	troubled map[string][]*problem // by shard, those of the members that are down or unhealthy
	splits   []*problem            // one for each node that takes writes in a split shard
}

// explain sets the causes of the problems, and passes ranks and codes up to them.
func explain(problems []*problem) {
	e := explainer{onNode: map[string][]*problem{}, ofShard: map[string][]*problem{}, troubled: map[string][]*problem{}}
	for _, p := range problems {
		if kindOf(p.code).explains == nil {
			continue
		}
		if p.concernsShard() || p.key() == record.ReasonSentinelDown {
			e.ofShard[p.inShard()] = append(e.ofShard[p.inShard()], p)
		}
		if !p.concernsShard() {
			e.onNode[p.nodeID()] = append(e.onNode[p.nodeID()], p)
		}
		if p.code == record.FindingShardSplit {
			e.splits = append(e.splits, p)
		}
		if p.costsMember() {
			e.troubled[p.inShard()] = append(e.troubled[p.inShard()], p)
		}
	}
	// The links to members come last, so that a member that only suffers from an outage is not taken for its cause.
	for _, links := range []link{accompanies, sameCause | byKey, sameCause | byKey | byMember} {
		for _, p := range problems {
			if p.causes == nil {
				p.causes = e.causesOf(p, links)
			}
		}
	}
	for _, p := range problems {
		p.passUp(p.code, p.rank)
		if p.code != record.FindingWritesDown {
			continue
		}
		down := slices.DeleteFunc(slices.Clone(p.causes), func(c *problem) bool { return c.code != record.FindingServerDown || c.mate != nil })
		for _, c := range down {
			c.mate = down[0]
		}
	}
}

func (p *problem) passUp(code record.FindingCode, rank record.Rank) {
	for _, c := range p.causes {
		if worse := rank.Compare(c.rank) < 0; worse || !slices.Contains(c.explains, code) {
			if worse {
				c.rank = rank
			}
			c.explains = union(c.explains, code)
			c.passUp(code, rank)
		}
	}
}

// causesOf returns the problems that together explain an effect, or nil.
func (e *explainer) causesOf(effect *problem, links link) (causes []*problem) {
	if links == accompanies {
		candidates := e.onNode[effect.nodeID()]
		if kindOf(record.FindingShardSplit).explains[effect.code]&accompanies != 0 {
			candidates = e.splits
		}
		return first(candidates, func(c *problem) bool { return c.links(effect, accompanies) && c.accompanies(effect) })
	}
	for _, r := range effect.reasons {
		near := func(c *problem) bool {
			return c.links(effect, links&sameCause) && c.has(r) && (c.node == effect.node || c.concernsShard() && isShared(r)) ||
				c.links(effect, links&byKey) && keyExplains(c, r.Key) && (r.Key == record.ReasonSentinelQuorum || slices.Contains(ofSplit, r.Key) || r.Members == nil)
		}
		found := first(e.onNode[effect.nodeID()], near)
		if found == nil {
			found = first(e.ofShard[effect.inShard()], near)
		}
		if found == nil && links&byMember != 0 {
			found = e.lackingMembers(effect, r)
		}
		if found == nil {
			return nil
		}
		causes = append(causes, found...)
	}
	return causes
}

// first returns the first matching problem as a list, or nil.
func first(problems []*problem, matches func(*problem) bool) []*problem {
	if at := slices.IndexFunc(problems, matches); at >= 0 {
		return problems[at : at+1 : at+1]
	}
	return nil
}

// lackingMembers returns the problems of the members that a reason lacks. It returns nil if their repair would not be enough.
func (e *explainer) lackingMembers(effect *problem, r record.NodeReason) (found []*problem) {
	const maxFound = 64
	lacking := lacked(r)
	for _, m := range lacking {
		found = append(found, first(e.onNode[m.Node], func(c *problem) bool {
			return m.Node != "" && c.links(effect, byMember) && c.costsMember() && (m.State != record.MemberDown || c.silencesMember())
		})...)
	}
	needed := r.Lacks
	if needed == 0 {
		needed = len(lacking)
	}
	if troubled := e.troubled[effect.inShard()]; lacking == nil && needed > 0 { // the driver has only counted its members
		for _, c := range troubled[:min(len(troubled), maxFound)] {
			// A server may be down while its Sentinel runs, unless its machine is gone.
			if c.node != effect.node && !c.has(r) && c.links(effect, byMember) && (r.Key != record.ReasonSentinelQuorum || c.node.AgentSilent()) {
				found = append(found, c)
			}
		}
	}
	if len(found) < needed {
		return nil
	}
	return found
}

// lacked returns the members whose state a reason follows from, each once.
func lacked(r record.NodeReason) (members []record.NamedMember) {
	for _, m := range r.Members {
		same := func(other record.NamedMember) bool {
			return other.Name == m.Name || m.Node != "" && other.Node == m.Node
		}
		if m.State != "" && !slices.ContainsFunc(members, same) {
			members = append(members, m)
		}
	}
	return members
}

// isShared reports whether all nodes that give a reason describe one fact. Two nodes that cannot write to their disks do not.
func isShared(r record.NodeReason) bool {
	return lacked(r) != nil || slices.Contains(leaderless, r.Key) || slices.Contains(preventsFailover, r.Key) || slices.Contains(shardWide, r.Key)
}

// links reports whether the table lets p explain an effect by one of the links, and whether that would close no circle.
func (p *problem) links(effect *problem, links link) bool {
	const maxSteps = 256
	return kindOf(p.code).explains[effect.code]&links != 0 && !p.mayFollow(effect, new(maxSteps))
}

// mayFollow reports whether another problem explains p, directly or not. It is also true if the search needs too many steps.
func (p *problem) mayFollow(other *problem, steps *int) bool {
	*steps--
	return p == other || *steps < 0 || slices.ContainsFunc(p.causes, func(c *problem) bool { return c.mayFollow(other, steps) })
}

// depth counts the causes between p and a problem that nothing explains. Call it only after explain.
func (p *problem) depth() int {
	if p.knownDepth == 0 && p.causes != nil {
		p.knownDepth = p.causes[0].depth() + 1
	}
	return p.knownDepth
}

// has reports whether p has the cause of a reason, or lacks the same members.
func (p *problem) has(r record.NodeReason) bool {
	return slices.ContainsFunc(p.reasons, func(own record.NodeReason) bool {
		theirs, mine := lacked(r), lacked(own)
		alsoMine := func(m record.NamedMember) bool { return slices.Contains(mine, m) }
		if theirs == nil || mine == nil {
			return own.CauseID() == r.CauseID()
		}
		return !slices.ContainsFunc(theirs, func(m record.NamedMember) bool { return !alsoMine(m) })
	})
}

// accompanies reports whether p and an effect on the same node describe one fact.
func (p *problem) accompanies(effect *problem) bool {
	switch {
	case effect.code == record.FindingNodeForeign: // the node has founded a datastore of its own
		return p.node == effect.node
	case effect.code == record.FindingRestartRisky && p.code == record.FindingShardSplit: // its files are still those of a replica
		return p.node == effect.node && effect.key() == record.ReasonUnmetNeed
	case effect.code == record.FindingMemberWithoutAgent: // the datastore that the node has left still lists it
		named, _ := effect.data["named"].([]any)
		return len(named) == 1 && p.node.Upkeep != nil && slices.ContainsFunc(p.node.Upkeep.Aliases, func(alias string) bool { return named[0] == alias })
	case p.code == record.FindingDatastoreCertEnded:
		return effect.key() == record.ReasonCertificateExpired
	case effect.code == record.FindingNodeUnreachable: // the agent and the server have gone together, as their machine does
		return slices.Contains(p.marks, seenByMembers) && p.since.Sub(effect.since).Abs() < time.Minute
	case effect.code == record.FindingWritesDown: // the agent of the primary says that its server is away
		return p.silencesMember() && (p.code == record.FindingServerDown || effect.key() == p.key())
	}
	return true
}

// concernsShard reports whether p is a problem of its shard, whichever node has reported it.
func (p *problem) concernsShard() bool { return ConcernsShard(p.code) }

func (p *problem) inShard() string {
	if p.concernsShard() || p.node == nil {
		return p.shard
	}
	if side := p.node.Side(); side != nil && len(p.node.KnownShards()) == 0 { // a server that has left its cluster has no shard
		return side.Shard
	}
	return p.node.WriteShard()
}

// costsMember reports whether the datastore cannot count on the node of p.
func (p *problem) costsMember() bool {
	return p.code == record.FindingServerDown || p.code == record.FindingNodeUnhealthy && p.key() != record.ReasonSentinelDown &&
		p.node.Status != record.StatusUnavailable && (p.node.Status != record.StatusUnknown || p.silencesMember())
}

// silencesMember reports whether the server of p does not answer the other members.
func (p *problem) silencesMember() bool {
	key := p.key()
	return p.code == record.FindingServerDown || p.node.Hangs || p.node.Status == record.StatusJoining || key == record.ReasonNoAnswer || key == record.ReasonStopping
}
