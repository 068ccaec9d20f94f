package driver

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/retry"
)

const (
	// maxSamples is how many samples a LagTracker keeps. At this limit, each new sample evicts an older sample.
	maxSamples = 512
	// catchUp is how long Measure waits for a replica to catch up, if earlier samples do not prove that its lag is within the limit.
	catchUp = 250 * time.Millisecond
)

// LagTracker measures the lag of a replica as a duration. It samples the primary's log position at each status check. If the
// replica has applied the position that the primary had 3 s ago, its lag is at most 3 s. This method needs no clock on the other
// machine. It works when the primary is idle, under load, and when the replication connection has silently died.
//
// P is the type of a log position. A LagTracker is not safe for concurrent use.
type LagTracker[P any] struct {
	history string
	samples []sample[P] // the oldest first
}

type sample[P any] struct {
	at       time.Time
	position P
}

// Measurement is the input of Measure: the primary's current position, and a way to query the replica.
type Measurement[P any] struct {
	// History identifies the log. Positions in different logs cannot be compared, so the tracker drops its samples if History changes.
	History string
	// Position is the primary's log position. Asked is the time just before the primary was queried for it.
	// Query the primary before the replica.
	Position P
	Asked    time.Time
	// Applied queries the replica. The returned function reports whether the replica has applied a given position.
	Applied func(context.Context) (func(P) bool, error)
	// Source is the noun phrase for what the replica follows. The default is "its primary".
	Source string
	// Grace is Config.LagGrace.
	Grace *LagGrace
}

// LagGrace is a grace period for a replica that has not reached any position that its tracker has sampled. A new tracker cannot tell
// whether such a replica is one second or one hour behind. Usually such a replica counts as lagging. But if only the agent has
// restarted, it must not turn a healthy replica into an unhealthy one.
type LagGrace struct {
	// Allowed is set by the agent. While it is true, Measure reports such a lag as unknown, and not as too high.
	Allowed atomic.Bool
	// Used is set by Measure when it has reported a lag as unknown for this reason. The agent then lets no hand-over or stop begin.
	Used atomic.Bool
}

// Measure returns an upper bound of the replica's lag, or nil if the lag is unknown. The result "behind" is empty if the lag is
// within the limit. Otherwise it describes the lag for operators.
func (t *LagTracker[P]) Measure(ctx context.Context, limit time.Duration, m Measurement[P]) (lag *agent.Lag, behind string, err error) {
	t.add(m)
	source := cmp.Or(m.Source, "its primary")
	for deadline := time.Now().Add(catchUp); ; {
		applied, err := m.Applied(ctx)
		if err != nil {
			return nil, "", err
		}
		last := len(t.samples) - 1
		for last >= 0 && !applied(t.samples[last].position) {
			last--
		}
		t.samples = t.samples[max(last, 0):]
		age := m.Asked.Sub(t.samples[0].at)
		switch {
		case last >= 0 && age <= limit:
			return Seconds(age), "", nil
		case time.Now().Before(deadline) && retry.Sleep(ctx, catchUp/10):
		case last >= 0:
			return Seconds(age), fmt.Sprintf("it is up to %s behind %s, and max_lag is %s", age.Round(time.Second), source, limit), nil
		case m.Grace != nil && m.Grace.Allowed.Load() && age <= limit:
			m.Grace.Used.Store(true)
			return nil, "", nil
		default:
			return nil, fmt.Sprintf("it has not yet applied the writes that %s had %s ago", source, time.Since(t.samples[0].at).Round(time.Second)), nil
		}
	}
}

func (t *LagTracker[P]) add(m Measurement[P]) {
	if m.History != t.history {
		t.history, t.samples = m.History, nil
	}
	if len(t.samples) >= maxSamples { // drop the sample whose neighbours are closest
		closest := 1
		gap := func(i int) time.Duration { return t.samples[i+1].at.Sub(t.samples[i-1].at) }
		for i := 2; i < len(t.samples)-1; i++ {
			if gap(i) < gap(closest) {
				closest = i
			}
		}
		t.samples = slices.Delete(t.samples, closest, closest+1)
	}
	t.samples = append(t.samples, sample[P]{m.Asked, m.Position})
}

// Seconds converts a duration to a lag in seconds, rounded up to a tenth.
func Seconds(lag time.Duration) *agent.Lag {
	return &agent.Lag{Value: math.Ceil(max(lag, 0).Seconds()*10) / 10, Unit: "seconds"}
}
