package playbook

import (
	"errors"
	"path"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/calendar"
	"github.com/replicante-io/playbooks/internal/spelling"
	"github.com/replicante-io/playbooks/internal/yamltree"
)

// windows parses a list of time windows. The default time zone is UTC.
func (w *walk) windows(v yamltree.Value) calendar.Windows {
	var windows calendar.Windows
	if !v.Given() {
		return nil
	}
	w.list(v, windowsValue, func(_ int, v yamltree.Value) {
		o, ok := w.Object(v, windowKeys)
		if !ok {
			return
		}
		defer o.End()
		zone := w.timeZone(o.Get("time_zone"))
		cron := w.cron(o.Get("cron"), zone)
		length := o.Duration("for")
		if cron != nil && length > 0 {
			windows = append(windows, calendar.Window{Cron: cron, For: length})
		}
	})
	return windows
}

func (w *walk) timeZone(v yamltree.Value) *time.Location {
	if !v.Given() {
		return time.UTC
	}
	name, ok := w.String(v, maxLine)
	if !ok {
		return time.UTC
	}
	zone, err := calendar.ParseZone(name)
	if err != nil {
		if near := nearZone(name); near != "" {
			w.Add(v, yamltree.CodeBadValue, "%s is not a known time zone; did you mean %s?", yamltree.Quote(name), near)
		} else {
			w.Add(v, yamltree.CodeBadValue, "%s %s", yamltree.Quote(name), err)
		}
		return time.UTC
	}
	return zone
}

// nearZone returns the time zone whose city is most similar to the given name, or "". It never suggests abbreviations or offsets,
// because similar spellings can mean zones that are hours apart.
func nearZone(name string) string {
	var cities []string
	zones := map[string]string{}
	for _, zone := range calendar.ZoneNames() {
		if city := path.Base(zone); city != zone && city != strings.ToUpper(city) && zones[city] == "" {
			cities, zones[city] = append(cities, city), zone
		}
	}
	city := spelling.Nearest(path.Base(name), cities)
	if !strings.Contains(name, "/") && !strings.EqualFold(city, strings.ReplaceAll(name, " ", "_")) { // do not suggest Australia/West for CEST
		return ""
	}
	return zones[city]
}

func (w *walk) cron(v yamltree.Value, zone *time.Location) *calendar.Cron {
	text, ok := w.String(v, maxLine)
	if !ok {
		return nil
	}
	cron, err := calendar.ParseCron(text, zone)
	switch {
	case errors.Is(err, calendar.ErrNever):
		w.Add(v, yamltree.CodeBadValue, "%s never matches: there is no such day", yamltree.Quote(text))
	case err != nil:
		w.CheckText(v)
		if !w.Reported(v) {
			w.Add(v, yamltree.CodeBadValue, "%s %s", yamltree.Quote(text), err)
		}
	case cron.EitherDay() != "":
		w.advice.Add(v, codeEitherDay, "%s %s", yamltree.Quote(text), cron.EitherDay())
	}
	return cron
}
