package datastore

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// Some facts take several status checks to establish. The agent saves them on disk if it can. After its own restart, it delays stops
// until it has established the others again. internal/agent/README.md lists the former, and docs/reference/agent-memory.md the latter.

// warmingUp is the obstacle of an agent that has just started, and cannot tell yet whether a stop is safe. It is reported as
// record.ObstacleUnsafe.
const warmingUp record.ObstacleKind = "learning"

// history is what status checks pass on to the next agent. It changes rarely. Treat it as immutable.
type history struct {
	PrimaryMode driver.HandOverMode `json:"primary_duty,omitempty"` // see serverStatus
	TookWrites  bool                `json:"took_writes,omitempty"`  // see writesMemory
	Durable     bool                `json:"durable,omitempty"`      // see driver.Facts
	Elects      bool                `json:"elects,omitempty"`       // see record.Upkeep; it is set if that depends on the topology
	Membership  membership          `json:"membership,omitzero"`
	Edits       savedEdits          `json:"edits,omitzero"`
	// Logs and CompanionLogs let the next agent read the logs of a process that is down.
	Logs          logPlaces `json:"logs,omitzero"`
	CompanionLogs logPlaces `json:"sentinel_logs,omitzero"`

	// The fields below describe the server process with this start ID, as it last answered.
	StartID  string   `json:"start_id,omitempty"`
	Role     string   `json:"role,omitempty"`
	Healthy  bool     `json:"healthy,omitempty"`
	Side     sideAge  `json:"side,omitzero"`
	WorkAges workAges `json:"work_ages,omitempty"`
	// Outage is set once writes have been down for stallDetectionTime.
	Outage *record.WritesReport `json:"outage,omitempty"`
	// OutageReason is the value of Outage. A saved file may lack it.
	OutageReason record.NodeReason `json:"outage_reason,omitzero"`
}

// describes reports whether the facts come from the same process, in the same role.
func (l *history) describes(f *driver.Facts) bool {
	return l.StartID != "" && l.StartID == f.StartID && l.Role == f.Role
}

// stallDetectionTime is how long a driver may need to tell stalled writes from slow ones.
const stallDetectionTime = 5 * time.Second

// restoreHistory loads the history that the previous agent has saved.
func (s *server) restoreHistory(l history) {
	s.history, s.primaryMode, s.writes.tookWrites, s.side = l, l.PrimaryMode, l.TookWrites, l.Side
	s.log.places, s.companionLog.places, s.membership = l.Logs, l.CompanionLogs, l.Membership
	maps.Copy(s.workAges, l.WorkAges)
	s.beginWatch()
}

// beginWatch notes that the driver is new, and has seen nothing yet.
func (s *server) beginWatch() {
	s.watchedSince = time.Time{}
	s.config.LagGrace.Allowed.Store(s.history.Healthy)
}

// askWithLagGrace asks the driver. An unknown lag is tolerated only for the same server process that was healthy before the driver was
// opened, and only until the driver has measured it.
func (s *server) askWithLagGrace(ctx context.Context) (f driver.Facts, graceUsed bool, err error) {
	grace := s.config.LagGrace
	f, err = s.ask(ctx)
	graceUsed = grace.Used.Swap(false)
	if err != nil || graceUsed && s.history.describes(&f) {
		return f, graceUsed, err
	}
	grace.Allowed.Store(false)
	if graceUsed {
		f, err = s.ask(ctx)
	}
	return f, false, err
}

// applyHistory completes the status of a server that answers with what earlier checks have seen, and updates that knowledge.
func (s *server) applyHistory(status *serverStatus, lagUnknown bool, now time.Time) {
	before, same := s.history, s.history.describes(&status.Facts)
	if s.watchedSince.IsZero() {
		s.watchedSince = now
		if !same {
			s.side, s.workAges = sideAge{}, workAges{}
		}
	}
	watched := now.Sub(s.watchedSince)
	switch unsure := watched < status.WatchFor && len(status.OtherWork()) == 0; {
	case unsure && len(s.workAges) > 0:
		for _, kind := range slices.Sorted(maps.Keys(s.workAges)) {
			status.AddWork(kind, time.Time{}, reason.Errorf("%s", "its agent has just started, and has not seen the end of the "+string(kind)+" yet"))
		}
	case unsure:
		status.Mark(warmingUp, reason.New(record.ReasonWarmingUp, "its agent has just started, and needs %s to rule out other work", status.WatchFor))
	case lagUnknown:
		status.Mark(warmingUp, reason.New(record.ReasonWarmingUp, "its agent has just started, and is still measuring the replication lag"))
	}
	if watched < stallDetectionTime && same && before.Outage != nil && !status.Writes.Is(record.WritesDown) {
		status.Writes, status.NoWrites, status.Side = before.Outage, before.OutageReason, nil
	}
	s.side.complete(&status.Facts, s.config.Options["shard"], now)
	s.workAges.complete(&status.Facts, s.watchedSince, now)

	s.history = history{StartID: status.StartID, Role: status.Role, Healthy: status.Status == wire.StatusHealthy, Side: s.side}
	if len(s.workAges) > 0 {
		s.history.WorkAges = maps.Clone(s.workAges)
	}
	switch {
	case !status.Writes.Is(record.WritesDown):
		s.outageSince = time.Time{}
	case same && before.Outage != nil:
		s.history.Outage, s.history.OutageReason = before.Outage, before.OutageReason
	case s.outageSince.IsZero():
		s.outageSince = now
	case now.Sub(s.outageSince) >= stallDetectionTime:
		s.history.Outage, s.history.OutageReason = status.Writes, status.NoWrites
	}
}

// saveHistory saves the history, the driver's memory and the state of the watched files. After an error, the next status check tries again.
func (d *Datastore) saveHistory() {
	latest := d.server.latest.Load()
	learned := latest.history
	learned.Edits = d.predictions.edits.latest().saved()
	if err := errors.Join(d.server.files.Save(), d.pending.remember(latest.Memory, learned)); err != nil {
		d.log.Warn("the agent cannot save what it has learned, and will forget that when it restarts", "error", err)
	}
}

// awaitWarmUp returns the status once the agent knows enough for a hand-over or a stop. A run waits for that itself, but its action
// may have been meant for the previous agent.
func (a *attempt) awaitWarmUp(ctx context.Context) (serverStatus, error) {
	defer a.progress.say("the agent has just started, and watches the server first")()
	return a.await(ctx, func(status *serverStatus) (*reason.Reason, error) {
		if a.args.IgnoreOtherWork {
			return nil, nil
		}
		return status.Why(warmingUp), nil
	})
}
