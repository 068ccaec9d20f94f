package choose

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// maxExplainSteps limits the evaluation steps spent on explaining one false guard or health check.
const maxExplainSteps = 2_000_000

// GuardVerdict says whether the guard of a stage lets a batch open.
type GuardVerdict struct {
	Outcome Outcome
	Wait    *record.Wait  // set if Outcome is Wait or Fail
	Err     *record.Error // set if Outcome is Fail
}

// Guard evaluates the guards of the open stage and of the cluster. The facts must cover all nodes, and be newer than the start of
// the last batch. Pass nil if no facts have arrived yet.
func Guard(v *View, seen *Facts) GuardVerdict {
	for _, guard := range v.guards() {
		if seen == nil {
			return GuardVerdict{Outcome: Ask}
		}
		if why := Check(v, guard.Check, nil, seen); why != nil {
			return falseGuard(v, guard, why)
		}
	}
	return GuardVerdict{Outcome: Open}
}

// guardWait returns a new wait for a guard.
func guardWait(v *View, guard *playbook.Guard, why *record.Error) record.Wait {
	wait := *v.NewWait(record.WaitGuard, guard.Timeout, "", record.WaitData(nil,
		record.KeyGuardError.Is(ledger.ErrorData(why)), record.KeyOnTimeout.Is(string(guard.OnTimeout))))
	if guard != v.StageSpec().Guard {
		record.KeyClusterRule.Set(wait.Data, true)
		record.KeyTimeout.Set(wait.Data, guard.Timeout)
	}
	return wait
}

// falseGuard begins or continues the wait for a false guard. The stage's guard and the cluster's guard have separate timeouts.
func falseGuard(v *View, guard *playbook.Guard, why *record.Error) GuardVerdict {
	wait := guardWait(v, guard, why)
	if old := v.StageWait(record.WaitGuard); old != nil && ByClusterRule(old) == ByClusterRule(&wait) {
		wait.Since, wait.Until = old.Since, old.Until
	}
	if v.Due(wait.Until) {
		return GuardVerdict{Fail, &wait, guardTimeout(v.Records, &wait)}
	}
	return GuardVerdict{Outcome: Wait, Wait: &wait}
}

// guardTimeout returns the error for a guard that stayed false until its timeout.
func guardTimeout(r *ledger.Records, wait *record.Wait) *record.Error {
	err := overdue(r, record.CodeGuardTimeout, record.KeyGuardError.Get(wait.Data))
	if ByClusterRule(wait) {
		record.KeyClusterRule.Set(err.Data, true)
		record.KeyTimeout.Set(err.Data, record.KeyTimeout.Get(wait.Data))
		record.KeyOnTimeout.Set(err.Data, record.KeyOnTimeout.Get(wait.Data))
	}
	return err
}

// GuardHoldsWithout reports whether the guards would still be true with the given nodes down. If so, the next group may reuse the facts.
func GuardHoldsWithout(v *View, down map[string]bool, seen *Facts) bool {
	if seen == nil {
		return false
	}
	nodes := slices.Clone(v.nodesVar(seen))
	for i := range nodes {
		if id := nodes[i].(map[string]any)["id"].(string); down[id] {
			nodes[i] = v.NodeVar(id, &record.Node{Status: record.StatusUnreachable})
		}
	}
	vars := v.Vars(nil, seen)
	vars["nodes"] = nodes
	for _, guard := range v.guards() {
		for _, part := range guard.Check.Parts {
			if holds, err := v.steps.Bool(part.Expr, vars); err != nil || !holds {
				return false
			}
		}
	}
	return true
}

// Deadline returns the time at which the wait for a guard times out. A leader that has not received any facts yet waits a little longer.
func Deadline(wait *record.Wait, answered bool) *time.Time {
	if answered {
		return wait.Until
	}
	return new(wait.Until.Add(FirstAnswerTimeout))
}

// Check returns why a check fails for a node, or nil if the check passes. For a guard, n is nil.
func Check(v *View, check *playbook.Check, n *ledger.Node, seen *Facts) *record.Error {
	return evaluate(v, check, n, seen).explain(v, n, seen, new(maxExplainSteps))
}

