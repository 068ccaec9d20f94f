package calendar_test

import (
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/calendar"
)

func TestTimesInThePastAreReadAsPeopleTypeThem(t *testing.T) {
	now := time.Date(2026, 3, 1, 0, 30, 0, 0, time.FixedZone("", 3600))
	for text, want := range map[string]string{
		"7d": "2026-02-21T23:30:00Z", "1w": "2026-02-21T23:30:00Z", "1d12h": "2026-02-27T11:30:00Z", " 90m ": "2026-02-28T22:00:00Z",
		"today": "2026-02-28T23:00:00Z", "Yesterday": "2026-02-27T23:00:00Z", "2026-02-10": "2026-02-09T23:00:00Z",
		"2026-02-10 03:00": "2026-02-10T02:00:00Z", "2026-02-10T03:00:00.5Z": "2026-02-10T03:00:00.5Z",
		"": "", "7": "", "d": "", "-1h": "", "7d-1h": "", "99999d": "", "2026-02-30": "", "0001-01-01": "", "last week": "",
	} {
		got := ""
		if at, err := calendar.ParsePast(text, now); err == nil {
			got = at.UTC().Format(time.RFC3339Nano)
		}
		if got != want {
			t.Errorf("%q is %q, want %q", text, got, want)
		}
	}
}
