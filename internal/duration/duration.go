// Package duration reads durations as people write them: in flags, documents and configuration files.
//
// Days and weeks are stored and sent in hours, in the format of time.Duration.
package duration

import (
	"errors"
	"math"
	"regexp"
	"strconv"
	"time"
)

// Day is the length of the unit "d". The unit "w" is seven days.
const Day = 24 * time.Hour

const units = `(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h))`

// Plain matches the durations that time.ParseDuration accepts. Long matches durations with weeks or days.
var (
	Plain = regexp.MustCompile(`^[-+]?(0|` + units + `+)$`)
	Long  = regexp.MustCompile(`^([-+]?)(?:([0-9]{1,5})w(?:([0-9]{1,6})d)?|([0-9]{1,6})d)(` + units + `*)$`)
)

// ErrInvalid is the error for an invalid duration. Callers prefix the message with the invalid text.
var ErrInvalid = errors.New("is not a valid duration; write for example 500ms, 30s, 1h30m or 7d")

// Parse reads a duration such as 90s, 1h30m, 1d12h or 2w.
func Parse(text string) (time.Duration, error) {
	days, rest, err := Split(text)
	return time.Duration(days)*Day + rest, err
}

// Split parses a duration into whole days and a remainder. It is for calendar arithmetic, where a day can have 23 or 25 hours.
func Split(text string) (days int, rest time.Duration, err error) {
	part := Long.FindStringSubmatch(text)
	if part == nil {
		if rest, err = time.ParseDuration(text); err != nil {
			return 0, 0, ErrInvalid
		}
		return 0, rest, nil
	}
	weeks, _ := strconv.Atoi(part[2]) // an absent part is 0
	days, _ = strconv.Atoi(part[3] + part[4])
	days += 7 * weeks
	if rest, err = time.ParseDuration("0s" + part[5]); err != nil || time.Duration(days) > (math.MaxInt64-rest)/Day {
		return 0, 0, ErrInvalid
	}
	if part[1] == "-" {
		return -days, -rest, nil
	}
	return days, rest, nil
}
