package redis

import (
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// heartbeat detects a pause of writes, even if the driver cannot list the clients. Each Sentinel publishes a message on the primary
// every two seconds, and the primary replicates it. So the offset of even an idle primary grows, unless a pause blocks these messages.
type heartbeat struct {
	history string // the primary's replication ID
	offset  int64
	at      time.Time

	stillSince time.Time // the first of the checks that have found the same offset
	grewAfter  time.Time // the check before the latest growth
}

func (h *heartbeat) observe(primary *server, now time.Time) {
	const shortestMessage = 100 // in bytes; the pings to the replicas go on during a pause, and are much shorter
	history, offset := primary.Info.text("master_replid"), primary.Info.number("master_repl_offset")
	switch {
	case history != h.history:
		h.stillSince, h.grewAfter = now, time.Time{}
	case offset-h.offset >= shortestMessage:
		h.stillSince, h.grewAfter = now, h.at
	case !primary.Watched || len(primary.replicas()) == 0:
		h.stillSince = now
	}
	h.history, h.offset, h.at = history, offset, now
}

// paused reports whether the primary has missed two messages, and makes clients wait.
func (h *heartbeat) paused(primary *server) bool {
	return h.at.Sub(h.stillSince) > 4*time.Second && primary.Info.number("blocked_clients") > 0
}

// judgeSentinelWrites corrects the report on writes with what Sentinel and the driver know. The argument p is nil unless this agent
// has paused writes, and why is nil if nothing has delayed that pause.
func judgeSentinelWrites(a *answers, h *heartbeat, p *pause, why *stall, f *driver.Facts) {
	down := func(since time.Time, cause *reason.Reason, advice string) {
		reportPause(f, cause, advice)
		f.Writes.ForMS = h.at.Sub(since).Milliseconds()
	}
	g, primary := a.Sentinel.Group, a.primary()
	ownPause := p != nil && a.Own.isPrimary() && p.runID == a.Own.Info.text("run_id") &&
		(h.grewAfter.Before(p.Since.Add(usualPause)) || h.paused(primary)) // otherwise the pause has expired, or a person has ended it
	const noteToPause = time.Second // the driver notes a pause a moment before it begins
	switch {
	case ownPause && why != nil && h.at.Sub(p.Since) >= usualPause:
		down(p.Since.Add(noteToPause), reason.New(record.ReasonWritesPaused, "Writes are paused for a hand-over: %s.", why.cause), why.advice)
	case ownPause:
		down(h.at, reason.New(record.ReasonWritesPaused, "Writes are paused for a hand-over."), "")
	case g == nil:
	case primary == nil:
		if flagged(g.Primary, "o_down") {
			f.WritesDown(reason.New(record.ReasonPrimaryLost, "The Sentinels agree that the primary %s is down.", reason.Down(g.Primary.address())).
				Advise("Writes resume when that server is back, or when the Sentinels have promoted a replica."))
		}
	case a.Own.isPrimary() && a.Sentinel.OwnEntry > 0 && flagged(g.entries()[a.Sentinel.OwnEntry], "promoted"):
		// Sentinel already sends clients here, but lists the old primary until the other replicas follow.
	case a.Sentinel.OtherPrimary || a.Own.isPrimary() && a.Sentinel.OwnEntry != 0: // clients use another server
		f.Writes, f.NoWrites = nil, record.NodeReason{}
	case h.paused(primary):
		down(h.stillSince, reason.New(record.ReasonWritesPaused, "Writes are paused on the primary %s.", reason.Named(g.Primary.address())),
			"If a hand-over is under way, check the agent of that server, which ends the pause when that is safe. "+
				"CLIENT UNPAUSE ends the pause too, but loses all later writes to that server if Sentinel promotes a replica.")
	}
	// A replica may see a pause only after some seconds, and must not overrule the report of the primary's agent meanwhile.
	if !a.Own.isPrimary() && f.Writes.Is(record.WritesUp) {
		f.Writes = nil
	}
}
