package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/record"
)

// handOverBySentinel fails over without losing writes. With SENTINEL FAILOVER alone, the old primary would keep acknowledging writes
// and later drop them. So the driver first pauses writes, and waits until all candidates have caught up. After the failover,
// endPause makes this server a replica before it ends the pause.
func (r *redis) handOverBySentinel(ctx context.Context, own *server, notes driver.Notes) error {
	p, err := r.preparePause(ctx, own, notes)
	if err != nil {
		return driver.NotBegun(err)
	}
	pausing, cancel := context.WithTimeout(ctx, min(p.DownAfter/2, callTimeout)) // after DownAfter, Sentinel considers a paused primary down
	defer cancel()
	if err := r.pauseWrites(pausing); isRefusal(err) {
		return driver.NotBegun(errors.Join(err, notes.Set(notePaused, "")))
	} else if err != nil {
		return err
	}
	failpoint.Point(failpoint.HandingOver)
	asking, cancel := context.WithTimeout(ctx, 2*callTimeout) // this limit starts now, so that a stalled agent does not act on old checks
	defer cancel()
	if err := r.checkWhilePaused(pausing, p); err != nil {
		return fmt.Errorf("the driver gave up %s after it had paused writes, and requested no failover: %w", time.Since(p.Since).Round(time.Second), err)
	}
	if err := r.requestFailover(asking, p, notes); err != nil {
		return err
	}
	failpoint.Point(failpoint.HandingOver)
	return r.awaitSuccessor(ctx, notedPause(notes))
}

// awaitKnownRoles delays a hand-over that follows a failover closely.
func (s *sentinel) awaitKnownRoles(ctx context.Context) error {
	asking, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	g, err := s.group(asking)
	if err != nil {
		return err
	}
	select {
	case <-time.After(g.untilRolesAreKnown()):
	case <-ctx.Done():
	}
	return ctx.Err()
}

// untilRolesAreKnown returns how long another Sentinel may still take the last failover's former primary for a primary. If that server
// were promoted meanwhile, the Sentinel would see no change of its role, and would demote it at once. No primary would be left.
func (g *group) untilRolesAreKnown() (wait time.Duration) {
	const known = 13 * time.Second // each Sentinel asks for the role every 10 s, and the demotion follows the failover
	for _, replica := range g.promotable() {
		if since := "role-reported-time"; g.Primary.number("config-epoch") > 0 && replica[since] != "" {
			wait = max(wait, known-time.Duration(replica.number(since))*time.Millisecond)
		}
	}
	return min(wait, known)
}

// checkSentinelHandOver returns the group, and the addresses of the replicas that Sentinel could promote. It fails if a hand-over
// cannot begin.
func (r *redis) checkSentinelHandOver(ctx context.Context, own *server) (g *group, candidates []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if g, err = r.sentinel.group(ctx); err != nil {
		return nil, nil, err
	}
	if r.find(ctx, []fields{g.Primary}, own) < 0 {
		return nil, nil, reason.New(record.ReasonRoleConflict, "this server is not the primary according to Sentinel, which names %s", reason.Named(g.Primary.address()))
	}
	r.addUnannounced(ctx, g, own)
	if err := r.sentinel.checkReady(ctx, g); err != nil {
		return nil, nil, err
	}
	if err := r.checkSentinelsChoice(ctx, own, g); err != nil {
		return nil, nil, err
	}
	// Sentinel may reconnect to a replica at any moment. So a replica is left out only if neither Sentinel nor the driver reaches it.
	candidates = slices.Concat(driver.Each(g.promotable(), func(replica fields) []string {
		if flagged(replica, "s_down") && r.askRole(ctx, replica.address()).err != nil {
			return nil
		}
		return []string{replica.address()}
	})...)
	if err := r.allCaughtUp(ctx, own, candidates); err != nil {
		return nil, nil, err
	}
	r.findings.replace(nil)
	return g, candidates, r.unmetUnderSentinel(ctx, own, g)
}

