package playbook

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/replicante-io/playbooks/internal/expr"
	"github.com/replicante-io/playbooks/internal/spelling"
	"github.com/replicante-io/playbooks/internal/yamltree"
)

const (
	maxChoices = 100
	// maxMatched is the maximum length, in characters, of a value that is matched against a param's pattern. The cost of a match is
	// the length of the value times the size of the pattern.
	maxMatched = 1024
	// shownChoices is how many choices a message lists.
	shownChoices = 10
)

// paramRules restrict the values of a param beyond its type. The choices and limits have the same Go types as a run's params.
type paramRules struct {
	choices  []any          // empty if any value is allowed
	pattern  *regexp.Regexp // set to find the longest match; nil if there is no pattern
	min, max any            // nil if unset; for a string or a list, an int64 that limits the length
}

// ruleTypes lists the types of params that each rule applies to.
var ruleTypes = map[string][]string{
	"choices": {expr.ParamString, expr.ParamInt, expr.ParamFloat, expr.ParamDuration},
	"pattern": {expr.ParamString},
	"min":     {expr.ParamString, expr.ParamInt, expr.ParamFloat, expr.ParamDuration, expr.ParamList},
	"max":     {expr.ParamString, expr.ParamInt, expr.ParamFloat, expr.ParamDuration, expr.ParamList},
}

// paramRules reads the rules of a param whose type is known. It returns nil if there are none.
func (w *walk) paramRules(o *object, p Param) *paramRules {
	has := map[string]bool{}
	for _, key := range []string{"pattern", "min", "max", "choices"} {
		if o.Given(key) && slices.Contains(ruleTypes[key], p.Type) {
			has[key] = true
		} else if o.Given(key) {
			w.Add(o.Key(key), yamltree.CodeBadValue, "is not for a param of type %s, only for %s; remove it", p.Type, strings.Join(ruleTypes[key], ", "))
		}
	}
	if len(has) == 0 {
		return nil
	}
	rules := &paramRules{}
	if has["pattern"] {
		rules.pattern = w.paramPattern(o)
	}
	if has["min"] {
		rules.min = w.paramBound(o.Get("min"), p)
	}
	if has["max"] {
		rules.max = w.paramBound(o.Get("max"), p)
	}
	if rules.min != nil && rules.max != nil && compareParams(rules.min, rules.max) > 0 {
		w.Add(o.Get("max"), yamltree.CodeBadValue, "must be at least min, which is %v", rules.min)
		rules.max = nil
	}
	if has["choices"] {
		rules.choices = w.paramChoices(o, p, rules)
	}
	return rules
}

func (w *walk) paramPattern(o *object) *regexp.Regexp {
	text, ok := o.Text("pattern")
	if !ok {
		return nil
	}
	compiled, err := expr.CompilePattern(text)
	switch {
	case text == "":
		w.Add(o.Get("pattern"), yamltree.CodeMissing, "is empty; give a regular expression, or remove the key")
	case errors.Is(err, expr.ErrLongPattern):
		w.Add(o.Get("pattern"), yamltree.CodeTooLarge, "is too large (more than 5,000 instructions); use min and max for the length")
	case err != nil:
		w.Add(o.Get("pattern"), yamltree.CodeBadValue, "is not a valid regular expression: %s", strings.TrimPrefix(err.Error(), "error parsing regexp: "))
	default:
		compiled.Longest()
		return compiled.Regexp
	}
	return nil
}

// paramBound reads min or max. It returns nil if v is invalid.
func (w *walk) paramBound(v yamltree.Value, p Param) any {
	if p.Type != expr.ParamString && p.Type != expr.ParamList {
		return w.paramValue(v, p)
	}
	if !v.IsInt() {
		w.WrongType(v, "an integer, because it bounds the length of a "+p.Type)
		return nil
	}
	length, ok := w.Int(v, 0, maxCount)
	if !ok {
		return nil
	}
	return int64(length)
}

