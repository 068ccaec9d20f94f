package text

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/replicante-io/playbooks/record"
)

// draft builds a record.Explanation from templates.
//
// In a template, {key} stands for the value of that key in the data. A sentence is left out if one of its values is missing, so
// optional data needs no condition. Computed values are added by values.with, under capitalized keys. Never concatenate data into a
// template, because the data may contain braces.
//
// Advice to edit the playbook must go through values.forAuthor.
//
// A headline must not begin with a name, such as a node ID, because causedBy() capitalizes its first letter.
type draft struct {
	record.Explanation
	data values
}

// explainer builds the explanation for one code from the code's data.
type explainer func(values) draft

// parts returns a simple explainer with one template each for the headline, the cause and the advice.
func parts(headline, cause, advice string) explainer {
	return func(v values) draft { return v.headline(headline).cause(cause).advice(advice) }
}

// headline starts a draft. The headline comes from the first template whose placeholders all have values. The last template is the
// fallback.
func (v values) headline(templates ...string) draft {
	d := draft{data: v}
	for _, template := range templates {
		var complete bool
		d.Headline, complete = v.fill(template)
		if complete {
			break
		}
	}
	return d
}

// cause fills in each template, and appends it to the cause as a separate line.
func (d draft) cause(templates ...string) draft {
	return d.causeLines(d.data.sentences(templates...)...)
}

// causeLines appends lines to the cause verbatim, without treating them as templates.
func (d draft) causeLines(lines ...string) draft {
	d.Cause = slices.Concat(d.Cause, lines)
	return d
}

// advice fills in the templates, and appends them to the advice.
func (d draft) advice(templates ...string) draft {
	return d.adviceText(strings.Join(d.data.sentences(templates...), " "))
}

// adviceText appends text to the advice verbatim, without treating it as a template.
func (d draft) adviceText(text string) draft {
	if d.Advice != "" && text != "" && !endsSentence(d.Advice) {
		d.Advice += "."
	}
	d.Advice = strings.TrimSpace(d.Advice + " " + text)
	return d
}

// defaultAdvice sets the advice only if the draft has no advice yet.
func (d draft) defaultAdvice(templates ...string) draft {
	if d.Advice != "" {
		return d
	}
	return d.advice(templates...)
}

func (d draft) withoutAdvice() draft {
	d.Advice = ""
	return d
}

func (d draft) command(template string) draft {
	d.Command, _ = d.data.fill(template)
	return d
}

// causedBy appends the inner explanation to the cause. It also copies the inner explanation's advice and command.
func (d draft) causedBy(inner draft) draft {
	d.Command = cmp.Or(inner.Command, d.Command)
	return d.causeLines(inner.lines("")...).adviceText(inner.Advice)
}

// lines returns the headline and the cause as sentences. A non-empty label precedes the headline, as in "Attempt 2: …".
func (d draft) lines(label string) []string {
	if d.Headline == "" {
		return nil
	}
	if label != "" {
		label += ": "
	}
	return append([]string{sentence(label + d.Headline)}, d.Cause...)
}

// linesAbout is like lines, with a label such as "Node db-1". It leaves the label out if the headline names its subject already.
func (d draft) linesAbout(noun, name string) []string {
	words := strings.FieldsFunc(d.Headline, func(r rune) bool { return strings.ContainsRune(" ,:;()", r) })
	for i := 1; i < len(words); i++ {
		if words[i] == name && strings.EqualFold(words[i-1], noun) {
			return d.lines("")
		}
	}
	return d.lines(optional(noun+" ", name))
}

// done returns the explanation, or nil if the draft is empty.
func (d draft) done() *record.Explanation {
	if d.Headline == "" {
		return nil
	}
	return &d.Explanation
}

func (d draft) oneLine() string { return d.Line() }

func (d draft) summary() string { return d.Summary() }

// describe returns a copy of the error with the draft as its explanation and its message.
func (d draft) describe(e *record.Error) *record.Error {
	return &record.Error{Code: e.Code, Data: e.Data, Message: d.Line(), Explanation: d.done()}
}

// describeWait returns a copy of the wait with the draft as its explanation and its message.
func (d draft) describeWait(w *record.Wait) *record.Wait {
	shown := *w
	shown.Message, shown.Explanation = d.Line(), d.done()
	shown.Brief = when(d.Command != "", d.command("").oneLine())
	return &shown
}

