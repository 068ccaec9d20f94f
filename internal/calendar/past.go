package calendar

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var age = regexp.MustCompile(`^(?:(\d{1,3})w)?(?:(\d{1,4})d)?(\d.*)?$`)

// ErrPast is what is wrong with a text that ParsePast cannot read.
var ErrPast = errors.New("is not a valid time; write for example 7d, 12h, today, yesterday, 2026-12-24, \"2026-12-24 03:00\" or 2026-12-24T03:00:00+01:00")

// ParsePast reads a time by which people look back from now: an age such as 2w, 7d or 1d12h, today, yesterday, a date, or what ParseMoment
// reads. A day stands for its beginning in the zone of now. A day of an age has 24 hours.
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
	part := age.FindStringSubmatch(text)
	if part == nil {
		return time.Time{}, ErrPast
	}
	weeks, _ := strconv.Atoi(part[1])
	days, _ := strconv.Atoi(part[2])
	now = now.Add(-time.Duration(7*weeks+days) * 24 * time.Hour)
	if part[3] == "" {
		return now, nil
	}
	rest, err := time.ParseDuration(part[3])
	if err != nil {
		return time.Time{}, ErrPast
	}
	return now.Add(-rest), nil
}
