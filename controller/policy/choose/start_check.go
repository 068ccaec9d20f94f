package choose

import (
	"regexp"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// The checks belong to the stop: whichever step takes a node with a driver out of service, its agent first predicts the next start, and
// compares that start afterwards. This file decides which steps are such stops, and which harms refuse them.

// StopsServer reports whether a step's action stops a server whose agent can check that stop.
func StopsServer(step *playbook.Step, fact *record.Node) bool {
	return step.StopsServer() || stopsByCommand(step, fact)
}

// StopsAnyServer reports whether a run has a step that would stop one of its nodes with a driver.
func StopsAnyServer(r *ledger.Records) bool {
	return slices.ContainsFunc(r.Nodes, func(n *ledger.Node) bool { return r.TakesPart(n) && stopsInAnyStep(r.Spec, &n.Fact) })
}

func stopsInAnyStep(spec *playbook.Spec, fact *record.Node) bool {
	for _, step := range spec.AllSteps {
		if fact.ChecksStarts() && StopsServer(step, fact) {
			return true
		}
	}
	return false
}

// stopsByCommand reports whether a user's command takes a node with a driver out of service.
func stopsByCommand(step *playbook.Step, fact *record.Node) bool {
	if !fact.ChecksStarts() || !record.IsCommand(step.Action) {
		return false
	}
	effect, _ := EffectOf(step, fact)
	return effect.TakesOut()
}

var namedOnlyLikeStop = regexp.MustCompile(`(^|[^a-z])(restart|reboot|bounce|recycle|stop|shutdown)([^a-z]|$)`)

// mayOnlyPrepare reports whether a command that is guessed to restart the server may instead prepare a later stop, as `update-config`
// does before `restart`. It may repair a harm, so only a loss of data refuses it.
func mayOnlyPrepare(spec *playbook.Spec, step *playbook.Step, fact *record.Node) bool {
	if _, guessed := EffectOf(step, fact); !guessed || namedOnlyLikeStop.MatchString(step.Action) {
		return false
	}
	passed := false
	for i := range spec.Stages {
		for j := range spec.Stages[i].Steps {
			later := &spec.Stages[i].Steps[j]
			if passed && StopsServer(later, fact) {
				return true
			}
			passed = passed || later.Name == step.Name && later.Action == step.Action
		}
	}
	return false
}

// startCheck returns which harms refuse a step. The argument undoes is true for a rollback or a cleanup, which may be the cure.
func startCheck(r *ledger.Records, step *playbook.Step, fact *record.Node, undoes bool) record.StartCheck {
	if undoes || !r.Spec.StartCheck || mayOnlyPrepare(r.Spec, step, fact) {
		return r.Run.StartCheck().Lenient()
	}
	return r.Run.StartCheck()
}

// Checked returns an action with the checks of its stop. It returns any other action unchanged.
func Checked(v *View, n *ledger.Node, step *playbook.Step, a record.Action) record.Action {
	if v.Simulated || !n.Fact.ChecksStarts() {
		return a
	}
	check := startCheck(v.Records, step, &n.Fact, a.Pass.AfterOutcome() || a.Stage == record.StageExit || n.Unwinding())
	a.Args = n.Fact.WithStartCheck(step.Action, a.Args, check)
	if stopsByCommand(step, &n.Fact) {
		a.StartCheck = check
	}
	a.SeenUp = StopsServer(step, &n.Fact) && !mayBeDead(n)
	a.KeepsRunning = step.HandsOver() && !stopFollows(v.Records, n, a)
	return a
}

// stopFollows reports whether a node's next step after an action stops its server, so that no step can repair a harm in between.
func stopFollows(r *ledger.Records, n *ledger.Node, a record.Action) bool {
	if a.Pass == record.PassMaintenance {
		return false
	}
	later := r.StageSpec().Steps[n.LastEntry().Step+1:]
	next := slices.IndexFunc(later, func(step playbook.Step) bool { return step.Action != "" })
	return next >= 0 && StopsServer(&later[next], &n.Fact)
}

// FirstStop is the first step of a run that stops a node's server.
type FirstStop struct {
	Action string
	Check  record.StartCheck // which harms refuse it
	// MayRepair is true if an earlier step of a user's playbook may repair a harm. That harm then refuses only the stop, and not the run.
	MayRepair bool
	// InPlace is true for a user's command that no other work precedes, so that a primary still has its role.
	InPlace bool
}

// FirstStopOf returns the first stop of a node according to the given facts, if the run has one.
func FirstStopOf(v *View, n *ledger.Node, seen *Facts) (_ FirstStop, found bool) {
	mayRepair, handedOver := v.Spec.Maintenance != nil, false
	for _, stage := range inOrder(v.Spec) {
		for i := range stage.Steps {
			step := &stage.Steps[i]
			if !StopsServer(step, &n.Fact) {
				mayRepair, handedOver = mayRepair || !step.HandsOver() && !step.IsFollowUp(), handedOver || step.HandsOver()
			} else if matches, err := v.Matches(stage.Targets, n, seen); (matches || err != nil) && !n.DoneWith(stage.Name) {
				return FirstStop{Action: step.Action, Check: startCheck(v.Records, step, &n.Fact, stage.Always),
					MayRepair: mayRepair && !record.IsBuiltin(v.Run.Playbook.Name), InPlace: stopsByCommand(step, &n.Fact) && !mayRepair && !handedOver}, true
			}
		}
	}
	return FirstStop{}, false
}

// startUnchecked reports whether the run has stopped a node's server, and no action has compared the start that follows.
func startUnchecked(r *ledger.Records, n *ledger.Node) bool {
	for i := range slices.Backward(n.Actions) {
		switch a := &n.Actions[i]; {
		case a.Refused():
		case record.LeavesStartUnchecked(a.Kind) || a.StartCheck != "":
			return true
		case stepOf(r, a).IsFollowUp():
			if a.State == record.ActionDone && !n.LastEntry().LeftOut { // see StepToSend
				return false
			}
		case record.StartsServer(a.Kind):
			return false
		case a.Pass != record.PassMaintenance && !a.Pass.AfterOutcome(): // an earlier release has not marked its stops
			if effect, _ := EffectOf(stepOf(r, a), &n.Fact); effect.TakesOut() {
				return true
			}
		}
	}
	return false
}

// stepOf returns the step of an action.
func stepOf(r *ledger.Records, a *record.Action) *playbook.Step {
	for stage, step := range r.Spec.AllSteps {
		if stage == a.Stage && step.Name == a.Step {
			return step
		}
	}
	return &playbook.Step{Action: a.Kind}
}

// MissingChecks returns the checks that a playbook lacks for the stops of the given nodes.
func MissingChecks(run record.Run, spec *playbook.Spec, nodes []record.Node) (missing playbook.Checks) {
	v := NewView(&ledger.New(run, spec).Records)
	missing.Final = true
	for i := range nodes {
		if !nodes[i].ChecksStarts() {
			continue
		}
		n := &ledger.Node{RunNode: record.RunNode{Node: nodes[i].NodeID}, Fact: nodes[i]}
		var open record.Effect // of the last stop, until its start is compared
		for _, stage := range inOrder(v.Spec) {
			missing.Final = missing.Final && (!stage.Always || open != record.EffectStop)
			open = uncompared(open, stage.Steps, &n.Fact)
			if open != "" && (open != record.EffectStop || expectsBack(v, stage, n)) {
				missing.After, open = withName(missing.After, stage.Name), ""
			}
			if effect := uncompared("", stage.Rollback, &n.Fact); effect != "" && effect != record.EffectStop {
				missing.AfterRollback = withName(missing.AfterRollback, stage.Name)
			}
		}
		missing.Final = missing.Final && open != record.EffectStop // the playbook means to leave the server down
		missing.Stops = missing.Stops || stopsInAnyStep(spec, &n.Fact)
	}
	missing.Final = missing.Final && missing.Stops && v.Spec.FinalCheck == 0
	return missing
}

// inOrder returns the stages of a playbook in the order in which a run without a failure takes them.
func inOrder(spec *playbook.Spec) (stages []*playbook.Stage) {
	for _, cleanup := range []bool{false, true} {
		for i := range spec.Stages {
			if spec.Stages[i].Always == cleanup {
				stages = append(stages, &spec.Stages[i])
			}
		}
	}
	return stages
}

func withName(names []string, name string) []string {
	if slices.Contains(names, name) {
		return names
	}
	return append(names, name)
}

// uncompared returns the effect of the last stop whose start no step compares, or "". The argument open is that of the earlier steps.
func uncompared(open record.Effect, steps []playbook.Step, fact *record.Node) record.Effect {
	for i := range steps {
		switch step := &steps[i]; {
		case record.LeavesStartUnchecked(step.Action) || stopsByCommand(step, fact):
			if effect, _ := EffectOf(step, fact); open != record.EffectStop || effect != record.EffectReboot { // a reboot may leave a stopped server down
				open = effect
			}
		case step.IsFollowUp() && step.When == nil, record.StartsServer(step.Action) && step.When == nil:
			open = ""
		}
	}
	return open
}

// expectsBack reports whether a stage's health check needs the node's server to run.
func expectsBack(v *View, stage *playbook.Stage, n *ledger.Node) bool {
	if stage.Health == nil || stage.Health.Check == nil {
		return stage.Health != nil
	}
	down := record.Node{NodeID: n.ID(), Status: record.StatusUnavailable}
	return Check(v, stage.Health.Check, n, NewFacts(0, []record.Node{down})) != nil
}

// StopsUnblocked reports whether a step stops a server although no rule may make it wait, as in a rollback or a cleanup. Only a loss of
// data refuses such a step.
func StopsUnblocked(v *View, n *ledger.Node, step *playbook.Step) bool {
	return !v.Simulated && !TraitsOf(v.Records).ExternalWork && (!mayBlock(v.Records) || step.Always) && n.Fact.ChecksStarts() && StopsServer(step, &n.Fact)
}

// LosesData returns why a step for which StopsUnblocked is true must not start, or nil.
func LosesData(v *View, n *ledger.Node, step *playbook.Step) *record.Error {
	if !StopsUnblocked(v, n, step) {
		return nil
	}
	if why := v.unsafeStart(n); why != nil {
		data := failoverData(why)
		record.KeyNext.Set(data, n.ID())
		return &record.Error{Code: record.CauseFailover, Data: data}
	}
	for _, caveat := range n.Fact.Upkeep.AllCaveats() {
		if caveat.Code == record.CodeDataLoss && caveat.Forbids(&v.Run) && Concerns(&caveat, step, &n.Fact) && serves(n) {
			return &record.Error{Code: caveat.Code, Data: record.Document{"node": n.ID(), "count": int64(1)}.WithNodeReason("why", caveat.AsReason())}
		}
	}
	return nil
}
