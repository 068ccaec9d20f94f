package expr

import (
	"sync"
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/replicante-io/playbooks/record"
)

// The names of our types in CEL. They contain spaces so that no expression can refer to them.
const (
	typeNode    = "a node"
	typeShard   = "a shard"
	typeLag     = "a lag"
	typeRun     = "the run"
	typeCluster = "the cluster"
	typeParams  = "the params"
	typeResults = "the results"
	typeStage   = "the results of stage "
	typeResult  = "a result"
	typeEnd     = "the result"
	typeError   = "an error"
	typeReading = "the reading "
)

// shape is a type of object in expressions. Its fields are known when an expression is compiled, but may be absent when it
// is evaluated.
type shape struct {
	names  []string
	fields map[string]*types.FieldType
}

// add adds a field. The optional callback plain() converts the field's value. If isSet() returns false for the value, reading the
// field calls missing() instead.
func (s *shape) add(name string, t *types.Type, plain func(any) any, isSet func(any) bool, missing func(object map[string]any) (any, error)) {
	if s.fields == nil {
		s.fields = map[string]*types.FieldType{}
	}
	s.names = append(s.names, name)
	s.fields[name] = &types.FieldType{
		Type:  t,
		IsSet: func(target any) bool { return isSet(objectOf(target)[name]) },
		GetFrom: func(target any) (any, error) {
			object := objectOf(target)
			found := object[name]
			switch {
			case !isSet(found):
				return missing(object)
			case plain != nil:
				return plain(found), nil
			}
			return found, nil
		},
	}
}

func notNil(v any) bool { return v != nil }

// objectOf returns the fields of an object, whichever Go type holds it. It returns nil for any other value.
func objectOf(target any) map[string]any {
	switch v := target.(type) {
	case map[string]any:
		return v
	case record.Document:
		return v
	case ref.Val:
		return objectOf(v.Value())
	}
	return nil
}

// fact adds a field that may be absent. An empty string is absent too.
func (s *shape) fact(of, name string, t *types.Type, plain func(any) any) {
	s.add(name, t, plain, func(v any) bool { return v != nil && v != "" }, func(object map[string]any) (any, error) {
		fact := of + "." + name
		if id, named := object["id"].(string); named && id != "" {
			fact += " of " + id
		}
		return nil, &absent{fact: fact}
	})
}

// addWithDefault adds a field that has a default.
func (s *shape) addWithDefault(name string, t *types.Type, fallback any, plain func(any) any) {
	s.add(name, t, plain, notNil, func(map[string]any) (any, error) { return fallback, nil })
}

func plainObject(v any) any {
	if object := objectOf(v); object != nil {
		return object
	}
	return v
}

var noObject = map[string]any{}

// factShapes are the types that are the same for every playbook.
var factShapes = sync.OnceValue(func() map[string]*shape {
	object := cel.MapType(cel.StringType, cel.DynType)
	node, shard, lag, run, result, failure := &shape{}, &shape{}, &shape{}, &shape{}, &shape{}, &shape{}
	for _, name := range []string{"id", "cluster", "status", "role", "store_id", "store_version", "member_id"} {
		node.fact("node", name, cel.StringType, nil)
	}
	node.fact("node", "needs_restart", cel.BoolType, nil)
	node.fact("node", "needs_reboot", cel.BoolType, nil)
	node.fact("node", "pending_updates", cel.IntType, nil)
	node.addWithDefault("caveats", cel.ListType(cel.StringType), []any{}, nil)
	node.addWithDefault("attributes", object, noObject, plainObject)
	node.fact("node", "shards", cel.ListType(cel.ObjectType(typeShard)), nil)
	shard.fact("shard", "id", cel.StringType, nil)
	shard.fact("shard", "role", cel.StringType, nil)
	shard.fact("shard", "lag", cel.ObjectType(typeLag), plainObject)
	lag.fact("lag", "value", cel.DynType, nil) // an int, or a double if it has a fraction
	lag.fact("lag", "unit", cel.StringType, nil)
	for _, name := range []string{"id", "cluster", "playbook", "requested_by"} {
		run.addWithDefault(name, cel.StringType, "", nil)
	}
	result.fact("result", "state", cel.StringType, nil)
	result.addWithDefault("payload", object, noObject, plainObject)
	result.fact("result", "error", cel.ObjectType(typeError), plainObject)
	end := &shape{} // the variable "result" in a step's expect
	end.fact("result", "exit_code", cel.IntType, nil)
	end.addWithDefault("stdout", cel.StringType, "", nil)
	end.addWithDefault("stderr", cel.StringType, "", nil)
	end.addWithDefault("payload", object, noObject, plainObject)
	end.fact("result", "error", cel.ObjectType(typeError), plainObject)
	failure.fact("error", "code", cel.StringType, nil)
	failure.fact("error", "message", cel.StringType, nil)
	cluster := &shape{}
	cluster.addWithDefault("id", cel.StringType, "", nil)
	cluster.addWithDefault("labels", cel.MapType(cel.StringType, cel.StringType), newLabels(nil), nil)
	return map[string]*shape{typeCluster: cluster, typeNode: node, typeShard: shard, typeLag: lag, typeRun: run, typeResult: result, typeEnd: end, typeError: failure}
})

// paramTypes are the types of params in expressions.
var paramTypes = map[string]*types.Type{
	ParamString:   cel.StringType,
	ParamInt:      cel.IntType,
	ParamFloat:    cel.DoubleType,
	ParamBool:     cel.BoolType,
	ParamDuration: cel.DurationType,
	ParamList:     cel.ListType(cel.DynType),
	ParamMap:      cel.MapType(cel.StringType, cel.DynType),
}

// plainParam returns a function that converts a param from its JSON form to its CEL type. It returns nil if no conversion is needed.
func plainParam(kind string) func(any) any {
	switch kind {
	case ParamDuration:
		return func(v any) any {
			if text, ok := v.(string); ok {
				if d, err := time.ParseDuration(text); err == nil {
					return d
				}
			}
			return v
		}
	case ParamFloat:
		return func(v any) any {
			switch n := v.(type) {
			case int64:
				return float64(n)
			case int:
				return float64(n)
			}
			return v
		}
	case ParamMap:
		return plainObject
	}
	return nil
}

// ClusterVar returns the value of the variable "cluster" in expressions.
func ClusterVar(id string, labels map[string]string) map[string]any {
	return map[string]any{"id": id, "labels": newLabels(labels)}
}

// labels is a map in which a missing key reads as "". It has no Find method, because CEL would use Find for has() too.
type labels struct{ labelsMap }

type labelsMap interface {
	ref.Val
	traits.Container
	traits.Indexer
	traits.Iterable
	traits.Sizer
}

func newLabels(values map[string]string) labels {
	return labels{types.NewStringStringMap(types.DefaultTypeAdapter, values)}
}

// Get implements traits.Indexer.
func (l labels) Get(key ref.Val) ref.Val {
	if l.Contains(key) == types.False {
		return types.String("")
	}
	return l.labelsMap.Get(key)
}

// IsSet implements traits.FieldTester.
func (l labels) IsSet(key ref.Val) ref.Val { return l.Contains(key) }
