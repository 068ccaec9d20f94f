package expr

import (
	"fmt"
	"maps"
	"regexp"
	"slices"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"

	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// Origin is the source of an agent's health reading. It determines the reading's fields.
type Origin int

const (
	FromURL Origin = iota
	FromCommand
	FromFile
)

// NewReadingScope returns the scope for the expressions in an agent's config file. The readings are its only variables, and their
// names must pass CanNameReading. In Vars, each reading is a map of fields. A missing field counts as an absent fact.
func NewReadingScope(readings map[string]Origin) *Scope {
	s := &Scope{shapes: map[string]*shape{}, left: maxExpressions, bytes: record.MaxPlaybookText, missed: map[string]string{}}
	s.readings = slices.Sorted(maps.Keys(readings))
	options := []cel.EnvOption{cel.CustomTypeProvider(&provider{scope: s, Provider: core().CELTypeProvider()})}
	for name, origin := range readings {
		s.shapes[typeReading+name] = readingShape(name, origin)
		options = append(options, cel.Variable(name, cel.ObjectType(typeReading+name)))
	}
	s.cluster = must(core().Extend(options...))
	s.node = s.cluster
	return s
}

func readingShape(name string, origin Origin) *shape {
	s := &shape{}
	// In a reading, an empty string counts as present. In the facts of a node, it does not.
	add := func(field string, t *types.Type) {
		s.add(field, t, nil, notNil, func(map[string]any) (any, error) { return nil, &absent{fact: name + "." + field} })
	}
	add("text", cel.StringType)
	add("json", cel.DynType)
	add("fields", cel.MapType(cel.StringType, cel.StringType))
	switch origin {
	case FromURL:
		add("code", cel.IntType)
		add("refused", cel.BoolType)
	case FromCommand:
		add("exit_code", cel.IntType)
	case FromFile:
		add("exists", cel.BoolType)
		add("age", cel.DurationType)
	}
	return s
}

// ReadingName matches the names of readings.
var ReadingName = regexp.MustCompile(`^[a-z][a-z0-9_]{0,62}$`)

// CanNameReading reports whether a name matches ReadingName, and is not reserved or predefined in CEL.
func CanNameReading(name string) bool {
	if !ReadingName.MatchString(name) || slices.Contains([]string{"math", "sets", "lists", "strings"}, name) {
		return false
	}
	parsed, bad := core().Parse(name)
	if bad.Err() != nil {
		return false
	}
	_, bad = core().Check(parsed)
	return bad.Err() != nil
}

// MayRead reports whether the expression may read a field of a reading.
func MayRead(e *Expr, reading, field string) bool { return e.mayRead(reading, field) }

// Mentions reports whether the expression names a reading.
func Mentions(e *Expr, reading string) bool {
	return slices.ContainsFunc(parts(e.ast.Expr()), func(x ast.Expr) bool { return x.AsIdent() == reading })
}

// Fact compiles an expression that uses an agent's health readings. A count may be written as a number. It returns nil if v is
// missing or invalid.
func (r *Reader) Fact(v yamltree.Value, k Kind) *Expr {
	if k == ForCount && v.IsInt() {
		return r.compile(v, fmt.Sprint(v.Decode()), 0, k, 0)
	}
	e := r.Expr(v, k, 0)
	if e == nil || k != ForStatus {
		return e
	}
	for _, x := range branches(e.ast.Expr()) {
		status, is := literalText(x)
		why := comparison{fact: "status", with: status}.whyImpossible()
		if status == string(record.StatusUnreachable) {
			why = "there is no status UNREACHABLE on a node itself; write UNAVAILABLE"
		}
		if is && why != "" {
			r.YAML.AddInside(v, character(e.text, e.ast.SourceInfo().GetStartLocation(x.ID())), CodeUnknownStatus, "%s", why)
		}
	}
	return e
}

// branches returns the subexpressions that x can evaluate to, by expanding nested conditionals.
func branches(x ast.Expr) []ast.Expr {
	if x.Kind() != ast.CallKind || x.AsCall().FunctionName() != operators.Conditional {
		return []ast.Expr{x}
	}
	return append(branches(x.AsCall().Args()[1]), branches(x.AsCall().Args()[2])...)
}

func (s *Scope) unknownReading(name string) string {
	switch {
	case slices.Contains(statuses, name):
		return fmt.Sprintf("unknown name %q; put a status in quotes, such as '%[1]q'", name)
	case len(s.readings) == 0:
		return "unknown name " + yamltree.Quote(name) + "; there are no readings, and a text needs quotes"
	}
	return "unknown reading " + yamltree.Quote(name) + yamltree.DidYouMean(name, s.readings)
}
