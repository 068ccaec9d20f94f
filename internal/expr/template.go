package expr

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// Template is the args of a step: a Document whose strings may contain ${expressions}.
//
// A string that consists of a single ${expression} is replaced by the result, which may have any type. In other strings, the result
// is interpolated: strings as they are, durations like 30s, and other values as JSON. ${secret('name')} is left for the agent to
// resolve. $${ is a literal ${. Keys are never templates.
type Template struct {
	root    part
	exprs   []*Expr
	secrets []string // the name in each reference to a secret
	kind    Kind     // the kind of the template's expressions
	written any
}

// NeedsFacts reports whether an expression reads any node field other than node.id and node.cluster.
func (t *Template) NeedsFacts() bool {
	return t.any((*Expr).NeedsFacts)
}

// NeedsAllNodes reports whether any expression uses the variable "nodes".
func (t *Template) NeedsAllNodes() bool {
	return t.any((*Expr).NeedsAllNodes)
}

// NamesSecrets reports whether the agent has to resolve secrets.
func (t *Template) NamesSecrets() bool { return t != nil && len(t.secrets) > 0 }

// Secrets returns the sorted names of the secrets that the template refers to. No expression can compute a name.
func (t *Template) Secrets() []string {
	if t == nil {
		return nil
	}
	return slices.Compact(slices.Sorted(slices.Values(t.secrets)))
}

// SameTemplate reports whether two templates were written identically. Either may be nil.
func SameTemplate(a, b *Template) bool {
	return a == b || a != nil && b != nil && reflect.DeepEqual(a.written, b.written)
}

func (t *Template) any(is func(*Expr) bool) bool { return t != nil && slices.ContainsFunc(t.exprs, is) }

// Resolve evaluates the expressions. A nil template gives an empty Document. The error is ErrAbsent if the result depends on an absent fact.
//
// The result "secrets" lists the positions at which args refers to a secret. At any other position, ${secret('name')} is plain
// text. Callers must not modify args, because its constant parts are shared between calls.
func (t *Template) Resolve(v Vars) (args record.Document, secrets []record.SecretRef, err error) {
	return t.resolve(v, nil)
}

func (t *Template) resolve(v Vars, within *Steps) (record.Document, []record.SecretRef, error) {
	if t == nil {
		return record.Document{}, nil, nil
	}
	r := resolution{left: maxValue, within: within}
	resolved, err := t.root.resolve(v, &r)
	if err != nil {
		return nil, nil, err
	}
	return record.Document(resolved.(map[string]any)), r.secrets, nil
}

// resolution is the state of one evaluation of a template. All expressions in the template share its limits.
type resolution struct {
	left    int    // the remaining part of the size limit maxValue
	within  *Steps // nil if there is no shared budget
	secrets []record.SecretRef
}

// part is a value of a template.
type part interface {
	resolve(v Vars, r *resolution) (any, error)
}

type (
	literal    struct{ value any }
	whole      struct{ expr *Expr }
	textPart   []any // each item is a string, an *Expr or a *secret
	listPart   []part
	objectPart map[string]part
)

func (p literal) resolve(Vars, *resolution) (any, error) { return p.value, nil }

func (p whole) resolve(v Vars, r *resolution) (any, error) {
	result, err := p.expr.value(v, &r.left, r.within)
	if err != nil {
		return nil, err
	}
	plain, err := documentValue(result)
	if err != nil {
		return nil, fmt.Errorf("expression %s: %w", yamltree.Quote(p.expr.text), err)
	}
	return plain, nil
}

func (p textPart) resolve(v Vars, r *resolution) (any, error) {
	var text strings.Builder
	for _, piece := range p {
		switch piece := piece.(type) {
		case string:
			text.WriteString(piece)
		case *secret:
			ref := piece.ref
			ref.At = text.Len()
			r.secrets = append(r.secrets, ref)
			text.WriteString(piece.text)
		case *Expr:
			result, err := whole{piece}.resolve(v, r)
			if err != nil {
				return nil, err
			}
			plain, err := asText(result)
			if err != nil {
				return nil, fmt.Errorf("expression %s: %w", yamltree.Quote(piece.text), err)
			}
			text.WriteString(plain)
		}
	}
	return text.String(), nil
}

func (p listPart) resolve(v Vars, r *resolution) (any, error) {
	list := make([]any, len(p))
	for i, item := range p {
		resolved, err := item.resolve(v, r)
		if err != nil {
			return nil, err
		}
		list[i] = resolved
	}
	return list, nil
}

