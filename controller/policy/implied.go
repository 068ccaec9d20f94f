package policy

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// An action that is called restart, upgrade or reboot may return before it takes effect, and its node is HEALTHY until then. If the step has no wait_for,
// the health check waits a while for the effect as well. Each batch that passes without it halves the wait for the next one: the action may restart
// something else, or only what needs it.

// impliedPatience is how long the first health check waits for the effect of an action that is called restart or reboot.
const impliedPatience = time.Minute

var namedAfterEffect = regexp.MustCompile(`(^|[^a-z])(restart|reboot|upgrade|update|patch|bounce|deploy|install|maintenance|recycle)([^a-z]|$)`)

// effectPatience is how long the health check of the next batch waits for the effect.
func (p *Engine) effectPatience() time.Duration { return impliedPatience >> min(p.stage().Unseen, 30) }

// impliedEffect is what the steps of a stage do by the names of their actions; empty where none does anything of the kind, or a step waits for
// that itself.
func impliedEffect(steps []playbook.Step) playbook.Effect {
	effect := playbook.EffectTrue
	for i := range steps {
		if waitFor := steps[i].WaitFor; waitFor != nil && (waitFor.Kind != playbook.EffectTrue || waitFor.Expr.MentionsBefore()) {
			return playbook.EffectTrue
		}
		if name := namedAfterEffect.FindStringSubmatch(steps[i].Action); name != nil {
			if effect = playbook.EffectRestart; name[2] == string(playbook.EffectReboot) {
				effect = playbook.EffectReboot
			}
		}
	}
	return effect
}

// startOf tells one start of the datastore or of the machine from the next; empty where that is not known. An agent ends with its machine.
func startOf(effect playbook.Effect, fact *record.Node) string {
	switch {
	case effect == playbook.EffectRestart:
		return fact.StartID
	case effect == playbook.EffectReboot && fact.StartTS != nil:
		return fact.BootID + " " + fact.StartTS.Format(time.RFC3339Nano)
	}
	return ""
}

// noteStart records which start the node is in as a batch takes it, where the health check of the stage waits for the next one.
func (p *Engine) noteStart(n *node, e *record.NodeStage) {
	if p.spec.Defaults >= 2 && p.stageSpec().Health != nil && !p.pass.afterOutcome {
		e.Start = startOf(impliedEffect(p.stageSpec().steps), &n.fact)
	}
}

// awaitsStart reports whether the node is still in the start in which the batch took it, and the health check has not waited for long enough.
func (p *Engine) awaitsStart(g *group, n *node, e *record.NodeStage, seen *facts) bool {
	if e.Start == "" || n.lastActionOf(e) == nil {
		return false
	}
	start := startOf(impliedEffect(p.stageSpec().steps), seen.of(n.rec.Node))
	return start == e.Start && p.now.Before(p.groupRecord(g).Waiting.Since.Add(p.effectPatience()))
}

// withStarting adds to the reasons why nodes are not healthy those that have not restarted yet.
func (p *Engine) withStarting(g *group, members []*node, reasons map[*node]*unmet, seen *facts) map[*node]*unmet {
	all := maps.Clone(reasons)
	for _, n := range members {
		if all[n] == nil && p.awaitsStart(g, n, n.batchEntry(), seen) {
			all[n] = &unmet{cause: &record.Error{Code: record.CauseNotRestarted, Data: record.Document{"timeout": p.effectPatience().String()}}}
		}
	}
	return all
}

// learnEffect notes that nodes of a batch have passed in the start in which it took them.
func (p *Engine) learnEffect(members []*node) {
	if slices.ContainsFunc(members, func(n *node) bool {
		e := n.lastEntry()
		return e.State == record.NodeStageDone && e.Start != "" && e.Start == startOf(impliedEffect(p.stageSpec().steps), &n.fact) && n.lastActionOf(e) != nil
	}) {
		p.stage().Unseen++
		p.pending.run = true
	}
}

// latest is how long after its action a node may go down and that still count as an effect of the action.
const latest = 2 * time.Minute

// learnDelay notes how long after its action a node went down that had passed: the next ones are watched for longer than that.
func (p *Engine) learnDelay(n *node) {
	e, a := n.passedWell(), n.lastAction()
	if e == nil || a == nil || a.FinishTS == nil || !p.isCurrent(e) || !p.stageOpen() || n.fact.Status == record.StatusUnhealthy {
		return
	}
	if delay, st := p.now.Sub(*a.FinishTS), p.stage(); delay < latest && delay.Milliseconds() > st.DelayMS {
		st.DelayMS, p.pending.run = delay.Milliseconds(), true
	}
}

// watchFor is for how long a node has to stay healthy before it passes: as the stage says, and, where one went down after that, for half as long again as
// that took. A node to which nothing was done passes once it is healthy.
func (p *Engine) watchFor(n *node) time.Duration {
	health := p.stageSpec().Health
	if !n.changedBy(n.batchEntry()) {
		return 0
	}
	learned := time.Duration(p.stage().DelayMS) * time.Millisecond * 3 / 2
	return max(health.Settle, min(learned, health.Timeout*3/4))
}

// testActions begin the names of actions that every agent has, and that change nothing on its node.
const testActions = "agent.replicante.io/test."

// changedBy reports whether an action of an entry may have changed something on the node.
func (n *node) changedBy(e *record.NodeStage) bool {
	return slices.ContainsFunc(n.rec.Actions, func(a record.Action) bool { return of(&a, e) && !strings.HasPrefix(a.Kind, testActions) })
}

// Unseen is a stage that restarts datastores, and the nodes whose restart its health check could miss where it takes effect late: they report no start_id.
type Unseen struct {
	Stage  string
	Settle time.Duration // a restart that takes effect later than this after its command is missed
	Nodes  []string
}

// UnseenRestarts are the first such stage of a playbook, and its nodes; none where the restart of each node would be seen.
func UnseenRestarts(spec *playbook.Spec, known []record.Node) *Unseen {
	at := slices.IndexFunc(spec.Stages, func(s playbook.Stage) bool {
		return s.Health != nil && impliedEffect(s.Steps) == playbook.EffectRestart
	})
	if at < 0 || spec.Defaults < 2 {
		return nil
	}
	unseen := Unseen{Stage: spec.Stages[at].Name, Settle: spec.Stages[at].Health.Settle}
	for i := range known {
		if n := &known[i]; n.Status == record.StatusHealthy && n.StartID == "" && !n.NoProbe {
			unseen.Nodes = append(unseen.Nodes, n.NodeID)
		}
	}
	if len(unseen.Nodes) == 0 {
		return nil
	}
	return &unseen
}
