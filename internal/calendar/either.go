package calendar

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// EitherDay returns a warning with a suggested fix if the expression restricts both the day of month and the day of week. Otherwise
// it returns "". For example, 1-7 with SAT usually means the first Saturday, but fires on days 1 to 7 and on every Saturday.
func (c *Cron) EitherDay() string {
	if c.spec.Dom&starBit != 0 || c.spec.Dow&starBit != 0 {
		return ""
	}
	text := fmt.Sprintf("comes on %s of the month and on %s too, because cron needs only one of the two day fields to match; ", c.daysOfMonth(), c.daysOfWeek())
	const week = 1<<7 - 1
	for day, name := range weekdays {
		if c.spec.Dow != 1<<day || len(c.days.ofWeek) > 0 || c.days.lastOfMonth {
			continue
		}
		fields := strings.Fields(c.text)
		for nth := range 4 {
			if c.spec.Dom == week<<(1+7*nth) {
				fields[2], fields[4] = "*", fmt.Sprintf("%s#%d", name, nth+1)
				return text + fmt.Sprintf("for the %s of the month write %q", weekdayOfMonth{time.Weekday(day), nth + 1}, strings.Join(fields, " "))
			}
		}
	}
	return text + "for a certain weekday of the month write * and, for example, SAT#1, the first Saturday"
}

// daysOfMonth describes the matching days of the month, such as "days 1 to 7 and 15".
func (c *Cron) daysOfMonth() string {
	var parts []string
	for day := 1; day <= 31; day++ {
		last := day
		for last <= 31 && c.spec.Dom&(1<<last) != 0 {
			last++
		}
		switch last - day {
		case 0:
			continue
		case 1:
			parts = append(parts, strconv.Itoa(day))
		case 2:
			parts = append(parts, strconv.Itoa(day), strconv.Itoa(day+1))
		default:
			parts = append(parts, fmt.Sprintf("%d to %d", day, last-1))
		}
		day = last
	}
	var text []string
	if len(parts) == 1 && !strings.Contains(parts[0], " ") {
		text = append(text, "day "+parts[0])
	} else if len(parts) > 0 {
		text = append(text, "days "+and(parts))
	}
	if c.days.lastOfMonth {
		text = append(text, "the last day")
	}
	return and(text)
}

// daysOfWeek describes the matching days of the week, such as "every Saturday".
func (c *Cron) daysOfWeek() string {
	var parts []string
	for day := range weekdays {
		if c.spec.Dow&(1<<day) != 0 {
			parts = append(parts, "every "+time.Weekday(day).String())
		}
	}
	if len(parts) == len(weekdays) {
		return "every day of the week"
	}
	for _, w := range c.days.ofWeek {
		parts = append(parts, "the "+w.String())
	}
	return and(parts)
}

func (w weekdayOfMonth) String() string {
	return [...]string{"last", "first", "second", "third", "fourth", "fifth"}[w.nth] + " " + w.day.String()
}

func and(parts []string) string {
	if len(parts) < 2 {
		return strings.Join(parts, "")
	}
	return strings.Join(parts[:len(parts)-1], ", ") + " and " + parts[len(parts)-1]
}
