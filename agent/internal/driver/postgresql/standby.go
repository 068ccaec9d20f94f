package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
)

// waitsForDelay is the wait event of a replay that has applied all that recovery_min_apply_delay allows.
const waitsForDelay = "RecoveryApplyDelay"

// judgeStandby measures how far a standby is behind, and judges whether its primary can spare it.
func (p *postgresql) judgeStandby(ctx context.Context, own *server, f *driver.Facts) {
	if own.delay() > 0 {
		f.Attributes["delay_seconds"] = own.delay().Seconds()
	}
	if own.Paused {
		f.MarkUnsafe("somebody has paused its replay, and a restart would resume it")
	}
	asking, cancel := driver.PeerContext(ctx)
	defer cancel()
	asked := time.Now()
	chain, err := p.chainAbove(asking, own)
	if err != nil {
		f.Degrade(wire.StatusUnhealthy, "%s", err)
		f.MarkUnsafe("its primary does not answer, so it may have writes that no other server has")
		return
	}
	upstream, primary := chain[0], chain[len(chain)-1]
	f.Attributes["primary"], f.Attributes["upstream"] = primary.address, upstream.address
	f.MemberID, f.Members = own.idAt(upstream), append(upstream.family(), own.family()[1:]...)
	switch {
	case own.Receiver == nil && own.Waits == waitsForDelay:
		// After a start, a server connects only when it has replayed what it has on its disk. That takes as long as its delay.
		f.Shards[0].Lag = driver.Seconds(own.delay())
		return
	case own.Receiver == nil:
		f.Degrade(wire.StatusUnhealthy, "it does not stream from %s", upstream.address)
		return
	case own.Receiver.Timeline != primary.Timeline:
		f.Degrade(wire.StatusUnhealthy, "it is on timeline %d, and its primary on %d", own.Receiver.Timeline, primary.Timeline)
	default:
		p.measure(ctx, own, primary, asked, f)
	}
	if upstream == primary {
		p.judgeSpare(asking, own, primary, asked, f)
	}
}

// chainAbove asks the servers above a standby. The last is the primary.
func (p *postgresql) chainAbove(ctx context.Context, standby *server) (chain []*server, err error) {
	const longestChain = 5
	for range longestChain {
		if standby, err = p.upstreamOf(ctx, standby); err != nil {
			return nil, err
		}
		chain = append(chain, standby)
		if !standby.Standby {
			return chain, nil
		}
	}
	return nil, fmt.Errorf("none of the %d servers above it is a primary", longestChain)
}

// upstreamOf asks the server from which a standby streams. If it does not stream and may try several, a primary is preferred.
func (p *postgresql) upstreamOf(ctx context.Context, standby *server) (*server, error) {
	var found *server
	var failure error
	for _, a := range p.askAll(ctx, standby.upstreams()) {
		switch {
		case a.err != nil:
			failure = fmt.Errorf("%s, from which it replicates, cannot be asked: %w", a.address, a.err)
		case a.server.System != standby.System:
			failure = fmt.Errorf("%s, from which it replicates, has another database", a.address)
		case !a.server.Standby:
			return a.server, nil
		case found == nil && !a.server.is(standby):
			found = a.server
		}
	}
	if found == nil {
		return nil, cmp.Or(failure, errors.New("it does not stream, and primary_conninfo names no other host"))
	}
	return found, nil
}

func (p *postgresql) measure(ctx context.Context, own, primary *server, asked time.Time, f *driver.Facts) {
	now := own
	lag, behind, err := p.trail.Measure(ctx, p.config.MaxLag, driver.Measurement[int64]{
		History: primary.history(), Position: primary.Flushed, Asked: asked,
		Applied: func(ctx context.Context) (applied func(int64) bool, err error) {
			if now.Replayed < primary.Flushed {
				now, err = readServer(ctx, p.own())
			}
			return func(position int64) bool { return now.applied(position, p.config.MaxLag) }, err
		}})
	if err != nil {
		behind = "its lag cannot be measured: " + err.Error()
	}
	if lag != nil && own.delay() > 0 && now.Replayed < primary.Flushed {
		lag.Value += own.delay().Seconds()
	}
	f.Shards[0].Lag = lag
	if behind != "" {
		f.Degrade(wire.StatusUnhealthy, "%s", behind)
	}
}

// history names the log of a primary.
func (s *server) history() string { return s.System + "/" + strconv.Itoa(s.Timeline) }

func (s *server) delay() time.Duration {
	milliseconds, _ := strconv.Atoi(s.Settings["recovery_min_apply_delay"])
	return time.Duration(milliseconds) * time.Millisecond
}

// applied reports whether a standby has applied the log up to a position, or has received it and is as far as it may be.
func (s *server) applied(position int64, maxLag time.Duration) bool {
	const page = 8192
	switch {
	case s.Replayed >= position:
		return true
	case s.Flushed < position || s.Paused:
		return false
	case position%page == 0 && (s.Waits == "RecoveryWalStream" || s.Major == 12 && s.Waits == "RecoveryWalAll"):
		return true // until a commit, a primary flushes whole pages, and the last one may end in the middle of a record
	}
	return s.delay() > 0 && (s.Waits == waitsForDelay || s.ReplayedAge != nil && *s.ReplayedAge <= (s.delay()+maxLag).Seconds())
}
