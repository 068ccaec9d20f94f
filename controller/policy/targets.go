package policy

import (
	"errors"
	"fmt"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// opening is what is decided about the nodes of the pass when a stage opens.
type opening struct {
	targets   []*node
	keys      map[*node]string // of the groups of targets
	others    []*node
	undecided []failedNode // it could not be decided about in time
	missed    []missedNode
}

// targets divides the nodes of the pass that the stage has not had yet into those that it is for, with their groups, the others, and those about
// which it could not be decided in time, by what was seen. It is false while that is waited for.
func (p *Engine) targets() (o *opening, seen *facts, ok bool) {
	spec, key := p.stageSpec(), p.stageKey(ForTargets, nil)
	if seen, ok = p.targetFacts(key); !ok {
		return nil, nil, false
	}
	o = &opening{keys: map[*node]string{}}
	waits, groups := false, map[string]bool{}
	for _, name := range p.names {
		n := p.nodes[name]
		if !p.takesPart(n) || p.entryOf(n) != nil {
			continue
		}
		due, chosen := p.dueIn(n)
		if !due {
			continue
		}
		what, matches, group, err := p.targetOf(n, chosen, seen)
		switch {
		case errors.Is(err, playbook.ErrAbsent) && p.spec.Defaults >= 2 && what == "targets" && n.hasNoRole():
			o.others = append(o.others, n)
			p.meant(n, spec.Stage)
		case errors.Is(err, playbook.ErrAbsent):
			if p.awaitFact(n, what, err) {
				waits = true
				continue
			}
			if p.spec.Defaults >= 2 && what == "targets" && !n.answers() {
				o.others = append(o.others, n)
				p.meant(n, spec.Stage)
				continue
			}
			failed := undecidable(what, n, err)
			failed.Data["stage"], failed.Data["waited"] = spec.Name, p.patience(n).String()
			o.undecided = append(o.undecided, failedNode{n, failed})
		case err != nil:
			p.cancelRequest(key)
			p.failStage(&record.Error{Code: record.CodeExpression, Data: about{what: what, node: name}.data(spec.Name, err)})
			return nil, nil, false
		case matches:
			o.targets, o.keys[n], groups[group] = append(o.targets, n), group, true
		default:
			o.others = append(o.others, n)
		}
	}
	if len(groups) > maxGroups {
		p.cancelRequest(key)
		p.failStage(&record.Error{Code: record.CodeExpression, Data: about{what: "groups"}.data(spec.Name,
			fmt.Errorf("%s makes %d groups; a stage may have %d", spec.Groups.By, len(groups), maxGroups))})
		return nil, nil, false
	}
	if waits {
		p.spend(key)
		p.request(key, factsEvery, true) // where the expressions need no facts, only time
		return nil, nil, false
	}
	o.missed = p.missedBy(seen)
	return o, seen, true
}

// targetOf decides whether the stage is for a node, unless that was chosen before, and the key of its group. What names the expression that failed.
func (p *Engine) targetOf(n *node, chosen bool, seen *facts) (what string, matches bool, group string, err error) {
	if targets := p.stageSpec().Targets; targets != nil && !chosen {
		if matches, err = p.steps.Bool(targets, p.vars(n, seen)); err != nil || !matches {
			return "targets", false, "", err
		}
	}
	group, err = p.groupOf(n, seen)
	return "groups", true, group, err
}

// targetFacts are the facts on which the targets and their groups are decided, nil where none are needed. It is false while they are not there.
func (p *Engine) targetFacts(key FactKey) (*facts, bool) {
	spec := p.stageSpec()
	needs, all := spec.Targets.NeedsFacts(), spec.Targets.NeedsAllNodes()
	if spec.Groups != nil {
		needs, all = needs || spec.Groups.By.NeedsFacts(), all || spec.Groups.By.NeedsAllNodes()
	}
	if !needs && !all {
		return nil, true
	}
	var ask []string
	for _, name := range p.names {
		if p.takesPart(p.nodes[name]) {
			ask = append(ask, name)
		}
	}
	if len(ask) == 0 {
		p.cancelRequest(key)
		return nil, true
	}
	seen := p.request(key, factsEvery, all, ask...)
	return seen, seen != nil
}

// awaitFact has the stage wait for a fact of a node that decides about its targets, and is false once the patience is over.
func (p *Engine) awaitFact(n *node, what string, err error) bool {
	wait, since := &p.stage().Waiting, p.now
	if *wait != nil {
		since = (*wait).Since
	}
	until := since.Add(p.patience(n))
	if !p.now.Before(until) {
		return false
	}
	if *wait == nil || (*wait).Node == n.rec.Node || !p.now.Before(*(*wait).Until) {
		data := about{what: what, node: n.rec.Node}.data(p.stageSpec().Name, err)
		addStatus(data, &n.fact)
		p.replaceWait(wait, &record.Wait{For: record.WaitFacts, Since: since, Until: &until, Stage: p.stageSpec().Name, Node: n.rec.Node, Data: data})
	}
	return true
}
