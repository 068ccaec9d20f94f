package replica

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/controller"
	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/internal/etcd"
	"github.com/replicante-io/playbooks/store"
)

// leadershipLog logs and counts changes of leader. It writes one line when this replica begins to lead, one when it stops, and one when
// another replica leads.
type leadershipLog struct {
	log      hclog.Logger
	metrics  *metrics
	previous atomic.Pointer[election.Leader] // the latest leader that was seen
	declined string                          // why this replica last failed to lead after an election; used only by leadershipEntry
}

// follows logs that another replica leads.
func (l *leadershipLog) follows(leader election.Leader) {
	l.log.Info("leadership changed", "leadership", "followed", "leader", leader.Name, "url", leader.Advertise, "term", leader.Term)
}

// elected creates the leadershipEntry for an election that this replica has won. Only one entry is active at a time.
func (l *leadershipLog) elected() *leadershipEntry {
	return &leadershipEntry{leadershipLog: l, after: l.previous.Load(), electedAt: time.Now()}
}

// leadershipEntry tracks one election that this replica has won. Its methods are called in this order: termBegan, gained, ended.
// The first two may be skipped.
type leadershipEntry struct {
	*leadershipLog
	after       *election.Leader // the previous leader, or nil if unknown
	electedAt   time.Time
	termBeganAt time.Time
	term        int64     // 0 until the term has begun
	gainedAt    time.Time // zero until the takeover is complete
}

func (e *leadershipEntry) termBegan(term int64) {
	e.termBeganAt, e.term = time.Now(), term
	e.metrics.takeoverPhases.WithLabelValues("term").Observe(e.termBeganAt.Sub(e.electedAt).Seconds())
	e.metrics.term.Set(float64(term))
}

// gained logs that the takeover is complete, which means that all open runs have been resumed.
func (e *leadershipEntry) gained(openRuns int) {
	e.gainedAt = time.Now()
	e.declined = ""
	took := e.gainedAt.Sub(e.electedAt)
	e.metrics.takeoverPhases.WithLabelValues("runs").Observe(e.gainedAt.Sub(e.termBeganAt).Seconds())
	e.metrics.takeover.Observe(took.Seconds())
	e.metrics.takeovers.Inc()
	e.metrics.leading.Set(1)
	fields := []any{"leadership", "gained", "term", e.term, "took", took.Round(time.Millisecond).String(), "open_runs", openRuns}
	if e.after != nil {
		fields = append(fields, "after", e.after.Name, "after_term", e.after.Term)
	}
	e.log.Info("leadership gained", fields...)
}

// ended logs why this replica stopped leading, or never began. The argument "cause" is the reason for an external cancellation,
// such as a lost lease. err is the leader's own error. Either may be nil.
func (e *leadershipEntry) ended(cause, err error) {
	e.metrics.leading.Set(0)
	reason, why := leadershipEnd(cause, err)
	fields := []any{"reason", reason}
	if e.term > 0 {
		fields = append(fields, "term", e.term)
	}
	if why != nil {
		fields = append(fields, "error", why)
	}
	if e.gainedAt.IsZero() { // the replica may be elected repeatedly, so log only a new reason
		if declined := fmt.Sprint(reason, why); declined != e.declined {
			e.declined = declined
			e.log.Warn("leadership not taken", append([]any{"leadership", "declined"}, fields...)...)
		}
		return
	}
	e.metrics.losses.WithLabelValues(reason).Inc()
	fields = append([]any{"leadership", "lost", "led_for", time.Since(e.gainedAt).Round(time.Millisecond).String()}, fields...)
	if reason == reasonStopped || reason == reasonUpgrade {
		e.log.Info("leadership lost", fields...)
	} else {
		e.log.Warn("leadership lost", fields...)
	}
}

// These are the reasons why a replica stops leading, or fails to start leading. The first two are not faults. "make generated"
// copies the comments below into docs/reference/metrics.md.
const (
	reasonStopped           = "stopped"            // The replica was asked to stop.
	reasonUpgrade           = "upgrade"            // All replicas support a newer store schema, so the stored records are being upgraded.
	reasonLeaseLost         = "lease_lost"         // etcd did not renew the lease in time, or another replica revoked it.
	reasonKeyLost           = "key_lost"           // The election key is gone.
	reasonLaterTerm         = "later_term"         // The store contains a later term than this replica's.
	reasonAgentTerm         = "agent_term"         // An agent has reported a later term than this replica's.
	reasonStoreElsewhere    = "store_elsewhere"    // This replica cannot reach the store, but another replica can.
	reasonStoreUnavailable  = "store_unavailable"  // The store does not answer.
	reasonStoreUnusable     = "store_unusable"     // The store answers, but cannot be used. `error` says why.
	reasonOtherInstallation = "other_installation" // etcd is bound to a different store, or to no store. See `replicore store adopt-etcd`.
	reasonFailed            = "failed"             // Any other error. See the key `error`.
)

// leadershipEnd returns why the leadership ended, as a stable reason code and a human-readable error. An external cause takes
// precedence over the leader's own error.
func leadershipEnd(cause, err error) (reason string, why error) {
	switch {
	case errors.Is(cause, etcd.ErrLeaseLost):
		return reasonLeaseLost, cause
	case errors.Is(cause, election.ErrKeyLost):
		return reasonKeyLost, cause
	case cause != nil:
		return reasonStopped, nil
	case errors.Is(err, errUpgrade):
		return reasonUpgrade, err
	case errors.Is(err, errStoreElsewhere):
		return reasonStoreElsewhere, err
	case errors.As(err, new(*controller.HigherTermError)):
		return reasonAgentTerm, err
	case errors.Is(err, store.ErrStaleTerm), errors.Is(err, errNotAlone):
		return reasonLaterTerm, err
	case errors.Is(err, ErrOtherInstallation):
		return reasonOtherInstallation, err
	case errors.Is(err, store.ErrUnusable):
		return reasonStoreUnusable, err
	case errors.Is(err, store.ErrUnavailable):
		return reasonStoreUnavailable, err
	case errors.Is(err, election.ErrNotLeader):
		return reasonKeyLost, err
	}
	return reasonFailed, err
}
