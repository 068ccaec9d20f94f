package driver

import (
	"testing"
	"time"
)

func TestASpanIsMeasuredAndNeverGuessed(t *testing.T) {
	var m SpanMeter
	for _, c := range []struct {
		history          string
		second, position int64
		want             time.Duration
	}{{"a", 0, 0, 0}, {"a", 3, 90, 0}, {"a", 9, 150, 9 * time.Second}, {"a", 20, 200, 17 * time.Second}, {"a", 400, 290, 0}, {"b", 410, 900, 0}} {
		if got := m.Span(c.history, c.position, 100, time.Unix(c.second, 0)); got != c.want {
			t.Errorf("want %+v; got %s", c, got)
		}
	}
}
