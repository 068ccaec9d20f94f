package driver

import (
	"slices"
	"time"
)

// StopTime is how long a restart or a reboot may keep a server away. The log from which it catches up should span that.
const StopTime = 5 * time.Minute

// SpanMeter measures how fast a server writes a log whose size is limited. The zero value is ready. It is not safe for concurrent use.
type SpanMeter struct {
	history string
	samples []spanSample // the oldest first
}

type spanSample struct {
	position int64
	at       time.Time
}

// Span notes a position of a log. It returns the time in which the log has last grown by more than kept bytes, or 0 if it has not
// done so within StopTime.
func (m *SpanMeter) Span(history string, position, kept int64, now time.Time) time.Duration {
	const sampleEvery = 2 * time.Second
	m.samples = slices.DeleteFunc(m.samples, func(s spanSample) bool { return history != m.history || now.Sub(s.at) > StopTime })
	m.history = history
	if len(m.samples) == 0 || now.Sub(m.samples[len(m.samples)-1].at) >= sampleEvery {
		m.samples = append(m.samples, spanSample{position, now})
	}
	for _, s := range slices.Backward(m.samples) {
		if position-s.position > kept {
			return now.Sub(s.at)
		}
	}
	return 0
}

// RoundSpan rounds a span up, so that a text with it seldom changes.
func RoundSpan(span time.Duration) string {
	switch {
	case span < 10*time.Second:
		return "10 seconds"
	case span < time.Minute:
		return "a minute"
	}
	return "5 minutes"
}
