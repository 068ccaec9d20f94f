package text

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/replicante-io/playbooks/record"
)

// draft builds a record.Explanation from templates.
//
// In a template, {key} stands for a value of the data. A sentence is left out if one of its values is missing, so optional data needs no
// condition. Computed values are added by values.with, under capitalized keys. Never concatenate data into a template: it may contain braces.
//
// A headline begins with a word of ours, not with a name, because causedBy capitalizes it.
type draft struct {
	record.Explanation
	data values
}

// explainer words one code.
type explainer func(values) draft

// parts returns the explainer of a code that needs only one template for each part.
func parts(headline, cause, advice string) explainer {
	return func(v values) draft { return v.headline(headline).cause(cause).advice(advice) }
}

// headline starts a draft with the first template whose values are all present, or else with the last template.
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

// cause adds a line for each template.
func (d draft) cause(templates ...string) draft {
	return d.causeLines(d.data.sentences(templates...)...)
}

// causeLines adds finished sentences.
func (d draft) causeLines(lines ...string) draft {
	d.Cause = slices.Concat(d.Cause, lines)
	return d
}

// advice adds sentences to the advice.
func (d draft) advice(templates ...string) draft {
	return d.adviceText(strings.Join(d.data.sentences(templates...), " "))
}

// adviceText adds finished sentences to the advice.
func (d draft) adviceText(text string) draft {
	d.Advice = strings.TrimSpace(d.Advice + " " + text)
	return d
}

// defaultAdvice adds advice only if no cause has brought its own.
func (d draft) defaultAdvice(templates ...string) draft {
	if d.Advice != "" {
		return d
	}
	return d.advice(templates...)
}

func (d draft) command(template string) draft {
	d.Command, _ = d.data.fill(template)
	return d
}

// causedBy adds another message as the cause, and takes over its advice.
func (d draft) causedBy(inner draft) draft {
	d.Command = cmp.Or(inner.Command, d.Command)
	return d.causeLines(inner.lines("")...).adviceText(inner.Advice)
}

// lines returns the headline and the cause as sentences. If label is not empty, it stands before the headline, as in "Node db-1: …".
func (d draft) lines(label string) []string {
	if d.Headline == "" {
		return nil
	}
	if label != "" {
		label += ": "
	}
	return append([]string{sentence(label + d.Headline)}, d.Cause...)
}

// reported adds the words of an agent, which are under key, as the cause. An instruction at their end becomes the advice.
func (d draft) reported(key string) draft {
	report := ExplainLine(d.data.text(key))
	return d.causeLines(values{"Report": report.Headline}.sentences("The agent reports: {Report}.")...).adviceText(report.Advice)
}

// done returns the explanation, or nil if the draft is empty.
func (d draft) done() *record.Explanation {
	if d.Headline == "" {
		return nil
	}
	return new(d.Explanation)
}

// oneLine joins the parts. It is the message of a code that has no released one-line text.
func (d draft) oneLine() string {
	if details := d.Details(); len(details) > 0 {
		return d.Headline + ". " + strings.Join(details, " ")
	}
	return d.Headline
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

// fill replaces each {key} in a template. It reports whether the template is not empty and all its values are present.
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
		value := strings.TrimSpace(v.text(key))
		complete = complete && value != ""
		filled.WriteString(cmp.Or(value, "?"))
		if template == "." && endsSentence(value) {
			template = ""
		}
	}
}

// sentences fills the templates whose values are all present.
func (v values) sentences(templates ...string) (filled []string) {
	for _, template := range templates {
		if text, complete := v.fill(template); complete {
			filled = append(filled, text)
		}
	}
	return filled
}

// eachLine returns lines for each object under key. If total is larger than their number, a last line counts the rest.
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

var (
	// instruction matches the place at which a one-line error turns from the problem to the advice.
	instruction = regexp.MustCompile(`; (add|allow|apply|check|choose|correct|give|grant|install|list|make|name|put|raise|remove|repair|restart|run|see|set|start|stop|try|upgrade|use|write) `)
	// endsInCode matches advice whose end may be copied to a shell or a file, so that a full stop would do harm.
	endsInCode = regexp.MustCompile(`repli(ctl|agent|core) |[-/=:]\S*( \S+)?$`)
)

// ExplainLine splits an error that exists only as text. Our programs word such errors as "problem; instruction".
// Any other text becomes the headline as it is.
func ExplainLine(line string) *record.Explanation {
	for _, at := range instruction.FindAllStringIndex(line, -1) {
		problem, advice := line[:at[0]], line[at[0]+len("; "):]
		enclosed := strings.Count(problem, `"`)%2 == 1 || strings.Count(problem, "(") > strings.Count(problem, ")")
		switch {
		case enclosed || problem == "" || strings.Contains(line, "\n"):
		case endsInCode.MatchString(advice):
			return &record.Explanation{Headline: problem, Advice: capitalized(advice)}
		default:
			return &record.Explanation{Headline: problem, Advice: sentence(advice)}
		}
	}
	return &record.Explanation{Headline: line}
}

// explainers has the wording of each error, warning and cause. It is set by init because an explainer may explain a nested error.
var explainers = map[string]explainer{}

func init() {
	for _, table := range []map[string]explainer{
		actionExplainers(), nodeExplainers(), healthExplainers(), limitExplainers(), runExplainers(), warningExplainers(), campaignExplainers(),
	} {
		maps.Copy(explainers, table)
	}
}

// explainError words an error, a warning or a cause.
func explainError(e *record.Error) draft {
	v := values(e.Data)
	explain := explainers[e.Code]
	switch {
	case e.Message != "": // the first released version stored texts
		return draft{Explanation: *ExplainLine(e.Message)}
	case explain == nil && v.text("message") != "": // an agent's own code
		explain = explainers[record.CodeFailed]
	case explain == nil:
		return draft{Explanation: record.Explanation{Headline: Error(e)}}
	}
	return explain(v).causeLines(actionDetails(v)...)
}

// inner words the error that is nested under key. The draft is empty if there is none.
func (v values) inner(key string) draft {
	if v.object(key) == nil {
		return draft{}
	}
	return explainError(errorOf(v.object(key)))
}
