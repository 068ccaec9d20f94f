package notify

import (
	"time"

	"github.com/replicante-io/playbooks/record"
)

// pagerDutyBody is an event for the Events API v2 of PagerDuty: https://developer.pagerduty.com/docs/events-api-v2-overview.
type pagerDutyBody struct {
	RoutingKey string            `json:"routing_key"`
	Action     string            `json:"event_action"`
	DedupKey   string            `json:"dedup_key"`
	Client     string            `json:"client,omitempty"`
	ClientURL  string            `json:"client_url,omitempty"`
	Payload    *pagerDutyPayload `json:"payload,omitempty"`
}

type pagerDutyPayload struct {
	Summary   string         `json:"summary"`
	Source    string         `json:"source"`
	Severity  string         `json:"severity"`
	Timestamp time.Time      `json:"timestamp"`
	Component string         `json:"component"`
	Group     string         `json:"group"`
	Class     string         `json:"class"`
	Details   map[string]any `json:"custom_details"`
}

// pagerDutyEvent triggers an incident if a run has failed, cannot exit maintenance or waits for an operator. Any other event
// resolves the incident. A run has at most one such incident. An outage of writes has an incident of its own, so that it
// pages even if the run's incident is already open.
func pagerDutyEvent(routingKey string, run *record.Run, e *record.Event, page string) pagerDutyBody {
	body := pagerDutyBody{RoutingKey: routingKey, Action: "resolve", DedupKey: "replicante/" + run.ID}
	severity := ""
	switch {
	case e.Type == record.EventWritesDown, e.Type == record.EventWritesUp:
		const maxShard = 150 // PagerDuty accepts 255 characters in a key
		shard, _ := e.Data["shard"].(string)
		severity, body.DedupKey = "critical", body.DedupKey+"/writes/"+record.CleanText(shard, maxShard)
		if e.Type == record.EventWritesUp {
			return body
		}
	case endsWithWritesDown(e), e.Type == record.EventMaintenanceStuck, e.Type == record.EventMaintenanceLeftOn,
		run.Maintenance != nil && run.Maintenance.State == record.MaintenanceLeftOn: // later events must not resolve this incident
		severity = "critical"
	case e.Type == record.EventRunFinished && e.Data["state"] == string(record.RunFailed):
		severity = "error"
	case e.Type == record.EventRunWaiting && waitsForPerson(e):
		severity = "warning"
	case e.Type == record.EventChildWaiting: // use the child's incident, so that the child's events resolve it
		child, _ := e.Data["run"].(string)
		severity, body.DedupKey = "warning", "replicante/"+child
	default:
		return body
	}
	body.Action, body.Client, body.ClientURL = "trigger", "Replicante Playbooks", page
	body.Payload = &pagerDutyPayload{
		Summary: titleOf(run, e), Source: run.Cluster, Severity: severity, Timestamp: e.TS, Component: run.Playbook.Name, Group: run.Cluster,
		Class: string(e.Type), Details: map[string]any{"run": run.ID, "why": detailsOf(run, e), "show": command(run)},
	}
	return body
}
