package patroni

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// PostgreSQL keeps serving while its Patroni hangs or is down. So a silent Patroni proves no outage, and the driver then asks
// whether that member's PostgreSQL accepts connections.

// writeEvidence holds the answers that only judgeWrites needs. A healthy cluster causes no additional request.
type writeEvidence struct {
	// Led is true if this member held the leader lock when the driver last saw a leader.
	Led bool
	// Outages describes, by name, the members whose Patroni does not answer, and whose PostgreSQL accepts no connections.
	Outages map[string]string
	// Receives is true if this replica has received WAL since a status check a moment ago.
	Receives bool
	// CommitsHang is set on a leader with a synchronous standby that may not be confirming commits, if the agent can see the server's
	// processes.
	CommitsHang *bool
	Shutdown    pg.Shutdown
}

// writesMemory is what earlier status checks have seen.
type writesMemory struct {
	led        bool
	received   int64
	receivedAt time.Time
	downSince  time.Time // when writes were first found down; zero once they are up
}

func (m *member) silent() bool { return m.status == nil || m.status.State == stateUnknown }

// servesAsPrimary is also true during the checkpoint that precedes a restart.
func (s *status) servesAsPrimary() bool { return s != nil && s.Started != "" && s.isPrimary() }

// silentPrimaries returns the members that may run as the primary, but whose Patroni does not report their state.
func (c *cluster) silentPrimaries() []*member {
	return slices.DeleteFunc(slices.Concat(c.Members, c.vanished), func(m *member) bool {
		return !m.silent() || c.leader != nil && m != c.leader
	})
}

// suspectStandbys returns the synchronous standbys that may not be confirming commits. The leader must be serving.
func (a *answers) suspectStandbys() (suspects []*member) {
	c := a.Cluster
	for _, m := range slices.Concat(c.Members, c.vanished) {
		to := c.leader.status.streamTo(m.Name)
		listed := slices.Contains(c.Members, m) && m.synchronous()
		if !listed && !to.confirmsCommits() {
			continue
		}
		doubtful := m.silent() || to.Name == ""
		switch {
		case doubtful:
		case c.self == c.leader:
			doubtful = slices.Contains(a.OthersBehind, m.Name)
		case m == c.self:
			doubtful = a.Behind != ""
		default:
			doubtful = m.status.Log.Received < c.leader.status.Log.Written
		}
		if doubtful {
			suspects = append(suspects, m)
		}
	}
	return suspects
}

// askWriteEvidence completes the answers of a status check.
func (p *patroni) askWriteEvidence(ctx context.Context, a *answers) {
	const moment = 10 * time.Second
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	own, c, seen := a.Own, a.Cluster, &p.writes
	if c != nil && c.leader != nil {
		seen.led = c.leader == c.self
	}
	a.Signs.Led = seen.led
	a.Signs.Receives = seen.received != 0 && own.Log.Received > seen.received && time.Since(seen.receivedAt) < moment
	seen.received, seen.receivedAt = own.Log.Received, time.Now()
	if own.isPrimary() && !own.servesAsPrimary() {
		a.Signs.Shutdown = pg.WatchShutdown(p.postmaster())
	}
	if c == nil {
		return
	}
	silent := c.silentPrimaries()
	if c.leader == c.self && own.runs() && len(a.suspectStandbys()) > 0 {
		a.Signs.CommitsHang = pg.CommitsHang(ctx, p.postmaster())
		if hang := a.Signs.CommitsHang; hang != nil && !*hang {
			silent = slices.DeleteFunc(slices.Concat(c.Members, c.vanished), func(m *member) bool { return !m.silent() })
		}
	}
	a.Signs.Outages = map[string]string{}
	for i, err := range driver.Each(silent, func(m *member) error { return pg.Ping(ctx, sqlConfig(p.config), m.postgresql()) }) {
		a.Signs.Outages[silent[i].Name] = pg.Outage(err)
		if errors.Is(err, context.DeadlineExceeded) {
			a.Signs.Outages[silent[i].Name] = "does not answer"
		}
	}
}

func (p *patroni) Stopping(_ context.Context, pid int) *reason.Reason {
	return pg.Stopping(cmp.Or(pid, p.postmaster()))
}

const readLog = "Run patronictl list, and read Patroni's log. patronictl failover can promote a replica, but loses the writes that this replica has not received."

