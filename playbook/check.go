package playbook

import (
	"cmp"
	"slices"

	"github.com/replicante-io/playbooks/internal/expr"
	"github.com/replicante-io/playbooks/internal/yamltree"
)

// Check is a condition that holds if all its parts hold.
type Check struct {
	Parts []CheckPart // sorted by name; at least one
}

// CheckPart is one condition of a check. A check that is written as a single expression has one part without a name.
type CheckPart struct {
	Name string
	*Expr
}

// NeedsAllNodes reports whether any part uses the variable "nodes".
func (c *Check) NeedsAllNodes() bool {
	return c != nil && slices.ContainsFunc(c.Parts, func(p CheckPart) bool { return p.NeedsAllNodes() })
}

// check reads an expression, or a mapping of names to expressions. It returns nil if v is not given. It sorts the parts by name, because a
// run's copy of the playbook does not keep their order.
func (w *walk) check(v yamltree.Value, k expr.Kind, stage int) *Check {
	if !v.Given() {
		return nil
	}
	c := &Check{}
	if !v.IsMapping() {
		if v.IsList() {
			w.WrongType(v, "an expression, or expressions by name such as {up: '…', lag: '…'}")
		} else if e := w.exprs.Expr(v, k, stage); e != nil {
			c.Parts = []CheckPart{{Expr: e}}
		}
		return c
	}
	o, _ := w.Reader.Object(v)
	switch keys := o.Keys(); {
	case len(keys) == 0:
		w.Add(v, yamltree.CodeMissing, "is empty; give it an expression, or expressions by name such as {up: '…', lag: '…'}")
	case len(keys) > maxParts:
		w.Add(v, yamltree.CodeTooLarge, "has more than %d parts", maxParts)
		return c
	}
	names := map[string]int{}
	for _, key := range o.Keys() {
		name := w.name(o.Key(key), names)
		if e := w.exprs.Expr(o.Get(key), k, stage); e != nil {
			c.Parts = append(c.Parts, CheckPart{name, e})
		}
	}
	slices.SortFunc(c.Parts, func(a, b CheckPart) int { return cmp.Compare(a.Name, b.Name) })
	return c
}
