package text

import (
	"fmt"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// values gives typed access to the data of an error, a wait or an event.
type values map[string]any

func (v values) text(key string) string {
	if value, ok := v[key]; ok && value != nil {
		return fmt.Sprint(value)
	}
	return ""
}

// object returns the object in v[key], or nil.
func (v values) object(key string) values {
	object, _ := v[key].(map[string]any)
	return object
}

// objects returns the objects in the list v[key].
func (v values) objects(key string) []values {
	items, _ := v[key].([]any)
	objects := make([]values, len(items))
	for i, item := range items {
		objects[i], _ = item.(map[string]any)
	}
	return objects
}

// agentAddress returns the URL of an agent, or "" if it has no port.
func (v values) agentAddress() string { return record.AgentAddress(v.text("agent_url")) }

// agentAt returns " at URL" for an agent with a port.
func (v values) agentAt() string { return optional(" at ", v.agentAddress()) }

// agentCause says why an agent does not answer, and adds its URL.
func (v values) agentCause() string {
	why, at := v.or("error", v.text("status_reason")), v.agentAddress()
	if at == "" {
		return Shorten(why)
	}
	return strings.TrimSpace(Shorten(record.ReleasedAgentError(why, at)) + " (" + at + ")")
}

// or returns the text in v[key], or the given fallback if that text is empty.
func (v values) or(key, otherwise string) string {
	if text := v.text(key); text != "" {
		return text
	}
	return otherwise
}

// list joins the texts in v[key], as "a, b or c".
func (v values) list(key, last string) string { return joinWith(v.strings(key), last) }

// joinWith joins words with commas, and the last two with a conjunction.
func joinWith(all []string, last string) string {
	if len(all) < 2 {
		return strings.Join(all, "")
	}
	return strings.Join(all[:len(all)-1], ", ") + " " + last + " " + all[len(all)-1]
}

// strings returns the items of the list v[key].
func (v values) strings(key string) []string {
	items, _ := v[key].([]any)
	return texts(items)
}

// time returns the time in v[key], or nil.
func (v values) time(key string) *time.Time {
	if t, err := time.Parse(time.RFC3339Nano, v.text(key)); err == nil {
		return &t
	}
	return nil
}

// names lists the names in v[key]. If the list is shorter than the given total, it appends "and N more".
func (v values) names(key string, total int64) string {
	items, _ := v[key].([]any)
	if more := total - int64(len(items)); more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(texts(items), ", "), more)
	}
	return v.list(key, "and")
}

// first formats each item in v[key] and joins the results. If the list is shorter than the given total, it appends "and N more".
func (v values) first(key string, total int64, separator string, text func(item values) string) string {
	items, _ := v[key].([]any)
	texts := make([]string, len(items))
	for i, item := range items {
		one, _ := item.(map[string]any)
		texts[i] = text(one)
	}
	if more := total - int64(len(items)); more > 0 {
		texts = append(texts, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(texts, separator)
}

// number returns the count in v[key], or 0.
func (v values) number(key string) int64 {
	switch n := v[key].(type) {
	case int:
		return int64(n)
	case int64:
		return n
	case float64:
		return int64(n)
	}
	return 0
}

// errorOf decodes an error from its map form.
func errorOf(data map[string]any) *record.Error {
	v := values(data)
	e := &record.Error{Code: v.text("code"), Message: v.text("message")}
	e.Data, _ = v["data"].(map[string]any)
	return e
}

func texts(items []any) []string {
	texts := make([]string, len(items))
	for i, item := range items {
		texts[i] = fmt.Sprint(item)
		if texts[i] != strings.TrimSpace(texts[i]) { // a mistyped name must not look like the right one
			texts[i] = fmt.Sprintf("%q", item)
		}
	}
	return texts
}
