package text

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// event wraps a record.Event for formatting.
type event struct {
	*record.Event
	values        // the event's data
	campaign bool // true if the event belongs to a campaign, whose "nodes" are clusters
}

// ForEvent returns a copy of the event with data.message set to the text of its error code or wait. An event that has neither is
// returned unchanged.
func ForEvent(stored record.Event) record.Event {
	e := event{Event: &stored, values: values(stored.Data)}
	if e.text("message") != "" {
		return stored
	}
	message := e.message()
	if message == "" && e.Type != record.EventRunRollbackFailed { // a failed rollback always gets data.message, even an empty one
		return stored
	}
	stored.Data = record.Document{}
	maps.Copy(stored.Data, e.values)
	stored.Data["message"] = message
	return stored
}

// ForListedEvent prepares an event for the API, by filling in data.message, Text and Explanation.
func ForListedEvent(e record.Event, campaign bool) record.Event {
	e.Explanation = event{&e, values(e.Data), campaign}.explain().done()
	e = ForEvent(e)
	e.Text = EventLine(&e, campaign)
	if e.Type == record.EventStepSkipped && e.Explanation == nil {
		e.Explanation = &record.Explanation{Headline: e.Text}
	}
	return e
}

// explain builds the explanation of the wait or error that an event reports. The draft is empty if the event's line needs no
// explanation.
func (e event) explain() draft {
	switch {
	case e.text("message") != "" || e.text("reason") != "":
		return draft{}
	case e.Type == record.EventRunWaiting:
		return explainWaitAt(e.wait(), e.TS)
	case e.Type == record.EventWritesDown:
		return e.alarm()
	case e.Type == record.EventBatchUnhealthy:
		return explainGate(waitValues(&record.Wait{Stage: e.Stage, Data: e.about()}))
	case e.Type == record.EventMaintenanceStuck:
		return explainStuck(e.values)
	case e.text("code") == "" || e.Step != "":
		return draft{}
	}
	return explainError(&record.Error{Code: e.text("code"), Data: e.about()})
}

func (e event) message() string {
	if own := eventWordings[e.Type].message; own != nil {
		if message := own(e); message != "" {
			return message
		}
	}
	failure := &record.Error{Code: e.text("code"), Data: e.about()}
	switch {
	case failure.Code == "":
		return ""
	case e.Type == record.EventScheduleNotStarted:
		return explainNotStarted(failure).oneLine()
	case e.Step != "": // the event already contains the step's name, so the message omits it
		return attemptLine(failure)
	default:
		return Error(failure)
	}
}

// Summary describes an event in one sentence, for notification hooks. It adds the reason if the event has one.
func Summary(e *record.Event) string { return event{e, values(e.Data), false}.summary() }

// CampaignSummary describes an event of a campaign in one sentence, saying "cluster" instead of "node".
func CampaignSummary(e *record.Event) string { return event{e, values(e.Data), true}.summary() }

// inClusters rewrites an event summary for a campaign, for example from "node" to "cluster".
var inClusters = strings.NewReplacer("{node", "{node", "node", "cluster", "the run", "the campaign", "its actions", "its runs", "its cluster is", "clusters are")

func (e event) summary() string {
	wording, known := eventWordings[e.Type]
	if !known {
		return string(e.Type)
	}
	text := e.fill(e.adapted(wording.summary), func(key string) string {
		switch value := e.Data[key].(type) {
		case nil:
			return "?"
		case []any:
			return fmt.Sprint(len(value))
		default:
			return fmt.Sprint(value)
		}
	})
	if reason, _ := e.Data["reason"].(string); reason != "" {
		text += ": " + reason
	}
	return text
}

func (e event) adapted(summary string) string {
	if e.campaign {
		return inClusters.Replace(summary)
	}
	return summary
}

// EventLine formats an event for a run's event list, without the time and the actor. Call ForEvent on the event first. An event of
// an unknown type is shown with its raw data.
func EventLine(listed *record.Event, campaign bool) string {
	wording, known := eventWordings[listed.Type]
	e := event{listed, values(listed.Data), campaign}
	switch {
	case !known:
		return e.raw()
	case wording.line == "":
		return e.summary()
	default:
		return e.fill(wording.line, e.text)
	}
}

// EventParts formats an event as a line that has only the headline of its message, plus the details to print below the line.
func EventParts(listed record.Event, campaign bool) (line string, details []string) {
	if listed.Explanation != nil {
		details = listed.Explanation.Details()
		listed.Data = record.Document(values(listed.Data).with("message", listed.Explanation.Headline))
		delete(listed.Data, "until") // the advice already mentions the deadline
	}
	return EventLine(&listed, campaign), details
}

func (e event) raw() string {
	line := string(e.Type) + optional(" ", e.Node) + optional(" ", e.Stage) + optional(" ", e.Step)
	if len(e.Data) > 0 {
		all, _ := json.Marshal(e.Data) // a Document holds JSON values only
		line += " " + string(all)
	}
	return line
}

var placeholder = regexp.MustCompile(`\{[a-z_]+\}`)

// fill expands each {name} in a template. It uses eventPhrases[name] if that exists, and data(name) otherwise.
func (e event) fill(template string, data func(key string) string) string {
	return placeholder.ReplaceAllStringFunc(template, func(name string) string {
		name = name[1 : len(name)-1]
		if phrase, found := eventPhrases[name]; found {
			return phrase(e)
		}
		return data(name)
	})
}
