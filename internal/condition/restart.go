package condition

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// How long an obstacle may make a restart wait before it is a finding.
const (
	// lastingAfter applies if the driver knows that only a person can end the obstacle. It covers the next status check after a run.
	lastingAfter = 10 * time.Second
	unsafeAfter  = 10 * time.Minute
	// A backup or a resharding may take a whole night. A consumer of changes that confirms nothing fills the disk sooner.
	workAfter, consumerAfter = 12 * time.Hour, time.Hour
)

// judgeRestart adds the findings about the next restart of a node's server.
func (j *judge) judgeRestart(n *record.Node) {
	silent := n.Status.ServerSilent()
	var next *record.NextStart
	if n.Upkeep != nil {
		next = n.Upkeep.NextStart
	}
	if silent || next == nil || next.Pending || next.NotChecked {
		j.result.Unchecked++
		if j.result.Unchecked <= maxCauses {
			j.result.UncheckedNodes = append(j.result.UncheckedNodes, n.NodeID)
		}
	}
	if silent {
		j.keep(n, record.FindingReplicaTooOld, record.FindingRestartWaits, record.FindingRestartRefused, record.FindingRestartRisky, record.FindingBadBoot, record.FindingRestartCaveat)
	} else {
		j.judgeObstacles(n)
	}

	if !silent && next != nil && next.Pending {
		j.keepNeeds(n)
	}
	unsure := silent || next != nil && next.Pending
	if unsure {
		j.keep(n, record.FindingBadStart, record.FindingRestartChanges)
	} else if next != nil {
		j.judgeNextStart(n, next)
	}
	if n.Upkeep != nil && len(n.Upkeep.Certificates) > 0 {
		for i := range n.Upkeep.Certificates {
			j.addCertificate(n, &n.Upkeep.Certificates[i], record.FindingDatastoreCertEnds, record.FindingDatastoreCertEnded)
		}
	} else if unsure {
		j.keep(n, record.FindingDatastoreCertEnds, record.FindingDatastoreCertEnded)
	}
}

// keepNeeds repeats the warnings about the needs of the next start, which a new agent has not checked yet.
func (j *judge) keepNeeds(n *record.Node) {
	for _, code := range []record.FindingCode{record.FindingBadBoot, record.FindingRestartRisky} {
		if about := (subject{code, n.NodeID}); j.wasFound(about) {
			for _, f := range j.before[about].findings {
				p := lastReport(f, n)
				if p.key().OfNextStart() && !slices.ContainsFunc(n.StopReasons(), func(r record.NodeReason) bool { return r.CauseID() == p.data["cause_id"] }) {
					j.add(p)
				}
			}
		}
	}
}

func (j *judge) judgeNextStart(n *record.Node, next *record.NextStart) {
	for _, h := range next.Harms {
		code := record.FindingBadStart
		if h.Kind == record.HarmNoHandOver || h.Kind == record.HarmFailover { // the server would survive a crash
			code = record.FindingRestartRefused
		}
		p := with(code, n, record.Document{"harm": string(h.Kind), "setting": h.Setting, "cause_id": h.CauseID()}).saying(h.Cause, h.Advice)
		if code == record.FindingBadStart {
			j.add(p)
		} else { // the other agents may just be starting
			j.addIfLasting(p, lastingAfter, false)
		}
	}
	if next.Changes > 0 && len(next.Harms) == 0 {
		j.add(with(record.FindingRestartChanges, n, record.Document{"changes": int64(next.Changes)}))
	}
}

func (j *judge) judgeObstacles(n *record.Node) {
	lasting := n.LastingReasons()
	for _, r := range lasting {
		if r.Key == record.ReasonLeftPaused { // see judgeLeftPaused
			continue
		}
		code, expected := record.FindingRestartRisky, j.disturbed
		if makesWait(r) {
			code = record.FindingRestartWaits
		} else if r.Key == record.ReasonTooOld { // each upgrade ends with the old primary as a replica
			code, expected = record.FindingReplicaTooOld, j.anyWork() || j.Busy
		}
		j.addIfLasting(because(code, n, r), lastingAfter, expected)
	}
	var objections []record.NodeReason
	for _, r := range n.StopReasons() {
		switch {
		case slices.ContainsFunc(lasting, func(l record.NodeReason) bool {
			return l.Obstacle == r.Obstacle && (makesWait(l) || l.CauseID() == r.CauseID())
		}):
			// The lasting reason says it better.
		case hasHarm(n, r.CauseID()):
			// So does the harm.
		case r.Obstacle == record.ObstacleWork:
			if age := j.At.Sub(r.Since); !r.Since.IsZero() && (age > workAfter || age > consumerAfter && r.Work == record.WorkConsumer) {
				p := because(record.FindingRestartWaits, n, r)
				p.since = r.Since
				j.add(p)
			}
		case r.Obstacle == record.ObstacleUnsafe:
			// A primary may object to a stop only because it has to hand over first. An unhealthy node has a finding of its own.
			if n.Status == record.StatusHealthy && (n.Role != record.RolePrimary || n.HasDowntime() || len(r.Actions) > 0) {
				objections = append(objections, r)
			}
		default:
			if code := caveatFinding(r); code != "" {
				j.addIfLasting(because(code, n, r), 0, j.anyWork())
			}
		}
	}
	if objections != nil {
		j.addIfLasting(because(record.FindingRestartWaits, n, objections...), unsafeAfter, j.disturbed)
	}
}

func hasHarm(n *record.Node, causeID string) bool {
	return n.Upkeep != nil && n.Upkeep.NextStart != nil && slices.ContainsFunc(n.Upkeep.NextStart.Harms, func(h record.Harm) bool { return h.CauseID() == causeID })
}

func makesWait(r record.NodeReason) bool {
	return r.Obstacle == record.ObstacleUnsafe || r.Obstacle == record.ObstacleWork
}

// caveatFinding returns the finding for a caveat, or "". A set-up that may be deliberate, such as a cache without persistence, is at most a
// note. What follows from the topology, such as the downtime of a single server, is left to plans.
func caveatFinding(o record.NodeReason) record.FindingCode {
	switch restart := o.Concerns(record.ActionRestart); {
	case o.Key.OfBoot():
		return record.FindingBadBoot
	case o.Key.OfNextStart():
		return record.FindingRestartRisky
	case restart && (o.Obstacle == record.ObstacleUnsupported || o.Obstacle == record.ObstacleLostSlot):
		return record.FindingRestartRefused
	case restart && (o.Obstacle == record.ObstacleDataLoss || o.Obstacle == record.ObstacleRisk), o.Obstacle == record.ObstacleUnsupported && o.Concerns(record.ActionReboot):
		return record.FindingRestartCaveat
	}
	return ""
}
