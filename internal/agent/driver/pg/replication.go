package pg

import (
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// This file follows a standby over several status checks.

// GivenUpAfter is how long a standby may fail to stream from a sound server, without any progress, before it needs a person. PostgreSQL
// tries every 5 s.
const GivenUpAfter = 40 * time.Second

// WhichLags continues the description of a lag. It says whether the standby lacks more WAL than it has yet to replay.
func WhichLags(written, received, replayed int64) string {
	if received-replayed > written-received {
		return "; it receives the WAL, and its replay is slow or stuck"
	}
	return "; its replay keeps up, and the WAL arrives slowly or not at all"
}

// SpanMeter measures how fast a server writes its WAL. The zero value is ready. It is not safe for concurrent use.
type SpanMeter struct {
	history string
	samples []walSample // the oldest first
}

// Span notes a position of a log. It returns the time in which the log has last grown by more than kept bytes, or 0 if it has not
// done so within driver.StopTime.
func (m *SpanMeter) Span(history string, position, kept int64, now time.Time) time.Duration {
	const sampleEvery = 2 * time.Second
	m.samples = slices.DeleteFunc(m.samples, func(s walSample) bool { return history != m.history || now.Sub(s.at) > driver.StopTime })
	m.history = history
	if len(m.samples) == 0 || now.Sub(m.samples[len(m.samples)-1].at) >= sampleEvery {
		m.samples = append(m.samples, walSample{position, now})
	}
	for _, s := range slices.Backward(m.samples) {
		if position-s.position > kept {
			return now.Sub(s.at)
		}
	}
	return 0
}

// DescribeSpan returns a predicate about the upstream server. It rounds the span up, so that the text seldom changes.
func DescribeSpan(kept int64, span time.Duration) string {
	within := "5 minutes"
	if span <= 10*time.Second {
		within = "10 seconds"
	} else if span <= time.Minute {
		within = "a minute"
	}
	return fmt.Sprintf("keeps %d MB of WAL for it, and has written more than that within %s", kept>>20, within)
}

// ParseWALSize returns the bytes in the value of a setting such as wal_keep_size, or 0 if the value is invalid.
func ParseWALSize(text string) int64 {
	megabytes, _ := parseNumber(text, "MB", true)
	return int64(megabytes) << 20
}
