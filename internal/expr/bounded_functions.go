package expr

import (
	"math/bits"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/functions"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

// boundedCalls replaces some CEL functions with versions that reject expensive calls. It covers functions whose result can be
// larger than their arguments, and functions that compare all pairs of items.
func boundedCalls(p *patterns) []cel.ProgramOption {
	//lint:ignore SA1019 only a program option can put bounded functions in the place of an extension's own
	return []cel.ProgramOption{cel.Functions(boundedFunctions...), cel.Functions(
		&functions.Overload{Operator: overloads.Matches, OperandTrait: traits.MatcherType, Binary: p.matches})}
}

var boundedFunctions = append([]*functions.Overload{
	{Operator: operators.Add, OperandTrait: traits.AdderType, Binary: add},
	{Operator: "replace", Function: replace},
	{Operator: "string_replace_string_string", Function: replace},
	{Operator: "string_replace_string_string_int", Function: replace},
	{Operator: "join", Unary: joinPlain, Binary: join},
	{Operator: "list_join", Unary: joinPlain},
	{Operator: "list_join_string", Binary: join},
}, refusing("format", "distinct", "hasAll", "hasAny", "hasExactly", "hasOnly", "sets.contains", "sets.equivalent", "sets.intersects",
	"sort", "@sortByAssociatedKeys", "indexOf", "lastIndexOf")...)

// refusing wraps the named functions of CEL, so that checkCall runs before them.
func refusing(names ...string) []*functions.Overload {
	var all []*functions.Overload
	for _, name := range names {
		for _, own := range must(language().Functions()[name].Bindings()) {
			guarded := *own
			if own.Unary != nil {
				guarded.Unary = func(a ref.Val) ref.Val {
					if err := checkCall(name, a); err != nil {
						return types.WrapErr(err)
					}
					return own.Unary(a)
				}
			}
			if own.Binary != nil {
				guarded.Binary = func(a, b ref.Val) ref.Val {
					if err := checkCall(name, a, b); err != nil {
						return types.WrapErr(err)
					}
					return own.Binary(a, b)
				}
			}
			if own.Function != nil {
				guarded.Function = func(args ...ref.Val) ref.Val {
					if err := checkCall(name, args...); err != nil {
						return types.WrapErr(err)
					}
					return own.Function(args...)
				}
			}
			all = append(all, &guarded)
		}
	}
	return all
}

// checkCall returns an error if a call with these arguments would be too expensive.
func checkCall(name string, args ...ref.Val) error {
	switch {
	case name == "format":
		for _, arg := range args {
			if work(arg, maxText/textStep) > maxText/textStep {
				return errLongText
			}
		}
	case comparisonWork(name, args) > maxCost: // a third argument is only an offset
		return errTooMany
	}
	return nil
}

// comparisonWork estimates the cost of a function that sorts, searches, or compares all pairs of items.
func comparisonWork(name string, args []ref.Val) int {
	switch name {
	case "sort", "@sortByAssociatedKeys":
		items := allWork(args)
		return items * bits.Len(uint(items))
	case "indexOf", "lastIndexOf":
		text, ok1 := args[0].(types.String)
		part, ok2 := args[1].(types.String)
		if !ok1 || !ok2 {
			return 1
		}
		return 1 + (len(text)/textStep+1)*(len(part)+1)
	case "distinct":
		items := work(args[0], maxCost)
		return items * items / 2
	}
	return work(args[0], maxCost) * work(args[1], maxCost)
}

func allWork(args []ref.Val) int {
	sum := 0
	for _, arg := range args {
		sum += work(arg, maxCost)
	}
	return sum
}

// add implements + with a size limit for strings and bytes. It leaves lists to CEL, which appends to the result of a macro in place.
func add(a, b ref.Val) ref.Val {
	switch a := a.(type) {
	case types.String:
		if b, ok := b.(types.String); ok && len(a)+len(b) > maxText {
			return types.WrapErr(errLongText)
		}
	case types.Bytes:
		if b, ok := b.(types.Bytes); ok && len(a)+len(b) > maxText {
			return types.WrapErr(errLongText)
		}
	}
	adder, ok := a.(traits.Adder)
	if !ok {
		return types.NoSuchOverloadErr()
	}
	return adder.Add(b)
}

func replace(args ...ref.Val) ref.Val {
	if len(args) < 3 || len(args) > 4 {
		return types.NoSuchOverloadErr()
	}
	text, ok1 := args[0].(types.String)
	old, ok2 := args[1].(types.String)
	by, ok3 := args[2].(types.String)
	times, ok4 := types.Int(-1), true
	if len(args) == 4 {
		times, ok4 = args[3].(types.Int)
	}
	if !ok1 || !ok2 || !ok3 || !ok4 {
		return types.NoSuchOverloadErr()
	}
	count := strings.Count(string(text), string(old))
	if times >= 0 && int64(times) < int64(count) {
		count = int(times)
	}
	if len(text)+count*(len(by)-len(old)) > maxText {
		return types.WrapErr(errLongText)
	}
	return types.String(strings.Replace(string(text), string(old), string(by), count))
}

func joinPlain(list ref.Val) ref.Val { return join(list, types.String("")) }

func join(list, separator ref.Val) ref.Val {
	items, ok1 := list.(traits.Lister)
	between, ok2 := separator.(types.String)
	if !ok1 || !ok2 {
		return types.NoSuchOverloadErr()
	}
	var b strings.Builder
	for it, first := items.Iterator(), true; it.HasNext() == types.True; first = false {
		item, ok := it.Next().(types.String)
		if !ok {
			return types.NewErr("join requires a list of strings")
		}
		if !first {
			b.WriteString(string(between))
		}
		b.WriteString(string(item))
		if b.Len() > maxText {
			return types.WrapErr(errLongText)
		}
	}
	return types.String(b.String())
}
