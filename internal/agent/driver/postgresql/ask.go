package postgresql

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// ask collects the answers for one status check. It fails only if this node's own server cannot be queried.
func (p *postgresql) ask(ctx context.Context) (*answers, error) {
	asked := time.Now()
	own, err := readServer(ctx, p.own())
	if rejected := pg.WithCode(err, pg.CannotConnectNow); rejected != nil {
		return &answers{Rejection: &rejection{rejected.Message, rejected.Detail}, Shutdown: p.watchShutdown(rejected.Message)}, nil
	}
	if err != nil {
		return nil, p.adviseRule(ctx, p.config.Address, err)
	}
	a := &answers{Own: own}
	if own.unsupported() != nil {
		return a, nil
	}
	if a.Activity, err = p.own().Activity(ctx); err != nil {
		return nil, err
	}
	p.consumers.Mark(&a.Activity, asked)
	p.stopping = 0
	if own.Standby {
		p.askUpstreams(ctx, a)
		p.followStream(ctx, a, asked)
		return a, nil
	}
	p.primary = own.Address
	peerCtx, cancel := driver.PeerContext(ctx)
	defer cancel()
	a.CaughtUp = p.measureSenders(peerCtx, own, asked, own.relevantSenders())
	a.Rival = p.findSecondPrimary(peerCtx, own)
	a.Former, err = p.askFormerSource(ctx, own)
	return a, err
}

// askUpstreams queries the upstream servers of a standby, and measures the standby's lag. If the standby streams directly from the
// primary, askUpstreams also measures the lag of the primary's WAL senders.
func (p *postgresql) askUpstreams(ctx context.Context, a *answers) {
	peerCtx, cancel := driver.PeerContext(ctx)
	defer cancel()
	asked := time.Now()
	if p.primary == a.Own.Address {
		p.primary = ""
	}
	var err error
	if a.Chain, err = p.chainAbove(peerCtx, a.Own); err != nil {
		a.ChainError, a.ChainFault = reason.Split(err)
		a.Outage = p.primaryOutage(err)
		return
	}
	primary := a.Chain[len(a.Chain)-1]
	p.primary = primary.Address
	if a.Own.Receiver == nil {
		if a.Own.isWaitingForWAL() {
			answer, _ := p.servers.Get(a.Chain[0].Address).Run(peerCtx, oldestWALQuery) // after an error, the cause stays unknown
			a.OldestWAL, _ = strconv.ParseInt(string(answer), 10, 64)
		}
		return
	}
	if a.Own.Receiver.Timeline == primary.Timeline {
		a.Lag, a.Behind = p.measure(ctx, a.Own, primary, asked)
	}
	if len(a.Chain) == 1 {
		a.CaughtUp = p.measureSenders(peerCtx, primary, asked, primary.relevantSenders())
	}
}

// followStream adds what only several status checks of a standby show, and why it does not stream.
func (p *postgresql) followStream(ctx context.Context, a *answers, now time.Time) {
	const retryLogin = 10 * time.Second
	own := a.Own
	fails := own.Receiver == nil && len(a.Chain) > 0 && !own.Paused && own.Waits != waitsForDelay && own.Waits != "RestoreCommand"
	stalled := p.stall.Observe(fails, fmt.Sprint(own.Started, own.Flushed, own.Replayed), now)
	a.GivenUp = stalled >= pg.GivenUpAfter
	switch {
	case stalled < driver.StalledAfter:
		p.loginTried, p.refused = time.Time{}, false
	case now.Sub(p.loginTried) >= retryLogin:
		ctx, cancel := driver.PeerContext(ctx)
		defer cancel()
		pid, _ := p.config.Listener(p.config.Address) // after an error the PID is 0, which is no process
		p.loginTried = now
		_, p.refused = p.tryOwnLogin(ctx, pid, own.Settings["primary_conninfo"], a.Chain[0].Address)
	}
	a.LoginRefused = p.refused
	if own.Receiver != nil && len(a.Chain) > 0 {
		if kept, _ := a.Chain[0].keptFor(own); kept > 0 {
			a.Span = p.span.Span(own.System, a.Chain[0].Flushed, kept, now)
		}
	}
}

