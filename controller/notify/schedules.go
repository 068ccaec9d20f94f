package notify

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// againAfter is the minimum interval between notifications if a schedule keeps starting no run for the same reason. Without this
// limit, a schedule that is due every minute would flood the hook.
const againAfter = time.Hour

// OfSchedule returns the hooks to notify of a schedule's new result. schedule.Results must not contain that result yet. Hooks are
// notified if no run was started. The next successful start goes only to PagerDuty, to resolve the incident.
func (n *Notifier) OfSchedule(schedule *record.Schedule, result *record.ScheduleResult) []string {
	started := result.State == record.FiringStarted
	if started && (len(schedule.Results) == 0 || schedule.Results[0].State == record.FiringStarted) {
		return nil
	}
	if !started && slices.ContainsFunc(schedule.Results, func(r record.ScheduleResult) bool {
		return r.State == result.State && r.Reason != nil && result.Reason != nil && r.Reason.Code == result.Reason.Code && result.TS.Sub(r.TS) < againAfter
	}) {
		return nil
	}
	var hooks []string
	for _, q := range n.queues {
		h := q.hook
		if slices.Contains(h.On, record.EventScheduleNotStarted) && h.isForSchedule(schedule.Spec.Cluster) &&
			h.Format != FormatAlertmanager && (!started || h.Format == FormatPagerDuty) {
			hooks = append(hooks, h.Name)
		}
	}
	return hooks
}

// TellSchedule makes one attempt to send a schedule's result to a hook. It returns true if no retry is needed: the hook has taken the
// message, or has been failing for a day. It also gives up a refused message once the schedule has a later result for the hook.
func (n *Notifier) TellSchedule(ctx context.Context, name string, schedule *record.Schedule, result *record.ScheduleResult) bool {
	e := text.ForEvent(scheduleEvent(schedule, result))
	q, old := n.queue(name), n.clock.Now().Sub(e.TS) >= GiveUpAfter
	if q == nil {
		return old
	}
	select {
	case n.scheduleSlots <- struct{}{}:
		defer func() { <-n.scheduleSlots }()
	case <-ctx.Done():
		return false
	}
	attempt := q.sendStandalone(ctx, "schedule", schedule.Name, func(to *receiver) (message, error) {
		return q.hook.scheduleMessage(to, schedule, e, n.term.Installation, n.config.URL)
	})
	holdsUp := slices.ContainsFunc(schedule.Results, func(r record.ScheduleResult) bool {
		return r.DueTS.After(result.DueTS) && slices.Contains(r.Untold, name)
	})
	if attempt.Done || ctx.Err() != nil || !old && !(attempt.Refused && holdsUp) {
		return attempt.Done
	}
	q.hook.log.Error("gave up delivering a schedule notification to the hook", "schedule", schedule.Name, "at", e.TS, "reason", attempt.Reason)
	return true
}

// scheduleEvent converts a schedule's result to an event.
func scheduleEvent(schedule *record.Schedule, result *record.ScheduleResult) record.Event {
	data := record.Document{"schedule": schedule.Name, "due_ts": result.DueTS.Format(time.RFC3339), "state": string(result.State)}
	if result.Reason != nil {
		data["code"], data["about"] = result.Reason.Code, map[string]any(result.Reason.Data)
	}
	return record.Event{RunID: result.RunID, TS: result.TS, Type: record.EventScheduleNotStarted, Data: data}
}

// cloudScheduleBody is a CloudEvent about a schedule.
type cloudScheduleBody struct {
	cloudEventBody
	Data cloudScheduleData `json:"data"`
}

type cloudScheduleData struct {
	Event    record.Event       `json:"event"`
	Schedule cloudScheduleAbout `json:"schedule"`
}

type cloudScheduleAbout struct {
	Name     string `json:"name"`
	Cluster  string `json:"cluster"`
	Playbook string `json:"playbook"`
}

// scheduleMessage builds the request for a schedule's event in the hook's format.
func (h *hook) scheduleMessage(to *receiver, schedule *record.Schedule, e record.Event, installation, server string) (message, error) {
	spec := &schedule.Spec
	due, _ := e.Data["due_ts"].(string)
	title := record.CleanText(fmt.Sprintf("schedule %s has not started %s in cluster %s", schedule.Name, spec.Playbook, spec.Cluster), maxTitle)
	why, _ := e.Data["message"].(string)
	details := record.CleanText("due at "+due+": "+why, maxDetails)
	page, show := server+"/schedules?schedule="+url.QueryEscape(schedule.Name), "replictl schedule get "+schedule.Name
	switch h.Format {
	case FormatSlack:
		return post(to, "application/json; charset=utf-8", slackAbout(title, details, "<"+page+"|Show the schedule> or `"+show+"`"))
	case FormatPagerDuty:
		body := pagerDutyBody{RoutingKey: to.routingKey, Action: "resolve", DedupKey: "replicante/schedule/" + schedule.Name}
		if e.Data["state"] != string(record.FiringStarted) {
			body.Action, body.Client, body.ClientURL = "trigger", "Replicante Playbooks", page
			body.Payload = &pagerDutyPayload{Summary: title, Source: spec.Cluster, Severity: "warning", Timestamp: e.TS, Component: spec.Playbook, Group: spec.Cluster,
				Class: string(e.Type), Details: map[string]any{"schedule": schedule.Name, "why": details, "show": show}}
		}
		return post(to, "application/json", body)
	}
	at, _ := time.Parse(time.RFC3339, due)
	id := "schedule-" + schedule.Name + "-" + at.Format("20060102T150405Z")
	m, err := post(to, "application/cloudevents+json; charset=utf-8", cloudScheduleBody{
		cloudEventBody: cloudEventBody{SpecVersion: "1.0", ID: id, Source: "urn:replicante:" + installation, Type: "io.replicante." + string(e.Type),
			Subject: "clusters/" + spec.Cluster + "/schedules/" + schedule.Name, Time: e.TS, Sequence: fmt.Sprintf("%012d", at.Unix()), ContentType: "application/json"},
		Data: cloudScheduleData{Event: e, Schedule: cloudScheduleAbout{Name: schedule.Name, Cluster: spec.Cluster, Playbook: spec.Playbook}},
	})
	if err == nil {
		sign(m.header, to.keys, id, time.Now(), m.body)
	}
	return m, err
}