// checkReady returns an error if the Sentinel would refuse or delay a failover now.
func (s *sentinel) checkReady(ctx context.Context, g *group) error {
	if err := driver.UnknownIn(g.checkValues); err != nil {
		return err
	}
	if _, err := g.candidates(); err != nil {
		return g.downReplicaSet().explain(err)
	}
	if about, err := readInfo(ctx, s.client); err == nil && about.Info.nonzero("sentinel_tilt") { // the right to INFO is optional
		return fmt.Errorf("the Sentinel at %s is in TILT mode, and promotes no replica for up to 30 seconds", s.address)
	}
	return g.obstacle()
}

// preparePause makes all checks, and notes what Finish needs to end the pause.
func (r *redis) preparePause(ctx context.Context, own *server, notes driver.Notes) (*pause, error) {
	began := time.Now()
	g, candidates, err := r.checkSentinelHandOver(ctx, own)
	if err == nil {
		err = r.refuseNewWork(ctx, began)
	}
	if err != nil {
		return nil, err
	}
	if err := r.saveFile(ctx, notes); err != nil {
		return nil, fmt.Errorf("save the server's configuration file: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	// Without ACL DRYRUN, only the command itself shows whether the driver may send it.
	if err := r.own().Do(ctx, "CLIENT", "UNPAUSE").Err(); err != nil {
		return nil, reason.Errorf("the driver did not pause writes, because it would be unable to resume them: %w", err).
			Advise("repliagent check lists the required privileges")
	}
	r.stall.Store(nil)
	r.quietSince = time.Time{}
	p := newPause(own, g, candidates, time.Now())
	return p, p.note(notes)
}

// checkWhilePaused waits until the candidates have the last write. It asks the Sentinel last, because a request to a hung Sentinel
// cannot be taken back.
func (r *redis) checkWhilePaused(ctx context.Context, p *pause) error {
	own, err := readInfo(ctx, r.own())
	if err != nil {
		return fmt.Errorf("read the paused server's offset: %w", err)
	}
	if err := r.allCaughtUp(ctx, own, p.Candidates); err != nil {
		return err
	}
	switch view := r.sentinel.view(ctx); {
	case view.err != nil:
		return view.err
	case view.named != p.address:
		return reason.Errorf("the Sentinel has meanwhile promoted %s", reason.Named(view.named))
	default:
		return cmp.Or(driver.UnknownIn(view.group.checkValues), view.group.obstacle())
	}
}

// allCaughtUp returns an error unless every given replica has caught up with this primary. One replica is not enough, because
// Sentinel chooses by priority before it compares offsets.
func (r *redis) allCaughtUp(ctx context.Context, own *server, replicas []string) error {
	return errors.Join(driver.Each(replicas, func(address string) error { return r.awaitCandidate(ctx, own, address).err })...)
}

// requestFailover returns nil if Sentinel has accepted the request, or may still do so.
func (r *redis) requestFailover(ctx context.Context, p *pause, notes driver.Notes) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := notes.Set(noteAsked, "yes"); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := r.sentinel.client.Do(ctx, "SENTINEL", "FAILOVER", p.Name).Err(); isRefusal(err) && !goredis.HasErrorPrefix(err, "INPROG") {
		return errors.Join(fmt.Errorf("SENTINEL FAILOVER: %w", err), notes.Set(noteAsked, ""))
	}
	return nil
}

// awaitSuccessor waits until a successor has confirmed its role, or Sentinel has given up. After the timeout, Finish goes on waiting.
func (r *redis) awaitSuccessor(ctx context.Context, p *pause) error {
	const timeout = 30 * time.Second
	var last outcome
	var cause *reason.Reason
	_ = driver.Await(ctx, timeout, func(context.Context) error { // the timeout must not interrupt a query, and so change the cause
		last = r.askOutcome(ctx, p)
		if last.stall == nil {
			return nil
		}
		if last.stall.advice != "" && ctx.Err() == nil {
			cause = cmp.Or(cause, reason.Errorf(": %s", last.stall.cause))
		}
		return last.stall
	})
	if last.successor != "" {
		return nil
	}
	return cmp.Or[error](ctx.Err(), reason.Errorf("the Sentinel has promoted no replica%s", cmp.Or(cause, reason.Text(""))).Advise("see its log"))
}
