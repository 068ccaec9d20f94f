package notify

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// message builds the request for an event in the hook's format. server is the base URL for links to the web page.
func (h *hook) message(to *receiver, run *record.Run, e record.Event, installation, server string) (message, error) {
	switch h.Format {
	case FormatSlack:
		return post(to, "application/json; charset=utf-8", slackMessage(run, &e, pageOf(server, run)))
	case FormatPagerDuty:
		return post(to, "application/json", pagerDutyEvent(to.routingKey, run, &e, pageOf(server, run)))
	}
	e = withMessage(run, e)
	m, err := post(to, "application/cloudevents+json; charset=utf-8", cloudEvent(installation, run, &e))
	if err == nil {
		sign(m.header, to.keys, eventID(&e), time.Now(), m.body)
	}
	return m, err
}

// withMessage adds the event's summary as its message, unless the event already has a message.
func withMessage(run *record.Run, e record.Event) record.Event {
	if message, _ := e.Data["message"].(string); message == "" {
		data := record.Document{}
		maps.Copy(data, e.Data)
		data["message"] = summaryOf(run, &e)
		e.Data = data
	}
	return e
}

func summaryOf(run *record.Run, e *record.Event) string {
	if run.Campaign != nil {
		return text.CampaignSummary(e)
	}
	return text.Summary(e)
}

func post(to *receiver, mediaType string, body any) (message, error) {
	text, err := json.Marshal(body)
	return message{method: http.MethodPost, url: to.url, header: http.Header{"Content-Type": {mediaType}}, body: text}, err
}

// eventID returns an ID that stays the same across retries. It contains no full stop, as Standard Webhooks requires.
func eventID(e *record.Event) string { return fmt.Sprintf("%s-%d", e.RunID, e.Seq) }

// Length limits for message texts. They count bytes, except that for Slack they count characters after escaping. PagerDuty accepts
// 1,024 characters in a summary, and Slack 3,000 in a section.
const (
	maxTitle   = 900
	maxDetails = 2000
)

// titleOf returns a one-line summary of an event.
func titleOf(run *record.Run, e *record.Event) string {
	title := "run of " + run.Playbook.Name + " in cluster " + run.Cluster
	if run.Campaign != nil {
		title = "campaign " + run.Playbook.Name
	} else if run.Parent != nil {
		title += " (campaign " + run.Parent.Campaign + ")"
	}
	switch state, _ := e.Data["state"].(string); {
	case e.Type == record.EventRunFinished:
		title += " ended " + state
		if c := conclusionOf(run, e); c != nil && len(c.LeftOut) > 0 {
			title += ", with nodes left out"
		}
		if endsWithWritesDown(e) {
			title += ", and writes are down"
		}
	case e.Type == record.EventRunWaiting && waitsForPerson(e):
		title += " waits for a person"
	case e.Type == record.EventRunWaiting && state != "":
		title += " has ended, and nothing of it is unsettled any more"
	case e.Type == record.EventRunWaiting:
		title += " no longer waits for a person"
	default:
		e := *e
		e.Data = maps.Clone(e.Data)
		delete(e.Data, "reason") // detailsOf shows the reason
		title += ": " + summaryOf(run, &e)
	}
	return record.CleanText(title, maxTitle)
}

// detailsOf returns an event's cause and actor and, for a finished run, its node counts.
func detailsOf(run *record.Run, e *record.Event) string {
	var parts []string
	if message, _ := e.Data["message"].(string); message != "" && (e.Type != record.EventRunWaiting || waitsForPerson(e)) {
		parts = append(parts, message)
	}
	if reason, _ := e.Data["reason"].(string); reason != "" {
		parts = append(parts, reason)
	}
	if e.Type == record.EventRunFinished {
		if counts := countsOf(run); counts != "" && run.Campaign != nil {
			parts = append(parts, "clusters: "+counts)
		} else if counts != "" {
			parts = append(parts, "nodes: "+counts)
		}
	}
	if down, _ := e.Data["writes_down"].(map[string]any); down != nil {
		parts = append(parts, strings.TrimSpace(fmt.Sprintf("%v %v", down["cause"], down["advice"])))
	}
	if c := conclusionOf(run, e); c != nil && c.Message != "" {
		parts = append(append(parts, c.Message), c.Notes...)
	}
	if e.Actor != "" {
		parts = append(parts, "by "+e.Actor)
	}
	return record.CleanText(strings.Join(parts, "\n"), maxDetails)
}

// conclusionOf returns the run's conclusion if the event says that the run is DONE. Otherwise it returns nil.
func conclusionOf(run *record.Run, e *record.Event) *record.Conclusion {
	if e.Type != record.EventRunFinished || e.Data["state"] != string(record.RunDone) {
		return nil
	}
	return text.ForConclusion(run.Conclusion)
}

// countsOf formats a run's node counts, such as "2 DONE, 1 FAILED".
func countsOf(run *record.Run) string {
	var counts []string
	for _, state := range slices.Sorted(maps.Keys(run.Counts)) {
		if n := run.Counts[state]; n > 0 {
			counts = append(counts, fmt.Sprintf("%d %s", n, state))
		}
	}
	return strings.Join(counts, ", ")
}

// pageOf returns the URL of the run's web page.
func pageOf(server string, run *record.Run) string { return server + "/runs/" + url.PathEscape(run.ID) }

// command returns the replictl command that shows the run.
func command(run *record.Run) string { return "replictl run get " + run.ID }
