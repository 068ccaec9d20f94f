package text

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// event is an event that is being worded.
type event struct {
	*record.Event
	values        // its data
	campaign bool // its nodes are clusters
}

// ForEvent returns the event with the text of its code or wait, as message in its data. Other events stay as they are.
func ForEvent(stored record.Event) record.Event {
	e := event{Event: &stored, values: values(stored.Data)}
	if e.text("message") != "" {
		return stored
	}
	message := e.message()
	if message == "" && e.Type != record.EventRunRollbackFailed { // that one always has the key
		return stored
	}
	stored.Data = record.Document{}
	maps.Copy(stored.Data, e.values)
	stored.Data["message"] = message
	return stored
}

// ForListedEvent is ForEvent for the API, which also sends the event's line, as text.
func ForListedEvent(e record.Event, campaign bool) record.Event {
	e.Explanation = event{&e, values(e.Data), campaign}.explain().done()
	e = ForEvent(e)
	e.Text = EventLine(&e, campaign)
	return e
}

// explain words the wait or the error that an event reports. The draft is empty if the event's line is complete without it.
func (e event) explain() draft {
	switch {
	case e.text("message") != "" || e.text("reason") != "":
		return draft{}
	case e.Type == record.EventRunWaiting:
		return explainWait(e.wait())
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
		return scheduleReasonText(failure)
	case e.Step != "": // the event names the step, so its message does not
		return Error(failure)
	default:
		return nodeErrorText(failure)
	}
}

// Summary says in one sentence what an event means, for a hook. It adds the reason if the event has one.
func Summary(e *record.Event) string { return event{e, values(e.Data), false}.summary() }

// CampaignSummary is Summary for an event of a campaign's run.
func CampaignSummary(e *record.Event) string { return event{e, values(e.Data), true}.summary() }

// inClusters turns the summary of an event into that for a campaign.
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

// EventLine returns an event as the list of a run's events shows it, without its time and its actor. The event must have passed ForEvent.
// An event of an unknown type is shown with its raw data.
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

// EventParts returns the line of an event with only the headline of its message, and the details that go below that line.
func EventParts(listed record.Event, campaign bool) (line string, details []string) {
	if listed.Explanation != nil {
		details = listed.Explanation.Details()
		listed.Data = record.Document(values(listed.Data).with("message", listed.Explanation.Headline))
		delete(listed.Data, "until") // the advice has the deadline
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

// fill replaces each name in braces with its phrase, or else with what data returns for it.
func (e event) fill(template string, data func(key string) string) string {
	return placeholder.ReplaceAllStringFunc(template, func(name string) string {
		name = name[1 : len(name)-1]
		if phrase, found := eventPhrases[name]; found {
			return phrase(e)
		}
		return data(name)
	})
}
