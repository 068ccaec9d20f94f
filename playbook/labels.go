package playbook

import (
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

// ClusterVar returns the variable cluster of expressions.
func ClusterVar(id string, labels map[string]string) map[string]any {
	return map[string]any{"id": id, "labels": newLabels(labels)}
}

// labels is a map in which a missing key reads as an empty text. It lacks Find, because CEL would use that for has() too.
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
