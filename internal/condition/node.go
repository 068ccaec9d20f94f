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

func (j *judge) inWork(n *record.Node) bool { return j.Out[n.NodeID] || j.Holds[n.NodeID] != nil }

func (j *judge) anyWork() bool { return j.Maintenance || len(j.Out)+len(j.Holds) > 0 }

func (j *judge) judgeNode(n *record.Node) {
	add := func(code record.FindingCode, data record.Document) { j.add(code, n.NodeID, data) }
	if h := j.Holds[n.NodeID]; h != nil && h.Overdue != "" {
		add(record.FindingHoldOverdue, record.Document{"hold": map[string]any(h.Data())})
	}
	if n.Disabled {
		add(record.FindingNodeDisabled, because(n.StatusReason, ""))
		return
	}
	j.judgeRestart(n)
	j.judgeCertificate(n.NodeID, n.Certificate, record.FindingNodeCertEnds, record.FindingNodeCertEnded)
	if n.Status == record.StatusUnreachable || n.Status == record.StatusUnknown && n.StatusReason == "" {
		j.keep(n.NodeID, record.FindingNodeWarns, record.FindingNodeForeign)
		if n.Upkeep == nil {
			j.keep(n.NodeID, record.FindingUnfinishedPackages)
		}
	} else if j.inWork(n) && n.Status != record.StatusHealthy {
		j.keep(n.NodeID, record.FindingNodeWarns)
	}
	if n.Certificate.Expired(j.At) { // that explains why the node is unreachable
		return
	}
	if !j.judgeStatus(n) && n.Status != record.StatusHealthy {
		j.result.Excused = append(j.result.Excused, n.NodeID)
	}
	if n.Upkeep != nil && n.Upkeep.UnfinishedPackages != "" {
		j.addIfLasting(subject{code: record.FindingUnfinishedPackages, node: n.NodeID}, because(n.Upkeep.UnfinishedPackages, ""), 0, j.inWork(n))
	}
	if n.Status == record.StatusUnreachable && !n.Present {
		return
	}
	if n.NoProbe {
		add(record.FindingNodeWithoutHealth, nil)
	}
	if n.AgentVersion != "" && n.AgentVersion != j.Version {
		add(record.FindingAgentVersion, record.Document{"version": n.AgentVersion, "replica_version": j.Version})
	}
	if len(n.Refused) > 0 {
		add(record.FindingNodeTwice, record.Document{"machine": n.Refused[0].Machine})
	}
}

// judgeStatus reports whether the status of a node, or its reason, has become a finding.
func (j *judge) judgeStatus(n *record.Node) bool {
	if n.Status == record.StatusHealthy {
		return n.StatusReason != "" && j.addIfLasting(subject{code: record.FindingNodeWarns, node: n.NodeID}, becauseOfStatus(n), 0, j.inWork(n))
	}
	if j.inWork(n) {
		return false
	}
	data := becauseOfStatus(n)
	if n.Status == record.StatusUnreachable {
		j.keepAge(subject{code: record.FindingNodeUnhealthy, node: n.NodeID})
		about := subject{code: record.FindingNodeUnreachable, node: n.NodeID}
		if j.At.Sub(j.TakenOver) < record.ReconnectTime && !j.wasFound(about) {
			return false
		}
		j.findings.add(about, *cmp.Or(n.GoneTS, new(j.since(about))), data)
		return true
	}
	data["status"] = string(n.Status)
	about := subject{code: record.FindingNodeUnhealthy, node: n.NodeID}
	if !mayRecover(n) {
		return j.addIfLasting(about, data, 0, false)
	}
	// A hand-over can make another replica copy all data again.
	expected := j.interrupted[n.WriteShard()] || j.Announced[n.WriteShard()] || n.Status == record.StatusJoining && j.anyWork()
	return j.addIfLasting(about, data, moment, expected)
}

func becauseOfStatus(n *record.Node) record.Document {
	if parts := n.Upkeep.Parts(n.StatusReason); parts != nil {
		return because(parts.Cause, parts.AdviceSentence())
	}
	return because(n.StatusReason, "")
}

// mayRecover reports whether a status other than HEALTHY often ends by itself: the server replicates and is catching up or changing its
// role, or the agent has yet to make its first status check.
func mayRecover(n *record.Node) bool {
	if n.Status == record.StatusUnknown {
		return n.StatusReason == ""
	}
	replicates := n.Upkeep.KnowsDatastore() && !n.Upkeep.RestartCures && !n.Upkeep.ClusterFault ||
		slices.ContainsFunc(n.Shards, func(s record.Shard) bool { return s.Lag != nil && s.Lag.Value > 0 })
	return replicates && (n.Status == record.StatusUnhealthy || n.Status == record.StatusJoining)
}

// judgeCertificate adds a finding if a certificate, which may be nil, has expired or expires soon.
func (j *judge) judgeCertificate(node string, c *record.Certificate, ends, ended record.FindingCode) {
	if !c.ExpiresSoon(j.At) {
		return
	}
	data := record.Document{"not_after": c.NotAfter.UTC().Format(time.RFC3339), "name": c.Name, "renewed": c.Renewed}
	if c.Expired(j.At) {
		j.findings.add(subject{code: ended, node: node}, c.NotAfter, data)
	} else {
		j.add(ends, node, data)
	}
}
