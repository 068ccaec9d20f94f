package calendar

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"
)

// maxNamedTimes is the maximum number of times or day ranges that Words lists individually.
const maxNamedTimes = 4

// Words describes the expression in English, such as "Monday to Friday at 22:00 Europe/Rome". It returns "" if the expression is
// too irregular to describe.
func (c *Cron) Words() string {
	days := c.daysInWords()
	times, repeats := c.timesInWords()
	switch {
	case days == "" || times == "":
		return ""
	case !repeats:
		return days + " " + times + " " + c.Zone()
	case days != everyDay:
		return days + ", " + times + " " + c.Zone()
	case c.spec.Hour&starBit != 0 && c.zone == time.UTC:
		return times
	}
	return times + " " + c.Zone()
}

const everyDay = "every day"

func (c *Cron) daysInWords() string {
	ofMonth, ofWeek := c.spec.Dom&starBit == 0, c.spec.Dow&starBit == 0
	months := "each month"
	if set := members(c.spec.Month, 1, 12); len(set) < 12 {
		months = and(ranges(set, func(month int) string { return time.Month(month).String() }))
	}
	var weekdays []int // starts with Monday, so that Friday to Sunday is one range
	for day := 1; day <= 7; day++ {
		if c.spec.Dow&(1<<(day%7)) != 0 {
			weekdays = append(weekdays, day)
		}
	}
	days := everyDay
	switch {
	case ofMonth && ofWeek, len(c.days.ofWeek) > 0 && len(weekdays) > 0:
		return ""
	case ofMonth && len(ranges(members(c.spec.Dom, 1, 31), strconv.Itoa)) > maxNamedTimes:
		return ""
	case ofMonth:
		return c.daysOfMonth() + " of " + months
	case len(c.days.ofWeek) > 0:
		return c.daysOfWeek() + " of " + months
	case len(weekdays) < 7:
		parts := ranges(weekdays, func(day int) string { return time.Weekday(day % 7).String() })
		days = and(parts)
		if len(parts) == len(weekdays) {
			days = "every " + days
		}
	}
	if months != "each month" {
		days += " in " + months
	}
	return days
}

// timesInWords describes the matching times of day. The result "repeats" is true if the description is an interval, such as "every
// hour".
func (c *Cron) timesInWords() (words string, repeats bool) {
	minutes, hours := members(c.spec.Minute, 0, 59), members(c.spec.Hour, 0, 23)
	clock := func(hour, minute int) string { return fmt.Sprintf("%02d:%02d", hour, minute) }
	if len(minutes)*len(hours) <= maxNamedTimes {
		var times []string
		for _, hour := range hours {
			for _, minute := range minutes {
				times = append(times, clock(hour, minute))
			}
		}
		return "at " + and(times), false
	}
	byMinutes, byHours := step(minutes, 60), step(hours, 24)
	switch {
	case len(minutes) == 1 && byHours > 1:
		return fmt.Sprintf("every %d hours from %s", byHours, clock(hours[0], minutes[0])), true
	case len(minutes) == 1:
		words = "every hour"
	case byMinutes == 1:
		words = "every minute"
	case byMinutes > 1:
		words = fmt.Sprintf("every %d minutes", byMinutes)
	default:
		return "", false
	}
	first, last := hours[0], hours[len(hours)-1]
	switch {
	case last-first+1 != len(hours):
		return "", false
	case len(hours) < 24:
		words += " from " + clock(first, minutes[0]) + " to " + clock(last, minutes[len(minutes)-1])
	case minutes[0] > 0 && len(minutes) == 1:
		words += fmt.Sprintf(" at :%02d", minutes[0])
	case minutes[0] > 0:
		words += fmt.Sprintf(" from :%02d", minutes[0])
	}
	return words, true
}

// members returns the values that a cron field matches, in ascending order.
func members(field uint64, least, most int) (set []int) {
	for value := least; value <= most; value++ {
		if field&(1<<value) != 0 {
			set = append(set, value)
		}
	}
	return set
}

// step returns the interval between the values if they are evenly spaced over the whole cycle, and 0 otherwise.
func step(set []int, cycle int) int {
	by := set[0] + cycle - set[len(set)-1]
	for i := 1; i < len(set); i++ {
		if set[i]-set[i-1] != by {
			return 0
		}
	}
	return by
}

// ranges formats ascending values. Three or more consecutive values become "first to last".
func ranges(set []int, name func(int) string) (parts []string) {
	for len(set) > 0 {
		n := 1
		for n < len(set) && set[n] == set[0]+n {
			n++
		}
		if n < 3 {
			parts, set = append(parts, name(set[0])), set[1:]
		} else {
			parts, set = append(parts, name(set[0])+" to "+name(set[n-1])), set[n:]
		}
	}
	return parts
}

// Length formats a duration for display, such as "1 h 30 min".
func Length(d time.Duration) string {
	units := []struct {
		name string
		size time.Duration
	}{{"d", 24 * time.Hour}, {"h", time.Hour}, {"min", time.Minute}, {"s", time.Second}}
	if d < 48*time.Hour {
		units = slices.Delete(units, 0, 1)
	}
	words := ""
	for _, unit := range units {
		if d >= unit.size {
			words, d = fmt.Sprintf("%s %d %s", words, d/unit.size, unit.name), d%unit.size
		}
	}
	return cmp.Or(words, " "+d.String())[1:]
}
