package usage

import (
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
)

func TestATimeIsReadAsPeopleTypeIt(t *testing.T) {
	rome, err := time.LoadLocation("Europe/Rome")
	if err != nil {
		t.Skip("the machine has no time zones")
	}
	now := time.Date(2026, 12, 22, 18, 30, 15, 5, rome)
	for text, want := range map[string]string{
		"2026-12-29T03:00:00+01:00": "2026-12-29T03:00:00+01:00",
		"2026-12-29T03:00:00Z":      "2026-12-29T04:00:00+01:00",
		"2026-12-29 03:00":          "2026-12-29T03:00:00+01:00",
		"03:00":                     "2026-12-23T03:00:00+01:00",
		"3:00":                      "2026-12-23T03:00:00+01:00",
		"18:31":                     "2026-12-22T18:31:00+01:00",
		"18:30":                     "2026-12-23T18:30:00+01:00",
		"+2h":                       "2026-12-22T20:30:15+01:00",
		"+1h30m":                    "2026-12-22T20:00:15+01:00",
		"+6d":                       "2026-12-28T18:30:15+01:00",
		"+1d12h":                    "2026-12-24T06:30:15+01:00",
		"":                          "", "+": "", "+x": "", "+-2h": "", "tomorrow": "", "24:00": "", "2026-12-29": "", "3": "",
	} {
		at, err := parseAt("--at", text, now)
		if got := at.In(rome).Format(time.RFC3339); want == "" && err == nil || want != "" && (err != nil || got != want) {
			t.Errorf("%q: %s, %v", text, got, err)
		}
	}
	for away, want := range map[time.Duration]string{5 * time.Second: "in 5 seconds", time.Second: "in 1 second", 2*time.Hour - time.Millisecond: "in 2 hours",
		90 * time.Minute: "in 90 minutes", 6*24*time.Hour + time.Hour: "in 6 days", 30 * time.Hour: "in 30 hours"} {
		if got := render.Ahead(now.Add(away), now); !strings.HasSuffix(got, ", "+want) {
			t.Errorf("%s: %s", away, got)
		}
	}
}
