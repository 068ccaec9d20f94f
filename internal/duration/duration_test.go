package duration

import (
	"testing"
	"time"
)

func TestDurationsHaveDaysAndWeeks(t *testing.T) {
	for text, want := range map[string]time.Duration{"0": 0, "1.5h": 90 * time.Minute, "7d": 7 * Day, "1d12h30m": Day + 750*time.Minute,
		"2w": 14 * Day, "1w1d": 8 * Day, "-1d1h": -25 * time.Hour, "106751d": 106751 * Day} {
		if got, err := Parse(text); err != nil || got != want || Plain.MatchString(text) == Long.MatchString(text) {
			t.Errorf("%s: want %s, and one matching pattern; got %s, %v", text, want, got, err)
		}
	}
	for _, text := range []string{"", "7", "d", "1.5d", "1h1d", "1d1w", "1d-1h", "1d0", "7 d", "1y", "106752d", "106751d24h", "99999w"} {
		if got, err := Parse(text); err == nil {
			t.Errorf("%q: want an error; got %s", text, got)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("1w2d3h")
	f.Fuzz(func(t *testing.T, text string) {
		got, err := Parse(text)
		if plain, refused := time.ParseDuration(text); refused == nil && (err != nil || got != plain) || got < 0 && text[0] != '-' {
			t.Errorf("%q: got %s, %v", text, got, err)
		}
	})
}
