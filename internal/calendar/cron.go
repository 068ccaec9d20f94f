// Package calendar evaluates cron expressions in a time zone, and recurring windows that are based on them.
//
// The package never reads the clock: callers pass the time. Every search is bounded. The package embeds a time zone database, which
// takes precedence over the machine's database.
package calendar

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/robfig/cron/v3"
)

// searchDays limits the search for the next match. The rarest date, February 29, recurs within 8 years.
const searchDays = 9 * 366

// starBit is the bit that the parser sets in a field written as "*".
const starBit = 1 << 63

// Cron is a cron expression in a time zone. It fires on whole minutes.
//
// If daylight saving time skips a matching time, the expression fires once, right after the gap. If a matching time occurs twice,
// it fires only the first time.
//
// An expression whose hour field is "*" follows elapsed time instead, as in Debian's cron. It fires in both occurrences of a
// repeated hour, and does not make up for a skipped hour.
type Cron struct {
	text string
	spec cron.SpecSchedule
	days days
	zone *time.Location
}

// String is the expression as it was written, without its time zone.
func (c *Cron) String() string { return c.text }

// Zone is the name of the time zone.
func (c *Cron) Zone() string { return c.zone.String() }

var parser = cron.NewParser(cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor)

// ErrNever means that a cron expression matches no date.
var ErrNever = errors.New("never comes")

// ParseCron parses five fields (minute, hour, day of month, month, day of week), or one of @hourly, @daily, @weekly, @monthly and @yearly.
// It also accepts L for the last day of the month, SAT#1 for the first Saturday, and SATL for the last Saturday. Both 0 and 7 mean Sunday.
func ParseCron(text string, zone *time.Location) (*Cron, error) {
	if strings.Contains(text, "TZ=") {
		return nil, errors.New("cannot name a time zone; use time_zone")
	}
	if strings.HasPrefix(strings.TrimSpace(text), "@every") {
		return nil, errors.New("cannot be @every: an interval has no fixed start times; use five fields, such as */30 * * * *")
	}
	c := &Cron{text: strings.TrimSpace(text), zone: zone}
	fields, without := strings.Fields(text), [5]bool{}
	if len(fields) == len(without) {
		var err error
		if c.days, err = takeDays(fields); err != nil {
			return nil, err
		}
		for i := range fields {
			without[i] = fields[i] == ""
			if without[i] {
				fields[i] = "1"
			}
		}
	}
	schedule, err := parser.Parse(strings.Join(fields, " "))
	if err != nil {
		return nil, fmt.Errorf("is not a valid cron expression: %s", wrongField(strings.Fields(text), fields))
	}
	spec, ok := schedule.(*cron.SpecSchedule)
	if !ok {
		return nil, errors.New("is not a valid cron expression: use five fields")
	}
	if without[2] {
		spec.Dom = 0
	}
	if without[4] {
		spec.Dow = 0
	}
	c.spec = *spec
	if _, found := c.Next(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)); !found {
		return nil, ErrNever
	}
	return c, nil
}

// cronFields are the fields of an expression, with the values that they can have.
var cronFields = [...]struct{ name, values string }{
	{"minute", "0 to 59"}, {"hour", "0 to 23"}, {"day of month", "1 to 31 or L"}, {"month", "1 to 12 or JAN to DEC"}, {"day of week", "0 to 7 or SUN to SAT"},
}

// wrongField explains why the parser rejected an expression. It takes the fields both as the user wrote them and as they were
// rewritten for the parser.
func wrongField(written, parsed []string) string {
	const form = "write minute, hour, day of month, month and day of week, or one of @hourly, @daily, @weekly, @monthly and @yearly"
	if len(written) != len(cronFields) {
		return fmt.Sprintf("it needs five fields, and has %d; %s", len(written), form)
	}
	for i, field := range cronFields {
		alone := strings.Fields("* * * * *")
		alone[i] = parsed[i]
		if _, err := parser.Parse(strings.Join(alone, " ")); err != nil {
			return fmt.Sprintf("the %s is %s; use %s, a list (1,3), a rising range (1-5), a step (*/2) or *", field.name, written[i], field.values)
		}
	}
	return form
}