// paramChoices parses the key `choices`. Each choice must satisfy the param's other rules.
func (w *walk) paramChoices(o *object, p Param, others *paramRules) (choices []any) {
	o.List("choices", func(_ int, v yamltree.Value) {
		value := w.paramValue(v, p)
		if value == nil {
			return
		}
		if text, isText := value.(string); isText && p.Required && yamltree.Trim(text) == "" {
			w.Add(v, yamltree.CodeBadValue, "is empty, which a required param cannot be")
		} else if err := others.check(p.Type, value); err != nil {
			w.Add(v, yamltree.CodeBadValue, "%s", err)
		} else if slices.Contains(choices, value) {
			w.Add(v, yamltree.CodeDuplicate, "%s is already a choice", showParam(p.Type, value))
			return
		}
		choices = append(choices, value)
	})
	return choices
}

// check returns an error if the value breaks a rule. The argument kind is the param's type.
func (r *paramRules) check(kind string, value any) error {
	if r == nil {
		return nil
	}
	if len(r.choices) > 0 && !slices.Contains(r.choices, value) {
		return fmt.Errorf("must be %s, not %s%s", r.oneOf(kind), showParam(kind, value), r.suggestion(value))
	}
	if err := r.checkBounds(kind, value); err != nil || r.pattern == nil {
		return err
	}
	text := value.(string)
	if length := utf8.RuneCountInString(text); length > maxMatched {
		return fmt.Errorf("must have at most %d characters, not %d", maxMatched, length)
	}
	if found := r.pattern.FindStringIndex(text); found == nil || found[0] != 0 || found[1] != len(text) {
		return fmt.Errorf("must match the pattern %s, and %s does not", r.pattern, yamltree.Quote(text))
	}
	return nil
}

func (r *paramRules) checkBounds(kind string, value any) error {
	unit := ""
	switch kind {
	case expr.ParamString:
		value, unit = int64(utf8.RuneCountInString(value.(string))), "character"
	case expr.ParamList:
		value, unit = int64(len(value.([]any))), "item"
	}
	var side string
	var bound any
	switch {
	case r.min != nil && compareParams(value, r.min) < 0:
		side, bound = "least", r.min
	case r.max != nil && compareParams(value, r.max) > 0:
		side, bound = "most", r.max
	default:
		return nil
	}
	if unit == "" {
		return fmt.Errorf("must be at %s %v, not %v", side, bound, value)
	}
	if bound != int64(1) {
		unit += "s"
	}
	return fmt.Errorf("must have at %s %v %s, not %v", side, bound, unit, value)
}

// oneOf lists the first choices for a message.
func (r *paramRules) oneOf(kind string) string {
	var shown []string
	for _, choice := range r.choices[:min(len(r.choices), shownChoices)] {
		shown = append(shown, showParam(kind, choice))
	}
	text := "one of " + strings.Join(shown, ", ")
	if more := len(r.choices) - len(shown); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// suggestion returns a "did you mean" hint for the choice closest to value, or "".
func (r *paramRules) suggestion(value any) string {
	text, isText := value.(string)
	if !isText || len(text) > maxLine {
		return ""
	}
	var known []string
	for _, choice := range r.choices {
		known = append(known, choice.(string))
	}
	if near := spelling.Nearest(text, known); near != "" {
		return "; did you mean " + yamltree.Quote(near) + "?"
	}
	return ""
}

func showParam(kind string, value any) string {
	if kind == expr.ParamString {
		return yamltree.Quote(value.(string))
	}
	return fmt.Sprint(value)
}

// compareParams compares two ints, two floats or two durations, in the form that Param.accept returns.
func compareParams(a, b any) int {
	switch a := a.(type) {
	case int64:
		return cmp.Compare(a, b.(int64))
	case float64:
		return cmp.Compare(a, b.(float64))
	}
	first, _ := time.ParseDuration(a.(string))
	second, _ := time.ParseDuration(b.(string))
	return cmp.Compare(first, second)
}
