package playbook

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/expr"
	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// Param declares a value that is given when a run starts. If an optional param x has no Default and is omitted, has(params.x) is
// false, and an expression that reads params.x fails.
type Param struct {
	Name     string
	Type     string // string, int, float, bool, duration, list or map
	Required bool
	Default  any // has one of the value types of record.Document; nil if there is no default
	// Description tells the person who starts a run what to give.
	Description string

	rules *paramRules // nil if every value of the type is allowed
}

func (w *walk) param(v yamltree.Value, names map[string]int) Param {
	var p Param
	o, ok := w.Object(v, paramKeys)
	if !ok {
		return p
	}
	defer o.End()
	p.Name = w.name(o.Get("name"), names)
	if v := o.Get("type"); v.IsString() && v.Text() == "secret" {
		w.Add(v, yamltree.CodeBadValue, "a param cannot be a secret: what is given at a start is stored with the run; "+
			"write ${secret('name')} in the args of a step, and the agent puts the value there")
		return p
	}
	p.Type = choice[string](o, "type")
	p.Required = o.Bool("required")
	p.Description, _ = o.Text("description")
	if p.Type != "" {
		p.rules = w.paramRules(o, p)
	}
	if v := o.Get("default"); v.Given() {
		if p.Required {
			w.Add(o.Key("default"), yamltree.CodeBadValue, "a required param cannot have a default; remove one of the two")
		}
		if p.Type == "" {
			return p
		}
		p.Default = w.paramValue(v, p)
		if p.Default == nil {
			return p
		}
		if err := p.rules.check(p.Type, p.Default); err != nil {
			w.Add(v, yamltree.CodeBadValue, "%s", err)
		}
	}
	return p
}

// paramValue reads a value of the param's type, in the form that a run stores. It returns nil if v is invalid.
func (w *walk) paramValue(v yamltree.Value, p Param) any {
	switch p.Type {
	case expr.ParamString:
		if _, ok := w.String(v, math.MaxInt); !ok {
			return nil
		}
		w.CheckText(v)
	case expr.ParamList, expr.ParamMap:
		w.CheckUntyped(v)
	case expr.ParamDuration:
		w.noteDuration(v)
	}
	if w.Reported(v) {
		return nil
	}
	accepted, err := p.accept(v.Decode())
	if err != nil {
		w.Add(v, yamltree.CodeWrongType, "%s", err)
	}
	return accepted
}

// BindParams checks the given values against the types and rules of the params, and adds defaults. It converts a string to the declared type,
// because a command line has only strings. The result has the form that a run stores: durations are strings such as 30s.
func (s *Spec) BindParams(given record.Document) (record.Document, record.Problems) {
	var problems record.Problems
	report := func(name, code, format string, args ...any) {
		problems = append(problems, record.Problem{Path: "params." + name, Code: code,
			Message: "param " + name + ": " + fmt.Sprintf(format, args...)})
	}
	bound := record.Document{}
	var known []string
	for _, p := range s.Params {
		known = append(known, p.Name)
		raw, ok := given[p.Name]
		switch {
		case !ok && p.Required && p.rules != nil && len(p.rules.choices) > 0:
			report(p.Name, yamltree.CodeMissing, "is required (%s)", p.rules.oneOf(p.Type))
		case !ok && p.Required:
			report(p.Name, yamltree.CodeMissing, "is required (type %s)", p.Type)
		case !ok && p.Default != nil:
			bound[p.Name] = p.Default
		}
		if !ok {
			continue
		}
		normal, err := record.Normalize(raw)
		if err != nil {
			report(p.Name, yamltree.CodeWrongType, "%s", err)
			continue
		}
		if text, isText := normal.(string); isText {
			normal, err = p.read(text)
		}
		if err == nil {
			normal, err = p.accept(normal)
		}
		if err != nil {
			report(p.Name, yamltree.CodeWrongType, "%s", err)
			continue
		}
		if err := p.rules.check(p.Type, normal); err != nil {
			report(p.Name, yamltree.CodeBadValue, "%s", err)
			continue
		}
		bound[p.Name] = normal
	}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if !slices.Contains(known, name) {
			hint := yamltree.DidYouMean(name, known)
			if len(known) == 0 {
				hint = "; the playbook declares no params"
			}
			problems = append(problems, record.Problem{Path: "params." + name, Code: expr.CodeUnknownParam,
				Message: "unknown param " + yamltree.Quote(name) + hint})
		}
	}
	return bound, problems
}

// BindGiven binds newly submitted params. It runs both BindParams and the stricter CheckGiven, and reports each invalid param once.
func (s *Spec) BindGiven(given record.Document) (record.Document, record.Problems) {
	bound, problems := s.BindParams(given)
	for _, stricter := range s.CheckGiven(given) {
		switch i := slices.IndexFunc(problems, func(p record.Problem) bool { return p.Path == stricter.Path }); {
		case i < 0:
			problems = append(problems, stricter)
		case stricter.Code == yamltree.CodeMissing: // prefer the message "is empty" to a message about the rule that the empty value breaks
			problems[i] = stricter
		}
	}
	return bound, problems
}