// when returns the template if the condition is true. An empty template adds nothing to a draft.
func when(condition bool, template string) string {
	if condition {
		return template
	}
	return ""
}

// with returns a copy of the data with one more value.
func (v values) with(key string, value any) values {
	more := make(values, len(v)+1)
	maps.Copy(more, v)
	more[key] = value
	return more
}

// fill replaces each {key} in a template. It returns false if the template is empty or a value is missing.
func (v values) fill(template string) (text string, complete bool) {
	var filled strings.Builder
	complete = template != ""
	for {
		before, rest, found := strings.Cut(template, "{")
		filled.WriteString(before)
		if !found {
			return filled.String(), complete
		}
		var key string
		key, template, _ = strings.Cut(rest, "}")
		value := v.placeholder(key)
		complete = complete && value != ""
		filled.WriteString(cmp.Or(value, "?"))
		if template == "." && endsSentence(value) {
			template = ""
		}
	}
}

// placeholder returns the text for {key}. It rounds a long settle time to seconds, because a settle time that the run has measured
// has many decimals.
func (v values) placeholder(key string) string {
	value := strings.TrimSpace(v.text(key))
	if key != "settle" {
		return value
	}
	if settle, err := time.ParseDuration(value); err == nil && settle > 10*time.Second && settle%time.Second != 0 {
		return settle.Round(time.Second).String()
	}
	return value
}

// sentences fills in the templates, and drops any template for which a value is missing.
func (v values) sentences(templates ...string) (filled []string) {
	for _, template := range templates {
		if text, complete := v.fill(template); complete {
			filled = append(filled, text)
		}
	}
	return filled
}

// eachLine formats each object in the list v[key]. If the list is shorter than the given total, it appends the line "… and N more."
func (v values) eachLine(key string, total int64, lines func(item values) []string) (all []string) {
	items := v.objects(key)
	for _, item := range items {
		all = append(all, lines(item)...)
	}
	if more := total - int64(len(items)); more > 0 && len(items) > 0 {
		all = append(all, values{"More": more}.sentences("… and {More} more.")...)
	}
	return all
}

func endsSentence(text string) bool {
	last, _ := utf8.DecodeLastRuneInString(text)
	return strings.ContainsRune(".?!…", last)
}

func capitalized(clause string) string {
	first, size := utf8.DecodeRuneInString(clause)
	return string(unicode.ToUpper(first)) + clause[size:]
}

// sentence turns a clause into a sentence.
func sentence(clause string) string {
	if endsSentence(clause) {
		return capitalized(clause)
	}
	return capitalized(clause) + "."
}

// explainers maps the code of each error, warning and cause to its explainer. It is filled in init(), because explainers refer back
// to this map for nested errors.
var explainers = map[string]explainer{}

func init() {
	for _, table := range []map[string]explainer{
		actionExplainers(), nodeExplainers(), healthExplainers(), limitExplainers(), runExplainers(), warningExplainers(), campaignExplainers(),
		startExplainers(), writesExplainers(), finalCheckExplainers(), retiredExplainers(), neighbourExplainers(),
	} {
		maps.Copy(explainers, table)
	}
}

// explainError explains an error, a warning or a cause.
func explainError(e *record.Error) draft {
	v := values(e.Data)
	explain := explainers[e.Code]
	switch {
	case e.Message != "": // the first release stored the message itself
		return draft{Explanation: record.Explanation{Headline: e.Message}}
	case explain == nil && v.text("message") != "": // the error code was defined by the agent
		explain = explainers[record.CodeFailed]
	case explain == nil:
		return explainUnknownCode(e.Code, e.Data)
	}
	return explain(v).causeLines(actionDetails(v)...).causeLines(leftBehindLines(v.object("left_behind"))...)
}

// explainUnknownCode shows the raw data of a code that this version does not know.
func explainUnknownCode(code string, data map[string]any) draft {
	return draft{Explanation: record.Explanation{Headline: code + when(len(data) > 0, fmt.Sprintf(": %v", unaddressed(data)))}}
}

// inner explains the nested error in v[key]. The draft is empty if there is none.
func (v values) inner(key string) draft { return v.audience().explain(v.object(key)) }
