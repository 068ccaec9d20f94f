package condition

import (
	"slices"
	"strings"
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
	silent := n.Status == record.StatusUnreachable || n.Status == record.StatusUnknown || n.Status == record.StatusUnavailable
	var next *record.NextStart
	if n.Upkeep != nil {
		next = n.Upkeep.NextStart
	}
	if silent || next == nil || next.Pending || next.NotChecked {
		j.result.Unchecked++
	}
	if silent {
		j.keep(n.NodeID, record.FindingRestartWaits, record.FindingRestartRefused, record.FindingRestartRisky, record.FindingRestartCaveat)
	} else {
		j.judgeObstacles(n)
	}

	unsure := silent || next != nil && next.Pending
	if unsure {
		j.keep(n.NodeID, record.FindingBadStart, record.FindingRestartChanges)
	} else if next != nil {
		j.judgeNextStart(n, next)
	}
	if n.Upkeep != nil && len(n.Upkeep.Certificates) > 0 {
		for i := range n.Upkeep.Certificates {
			j.judgeCertificate(n.NodeID, &n.Upkeep.Certificates[i], record.FindingDatastoreCertEnds, record.FindingDatastoreCertEnded)
		}
	} else if unsure {
		j.keep(n.NodeID, record.FindingDatastoreCertEnds, record.FindingDatastoreCertEnded)
	}
}

func (j *judge) judgeNextStart(n *record.Node, next *record.NextStart) {
	for _, h := range next.Harms {
		data := because(h.Cause, h.Advice)
		data["harm"], data["setting"] = string(h.Kind), h.Setting
		j.add(record.FindingBadStart, n.NodeID, data)
	}
	if next.Changes > 0 && len(next.Harms) == 0 {
		j.add(record.FindingRestartChanges, n.NodeID, record.Document{"changes": int64(next.Changes)})
	}
}

func (j *judge) judgeObstacles(n *record.Node) {
	var lasting []record.Obstacle
	if n.Upkeep != nil {
		lasting = n.Upkeep.Lasting
	}
	waits := subject{code: record.FindingRestartWaits, node: n.NodeID}
	for _, o := range lasting {
		about := waits
		if !makesWait(o) {
			about.code = record.FindingRestartRisky
		}
		j.addIfLasting(about, because(o.Cause, o.Advice), lastingAfter, j.disturbed)
	}
	for _, o := range n.Obstacles() {
		switch {
		case slices.ContainsFunc(lasting, func(l record.Obstacle) bool {
			return l.Kind == o.Kind && (makesWait(l) || strings.Contains(o.Cause, l.Cause))
		}):
			// The released field repeats a lasting obstacle.
		case o.Kind == record.ObstacleWork:
			if age := j.At.Sub(o.Since); !o.Since.IsZero() && (age > workAfter || age > consumerAfter && o.Work == record.WorkConsumer) {
				j.findings.add(waits, o.Since, because(o.Cause, o.Advice))
			}
		case o.Kind == record.ObstacleUnsafe:
			// A primary may object to a stop only because it has to hand over first. An unhealthy node has a finding of its own.
			if n.Status == record.StatusHealthy && (n.Role != record.RolePrimary || n.HasDowntime() || len(o.Actions) > 0) {
				j.addIfLasting(waits, because(o.Cause, o.Advice), unsafeAfter, j.disturbed)
			}
		default:
			if code := caveatFinding(&o); code != "" {
				j.addIfLasting(subject{code: code, node: n.NodeID}, because(o.Cause, o.Advice), 0, j.anyWork())
			}
		}
	}
}

func makesWait(o record.Obstacle) bool {
	return o.Kind == record.ObstacleUnsafe || o.Kind == record.ObstacleWork
}

// caveatFinding returns the finding for a caveat, or "". A set-up that may be deliberate, such as a cache without persistence, is at most a
// note. What follows from the topology, such as the downtime of a single server, is left to plans.
func caveatFinding(o *record.Obstacle) record.FindingCode {
	switch restart := o.Concerns(record.ActionRestart); {
	case restart && (o.Kind == record.ObstacleUnsupported || o.Kind == record.ObstacleLostSlot):
		return record.FindingRestartRefused
	case restart && (o.Kind == record.ObstacleDataLoss || o.Kind == record.ObstacleRisk), o.Kind == record.ObstacleUnsupported && o.Concerns(record.ActionReboot):
		return record.FindingRestartCaveat
	}
	return ""
}
