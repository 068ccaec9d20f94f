package policy

import (
	"errors"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// A command may return before it takes effect. With wait_for, a step ends only once its effect is seen: the datastore has started again, the
// machine has booted again, or an expression over the node and over the node before the first attempt is true.

// observedBy is the fact that tells one start of the datastore, or one boot of the machine, from the next.
func observedBy(effect playbook.Effect, fact *record.Node) (name, value string) {
	if effect == playbook.EffectReboot {
		return "boot_id", fact.BootID
	}
	return "start_id", fact.StartID
}

// effectText is a wait_for as it was written.
func effectText(waitFor *playbook.WaitFor) string {
	if waitFor.Kind == playbook.EffectTrue {
		return waitFor.Expr.String()
	}
	return string(waitFor.Kind)
}

// keepBefore records what the node is like before the first attempt of a step that waits for its effect. It fails the node where the effect could
// never be seen.
func (p *Engine) keepBefore(n *node, e *record.NodeStage, step *playbook.Step, seen *facts) bool {
	if step.WaitFor == nil || e.Before != nil {
		return true
	}
	fact := seen.of(n.rec.Node)
	if fact == nil {
		fact = &n.fact
	}
	if step.WaitFor.Kind == playbook.EffectTrue {
		e.Before = record.Document{"id": n.rec.Node}
		if step.WaitFor.Expr.MentionsBefore() {
			before, _ := record.Normalize(p.nodeVar(n.rec.Node, fact)) // facts are JSON
			e.Before, _ = before.(map[string]any)
		}
		return true
	}
	name, value := observedBy(step.WaitFor.Kind, fact)
	if value == "" && n.answers() { // one that is down has none before it starts
		data := record.Document{"step": step.Name, "wait_for": effectText(step.WaitFor), "fact": name}
		p.endNode(n, record.NodeFailed, &record.Error{Code: record.CodeCannotObserve, Data: data})
		return false
	}
	e.Before = record.Document{name: value}
	return true
}

// stepDone takes the node past its step once the action has ended well, and has taken effect.
func (p *Engine) stepDone(n *node, e *record.NodeStage) {
	steps := p.stageSpec().steps
	if e.Step >= len(steps) || steps[e.Step].WaitFor == nil {
		p.passStep(n, e)
		return
	}
	p.setEntry(n, e, record.NodeStageAwaiting, nil)
	p.awaitAgain(n, e)
}

// awaitAgain gives the effect of the step its full time.
func (p *Engine) awaitAgain(n *node, e *record.NodeStage) {
	step := &p.stageSpec().steps[e.Step]
	p.setWait(n, e, &record.Wait{For: record.WaitEffect, Since: p.now, Until: later(p.now, step.Timeout), Stage: e.Name, Node: n.rec.Node,
		Data: record.Document{"step": step.Name, "wait_for": effectText(step.WaitFor)}})
	p.touch(n)
}

// awaitEffect looks, on fresh facts, whether the step has taken effect.
func (p *Engine) awaitEffect(n *node, e *record.NodeStage) {
	if !p.mayAct() {
		return
	}
	step, key := &p.stageSpec().steps[e.Step], nodeKey(ForEffect, n)
	if seen := p.request(key, factsEvery, step.WaitFor.Expr.NeedsAllNodes(), n.rec.Node); seen != nil {
		p.spend(key)
		why := p.notInEffect(n, e, step.WaitFor, seen)
		if why == nil {
			p.cancelRequest(key)
			p.passStep(n, e)
			return
		}
		wait := *e.Waiting
		wait.Data = record.Document{"step": step.Name, "wait_for": effectText(step.WaitFor), "error": asData(why)}
		if !sameData(wait.Data, e.Waiting.Data) {
			p.setWait(n, e, &wait)
		}
	}
	if p.now.Before(*e.Waiting.Until) {
		return
	}
	data := record.Document{"step": step.Name, "wait_for": effectText(step.WaitFor), "timeout": step.Timeout.String()}
	if why := e.Waiting.Data["error"]; why != nil {
		data["why"] = why
	}
	p.endNode(n, record.NodeFailed, &record.Error{Code: record.CodeNoEffect, Data: data})
}

// notInEffect is why the step has not taken effect on what was seen; nil when it has.
func (p *Engine) notInEffect(n *node, e *record.NodeStage, waitFor *playbook.WaitFor, seen *facts) *record.Error {
	fact := seen.of(n.rec.Node)
	if fact == nil || fact.Status == record.StatusUnreachable {
		return statusCause(&record.Node{Status: record.StatusUnreachable})
	}
	if waitFor.Kind == playbook.EffectTrue {
		vars := p.vars(n, seen)
		vars["before"] = map[string]any(e.Before)
		holds, err := waitFor.Expr.Bool(vars)
		switch {
		case err == nil && holds:
			return nil
		case errors.Is(err, playbook.ErrAbsent):
			return &record.Error{Code: record.CodeFactsAbsent, Data: about{what: "wait_for", step: p.stageSpec().steps[e.Step].Name}.data(e.Name, err)}
		case err != nil:
			return &record.Error{Code: record.CodeExpression, Data: about{what: "wait_for", step: p.stageSpec().steps[e.Step].Name}.data(e.Name, err)}
		}
		left, data := maxExpectSteps, record.Document{"check": effectText(waitFor)}
		if values := readings(waitFor.Expr.Explain(vars, &left).Readings); len(values) > 0 {
			data["values"] = values
		}
		return &record.Error{Code: record.CauseCheckFalse, Data: data}
	}
	name, value := observedBy(waitFor.Kind, fact)
	if before, _ := e.Before[name].(string); value != "" && value != before {
		return nil
	}
	data := record.Document{}
	addStatus(data, fact)
	return &record.Error{Code: record.CauseNotInEffect, Data: data}
}
