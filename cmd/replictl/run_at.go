package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/internal/calendar"
	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// readAt is the time of --at; the zero time: it is not given.
func readAt(flags startFlags, now time.Time) (time.Time, error) {
	if flags.at == "" {
		return time.Time{}, nil
	}
	for _, other := range []struct {
		given     bool
		name, why string
	}{
		{flags.wait || flags.waitTimeout != 0, "--wait", "replictl schedule get shows what has become of it"},
		{flags.override, "--override-freeze", "choose a time at which the cluster is not frozen"},
		{flags.pastLimit, "--override-limit", "it is for what is down now"},
		{len(flags.pastRules) > 0, "--override", "it is for what holds a run now"},
		{flags.ifBusy == "fail", "--if-busy fail", "without it, the run starts within an hour or not at all"},
	} {
		if other.given {
			return time.Time{}, usagef("--at cannot be given together with %s: %s", other.name, other.why)
		}
	}
	at, err := parseLocalAt(flags.at, now)
	if err != nil {
		return at, err
	}
	if !at.After(now) {
		return at, usagef("--at %s has passed: it is %s now; write a later time", atClock(at), atClock(now))
	}
	return at, nil
}

// parseLocalAt is parseAt in the time zone that TZ names. Go silently takes UTC for one that it cannot load, as in a container without tzdata.
func parseLocalAt(text string, now time.Time) (time.Time, error) {
	name := strings.TrimPrefix(yamltree.Trim(os.Getenv("TZ")), ":")
	if name == "" || name == "UTC0" || now.Location().String() != "UTC" {
		return parseAt(text, now)
	}
	if zone, err := calendar.ParseZone(name); err == nil {
		return parseAt(text, now.In(zone))
	}
	at, err := parseAt(text, now)
	if other, _ := parseAt(text, now.In(time.FixedZone("", 60*60))); err == nil && !other.Equal(at) { // the zone matters
		return at, usagef("TZ=%s %w, or give --at an offset, as in 2026-12-29T03:00+01:00", name, calendar.ErrZone)
	}
	return at, err
}

var (
	timeOfDay = regexp.MustCompile(`^\d{1,2}:\d{2}$`)
	distance  = regexp.MustCompile(`^\+\s*(?:(\d{1,4})d)?(.*)$`)
)

// parseAt reads a time as people type it, in the time zone of now.
func parseAt(text string, now time.Time) (time.Time, error) {
	text = strings.TrimSpace(text)
	if timeOfDay.MatchString(text) {
		for day := range 3 { // today's may be over
			at, err := calendar.ParseMoment(now.AddDate(0, 0, day).Format(time.DateOnly)+" "+text, now.Location())
			if err == nil && at.After(now) {
				return at, nil
			}
		}
	} else if part := distance.FindStringSubmatch(text); part != nil {
		days, _ := strconv.Atoi(part[1])
		rest, err := time.ParseDuration(part[2])
		if part[1] != "" && part[2] == "" {
			err = nil
		}
		if err == nil && rest >= 0 {
			return now.AddDate(0, 0, days).Add(rest).Truncate(time.Second), nil
		}
	} else if at, err := calendar.ParseMoment(text, now.Location()); err == nil {
		return at, nil
	}
	return time.Time{}, usagef("%q is not a valid --at: write 03:00 (the next one), '2026-12-29 03:00', 2026-12-29T03:00:00+01:00, or +2h", text)
}

// atClock is a time as the clocks of the caller show it.
func atClock(at time.Time) string {
	layout := "2006-01-02 15:04 MST"
	if at.Second() != 0 {
		layout = "2006-01-02 15:04:05 MST"
	}
	return at.Local().Format(layout)
}

// atText is a time that is to come, and how far away it is.
func atText(at, now time.Time) string {
	away, unit := at.Sub(now), time.Second
	for _, larger := range []time.Duration{time.Minute, time.Hour, 24 * time.Hour} {
		if away.Round(unit) >= 2*larger {
			unit = larger
		}
	}
	n := int64(away.Round(unit) / unit)
	name := map[time.Duration]string{time.Second: "second", time.Minute: "minute", time.Hour: "hour", 24 * time.Hour: "day"}[unit]
	if n != 1 {
		name += "s"
	}
	return fmt.Sprintf("%s, in %d %s", atClock(at), n, name)
}

// startLater has a run started at a time, and says how that can be revoked.
func (t *tool) startLater(ctx context.Context, c *client.Client, start record.RunRequest, at time.Time) error {
	s, err := c.StartLater(ctx, start, at)
	if err != nil {
		return err
	}
	return t.one(s, func(w io.Writer) {
		_, _ = fmt.Fprintf(w, "schedule %s starts %s revision %d on %s at %s\n", s.Name, s.Spec.Playbook, s.Spec.Revision, placeText(s.Spec.Cluster), atText(at, time.Now()))
		width := maxSuggestion
		if t.draws {
			width, _ = t.size()
		}
		for _, next := range []suggestion{{"see what becomes of it", "schedule get " + s.Name}, {"revoke it", "schedule delete " + s.Name}} {
			_, _ = fmt.Fprintln(w, strings.Join(next.lines(width), "\n"))
		}
	})
}
