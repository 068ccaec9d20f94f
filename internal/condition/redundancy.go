package condition

import (
	"cmp"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// This file finds the servers that are down, and the shards that could not fail over.

// peers is what the nodes that report say about the others.
type peers struct {
	reporting bool              // true if any node reports on its server
	seenDown  map[string]bool   // the nodes whose servers do not answer another member
	primaries map[string]string // by shard
}

func (j *judge) survey() {
	j.peers = peers{seenDown: map[string]bool{}, primaries: map[string]string{}}
	for _, n := range j.Nodes {
		if n.Status.ServerSilent() {
			continue
		}
		j.peers.reporting = true
		if n.Role == record.RolePrimary {
			j.peers.primaries[n.WriteShard()] = n.NodeID
		}
		for _, r := range n.Reasons {
			for _, m := range r.Members {
				if m.State == record.MemberDown {
					j.peers.seenDown[m.Node] = true
				}
			}
		}
	}
}

// The marks of a server that is down.
const (
	wasPrimary, roleUnknown = "primaries", "unknown_roles" // it could return as a second primary
	unsaved                 = "unsaved"                    // its replicas could lose writes if it started before a failover
	seenByMembers           = "seen_by_members"            // its own agent has not said that it is down
)

// judgeServerDown reports whether the node's server is found to be down. If its agent is silent too, the other members may know.
func (j *judge) judgeServerDown(n *record.Node) bool {
	about, count := subject{record.FindingServerDown, n.NodeID}, len(j.found)
	switch {
	case j.inWork(n):
	case n.Status == record.StatusUnavailable:
		p := because(about.code, n, n.StatusReasons()...)
		why := record.NodeReason{Key: record.ReasonServerDown, Logged: record.JoinReasons(p.reasons...).Logged} // whatever the driver or the probe calls it
		p.data["key"], p.data["cause_id"], p.marks = string(why.Key), why.CauseID(), roleMarks(n)
		if run := j.leftBy(n); run != "" {
			p.data["run"] = run
		} else {
			j.markUnsaved(p)
		}
		j.add(p)
	case !n.AgentSilent():
	case j.wasFound(about) && (!isMarked(j.before[about].findings[0], seenByMembers, n.NodeID) || !j.peers.reporting):
		if !j.servesAgain(n) {
			j.keep(n, about.code)
		}
	case n.Status != record.StatusUnreachable:
	case j.peers.seenDown[n.NodeID] && (j.wasFound(about) || j.At.Sub(j.TakenOver) >= record.ReconnectTime), j.wasFound(about) && j.leftBehind(n):
		p := because(about.code, n, record.NodeReason{Key: record.ReasonServerDown})
		p.marks = append(roleMarks(n), seenByMembers)
		j.markUnsaved(p)
		j.add(p)
	}
	return len(j.found) > count
}

// leftBehind reports whether a former primary is still missing on its successor's side. The replicas that follow the successor no
// longer report on it.
func (j *judge) leftBehind(n *record.Node) bool {
	successor := j.node(j.peers.primaries[n.WriteShard()])
	if n.LastRole != record.RolePrimary || successor == nil || successor.Side() == nil {
		return false
	}
	return successor.Side().Size < len(j.membersOf(n.WriteShard()))
}

func (j *judge) membersOf(shard string) []*record.Node {
	return slices.DeleteFunc(slices.Clone(j.Nodes), func(n *record.Node) bool { return !n.InWriteShard() || n.WriteShard() != shard })
}

// markUnsaved marks a dead primary without a successor, unless its start is known to be safe for the other copies. A run follows the
// same rule.
func (j *judge) markUnsaved(p *problem) {
	n, shard := p.node, p.node.WriteShard()
	safe, known := n.Upkeep.SurvivesCrash()
	isOther := func(other *record.Node) bool { return other != n }
	if !safe && j.peers.primaries[shard] == "" && (known || slices.Contains(p.marks, wasPrimary) && slices.ContainsFunc(j.membersOf(shard), isOther)) {
		p.marks = append(p.marks, unsaved)
	}
}

// servesAgain reports whether a primary whose agent is silent must be back, because its shard takes writes and has no other primary.
func (j *judge) servesAgain(n *record.Node) bool {
	return n.LastRole == record.RolePrimary && j.Shards[n.WriteShard()].State == record.WritesUp && j.peers.primaries[n.WriteShard()] == ""
}

// leftBy returns the run that had taken the node out of service when its server was first found down, or "".
func (j *judge) leftBy(n *record.Node) (run string) {
	if about := (subject{record.FindingServerDown, n.NodeID}); j.wasFound(about) {
		run, _ = j.before[about].findings[0].Data["run"].(string)
	}
	for _, e := range j.excused {
		if !e.Held && slices.Contains(e.Nodes, n.NodeID) {
			run = e.RunID
		}
	}
	return run
}

func roleMarks(n *record.Node) []string {
	switch {
	case n.Upkeep != nil && n.Upkeep.Elects:
	case n.Role == record.RolePrimary || n.LastRole == record.RolePrimary:
		return []string{wasPrimary}
	case n.Role+n.LastRole == "":
		return []string{roleUnknown}
	}
	return nil
}

// judgeFailover adds a finding if a node says that its shard could not fail over.
func (j *judge) judgeFailover(n *record.Node) {
	if n.Status.ServerSilent() {
		if j.peers.primaries[n.WriteShard()] == "" { // a primary that reports knows better
			j.keep(n, record.FindingNoFailover)
		}
		return
	}
	var seen []string
	lasting := n.LastingReasons()
	for i, r := range slices.Concat(lasting, n.StopReasons()) {
		if !slices.Contains(preventsFailover, r.Key) || slices.Contains(seen, r.CauseID()) || j.onlyCutOff(r) {
			continue
		}
		seen = append(seen, r.CauseID())
		p, lasts := because(record.FindingNoFailover, n, r), moment
		if i < len(lasting) {
			lasts = lastingAfter
		}
		p.shard = n.WriteShard()
		j.addIfLasting(p, lasts, j.anyWork())
	}
}

// judgeLeftPaused adds a finding if an agent has paused a failover manager, and no run or hold is working on the primary any more. The agent
// knows that even while its server is down.
func (j *judge) judgeLeftPaused(n *record.Node) {
	paused := slices.DeleteFunc(n.LastingReasons(), func(r record.NodeReason) bool { return r.Key != record.ReasonLeftPaused })
	if len(paused) == 0 && n.AgentSilent() {
		j.keep(n, record.FindingLeftPaused)
	}
	for _, r := range paused {
		expected := slices.ContainsFunc(j.Nodes, func(other *record.Node) bool {
			return j.inWork(other) && cmp.Or(other.Role, other.LastRole) == record.RolePrimary
		})
		j.addIfLasting(because(record.FindingLeftPaused, n, r), lastingAfter, expected)
	}
}

// onlyCutOff reports whether enough of the members that a reason calls down are healthy by their own word. The node that gives the
// reason is then cut off from them, and they can fail over without it.
func (j *judge) onlyCutOff(r record.NodeReason) bool {
	lacking, healthy := lacked(r), 0
	for _, m := range lacking {
		if n := j.node(m.Node); m.State == record.MemberDown && n != nil && n.Status == record.StatusHealthy {
			healthy++
		}
	}
	return healthy > 0 && healthy >= cmp.Or(r.Lacks, len(lacking))
}
