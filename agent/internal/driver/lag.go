package driver

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/internal/retry"
)

const (
	// maxMarks bounds a trail. Beyond it, the older marks are thinned out.
	maxMarks = 512
	// catchUp is how long a look waits for a replica that cannot be proven healthy by earlier marks.
	catchUp = 250 * time.Millisecond
)

// LagTracker measures how far a replica is behind, in time. It remembers where the primary was at each look. If the replica has applied a position that
// the primary had 3 s ago, it is at most 3 s behind. That needs no clock on the other machine, and holds when idle, under load, and on a dead line.
//
// P is a position in the log. A LagTracker is for one goroutine at a time.
type LagTracker[P any] struct {
	history string
	marks   []mark[P] // the oldest first
}

type mark[P any] struct {
	at       time.Time
	position P
}

// Measurement is one question to a primary.
type Measurement[P any] struct {
	// History names the log in which positions can be compared. The trail begins again if it changes.
	History string
	// Position is where the primary was at Asked or later. Take Asked before the question, and ask the primary before the replica.
	Position P
	Asked    time.Time
	// Applied asks the replica, and returns a function that reports whether it has applied a position.
	Applied func(context.Context) (func(P) bool, error)
}

// Measure returns at most how far the replica is behind, or nil if that is not known. Behind is "" if it is within limit, and else says how far it is.
func (t *LagTracker[P]) Measure(ctx context.Context, limit time.Duration, m Measurement[P]) (lag *agent.Lag, behind string, err error) {
	t.add(m)
	for patience := time.Now().Add(catchUp); ; {
		applied, err := m.Applied(ctx)
		if err != nil {
			return nil, "", err
		}
		last := len(t.marks) - 1
		for last >= 0 && !applied(t.marks[last].position) {
			last--
		}
		t.marks = t.marks[max(last, 0):]
		age := m.Asked.Sub(t.marks[0].at)
		switch {
		case last >= 0 && age <= limit:
			return Seconds(age), "", nil
		case time.Now().Before(patience) && retry.Sleep(ctx, catchUp/10):
		case last >= 0:
			return Seconds(age), fmt.Sprintf("it is up to %s behind its primary, and max_lag is %s", age.Round(time.Second), limit), nil
		default:
			return nil, fmt.Sprintf("it has not yet applied what its primary had %s ago", time.Since(t.marks[0].at).Round(time.Second)), nil
		}
	}
}

func (t *LagTracker[P]) add(m Measurement[P]) {
	if m.History != t.history {
		t.history, t.marks = m.History, nil
	}
	if len(t.marks) >= maxMarks { // drop the mark whose neighbours are closest
		closest := 1
		gap := func(i int) time.Duration { return t.marks[i+1].at.Sub(t.marks[i-1].at) }
		for i := 2; i < len(t.marks)-1; i++ {
			if gap(i) < gap(closest) {
				closest = i
			}
		}
		t.marks = slices.Delete(t.marks, closest, closest+1)
	}
	t.marks = append(t.marks, mark[P]{m.Asked, m.Position})
}

// Seconds returns a lag in seconds, to a tenth.
func Seconds(lag time.Duration) *agent.Lag {
	return &agent.Lag{Value: math.Ceil(max(lag, 0).Seconds()*10) / 10, Unit: "seconds"}
}