// chainAbove follows the replication chain upwards from a standby, and returns each server's answer. The primary comes last.
func (p *postgresql) chainAbove(ctx context.Context, standby *server) (chain []*server, err error) {
	const longestChain = 5
	for range longestChain {
		if standby, err = chooseUpstream(standby, p.askAll(ctx, standby.upstreams())); err != nil {
			return nil, err
		}
		chain = append(chain, standby)
		if !standby.Standby {
			return chain, nil
		}
	}
	return nil, reason.New(record.ReasonNoLeader, "none of the %d servers upstream of this replica is a primary", longestChain)
}

// measure returns the lag of this standby. The result "behind" describes the lag for operators, and is empty if the lag is within
// max_lag.
func (p *postgresql) measure(ctx context.Context, own, primary *server, asked time.Time) (lag *agent.Lag, behind string) {
	now := own
	lag, behind, err := p.lag.Measure(ctx, p.config.MaxLag, driver.Measurement[int64]{
		History: primary.history(), Position: primary.Flushed, Asked: asked, Grace: p.config.LagGrace,
		Applied: func(ctx context.Context) (applied func(int64) bool, err error) {
			if now.Replayed < primary.Flushed {
				now, err = readServer(ctx, p.own())
			}
			return func(position int64) bool { return now.applied(position, p.config.MaxLag) }, err
		}})
	if err != nil {
		return nil, "its lag cannot be measured: " + err.Error()
	}
	if behind != "" && !own.Paused && own.delay() == 0 {
		behind += pg.WhichLags(primary.Flushed, now.Flushed, now.Replayed)
	}
	if lag != nil && own.delay() > 0 && now.Replayed < primary.Flushed {
		lag.Value += own.delay().Seconds()
	}
	return lag, behind
}

// measureSenders returns the PIDs of the WAL senders whose client is within max_lag, judged by the client's flush position. It does
// not use the lag in pg_stat_replication, because a hung standby keeps its last reported lag in that view until wal_sender_timeout.
func (p *postgresql) measureSenders(ctx context.Context, primary *server, asked time.Time, senders []sender) (caughtUp []int) {
	trackers := map[int]*driver.LagTracker[int64]{}
	for _, to := range senders {
		trackers[to.PID] = cmp.Or(p.senderLags[to.PID], new(driver.LagTracker[int64]))
	}
	p.senderLags = trackers
	keepsUp := driver.Each(senders, func(to sender) bool {
		if to.State != "streaming" {
			return false
		}
		var now *server
		_, late, err := trackers[to.PID].Measure(ctx, p.config.MaxLag, driver.Measurement[int64]{
			History: primary.history(), Position: primary.Flushed, Asked: asked, Grace: p.config.LagGrace,
			Applied: func(ctx context.Context) (applied func(int64) bool, err error) {
				if now == nil {
					// The first try reuses the state that was already queried. That try usually succeeds if the lag tracker has earlier samples.
					now = primary
				} else {
					now, err = readServer(ctx, p.servers.Get(primary.Address))
				}
				return func(position int64) bool { return now.senderFlushed(to.PID, position) }, err
			}})
		return late == "" && err == nil
	})
	for i, to := range senders {
		if keepsUp[i] {
			caughtUp = append(caughtUp, to.PID)
		}
	}
	return caughtUp
}

func (p *postgresql) askAll(ctx context.Context, addresses []string) []peerAnswer {
	return driver.Each(addresses, func(address string) peerAnswer {
		theirs, err := readServer(ctx, p.servers.Get(address))
		return peerAnswer{address, theirs, p.adviseRule(ctx, address, err)}
	})
}

func readServer(ctx context.Context, c *pg.Client) (*server, error) {
	answer, err := c.Run(ctx, statusQuery)
	if err != nil {
		return nil, err
	}
	s := &server{Address: c.Address}
	if err := json.Unmarshal(answer, s); err != nil {
		return nil, fmt.Errorf("read its answer: %w", err)
	}
	if !s.Allowed {
		return nil, reason.New(record.ReasonMissingRight, "the user needs the roles pg_read_all_stats and pg_read_all_settings")
	}
	return s, nil
}
