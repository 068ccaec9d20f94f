package condition

import (
	"cmp"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// moment is how long a server that answers may be unhealthy without a finding, as a replica is after a burst of writes or a hand-over.
const moment = 30 * time.Second

// weighWork finds out what the work in the cluster is expected to cause beyond its own nodes.
func (j *judge) weighWork() {
	j.disturbed = j.Maintenance
	for _, n := range j.Nodes {
		if j.inWork(n) && n.Status != record.StatusHealthy {
			j.disturbed = true
			if cmp.Or(n.Role, n.LastRole) == record.RolePrimary {
				j.interrupted[n.WriteShard()] = true
			}
		}
	}
}

// inWork reports whether a run or a hold explains why a node is out of service.
func (j *judge) inWork(n *record.Node) bool {
	return (j.Out[n.NodeID] || j.Holds[n.NodeID] != nil) && !j.Stuck[n.NodeID] && !j.leftDown(n)
}

// leftDown reports whether a holder has released a node whose server is down. A server that was found down stays so until it answers,
// however often something tries to start it.
func (j *judge) leftDown(n *record.Node) bool {
	h := j.Holds[n.NodeID]
	return h.LeftDown(n, j.At) || h.Is(record.HoldReleased) && n.Status == record.StatusUnavailable && j.wasFound(subject{record.FindingServerDown, n.NodeID})
}

func (j *judge) anyWork() bool { return j.Maintenance || len(j.Out)+len(j.Holds) > 0 }

func (j *judge) judgeNode(n *record.Node) {
	add := func(code record.FindingCode, data record.Document) { j.add(with(code, n, data)) }
	if h := j.Holds[n.NodeID]; h != nil && h.Overdue != "" {
		add(record.FindingHoldOverdue, record.Document{"hold": map[string]any(h.Data())})
	}
	if n.Disabled {
		j.add(because(record.FindingNodeDisabled, n).saying(n.StatusCause(), ""))
		return
	}
	j.judgeRestart(n)
	j.judgeFailover(n)
	j.judgeLeftPaused(n)
	j.addCertificate(n, n.Certificate, record.FindingNodeCertEnds, record.FindingNodeCertEnded)
	if n.AgentSilent() {
		j.keep(n, record.FindingNodeWarns, record.FindingNodeForeign)
		if n.Upkeep == nil {
			j.keep(n, record.FindingUnfinishedPackages, record.FindingHoldRefused)
		}
	} else if j.inWork(n) && n.Status != record.StatusHealthy {
		j.keep(n, record.FindingNodeWarns)
	}
	down := j.judgeServerDown(n)
	if n.Certificate.Expired(j.At) { // that explains why the node is unreachable
		return
	}
	if !j.judgeStatus(n) && !down && n.Status != record.StatusHealthy {
		j.excuse(n)
	}
	if n.Upkeep != nil && n.Upkeep.UnfinishedPackages != "" {
		j.addIfLasting(because(record.FindingUnfinishedPackages, n).saying(n.Upkeep.UnfinishedPackages, ""), 0, j.inWork(n))
	}
	if n.Upkeep != nil && n.Upkeep.RefusedHold != nil {
		h := n.Upkeep.RefusedHold
		p := because(record.FindingHoldRefused, n).saying(h.Why, "")
		p.since, p.data["holder"] = h.TS, h.Holder
		j.add(p)
	}
	if n.Status == record.StatusUnreachable && !n.Present {
		return
	}
	if n.NoProbe {
		add(record.FindingNodeWithoutHealth, nil)
	}
	if n.AgentTooOld {
		add(record.FindingAgentTooOld, record.Document{"version": n.AgentVersion})
	} else if n.AgentVersion != "" && n.AgentVersion != j.Version {
		add(record.FindingAgentVersion, record.Document{"version": n.AgentVersion, "replica_version": j.Version})
	}
	if len(n.Refused) > 0 {
		add(record.FindingNodeTwice, record.Document{"machine": n.Refused[0].Machine})
	}
}

// excuse notes a node that is not healthy and has no finding for that, with the run or the hold that has taken it.
func (j *judge) excuse(n *record.Node) {
	c := &j.result.Condition
	c.Excused = append(c.Excused, n.NodeID)
	if !j.inWork(n) {
		return
	}
	by := record.Excuse{RunID: j.Runs[n.NodeID]}
	if h := cmp.Or(j.Holds[n.NodeID], j.Holders[by.RunID]); h != nil {
		by = record.Excuse{RunID: h.RunID, Held: true, Holder: h.Holder, Released: h.Is(record.HoldReleased)}
	}
	at := slices.IndexFunc(c.Excuses, func(e record.Excuse) bool { return e.RunID == by.RunID && e.Held == by.Held })
	if at < 0 {
		at, c.Excuses = len(c.Excuses), append(c.Excuses, by)
	}
	c.Excuses[at].Nodes = append(c.Excuses[at].Nodes, n.NodeID)
}

// judgeStatus reports whether the status of a node, or its reason, has become a finding.
func (j *judge) judgeStatus(n *record.Node) bool {
	reasons := n.StatusReasons()
	if n.Status == record.StatusHealthy {
		return reasons != nil && j.addIfLasting(because(record.FindingNodeWarns, n, reasons...), 0, j.inWork(n))
	}
	if j.inWork(n) {
		return false
	}
	if n.Status == record.StatusUnreachable {
		j.keepAge(record.FindingNodeUnhealthy, n)
		p := because(record.FindingNodeUnreachable, n).saying(n.StatusCause(), "")
		if j.At.Sub(j.TakenOver) < record.ReconnectTime && !j.wasFound(p.subject()) {
			return false
		}
		p.since = *cmp.Or(n.GoneTS, &p.since)
		j.add(p)
		return true
	}
	p := because(record.FindingNodeUnhealthy, n, reasons...)
	p.data["status"] = string(n.Status)
	if n.Status.ReasonKind() == record.ReasonNotChecked && !p.silencesMember() {
		p.rank = record.RankVisibility
	}
	if !mayRecover(n) || j.Stuck[n.NodeID] {
		return j.addIfLasting(p, 0, false)
	}
	if n.NeedsPerson() {
		return j.addIfLasting(p, lastingAfter, j.interrupted[n.WriteShard()] || j.Announced[n.WriteShard()])
	}
	// A hand-over can make another replica copy all data again.
	expected := j.interrupted[n.WriteShard()] || j.Announced[n.WriteShard()] || n.Status == record.StatusJoining && j.anyWork()
	return j.addIfLasting(p, moment, expected)
}

// mayRecover reports whether a status other than HEALTHY often ends by itself: the server replicates and is catching up or changing its
// role, or the agent has yet to make its first status check.
func mayRecover(n *record.Node) bool {
	if n.Status == record.StatusUnknown {
		return n.AgentSilent()
	}
	replicates := n.Upkeep.KnowsDatastore() && !n.Upkeep.RestartCures && !n.Upkeep.ClusterFault ||
		slices.ContainsFunc(n.Shards, func(s record.Shard) bool { return s.Lag != nil && s.Lag.Value > 0 })
	return replicates && (n.Status == record.StatusUnhealthy || n.Status == record.StatusJoining)
}

// addCertificate adds a finding if a certificate, which may be nil, has expired or expires soon.
func (j *judge) addCertificate(n *record.Node, c *record.Certificate, ends, ended record.FindingCode) {
	code := c.Finding(j.At, ends, ended)
	if code == "" {
		return
	}
	p := with(code, n, record.Document{"not_after": c.NotAfter.UTC().Format(time.RFC3339), "name": c.Name, "renewed": c.Renewed})
	if code == ended {
		p.since = c.NotAfter
	}
	j.add(p)
}