// unmet records why a check fails. The full explanation is expensive, so explain() builds it only on demand.
type unmet struct {
	cause *record.Error // set if the reason is not an expression, such as an agent that did not answer

	part *playbook.CheckPart // the first false part, or else the first part that cannot be evaluated
	also []string            // the names of the other false parts
	err  error               // the evaluation error of that part, or nil if the part is simply false
}

// ofCluster reports whether the reason is the same for every node.
func (u *unmet) ofCluster() bool { return u.part != nil && !u.part.MentionsNode() }

// evaluate returns nil if a check passes. As with && in CEL, a false part takes precedence over a part that cannot be evaluated.
func evaluate(v *View, check *playbook.Check, n *ledger.Node, seen *Facts) *unmet {
	vars := v.Vars(n, seen)
	var u *unmet
	for i := range check.Parts {
		part := &check.Parts[i]
		switch result := seen.evaluate(part, vars); {
		case result.err != nil && u == nil:
			u = &unmet{part: part, err: result.err}
		case result.err != nil || result.holds:
		case u == nil || u.err != nil:
			u = &unmet{part: part}
		default:
			u.also = append(u.also, part.Name)
		}
	}
	return u
}

type partResult struct {
	holds bool
	err   error
}

// evaluate evaluates one part of a check. It caches the result if the part does not depend on the node.
func (f *Facts) evaluate(part *playbook.CheckPart, vars playbook.Vars) partResult {
	result, known := f.parts[part]
	if known {
		return result
	}
	result.holds, result.err = f.steps.Bool(part.Expr, vars)
	if !part.MentionsNode() {
		if f.parts == nil {
			f.parts = map[*playbook.CheckPart]partResult{}
		}
		f.parts[part] = result
	}
	return result
}

type explanationKey struct {
	part *playbook.CheckPart
	also string
}

// explain returns the reason as an error, or nil if u is nil. Nodes that share a reason get the same pointer. The cost of the
// explanation is subtracted from the budget *steps.
func (u *unmet) explain(v *View, n *ledger.Node, seen *Facts, steps *int) *record.Error {
	switch {
	case u == nil:
		return nil
	case u.cause != nil:
		return u.cause
	case !u.ofCluster():
		return u.explainPart(v, n, seen, steps)
	}
	key := explanationKey{u.part, strings.Join(u.also, " ")}
	if seen.explained == nil {
		seen.explained = map[explanationKey]*record.Error{}
	}
	if seen.explained[key] == nil {
		seen.explained[key] = u.explainPart(v, n, seen, steps)
	}
	return seen.explained[key]
}

// explainPart returns an error that names the nodes which make this part of the check false. They may be other nodes than n.
func (u *unmet) explainPart(v *View, n *ledger.Node, seen *Facts, steps *int) *record.Error {
	why := u.part.Explain(v.Vars(n, seen), steps)
	data := WithValues(record.Document{"check": u.part.String()}, why.Readings)
	if u.part.Name != "" {
		data["part"] = u.part.Name
	}
	if len(u.also) > 0 {
		data["also_false"] = ledger.ListData(u.also)
	}
	code, key := record.CauseCheckFalse, "false_for"
	if u.err != nil {
		data["what"], data["error"] = "check", u.err.Error()
		code, key = record.CodeExpression, "undecided_for"
		if errors.Is(u.err, playbook.ErrAbsent) {
			code = record.CodeFactsAbsent
		}
	}
	if len(why.Nodes) > 0 {
		nodes := make([]any, len(why.Nodes))
		for i, other := range why.Nodes {
			nodes[i] = WithStatus(record.Document{"node": other.Node, "values": valuesData(other.Readings)}, seen.Node(other.Node))
		}
		data[key], data[key+"_total"] = nodes, int64(why.NodeCount)
	} else if u.part.MentionsNode() {
		data["node"] = n.ID()
		WithStatus(data, seen.Node(n.ID()))
	}
	return &record.Error{Code: code, Data: data}
}

// WithValues records in data which values an expression has read. It modifies data in place, and returns it.
func WithValues(data record.Document, readings []playbook.Reading) record.Document {
	if len(readings) > 0 {
		data["values"] = valuesData(readings)
	}
	return data
}

func valuesData(readings []playbook.Reading) []any {
	values := make([]any, len(readings))
	for i, r := range readings {
		values[i] = map[string]any{"name": r.Name, "value": r.Value}
	}
	return values
}
