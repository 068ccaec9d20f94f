package usage

import (
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/internal/calendar"
	"github.com/replicante-io/playbooks/internal/duration"
	"github.com/replicante-io/playbooks/internal/yamltree"
)

// ParseAt parses the value of a flag such as --at in the time zone of $TZ. Go silently falls back to UTC if it cannot load the zone,
// as in a container without tzdata. ParseAt then loads the zone itself. If that fails too, it rejects times that depend on the zone.
func ParseAt(flag, text string, now time.Time) (time.Time, error) {
	name := strings.TrimPrefix(yamltree.Trim(os.Getenv("TZ")), ":")
	if name == "" || name == "UTC0" || now.Location().String() != "UTC" {
		return parseAt(flag, text, now)
	}
	if zone, err := calendar.ParseZone(name); err == nil {
		return parseAt(flag, text, now.In(zone))
	}
	at, err := parseAt(flag, text, now)
	if other, _ := parseAt(flag, text, now.In(time.FixedZone("", 60*60))); err == nil && !other.Equal(at) { // the result depends on the zone
		return at, exit.Usagef("TZ=%s %w, or give %s an offset, as in 2026-12-29T03:00+01:00", name, calendar.ErrZone, flag)
	}
	return at, err
}

var timeOfDay = regexp.MustCompile(`^\d{1,2}:\d{2}$`)

// parseAt parses a time that a user has typed, in the time zone now.Location().
func parseAt(flag, text string, now time.Time) (time.Time, error) {
	text = strings.TrimSpace(text)
	if timeOfDay.MatchString(text) {
		for day := range 3 { // today's time may have passed
			at, err := calendar.ParseMoment(now.AddDate(0, 0, day).Format(time.DateOnly)+" "+text, now.Location())
			if err == nil && at.After(now) {
				return at, nil
			}
		}
	} else if distance, relative := strings.CutPrefix(text, "+"); relative {
		if days, rest, err := duration.Split(strings.TrimSpace(distance)); err == nil && days >= 0 && rest >= 0 {
			return now.AddDate(0, 0, days).Add(rest).Truncate(time.Second), nil
		}
	} else if at, err := calendar.ParseMoment(text, now.Location()); err == nil {
		return at, nil
	}
	return time.Time{}, exit.Usagef("%q is not a valid %s\n  Write 03:00 (today or tomorrow), '2026-12-29 03:00', 2026-12-29T03:00:00+01:00, or +2h.", text, flag)
}
