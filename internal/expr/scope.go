package expr

import (
	"cmp"
	"fmt"
	"maps"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/ext"

	"github.com/replicante-io/playbooks/record"
)

// Param declares a param of a playbook.
type Param struct{ Name, Type string }

// The types of params.
const (
	ParamString   = "string"
	ParamInt      = "int"
	ParamFloat    = "float"
	ParamBool     = "bool"
	ParamDuration = "duration"
	ParamList     = "list"
	ParamMap      = "map"
)

// Stage names a stage and its steps.
type Stage struct {
	Name  string
	Steps []string
}

// Scope is what the expressions of one playbook can refer to.
type Scope struct {
	// Effects lists the keywords that wait_for accepts instead of an expression. They are used only in error hints.
	Effects []string

	shapes  map[string]*shape
	stages  []Stage
	node    *cel.Env // for expressions that are evaluated for one node
	ended   *cel.Env // for a step's "expect" key
	changed *cel.Env // for wait_for
	cluster *cel.Env // for expressions that are evaluated for the cluster
	left    int      // how many more expressions are allowed
	bytes   int      // how many more bytes of expressions are allowed
	// missed maps an unknown field to the type in which it was last looked up.
	missed map[string]string
	// hidden maps each forbidden variable to the reason why expressions must not use it.
	hidden   map[string]string
	readings []string // the variable names, if NewReadingScope created this scope
}

// Hide forbids these variables in all expressions of the scope. The error message includes the given reason.
func (s *Scope) Hide(why string, variables ...string) {
	s.hidden = map[string]string{}
	for _, name := range variables {
		s.hidden[name] = why
	}
}

// NewScope returns the scope of a playbook with these params and stages.
func NewScope(params []Param, stages []Stage) *Scope {
	s := &Scope{shapes: maps.Clone(factShapes()), stages: stages, left: maxExpressions, bytes: record.MaxPlaybookText, missed: map[string]string{}}
	declared := &shape{}
	for _, p := range params {
		if p.Name == "" {
			continue
		}
		declared.add(p.Name, cmp.Or(paramTypes[p.Type], cel.DynType), plainParam(p.Type), notNil, func(map[string]any) (any, error) {
			return nil, fmt.Errorf("param %s was not given and has no default", p.Name)
		})
	}
	s.shapes[typeParams] = declared
	results := &shape{}
	s.shapes[typeResults] = results
	for _, stage := range stages {
		if stage.Name == "" || results.fields[stage.Name] != nil {
			continue
		}
		steps := &shape{}
		for _, step := range stage.Steps {
			if step != "" && steps.fields[step] == nil {
				steps.addWithDefault(step, cel.MapType(cel.StringType, cel.ObjectType(typeResult)), noObject, plainObject)
			}
		}
		s.shapes[typeStage+stage.Name] = steps
		results.addWithDefault(stage.Name, cel.ObjectType(typeStage+stage.Name), noObject, plainObject)
	}
	return s
}

// env returns the CEL environment for a kind of expression. Environments are slow to build, so each is built on first use.
func (s *Scope) env(k Kind) *cel.Env {
	if s.cluster == nil {
		s.cluster = must(language().Extend(cel.CustomTypeProvider(&provider{scope: s, Provider: language().CELTypeProvider()})))
		s.node = must(s.cluster.Extend(cel.Variable("node", cel.ObjectType(typeNode))))
	}
	switch k {
	case ForGuard, forMessage:
		return s.cluster
	case ForExpect:
		return s.extended(&s.ended, "result", typeEnd)
	case ForEffect:
		return s.extended(&s.changed, "before", typeNode)
	}
	return s.node
}

// extended returns the node environment with one additional variable. It caches the result in *env.
func (s *Scope) extended(env **cel.Env, variable, of string) *cel.Env {
	if *env == nil {
		*env = must(s.node.Extend(cel.Variable(variable, cel.ObjectType(of))))
	}
	return *env
}

// must panics if setting up the CEL environment has failed. User input cannot cause such a failure.
func must[T any](declared T, err error) T {
	if err != nil {
		panic(fmt.Sprintf("declare the language of expressions: %v", err))
	}
	return declared
}

// core is CEL with its extensions and limits, without any variable.
var core = sync.OnceValue(func() *cel.Env {
	return must(cel.NewEnv(
		ext.Strings(), ext.Lists(), ext.Math(), ext.Sets(),
		cel.ParserExpressionSizeLimit(MaxLength),
		cel.ParserRecursionLimit(100),
		cel.ExpressionNodeLimit(10_000),
		cel.EnableMacroCallTracking(),
	))
})

// language extends core with the variables of playbooks. Each Scope supplies the types that depend on its playbook.
var language = sync.OnceValue(func() *cel.Env {
	return must(core().Extend(
		cel.Variable("params", cel.ObjectType(typeParams)),
		cel.Variable("run", cel.ObjectType(typeRun)),
		cel.Variable("cluster", cel.ObjectType(typeCluster)),
		cel.Variable("nodes", cel.ListType(cel.ObjectType(typeNode))),
		cel.Variable("results", cel.ObjectType(typeResults)),
	))
})

// provider supplies a scope's object types to CEL.
type provider struct {
	types.Provider
	scope *Scope
}

func (p *provider) FindStructType(name string) (*types.Type, bool) {
	if p.scope.shapes[name] != nil {
		return types.NewTypeTypeWithParam(types.NewObjectType(name)), true
	}
	return p.Provider.FindStructType(name)
}

func (p *provider) FindStructFieldNames(name string) ([]string, bool) {
	if s := p.scope.shapes[name]; s != nil {
		return s.names, true
	}
	return p.Provider.FindStructFieldNames(name)
}

func (p *provider) FindStructFieldType(name, field string) (*types.FieldType, bool) {
	if s := p.scope.shapes[name]; s != nil {
		t, ok := s.fields[field]
		if !ok {
			p.scope.missed[field] = name
		}
		return t, ok
	}
	return p.Provider.FindStructFieldType(name, field)
}

func (p *provider) NewValue(name string, fields map[string]ref.Val) ref.Val {
	if p.scope.shapes[name] != nil {
		return types.NewErr("an expression cannot construct %s", name)
	}
	return p.Provider.NewValue(name, fields)
}
