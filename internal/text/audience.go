package text

import (
	"cmp"
	"maps"

	"github.com/replicante-io/playbooks/record"
)

// Audience stands for the people who read about the runs of one playbook.
//
// Advice to edit a playbook helps only those who can edit it. An explainer marks such advice with values.forAuthor, and it is shown
// only if the playbook is known and is not built in. The zero value and the functions of the package know no playbook, unless the data
// names one under the key "playbook".
type Audience struct{ playbook string }

// AudienceOf returns the audience of a playbook or a campaign.
func AudienceOf(playbook string) Audience { return Audience{playbook} }

// audienceKey carries the audience's playbook to the explainers. It is in no data that leaves this package.
const audienceKey = "Playbook"

// audience returns the audience of the data. A playbook that the data names comes first, because a campaign reports on other playbooks.
func (v values) audience() Audience { return Audience{cmp.Or(v.text("playbook"), v.text(audienceKey))} }

// forAuthor returns a template that advises an edit of the playbook, or "" if the audience cannot edit it.
func (v values) forAuthor(template string) string {
	playbook := v.audience().playbook
	return when(playbook != "" && !record.IsBuiltin(playbook), template)
}

// addressed returns a copy of the data that names the audience. Empty data stays empty.
func (a Audience) addressed(data record.Document) record.Document {
	if len(data) == 0 || a.playbook == "" {
		return data
	}
	return record.Document(values(data).with(audienceKey, a.playbook))
}

// unaddressed undoes Audience.addressed.
func unaddressed(data record.Document) record.Document {
	if data[audienceKey] != nil {
		data = maps.Clone(data)
		delete(data, audienceKey)
	}
	return data
}

// address returns a copy of the error with addressed data.
func (a Audience) address(e *record.Error) *record.Error {
	return &record.Error{Code: e.Code, Message: e.Message, Data: a.addressed(e.Data)}
}

// explain explains an error in its map form. The draft is empty if the argument is nil.
func (a Audience) explain(err values) draft {
	if err == nil {
		return draft{}
	}
	return explainError(a.address(errorOf(err)))
}

// Error is like the function Error, for this audience.
func (a Audience) Error(e *record.Error) string {
	if e == nil {
		return ""
	}
	return Error(a.address(e))
}

// ForError is like the function ForError, for this audience.
func (a Audience) ForError(e *record.Error) *record.Error {
	if e == nil || e.Message != "" {
		return e
	}
	return explainError(a.address(e)).describe(e)
}

// ForWait is like the function ForWait, for this audience.
func (a Audience) ForWait(w *record.Wait) *record.Wait {
	if w == nil || w.Message != "" {
		return w
	}
	addressed := *w
	addressed.Data = a.addressed(w.Data)
	shown := ForWait(&addressed)
	shown.Data = unaddressed(shown.Data)
	return shown
}

// ForEvent is like the function ForEvent, for this audience.
func (a Audience) ForEvent(e record.Event) record.Event { return a.wordEvent(e, ForEvent) }

// ForListedEvent is like the function ForListedEvent, for this audience.
func (a Audience) ForListedEvent(e record.Event, campaign bool) record.Event {
	return a.wordEvent(e, func(e record.Event) record.Event { return ForListedEvent(e, campaign) })
}

// wordEvent calls word() with a copy of the event whose error or wait is addressed.
func (a Audience) wordEvent(e record.Event, word func(record.Event) record.Event) record.Event {
	about := values(e.Data).object("about")
	if about == nil {
		return word(e)
	}
	e.Data = record.Document(values(e.Data).with("about", map[string]any(a.addressed(record.Document(about)))))
	e = word(e)
	e.Data["about"] = map[string]any(about)
	return e
}
