package calendar

import (
	"errors"
	"regexp"
	"strings"
	"time"
)

var moment = regexp.MustCompile(`^(\d{4}-\d{2}-\d{2})(?:[Tt]|\s+)(\d{1,2}:\d{2})(:\d{2})?(\.\d+)?\s*([Zz]|[+-]\d{2}(?::?\d{2})?)?$`)

// ErrMoment is the error that ParseMoment returns for invalid input.
var ErrMoment = errors.New("is not a valid time; write for example 2026-12-29T03:00:00+01:00 or \"2026-12-29 03:00\"")

// ParseMoment parses a date and a time of day, separated by T or a space. The seconds and the UTC offset are optional. The result
// keeps the written offset.
//
// A time without an offset is interpreted in the given zone. If daylight saving time skips that time, the result is the end of the
// gap. If it occurs twice, the result is the first occurrence.
func ParseMoment(text string, zone *time.Location) (time.Time, error) {
	part := moment.FindStringSubmatch(strings.TrimSpace(text))
	if part == nil {
		return time.Time{}, ErrMoment
	}
	if part[3] == "" {
		part[3] = ":00"
	}
	if part[2][1] == ':' {
		part[2] = "0" + part[2]
	}
	shown, err := time.Parse("2006-01-02 15:04:05", part[1]+" "+part[2]+part[3]+part[4])
	if err != nil {
		return time.Time{}, ErrMoment
	}
	offset := strings.ReplaceAll(part[5], ":", "")
	switch len(offset) {
	case 0:
		return instant(shown, zone).In(zone), nil
	case 1:
		return shown, nil
	case 3:
		offset += "00"
	}
	at, err := time.Parse("2006-01-02T15:04:05.999999999-0700", shown.Format("2006-01-02T15:04:05.999999999")+offset)
	if err != nil {
		return time.Time{}, ErrMoment
	}
	return at, nil
}