// judgeWrites reports whether the cluster takes writes.
func judgeWrites(a *answers, f *driver.Facts) {
	c, evidence := a.Cluster, a.Signs
	mayServe := func(m *member) bool { return evidence.Outages[m.Name] == "" }
	switch {
	case a.Own == nil:
	case c != nil && c.leader != nil && c.leader.status.servesAsPrimary():
		judgeCommits(a, f)
	case evidence.Shutdown.WaitsFor != "":
		f.WritesDown(reason.New(record.ReasonStopping, "%s", evidence.Shutdown.Cause()).Advise("%s", evidence.Shutdown.Advice))
	case c == nil:
		if evidence.Led && !a.Own.servesAsPrimary() {
			f.WritesDown(reason.New(record.ReasonManagerLost, "The leader no longer runs as a primary, and its Patroni cannot read the DCS.").
				Advise("Repair the DCS, such as etcd. Patroni then elects a leader."))
		}
	case slices.ContainsFunc(c.Members, func(m *member) bool { return m.status.servesAsPrimary() }): // a primary without the lock
	case slices.ContainsFunc(c.silentPrimaries(), mayServe):
		if evidence.Receives && c.leader != nil && !c.settings.strict() {
			f.WritesUp()
		}
	case c.leader == nil && c.Pause: // the primary may run without its Patroni, and so be unlisted
	case c.leader == nil:
		f.WritesDown(reason.New(record.ReasonNoLeader, "The cluster has no leader.").Advise(readLog))
	case c.leader.silent():
		f.WritesDown(reason.New(record.ReasonPrimaryLost, "PostgreSQL on the leader %s %s.", c.blame(c.leader), evidence.Outages[c.leader.Name]).Advise(readLog))
	case c.leader.status.runs():
		f.WritesDown(reason.New(record.ReasonRoleMoving, "The leader %s has not been promoted yet.", reason.Named(c.leader.Name)).
			Advise("Read the logs of Patroni and PostgreSQL on that member."))
	default:
		key := record.ReasonPrimaryLost
		if c.leader == c.self {
			key = a.Own.stateKey()
		}
		f.WritesDown(reason.New(key, "Patroni reports PostgreSQL on the leader %s as %s.", c.blame(c.leader), c.leader.status.State).Advise(readLog))
	}
}

// judgeCommits reports whether a serving leader can finish its commits.
func judgeCommits(a *answers, f *driver.Facts) {
	c, doubtful, hang := a.Cluster, a.suspectStandbys(), a.Signs.CommitsHang
	var standbys []error
	for _, m := range doubtful {
		standbys = append(standbys, reason.Errorf("%s", c.blame(m)))
	}
	switch {
	case c.lacksStandby() && pg.WaitsForStandbys(fmt.Sprint(c.settings.PostgreSQL.Parameters["synchronous_commit"])):
		f.WritesDown(pg.CommitsWait("synchronous_mode_strict", reason.Join(standbys, ", ")).Lacking(1))
	case hang != nil && *hang:
		f.WritesDown(pg.CommitsWait("synchronous_mode", reason.Join(standbys, ", ")))
	case slices.ContainsFunc(doubtful, func(m *member) bool { return a.Signs.Outages[m.Name] != "" }):
		// No commit hangs just now, but the clients may only have given up.
	case hang != nil || len(doubtful) == 0:
		f.WritesUp()
	}
}

// lacksStandby reports whether strict mode blocks commits. The leader must have answered.
func (c *cluster) lacksStandby() bool {
	return c.settings.strict() && !slices.ContainsFunc(c.leader.status.Streams, stream.confirmsCommits)
}

// dropAdviceIfBrief removes the advice from a write outage that is as short as that of a healthy switchover. Only the old leader knows
// that the outage belongs to a hand-over.
func (m *writesMemory) dropAdviceIfBrief(f *driver.Facts, handsOver bool, now time.Time) {
	const usualPause = 8 * time.Second
	if f.Writes.Is(record.WritesUp) {
		m.downSince = time.Time{}
	}
	if !f.Writes.Is(record.WritesDown) {
		return
	}
	m.downSince = cmp.Or(m.downSince, now)
	if now.Sub(m.downSince) < usualPause {
		f.NoWrites.Advice = ""
		if handsOver {
			f.NoWrites = record.NodeReason{Kind: record.ReasonNoWrites, Key: record.ReasonWritesPaused, Cause: "Writes are paused for a hand-over."}
		}
		f.Writes.Cause, f.Writes.Advice = f.NoWrites.Cause, ""
	}
}