func (p objectPart) resolve(v Vars, r *resolution) (any, error) {
	object := make(map[string]any, len(p))
	for _, key := range slices.Sorted(maps.Keys(p)) { // sorted, so that the same error always comes first
		resolved, err := p[key].resolve(v, r)
		if err != nil {
			return nil, err
		}
		object[key] = resolved
	}
	return object, nil
}

// documentValue converts the result of an expression to a value of a Document.
func documentValue(v any) (any, error) {
	switch v := v.(type) {
	case time.Duration:
		return yamltree.FormatDuration(v), nil
	case time.Time:
		return v.Format(time.RFC3339Nano), nil
	case uint64:
		return record.Normalize(v)
	case float64:
		if math.IsNaN(v) || math.IsInf(v, 0) {
			return nil, errors.New("its result is a number that JSON cannot represent")
		}
	case []any:
		for i, item := range v {
			plain, err := documentValue(item)
			if err != nil {
				return nil, err
			}
			v[i] = plain
		}
	case map[string]any:
		for key, item := range v {
			plain, err := documentValue(item)
			if err != nil {
				return nil, err
			}
			v[key] = plain
		}
	}
	return v, nil
}

// asText returns a string as it is, and any other value as JSON, without escapes for HTML.
func asText(v any) (string, error) {
	if text, ok := v.(string); ok {
		return text, nil
	}
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(v); err != nil {
		return "", err
	}
	return strings.TrimSuffix(b.String(), "\n"), nil
}

// Known returns a version of the template that a plan can evaluate. Values that depend on a started run are left unevaluated. The
// result "places" lists their paths, such as peers[0].url.
func (t *Template) Known() (known *Template, places []string) {
	if t == nil || !t.any((*Expr).KnownAtRunTime) {
		return t, nil
	}
	root := knownPart(t.root, "", &places)
	return &Template{root: root, kind: t.kind, exprs: slices.DeleteFunc(slices.Clone(t.exprs), (*Expr).KnownAtRunTime)}, places
}

func knownPart(p part, place string, places *[]string) part {
	written := func(text string) part {
		*places = append(*places, place)
		return literal{text}
	}
	switch p := p.(type) {
	case whole:
		if p.expr.KnownAtRunTime() {
			return written("${" + p.expr.text + "}")
		}
	case textPart:
		if slices.ContainsFunc(p, func(piece any) bool { e, _ := piece.(*Expr); return e.KnownAtRunTime() }) {
			return written(p.written())
		}
	case listPart:
		known := make(listPart, len(p))
		for i, item := range p {
			known[i] = knownPart(item, place+"["+strconv.Itoa(i)+"]", places)
		}
		return known
	case objectPart:
		known := make(objectPart, len(p))
		for _, key := range slices.Sorted(maps.Keys(p)) {
			at := key
			if place != "" {
				at = place + "." + key
			}
			known[key] = knownPart(p[key], at, places)
		}
		return known
	}
	return p
}

// written returns the text with its expressions unevaluated.
func (p textPart) written() string {
	var b strings.Builder
	for _, piece := range p {
		switch piece := piece.(type) {
		case *Expr:
			b.WriteString("${" + piece.text + "}")
		case *secret:
			b.WriteString(piece.text)
		case string:
			b.WriteString(strings.ReplaceAll(piece, "${", "$${"))
		}
	}
	return b.String()
}

// Message is a human-readable text that may contain ${expressions}. These can use only the variables "params" and "run".
type Message struct {
	source string
	parts  part
	most   int // maximum length in characters
}

// Text evaluates the message. If that fails, it returns the message as it was written.
func (m *Message) Text(v Vars) string {
	if m == nil {
		return ""
	}
	resolved, err := m.parts.resolve(v, &resolution{left: maxValue})
	if err != nil {
		return m.source
	}
	text, err := asText(resolved)
	if err != nil {
		return m.source
	}
	if runes := []rune(text); len(runes) > m.most {
		text = string(runes[:m.most-1]) + "…"
	}
	return text
}

// Known returns a version of the message that a plan can evaluate. A message that depends on a started run is left unevaluated.
func (m *Message) Known() *Message {
	if m == nil {
		return nil
	}
	return &Message{m.source, knownPart(m.parts, "", new([]string)), m.most}
}
