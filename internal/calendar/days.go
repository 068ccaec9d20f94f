package calendar

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// days holds the day rules that standard cron cannot express, such as the last day or the first Saturday of a month.
type days struct {
	lastOfMonth bool
	ofWeek      []weekdayOfMonth
}

// weekdayOfMonth is the nth occurrence of a weekday in a month. If nth is 0, it is the last occurrence.
type weekdayOfMonth struct {
	day time.Weekday
	nth int
}

var weekdays = []string{"SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"}

// takeDays removes the L and # rules from the day fields and returns them, because the parser does not support them. It also
// rewrites Sunday as 0. A field may be empty afterwards.
func takeDays(fields []string) (days, error) {
	var d days
	const ofMonth, ofWeek = 2, 4
	var left []string
	for item := range strings.SplitSeq(fields[ofMonth], ",") {
		if strings.EqualFold(item, "L") {
			d.lastOfMonth = true
		} else {
			left = append(left, item)
		}
	}
	fields[ofMonth], left = strings.Join(left, ","), nil
	for item := range strings.SplitSeq(fields[ofWeek], ",") {
		name, nth, counted := strings.Cut(item, "#")
		last, isLast := strings.CutSuffix(strings.ToUpper(item), "L")
		switch {
		case counted:
			n, err := strconv.Atoi(nth)
			day, known := weekday(name)
			if err != nil || n < 1 || n > 5 || !known {
				return d, fmt.Errorf("has the day of week %s: write for example SAT#1 for the first Saturday of the month, or SATL for the last", item)
			}
			d.ofWeek = append(d.ofWeek, weekdayOfMonth{day, n})
		case isLast:
			day, known := weekday(last)
			if !known {
				return d, fmt.Errorf("has the day of week %s: write for example SATL for the last Saturday of the month", item)
			}
			d.ofWeek = append(d.ofWeek, weekdayOfMonth{day, 0})
		default:
			left = append(left, sundayIsZero(item))
		}
	}
	fields[ofWeek] = strings.Join(left, ",")
	return d, nil
}

// weekday reads a day of the week by its name or number.
func weekday(text string) (time.Weekday, bool) {
	if at := slices.Index(weekdays, strings.ToUpper(text)); at >= 0 {
		return time.Weekday(at), true
	}
	n, err := strconv.Atoi(text)
	return time.Weekday(n % 7), err == nil && n >= 0 && n <= 7
}

// sundayIsZero rewrites a day-of-week item for the parser, which accepts Sunday only as 0. Crontabs also accept 7, and ranges that
// end on Sunday.
func sundayIsZero(item string) string {
	if item == "7" {
		return "0"
	}
	span, every, stepped := strings.Cut(item, "/")
	if !stepped {
		every = "1"
	}
	from, to, _ := strings.Cut(span, "-")
	first, firstKnown := weekday(from)
	last, lastKnown := weekday(to)
	if last == time.Sunday && (first != time.Sunday || to == "7" && from != "7") {
		last = time.Saturday + 1
	}
	step, err := strconv.Atoi(every)
	if !firstKnown || !lastKnown || first > last || err != nil || step < 1 {
		return item
	}
	var days []string
	for day := first; day <= last; day++ {
		if int(day-first)%step == 0 {
			days = append(days, strconv.Itoa(int(day)%len(weekdays)))
		}
	}
	return strings.Join(days, ",")
}

// matchesMonth reports whether day matches the rule L, the last day of the month.
func (d *days) matchesMonth(day time.Time) bool {
	return d.lastOfMonth && day.AddDate(0, 0, 1).Day() == 1
}

func (d *days) matchesWeek(day time.Time) bool {
	return slices.ContainsFunc(d.ofWeek, func(w weekdayOfMonth) bool {
		if day.Weekday() != w.day {
			return false
		}
		if w.nth == 0 {
			return day.AddDate(0, 0, 7).Month() != day.Month()
		}
		return (day.Day()-1)/7+1 == w.nth
	})
}