// Next returns the first matching time after the given time. It returns false if there is none within searchDays.
func (c *Cron) Next(after time.Time) (time.Time, bool) {
	local := after.In(c.zone)
	// Start a day early, because daylight saving time can push a match from the previous day past midnight.
	first := time.Date(local.Year(), local.Month(), local.Day()-1, 0, 0, 0, 0, time.UTC)
	for i := range searchDays {
		day := first.AddDate(0, 0, i)
		if !c.matchesDay(day) {
			continue
		}
		if next, found := c.nextOn(day, after); found {
			return next.UTC(), true
		}
	}
	return time.Time{}, false
}

// matchesDay reports whether a date matches the expression. If both the day of month and the day of week are restricted, matching
// either is enough. Unlike in Debian's cron, */2 counts as a restriction.
func (c *Cron) matchesDay(day time.Time) bool {
	if c.spec.Month&(1<<uint(day.Month())) == 0 {
		return false
	}
	ofMonth := c.spec.Dom&(1<<uint(day.Day())) != 0 || c.days.matchesMonth(day)
	ofWeek := c.spec.Dow&(1<<uint(day.Weekday())) != 0 || c.days.matchesWeek(day)
	if c.spec.Dom&starBit != 0 || c.spec.Dow&starBit != 0 {
		return ofMonth && ofWeek
	}
	return ofMonth || ofWeek
}

// nextOn returns the first match on the given day that is later than the argument "after". The day is given as midnight UTC.
func (c *Cron) nextOn(day, after time.Time) (time.Time, bool) {
	if c.spec.Hour&starBit != 0 {
		return c.nextMinute(day, after)
	}
	for hour := range 24 {
		if c.spec.Hour&(1<<uint(hour)) == 0 {
			continue
		}
		if last := day.Add(time.Duration(hour)*time.Hour + 59*time.Minute); !instant(last, c.zone).After(after) {
			continue
		}
		for minute := range 60 {
			if c.spec.Minute&(1<<uint(minute)) == 0 {
				continue
			}
			shown := day.Add(time.Duration(hour)*time.Hour + time.Duration(minute)*time.Minute)
			if at := instant(shown, c.zone); at.After(after) {
				return at, true
			}
		}
	}
	return time.Time{}, false
}

// nextMinute returns the next matching minute on the given day, for expressions that match every hour.
func (c *Cron) nextMinute(day, after time.Time) (time.Time, bool) {
	t, end := instant(day, c.zone), instant(day.AddDate(0, 0, 1), c.zone)
	if next := after.Truncate(time.Minute).Add(time.Minute); next.After(t) {
		t = next
	}
	for ; t.Before(end); t = t.Add(time.Minute) { // finds a match within a few hours at most
		if c.spec.Minute&(1<<uint(t.In(c.zone).Minute())) != 0 {
			return t, true
		}
	}
	return time.Time{}, false
}

// instant converts a wall-clock time in the given zone to an absolute time. The argument "shown" holds the wall-clock time as if
// it were UTC. For a repeated time, instant returns the first occurrence. For a skipped time, it returns the end of the gap.
func instant(shown time.Time, zone *time.Location) time.Time {
	const most = 26 * time.Hour // no zone is that far from UTC
	t := shown.Add(-most).In(zone)
	for {
		start, end := t.ZoneBounds()
		if !end.IsZero() && !end.After(t) { // ZoneBounds assumes 365 days per year, so "end" is a day early on the last day of a leap year
			end = end.Add(24 * time.Hour)
		}
		_, offset := t.Zone()
		at := shown.Add(-time.Duration(offset) * time.Second)
		switch {
		case !start.IsZero() && at.Before(start):
			return start
		case end.IsZero() || at.Before(end):
			return at
		}
		t = end.In(zone)
	}
}
