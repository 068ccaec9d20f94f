package calendar_test

import (
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/calendar"
)

func TestARangeOfDaysMayEndOnSunday(t *testing.T) {
	for field, want := range map[string]string{"FRI-SUN": "FriSatSun", "sat-sun": "SatSun", "6-0": "SatSun", "5-7": "FriSatSun", "1-7/2": "MonWedFriSun",
		"2-7/2": "TueThuSat", "SUN-SUN": "Sun", "7-7": "Sun", "7-2": "MonTueSun", "0-7": "MonTueWedThuFriSatSun"} {
		cron, err := calendar.ParseCron("0 2 * * "+field, time.UTC)
		if err != nil {
			t.Errorf("%s: %v", field, err)
			continue
		}
		monday, got := time.Date(2027, 1, 4, 0, 0, 0, 0, time.UTC), ""
		for at, _ := cron.Next(monday); at.Before(monday.AddDate(0, 0, 7)); at, _ = cron.Next(at) {
			got += at.Format("Mon")
		}
		if got != want {
			t.Errorf("%s comes on %s, wanted %s", field, got, want)
		}
	}
}

func TestAWrongFieldIsNamedWithItsValues(t *testing.T) {
	for text, want := range map[string]string{
		"0 24 * * *": "the hour is 24; use 0 to 23", "0 2 L * Saturday": "the day of week is Saturday; use 0 to 7 or SUN to SAT",
		"0 2 * * 1–5": "the day of week is 1–5", "0 2 * * 1-7/0": "the day of week is 1-7/0", "0 0 2 ? * SAT#1": "five fields, and has 6", "@nightly": "@daily",
	} {
		if _, err := calendar.ParseCron(text, time.UTC); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}
