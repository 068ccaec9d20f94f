package calendar_test

import (
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/calendar"
)

func TestExpressionsInWords(t *testing.T) {
	for text, want := range map[string]string{
		"0 22 * * 1-5":       "Monday to Friday at 22:00 UTC",
		"30 4 * * *":         "every day at 04:30 UTC",
		"@weekly":            "every Sunday at 00:00 UTC",
		"0 2,14 * * SAT,SUN": "every Saturday and Sunday at 02:00 and 14:00 UTC",
		"0 2 * * 5-7":        "Friday to Sunday at 02:00 UTC",
		"0 2 * * 0-6":        "every day at 02:00 UTC",
		"0 4 1,15 * *":       "days 1 and 15 of each month at 04:00 UTC",
		"0 4 L 12 *":         "the last day of December at 04:00 UTC",
		"0 3 * * SAT#1":      "the first Saturday of each month at 03:00 UTC",
		"0 3 * 6-8 MON":      "every Monday in June to August at 03:00 UTC",
		"* * * * *":          "every minute",
		"@hourly":            "every hour",
		"15 * * * *":         "every hour at :15",
		"5/20 * * * *":       "every 20 minutes from :05",
		"0 1/4 * * *":        "every 4 hours from 01:00 UTC",
		"*/15 9-17 * * 1-5":  "Monday to Friday, every 15 minutes from 09:00 to 17:45 UTC",
		"*/7 * * * *":        "", // the last gap of each hour is shorter
		"0 */5 * * *":        "",
		"0 3 */2 * *":        "",
		"0 3 1-7 * SAT":      "",
		"*/10 1,3 * * *":     "",
	} {
		cron, err := calendar.ParseCron(text, time.UTC)
		if err != nil || cron.Words() != want {
			t.Errorf("%s: want %q; got %q, %v", text, want, cron.Words(), err)
		}
	}
	for d, want := range map[time.Duration]string{90 * time.Minute: "1 h 30 min", 36 * time.Hour: "36 h", 60 * time.Hour: "2 d 12 h", time.Millisecond: "1ms"} {
		if got := calendar.Length(d); got != want {
			t.Errorf("want %s; got %s", want, got)
		}
	}
}
