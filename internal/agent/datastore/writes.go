package datastore

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// writesMemory lets the agent report on writes while its server cannot answer.
type writesMemory struct {
	tookWrites bool      // true if the server was the primary when it last reported a role
	downAt     time.Time // when a status check last found writes down
}

// complete reports that writes are down if the primary is down, hangs or is still starting. The agent cannot know of a failover
// since, but the new primary's report overrules this one.
func (m *writesMemory) complete(status *serverStatus, kind *driver.Kind) {
	const advice = "Writes resume when this server is back, or when another member has taken over."
	switch {
	case status.answers() && (status.Role != "" || status.Status != wire.StatusJoining):
		m.tookWrites = status.HandOverMode != driver.NoHandOverNeeded && (m.tookWrites || status.Writes != nil)
	case !m.tookWrites || status.Writes != nil:
	case status.Status == wire.StatusUnavailable:
		status.WritesDown(reason.New(record.ReasonServerDown, "The primary is down.").Advise(advice))
	case status.Status == wire.StatusJoining:
		status.WritesDown(reason.New(record.ReasonStarting, "The primary is still starting.").Advise(advice))
	case status.hangs && !kind.Manager:
		status.WritesDown(reason.New(record.ReasonNoAnswer, "The primary does not answer.").Advise(advice))
	}
	if status.Writes.Is(record.WritesDown) {
		m.downAt = time.Now()
	}
	status.writesDownAt = m.downAt
}

// workAges holds the time at which the agent first saw each kind of other work that is under way.
type workAges map[record.WorkKind]time.Time

// complete sets a start time for other work if the driver does not know it, and sorts the oldest work first. The ages from before
// watchedSince stay for a while without their work, because a new driver's first checks may miss work, as when a query times out.
func (a workAges) complete(f *driver.Facts, watchedSince, now time.Time) {
	const findAgainWithin = 15 * time.Second
	work := f.OtherWork()
	for kind, since := range a {
		awaited := since.Before(watchedSince) && now.Sub(watchedSince) < findAgainWithin
		if !awaited && !slices.ContainsFunc(work, func(w record.NodeReason) bool { return w.Work == kind }) {
			delete(a, kind)
		}
	}
	for i := range work {
		w := &work[i]
		if a[w.Work].IsZero() {
			a[w.Work] = now
		}
		if w.Since.IsZero() {
			w.Since = a[w.Work]
		}
		w.Since, w.Cause = w.Since.UTC().Truncate(time.Second), record.FirstLine(w.Cause, record.MaxName)
	}
	slices.SortStableFunc(work, func(x, y record.NodeReason) int { return x.Since.Compare(y.Since) })
	f.Remove(record.ObstacleWork)
	f.Add(work...)
}
