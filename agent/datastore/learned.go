package datastore

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// Some facts take several status checks to learn. The agent saves those that it can, and delays stops until it has learned the others
// again. docs/reference/agent-memory.md lists them all.

// learning is the obstacle of a new agent that cannot tell yet whether a stop is safe. It is reported as record.ObstacleUnsafe.
const learning record.ObstacleKind = "learning"

// learned is what status checks pass on to the next agent. It changes rarely. Treat it as immutable.
type learned struct {
	PrimaryDuty driver.Duty `json:"primary_duty,omitempty"` // see serverStatus
	TookWrites  bool        `json:"took_writes,omitempty"`  // see writesMemory

	// The fields below describe the server process with this start ID, as it last answered.
	StartID  string   `json:"start_id,omitempty"`
	Role     string   `json:"role,omitempty"`
	Healthy  bool     `json:"healthy,omitempty"`
	Side     sideAge  `json:"side,omitzero"`
	WorkAges workAges `json:"work_ages,omitempty"`
	// Outage is set once writes have been down for stallShows.
	Outage *record.WritesReport `json:"outage,omitempty"`
}

// describes reports whether the facts come from the same process, in the same role.
func (l *learned) describes(f *driver.Facts) bool {
	return l.StartID != "" && l.StartID == f.StartID && l.Role == f.Role
}

// stallShows is how long a driver may need to tell stalled writes from slow ones.
const stallShows = 5 * time.Second

// recall takes over what the previous agent has learned.
func (s *server) recall(l learned) {
	s.learned, s.primaryDuty, s.writes.tookWrites, s.side = l, l.PrimaryDuty, l.TookWrites, l.Side
	maps.Copy(s.workAges, l.WorkAges)
	s.beginWatch()
}

// beginWatch notes that the driver is new, and has seen nothing yet.
func (s *server) beginWatch() {
	s.watchedSince = time.Time{}
	s.config.LagDoubt.Excused.Store(s.learned.Healthy)
}

// askExcusingLag asks the driver. An unknown lag is excused only for the very process that was healthy before the driver was opened,
// and only until the driver has measured it.
func (s *server) askExcusingLag(ctx context.Context) (f driver.Facts, excused bool, err error) {
	doubt := s.config.LagDoubt
	f, err = s.ask(ctx)
	excused = doubt.Used.Swap(false)
	if err != nil || excused && s.learned.describes(&f) {
		return f, excused, err
	}
	doubt.Excused.Store(false)
	if excused {
		f, err = s.ask(ctx)
	}
	return f, false, err
}

// learn completes the status of a server that answers with what earlier checks have seen, and updates that knowledge.
func (s *server) learn(status *serverStatus, lagUnknown bool, now time.Time) {
	before, same := s.learned, s.learned.describes(&status.Facts)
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
			status.AddWork(kind, time.Time{}, "its agent has just started, and has not seen the end of the "+string(kind)+" yet", "")
		}
	case unsure:
		status.Mark(learning, "its agent has just started, and needs %s to rule out other work", status.WatchFor)
	case lagUnknown:
		status.Mark(learning, "its agent has just started, and is still measuring the replication lag")
	}
	if watched < stallShows && same && before.Outage != nil && !status.Writes.Is(record.WritesDown) {
		status.Writes, status.Side = before.Outage, nil
	}
	s.side.complete(&status.Facts, s.config.Options["shard"], now)
	s.workAges.complete(&status.Facts, s.watchedSince, now)

	s.learned = learned{StartID: status.StartID, Role: status.Role, Healthy: status.Status == wire.StatusHealthy, Side: s.side}
	if len(s.workAges) > 0 {
		s.learned.WorkAges = maps.Clone(s.workAges)
	}
	switch {
	case !status.Writes.Is(record.WritesDown):
		s.outageSince = time.Time{}
	case same && before.Outage != nil:
		s.learned.Outage = before.Outage
	case s.outageSince.IsZero():
		s.outageSince = now
	case now.Sub(s.outageSince) >= stallShows:
		s.learned.Outage = status.Writes
	}
}

// saveLearned saves what the status checks have learned so far. After an error, the next status check tries again.
func (d *Datastore) saveLearned() {
	latest := d.server.latest.Load()
	if err := errors.Join(d.server.files.Save(), d.pending.remember(latest.Memory, latest.learned)); err != nil {
		d.log.Warn("the agent cannot save what it has learned, and will forget that when it restarts", "error", err)
	}
}

// awaitLearned returns the status once the agent knows enough for a hand-over or a stop. A run waits for that itself, but its action
// may have been meant for the previous agent.
func (w *work) awaitLearned(ctx context.Context) (serverStatus, error) {
	defer w.progress.say("the agent has just started, and watches the server first")()
	return w.await(ctx, func(status *serverStatus) (string, error) {
		if w.args.IgnoreOtherWork {
			return "", nil
		}
		return status.Cause(learning), nil
	})
}
