package playbook

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/expr"
	"github.com/replicante-io/playbooks/internal/keys"
	"github.com/replicante-io/playbooks/internal/spelling"
	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// The pace of a stage consists of the keys `batch`, `batch_pause` and `settle`. Each of these values may refer to a param that has
// bounds. The parser validates the bounds, so any value that BindParams accepts later is a valid pace.
//
// A run's copy of the playbook keeps the reference to the param.

var (
	paramReference = regexp.MustCompile(`^\$\{\s*params\.([a-z][a-z0-9_]*)\s*\}$`)
	paramValue     = keys.Text{Pattern: paramReference, Called: "param"}
	batchValue     = keys.Amount{Least: sizeValue.Least, Most: sizeValue.Most, Or: paramReference}
	pacedValue     = keys.OneOf{pauseValue, paramValue}
)

// pace is a stage setting whose value comes from a param.
type pace struct {
	key   string // batch, batch_pause or settle
	index int    // the position in the list, if the key's value is a list
	param string
}

// WithParams returns the spec with the params' values substituted into `batch`, `batch_pause` and `settle`. It does not modify s.
// Before this call, a spec has the slowest pace that its params allow.
func (s *Spec) WithParams(params record.Document) *Spec {
	if !slices.ContainsFunc(s.Stages, func(stage Stage) bool { return len(stage.paces) > 0 }) {
		return s
	}
	bound := *s
	bound.Stages = slices.Clone(s.Stages)
	for i := range bound.Stages {
		for _, p := range bound.Stages[i].paces {
			bound.Stages[i].setPace(p, params[p.param])
		}
	}
	return &bound
}

// setPace applies a param's value to the stage, and ignores an invalid value. It copies shared data before changing it.
func (s *Stage) setPace(p pace, value any) {
	size, isSize := sizeOf(value)
	length, isLength := lengthOf(value)
	switch {
	case p.key == "batch" && isSize:
		s.Batch = slices.Clone(s.Batch)
		s.Batch[p.index] = size
	case p.key == "batch_pause" && isLength:
		s.BatchPause = length
	case p.key == "settle" && isLength:
		health := *s.Health
		settles := append([]time.Duration{health.Settle}, health.LaterSettles...)
		settles[p.index] = length
		health.Settle, health.LaterSettles, s.Health = settles[0], settles[1:], &health
	}
}

// sizeOf converts a param's value to a batch size. The value is a number, or a string such as "2" or "25%".
func sizeOf(value any) (Amount, bool) {
	if text, isText := value.(string); isText {
		digits, percent := strings.CutSuffix(text, "%")
		value, _ = readValue(digits, false) // nil after an error
		if number, _ := value.(int64); percent {
			return Amount{Percent: int(number)}, number >= 1 && number <= 100
		}
	}
	if number, isFloat := value.(float64); isFloat { // encoding/json decodes all numbers as float64
		value = int64(number)
	}
	count, _ := value.(int64)
	return Amount{Count: int(count)}, count >= 1 && count <= maxCount
}

func lengthOf(value any) (time.Duration, bool) {
	text, _ := value.(string)
	length, err := yamltree.ParseDuration(text)
	return length, err == nil && length >= 0 && length <= maxDuration
}

func namesParam(v yamltree.Value) bool { return v.IsString() && strings.Contains(v.Text(), "${") }

// batchSize parses one batch size, which may refer to a param.
func (w *walk) batchSize(v yamltree.Value, index int) Amount {
	if !namesParam(v) {
		return w.size(v, index)
	}
	p, extremes := w.paceParam(v, "batch", index, expr.ParamInt, expr.ParamString)
	for _, value := range extremes {
		if _, ok := sizeOf(value); !ok {
			w.Add(v, yamltree.CodeBadValue, `param %s allows %s, which is not a count from 1 to %d or a percentage such as "25%%"; narrow its bounds`,
				p.Name, showParam(p.Type, value), maxCount)
			break
		}
	}
	return Amount{Count: 1}
}

// pacedTime parses `batch_pause` or one entry of `settle`. If the value refers to a param, it returns the param's longest allowed
// time.
func (w *walk) pacedTime(v yamltree.Value, key string, index int) (longest time.Duration) {
	if !namesParam(v) {
		return w.duration(v, pauseValue, 0)
	}
	p, extremes := w.paceParam(v, key, index, expr.ParamDuration)
	for _, value := range extremes {
		length, ok := lengthOf(value)
		if !ok {
			w.Add(v, yamltree.CodeBadValue, "param %s allows %v, which is not between 0s and %s; narrow its bounds", p.Name, value, yamltree.FormatDuration(maxDuration))
			return 0
		}
		longest = max(longest, length)
	}
	return longest
}

// paceParam parses a reference to a param, which must have one of the given types, and records the reference for the current stage.
// The second result lists the param's choices or, if it has none, its minimum and maximum.
func (w *walk) paceParam(v yamltree.Value, key string, index int, types ...string) (p Param, extremes []any) {
	match := paramReference.FindStringSubmatch(v.Text())
	if match == nil {
		w.Add(v, yamltree.CodeBadValue, `can name one param and nothing else, such as "${params.%s}"`, key)
		return p, nil
	}
	var names []string
	for _, declared := range w.params {
		names = append(names, declared.Name)
	}
	at := slices.Index(names, match[1])
	if at < 0 {
		w.Add(v, expr.CodeUnknownParam, "there is no param %s; declare it in spec.params%s", match[1], spelling.Hint(match[1], names))
		return p, nil
	}
	p = w.params[at]
	switch rules := p.rules; {
	case !slices.Contains(types, p.Type):
		w.Add(v, yamltree.CodeWrongType, "param %s must have the type %s", p.Name, strings.Join(types, " or "))
	case !p.Required && p.Default == nil:
		w.Add(v, yamltree.CodeMissing, "param %s may be left out; give it a default, or required: true", p.Name)
	case rules != nil && len(rules.choices) > 0:
		extremes = rules.choices
	case p.Type == expr.ParamString:
		w.Add(v, yamltree.CodeMissing, `param %s has no bounds; give it choices, such as ["1", "25%%"]`, p.Name)
	case rules == nil || rules.min == nil || rules.max == nil:
		w.Add(v, yamltree.CodeMissing, "param %s has no bounds; give it min and max, or choices", p.Name)
	default:
		extremes = []any{rules.min, rules.max}
	}
	w.paces = append(w.paces, pace{key, index, p.Name})
	return p, extremes
}
