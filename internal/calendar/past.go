package calendar

import (
	"errors"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/duration"
)

// ErrPast is the error that ParsePast returns for invalid input.
var ErrPast = errors.New("is not a valid time; write for example 7d, 12h, today, yesterday, 2026-12-24, \"2026-12-24 03:00\" or 2026-12-24T03:00:00+01:00")

// ParsePast parses a time in the past. It accepts an age (2w, 7d, 1d12h), "today", "yesterday", a date, or any format of
// ParseMoment. A date means the start of that day in now.Location(). In an age, a day is always 24 hours.
func ParsePast(text string, now time.Time) (time.Time, error) {
	text = strings.TrimSpace(text)
	switch strings.ToLower(text) {
	case "today":
		text = now.Format(time.DateOnly)
	case "yesterday":
		text = time.Date(now.Year(), now.Month(), now.Day()-1, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
	case "":
		return time.Time{}, ErrPast
	}
	for _, moment := range []string{text, text + " 00:00"} {
		if at, err := ParseMoment(moment, now.Location()); err == nil && at.Year() >= 1970 {
			return at, nil
		}
	}
	age, err := duration.Parse(text)
	if err != nil || strings.ContainsAny(text, "+-") || now.Add(-age).Year() < 1970 {
		return time.Time{}, ErrPast
	}
	return now.Add(-age), nil
}