// CheckGiven runs stricter checks on newly submitted params. BindParams omits them, because it must keep accepting stored values.
// CheckGiven rejects an empty string for a required param. If a list or map is given as a string, the string must follow the same
// YAML rules as a playbook.
func (s *Spec) CheckGiven(given record.Document) record.Problems {
	var problems record.Problems
	for _, p := range s.Params {
		if value, ok := given[p.Name]; ok {
			if code, err := p.checkGiven(value); err != nil {
				problems = append(problems, record.Problem{Path: "params." + p.Name, Code: code, Message: "param " + p.Name + ": " + err.Error()})
			}
		}
	}
	return problems
}

func (p Param) checkGiven(value any) (code string, err error) {
	text, isText := value.(string)
	switch {
	case isText && yamltree.Trim(text) == "" && p.Required && p.Type == expr.ParamString:
		return yamltree.CodeMissing, errors.New("is required, and its value is empty; give one")
	case isText && (p.Type == expr.ParamList || p.Type == expr.ParamMap):
		reader, roots := yamltree.Parse("", []byte(text), record.MaxPlaybookText)
		for _, root := range roots {
			reader.CheckUntyped(root)
		}
		if found := reader.Problems(); len(found) > 0 {
			return found[0].Code, errors.New(found[0].Message)
		}
	}
	return "", nil
}

// CheckWritten rejects params whose raw JSON contains invisible characters, or characters that resemble a space. Such characters
// are allowed if they are escaped.
func CheckWritten(params map[string]json.RawMessage) record.Problems {
	var problems record.Problems
	for _, name := range slices.Sorted(maps.Keys(params)) {
		if at, problem := yamltree.Invisible(strings.TrimPrefix(string(params[name]), `"`)); at >= 0 {
			problems = append(problems, record.Problem{Path: "params." + name, Code: yamltree.CodeEncoding,
				Message: fmt.Sprintf("param %s: character %d: %s", name, at+1, problem)})
		}
	}
	return problems
}

// accept checks value against the param's type, and returns it in the form that a run stores.
func (p Param) accept(value any) (any, error) {
	switch v := value.(type) {
	case string:
		switch p.Type {
		case expr.ParamString:
			return v, nil
		case expr.ParamDuration:
			d, err := yamltree.ParseDuration(v)
			if err != nil {
				return nil, fmt.Errorf("must be a duration such as 30s, not %s", yamltree.Quote(v))
			}
			return yamltree.FormatDuration(d), nil
		}
	case bool:
		if p.Type == expr.ParamBool {
			return v, nil
		}
	case int64:
		switch p.Type {
		case expr.ParamInt:
			return v, nil
		case expr.ParamFloat:
			return float64(v), nil
		}
	case float64:
		switch {
		case p.Type == expr.ParamFloat:
			return v, nil
		case p.Type == expr.ParamInt && v == math.Trunc(v) && math.Abs(v) < 1<<53:
			return int64(v), nil
		}
	case []any:
		if p.Type == expr.ParamList {
			return v, nil
		}
	case map[string]any:
		if p.Type == expr.ParamMap {
			return v, nil
		}
	case nil:
		if p.Required {
			return nil, errors.New("is required, and has no value; give one")
		}
		return nil, errors.New("has no value; omit it to use the default")
	}
	hint := ""
	if p.Type == expr.ParamString {
		hint = "; quote it"
	}
	return nil, fmt.Errorf("must be %s, not %s%s", wantedType[p.Type], yamltree.DescribeValue(value), hint)
}

var wantedType = map[string]string{
	expr.ParamString:   "a string",
	expr.ParamInt:      "an integer (int)",
	expr.ParamFloat:    "a number (float)",
	expr.ParamBool:     "true or false (bool)",
	expr.ParamDuration: "a duration such as 30s",
	expr.ParamList:     "a list",
	expr.ParamMap:      "a mapping",
}

// read parses text as a value of the param's type, using the YAML rules of playbooks. It returns strings and durations unchanged,
// for Param.accept to check.
func (p Param) read(text string) (any, error) {
	switch p.Type {
	case expr.ParamString, expr.ParamDuration:
		return text, nil
	}
	value, err := readValue(text, p.Type == expr.ParamList || p.Type == expr.ParamMap)
	if _, fraction := value.(float64); fraction && p.Type == expr.ParamInt {
		return nil, fmt.Errorf("must be %s, not %s", wantedType[p.Type], yamltree.Quote(text))
	}
	return value, err
}

// readValue reads one YAML or JSON value. Pass untyped=true if the nested values have no declared types.
func readValue(text string, untyped bool) (any, error) {
	reader, roots := yamltree.Parse("", []byte(text), record.MaxPlaybookText)
	// The text may be a stored value, so skip the checks that later versions added. CheckGiven applies them to new input.
	reader.Newer = reader.Fresh()
	if len(roots) == 1 && untyped {
		reader.CheckUntyped(roots[0])
	}
	switch problems := reader.Problems(); {
	case len(problems) > 0:
		return nil, errors.New(problems[0].Message)
	case len(roots) == 0:
		return nil, nil
	case len(roots) > 1:
		return nil, errors.New("must be one value, not several")
	}
	return roots[0].Decode(), nil
}
