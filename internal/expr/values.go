package expr

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/big"
	"strings"
	"time"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/replicante-io/playbooks/internal/yamltree"
)

// native converts a CEL value to a Go value. It subtracts the value's size from the budget *left, and fails if the budget runs out.
func native(v ref.Val, left *int, depth int) (any, error) {
	*left--
	if *left < 0 || depth > yamltree.MaxDepth {
		return nil, errors.New("its result is too large")
	}
	switch v := v.(type) {
	case types.Null:
		return nil, nil
	case types.Bool:
		return bool(v), nil
	case types.Int:
		return int64(v), nil
	case types.Uint:
		return uint64(v), nil
	case types.Double:
		return float64(v), nil
	case types.String:
		*left -= len(v)
		return string(v), nil
	case types.Duration:
		return v.Duration, nil
	case types.Timestamp:
		return v.Time.UTC(), nil
	case labels:
		return native(v.labelsMap, left, depth)
	case traits.Mapper:
		object := map[string]any{}
		for it := v.Iterator(); it.HasNext() == types.True; {
			key := it.Next()
			text, ok := key.(types.String)
			if !ok {
				return nil, fmt.Errorf("its result is a map with %s as a key; keys must be strings", typeName(key))
			}
			*left -= len(text)
			item, err := native(v.Get(key), left, depth+1)
			if err != nil {
				return nil, err
			}
			object[string(text)] = item
		}
		return object, nil
	case traits.Lister:
		list := []any{}
		for it := v.Iterator(); it.HasNext() == types.True; {
			item, err := native(it.Next(), left, depth+1)
			if err != nil {
				return nil, err
			}
			list = append(list, item)
		}
		return list, nil
	case *types.Err:
		return nil, v
	}
	return nil, fmt.Errorf("its result is %s, which is not a JSON value", typeName(v))
}

func typeName(v ref.Val) string {
	if v == nil {
		return "nothing"
	}
	return withArticle(v.Type().TypeName())
}

// Compare orders two results of an order_by expression: false before true, numbers by size, strings by their bytes, lists
// by their first difference. Values of different kinds are an error.
func Compare(a, b any) (int, error) {
	switch x := a.(type) {
	case bool:
		if y, ok := b.(bool); ok {
			return cmp.Compare(truthRank(x), truthRank(y)), nil
		}
	case string:
		if y, ok := b.(string); ok {
			return strings.Compare(x, y), nil
		}
	case time.Duration:
		if y, ok := b.(time.Duration); ok {
			return cmp.Compare(x, y), nil
		}
	case time.Time:
		if y, ok := b.(time.Time); ok {
			return x.Compare(y), nil
		}
	case []any:
		if y, ok := b.([]any); ok {
			return compareLists(x, y)
		}
	default:
		first, okA := exact(a)
		second, okB := exact(b)
		if okA && okB {
			return first.Cmp(second), nil
		}
	}
	return 0, fmt.Errorf("%s and %s cannot be compared", goType(a), goType(b))
}

func compareLists(a, b []any) (int, error) {
	for i := range min(len(a), len(b)) {
		if order, err := Compare(a[i], b[i]); err != nil || order != 0 {
			return order, err
		}
	}
	return cmp.Compare(len(a), len(b)), nil
}

func truthRank(b bool) int {
	if b {
		return 1
	}
	return 0
}

// exact converts a number of any type to a big.Float without loss, so that different types can be compared.
func exact(v any) (*big.Float, bool) {
	switch n := v.(type) {
	case int64:
		return new(big.Float).SetInt64(n), true
	case uint64:
		return new(big.Float).SetUint64(n), true
	case float64:
		if !math.IsNaN(n) {
			return big.NewFloat(n), true
		}
	}
	return nil, false
}

func goType(v any) string {
	switch v.(type) {
	case nil:
		return "null"
	case bool:
		return "a boolean"
	case string:
		return "a string"
	case int64, uint64, float64:
		return "a number"
	case time.Duration:
		return "a duration"
	case time.Time:
		return "a time"
	case []any:
		return "a list"
	case map[string]any:
		return "a map"
	}
	return fmt.Sprintf("a %T", v)
}
