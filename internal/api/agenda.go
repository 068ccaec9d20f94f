package api

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/controller/agenda"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/api/upload"
	"github.com/replicante-io/playbooks/internal/calendar"
	"github.com/replicante-io/playbooks/internal/duration"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

func (r *documentRoutes) registerAgenda(s *server) {
	register(s, huma.Operation{OperationID: "get-agenda", Method: http.MethodGet, Path: "/agenda",
		Summary: "Forecast the starts, windows, freezes and collisions of the next two weeks"}, somewhere[agendaInput](access.Read), r.agenda)
	register(s, huma.Operation{OperationID: "explain-cron", Method: http.MethodGet, Path: "/cron",
		Summary: "Describe a cron expression or window in plain English"}, somewhere[cronInput](access.Read), explainCron)
}

// ZoneInput names a time zone.
type ZoneInput struct {
	Zone string `query:"time_zone" default:"UTC" maxLength:"100" doc:"An IANA time zone, such as Europe/Rome."`
}

func (in *ZoneInput) zone() (*time.Location, error) {
	zone, err := calendar.ParseZone(in.Zone)
	if err != nil {
		return nil, problem.BadRequest(fmt.Sprintf("query.time_zone: %q %s", in.Zone, err))
	}
	return zone, nil
}

type agendaInput struct {
	ZoneInput
	Hours int `query:"hours" minimum:"0" maximum:"336" doc:"Limit the forecast to this many hours."`
}

func (r *documentRoutes) agenda(ctx context.Context, in *agendaInput) (*oneOutput[agenda.Agenda], error) {
	zone, err := in.zone()
	if err != nil {
		return nil, err
	}
	until := agenda.End(record.Now(), zone)
	if in.Hours > 0 {
		until = record.Now().Add(time.Duration(in.Hours) * time.Hour)
	}
	found, err := r.forecasts.Agenda(ctx, until, zone)
	return &oneOutput[agenda.Agenda]{Body: found}, err
}

type cronInput struct {
	ZoneInput
	Cron string `query:"cron" maxLength:"1024"`
	For  string `query:"for" maxLength:"64" doc:"How long the window stays open, if the expression describes a window."`
}

// ExplainedCron is a human-readable description of a cron expression or a window.
type ExplainedCron struct {
	Words    string     `json:"words,omitempty" doc:"The expression in English, such as Monday to Friday at 22:00 Europe/Rome. Absent if the expression is too complex to describe."`
	For      string     `json:"for,omitempty" doc:"The length of the window, such as 1 h 30 min."`
	NextTS   *time.Time `json:"next_ts,omitempty"`
	ClosesTS *time.Time `json:"closes_ts,omitempty" doc:"When the window closes. Present only if it is open now."`
}

func explainCron(_ context.Context, in *cronInput) (*oneOutput[ExplainedCron], error) {
	zone, err := in.zone()
	if err != nil {
		return nil, err
	}
	cron, err := calendar.ParseCron(in.Cron, zone)
	if err != nil {
		return nil, problem.BadRequest(fmt.Sprintf("query.cron: %q %s", text.Shorten(in.Cron), err))
	}
	explained, now := ExplainedCron{Words: cron.Words()}, record.Now()
	if next, comes := cron.Next(now); comes {
		explained.NextTS = &next
	}
	if in.For != "" {
		length, err := duration.Parse(in.For)
		if err != nil || length <= 0 || length > longestWindow {
			return nil, problem.BadRequest(fmt.Sprintf("query.for: %q must be a duration of at most ten years, such as 6h", in.For))
		}
		explained.For = calendar.Length(length)
		if window := (calendar.Windows{{Cron: cron, For: length}}); window.Open(now) {
			if closes := window.Closes(now); !window.Open(closes) {
				explained.ClosesTS = &closes
			} else {
				explained.NextTS = nil // the window does not close in the foreseeable future
			}
		}
	}
	return &oneOutput[ExplainedCron]{Body: explained}, nil
}

const longestWindow = 10 * 366 * 24 * time.Hour

// warnedSchedules adds messages and warnings to schedules. It also adds the predicted collisions for each schedule's next start.
func (r *documentRoutes) warnedSchedules(ctx context.Context, schedules []record.Schedule) ([]upload.WarnedSchedule, error) {
	warned, err := r.uploads.WarnedSchedules(ctx, withTexts(schedules, scheduleWithTexts))
	if err != nil || len(warned) == 0 {
		return warned, err
	}
	next, err := r.forecasts.Next(ctx, record.Documents{})
	for i := range warned {
		s := &warned[i]
		if cron, err := playbook.CronOf(s.Spec.Cron, s.Spec.TimeZone); err == nil {
			s.Words = cron.Words()
		}
		if s.NextTS == nil {
			continue
		}
		s.Collisions = next[s.Name]
		for _, c := range s.Collisions {
			s.Warnings = append(s.Warnings, record.Error{Code: "collision", Message: fmt.Sprintf("schedule %s is due at %s; %s", s.Name, text.Time(*s.NextTS), c.Message)})
		}
	}
	return warned, err
}
