package choose

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

const (
	// maxGroups bounds the groups of a stage, because the run's record lists them all.
	maxGroups = 1000
	// maxGroupKey bounds the key of a group, in bytes.
	maxGroupKey = 256
)

// TargetsVerdict says which nodes a stage targets when it opens, and what happens to the other nodes.
type TargetsVerdict struct {
	Outcome Outcome
	Need    Need          // set if Outcome is Ask
	Wait    *record.Wait  // set if Outcome is Wait, because a fact is missing
	Err     *record.Error // set if Outcome is Fail

	Targets   []*ledger.Node
	Groups    map[*ledger.Node]string // the group key of each target
	Others    []*ledger.Node          // nodes that the stage does not target
	Undecided []Failure               // nodes that lacked a fact for too long
	// Missed are nodes that this stage would target, but that failed and were replaced in an earlier `pick` stage.
	Missed []Failure
	// Down and Later make sure that a role change does not leave a node out. Both fields give nodes a fallback stage. If no stage has
	// processed such a node by the end of the run, the node goes through its fallback stage. Down lists nodes that cannot be matched
	// because they are down, and their fallback is the current stage. Later lists nodes that currently match a later stage.
	Down  []*ledger.Node
	Later []Meant
}

// Meant pairs a node with its fallback stage: the stage that takes the node if no other stage does.
type Meant struct {
	Node  *ledger.Node
	Stage string
}

// Targets decides which nodes the current stage targets, and groups them. The argument seen contains the facts that an earlier call
// requested, or is nil.
func Targets(v *View, seen *Facts) TargetsVerdict {
	stage, nodes := v.StageSpec(), v.Filter(v.TakesPart)
	var by *playbook.Expr
	if stage.Groups != nil {
		by = stage.Groups.By
	}
	switch {
	case len(nodes) == 0 || !ReadsFacts(stage.Targets) && !ReadsFacts(by):
		seen = nil
	case seen == nil:
		return TargetsVerdict{Outcome: Ask, Need: Need{stage.Targets.NeedsAllNodes() || by.NeedsAllNodes(), ledger.IDs(nodes)}}
	}
	t := TargetsVerdict{Groups: map[*ledger.Node]string{}, Wait: v.Stage().Waiting}
	for _, n := range nodes {
		t.place(v, n, seen)
		if t.Outcome == Fail {
			return t
		}
	}
	groups := map[string]bool{}
	for _, n := range t.Targets {
		groups[t.Groups[n]] = true
	}
	if len(groups) > maxGroups {
		err := fmt.Errorf("%s makes %d groups; a stage may have %d", by, len(groups), maxGroups)
		t.Outcome, t.Err = Fail, Place{Key: "groups", Stage: stage.Name}.Failure(err)
	}
	if t.Outcome == Open {
		t.Missed, t.Later = missed(v, seen), matchingLaterStage(v, t.Others, seen)
	}
	return t
}

// place matches one node against the stage, and adds the result to the verdict.
func (t *TargetsVerdict) place(v *View, n *ledger.Node, seen *Facts) {
	due, chosen := dueInStage(v.Records, n)
	if !due {
		return
	}
	key, matches, group, err := match(v, n, chosen, seen)
	mayFallBack := key == "targets" && !errors.Is(err, errNeedUnknown) // a fallback would restart a node that may not need it
	if v.Pass.Kind == record.PassRemaining && mayFallBack && errors.Is(err, playbook.ErrAbsent) && !n.Answers() {
		// A node that is down matches no stage. It gets its fallback stage, unless it may still be the primary.
		if err = nil; n.MeantFor == v.StageSpec().Name && !slices.Contains(v.DeadPrimaries(), n) {
			key, matches, group, err = match(v, n, true, seen)
		}
	}
	place := Place{Key: key, Stage: v.StageSpec().Name, Node: n.ID()}
	switch {
	case err == nil && matches:
		t.Targets, t.Groups[n] = append(t.Targets, n), group
	case err == nil:
		t.Others = append(t.Others, n)
	case !errors.Is(err, playbook.ErrAbsent):
		t.Outcome, t.Err = Fail, place.Failure(err)
	case !(mayFallBack && HasNoRole(n)) && t.awaitFact(v, n, place, err):
		t.Outcome = Wait
	case mayFallBack && !n.Answers():
		t.Others = append(t.Others, n)
		if v.StageSpec().Pick == nil && !v.Pass.AfterOutcome() {
			t.Down = append(t.Down, n)
		}
	default:
		t.Undecided = append(t.Undecided, v.timeoutFailure(n, undecidable(key, n, err)))
	}
}

// awaitFact reports whether the stage keeps waiting for a missing fact of a node. The wait names the same node until that node times out.
func (t *TargetsVerdict) awaitFact(v *View, n *ledger.Node, place Place, err error) bool {
	since := v.Now
	if t.Wait != nil {
		since = t.Wait.Since
	}
	until := since.Add(v.factTimeout(n))
	if v.Due(&until) {
		return false
	}
	if t.Wait == nil || t.Wait.Node == n.ID() || v.Due(t.Wait.Until) {
		t.Wait = &record.Wait{For: record.WaitFacts, Since: since, Until: &until, Stage: place.Stage, Node: n.ID(), Data: WithStatus(place.Data(err), &n.Fact)}
	}
	return true
}

// dueInStage reports whether a node still has to go through the current stage. The second result is true if an earlier pass already
// made the node a target.
func dueInStage(r *ledger.Records, n *ledger.Node) (due, chosen bool) {
	switch stage := r.StageSpec(); {
	case r.Entry(n) != nil:
		return false, false
	case r.Pass.Kind == record.PassRemaining:
		return replacesFallback(r, n, stage), false
	case r.Pass.Kind != record.PassRetry:
		return true, false
	case n.Newcomer && stage.Pick != nil, r.ResumesAt(n) > r.SpecIndex(stage.Name):
		return false, false
	default:
		entry := n.LastWork()
		return true, entry != nil && entry.Name == stage.Name && !UndecidedTarget(entry.Cause)
	}
}

// UndecidedTarget reports whether a node failed because `targets` or `groups` could not be evaluated for it.
func UndecidedTarget(cause *record.Error) bool {
	return cause.AboutTargets()
}

// match evaluates `targets` and then `groups` for a node. It skips `targets` if the node is already chosen. The returned key names
// the last expression evaluated.
func match(v *View, n *ledger.Node, chosen bool, seen *Facts) (key string, matches bool, group string, err error) {
	if !chosen {
		if err = NeedUnknown(v, v.StageSpec().Targets, n, seen); err != nil {
			return "targets", false, "", err
		}
		if matches, err = v.Matches(v.StageSpec().Targets, n, seen); err != nil || !matches {
			return "targets", false, "", err
		}
	}
	group, err = groupKey(v, n, seen)
	return "groups", true, group, err
}

func groupKey(v *View, n *ledger.Node, seen *Facts) (string, error) {
	groups := v.StageSpec().Groups
	if groups == nil {
		return "", nil
	}
	value, err := v.steps.Value(groups.By, v.Vars(n, seen))
	if err != nil {
		return "", err
	}
	switch key := value.(type) {
	case int64, bool:
		return fmt.Sprint(key), nil
	case string:
		if len(key) > maxGroupKey {
			return "", fmt.Errorf("expression %s returns a text of more than %d bytes", groups.By, maxGroupKey)
		}
		return key, nil
	}
	return "", fmt.Errorf("expression %s must return a string, an integer or a boolean", groups.By)
}

// missed returns the nodes that miss this stage because they failed in an earlier `pick` stage.
// It includes such a node if `targets` cannot be evaluated for it.
func missed(v *View, seen *Facts) []Failure {
	if v.Pass.AfterOutcome() || v.StageSpec().Pick != nil || !anyFailed(v.Records) {
		return nil
	}
	var nodes []Failure
	full := fullPicks(v.Records)
	for _, n := range v.Nodes {
		if !n.Failed() || n.Removed() || !v.Pass.Covers(n) || !n.FailedOnlyIn(full) || v.ResumesAt(n) > v.SpecIndex(v.StageSpec().Name) {
			continue
		}
		if key, matches, _, err := match(v, n, false, seen); err != nil {
			nodes = append(nodes, Failure{n, undecidable(key, n, err)})
		} else if matches {
			nodes = append(nodes, Failure{n, &record.Error{Code: record.CauseFailedBefore, Data: record.Document{"stage": n.LastWork().Name}}})
		}
	}
	return nodes
}

// matchingLaterStage returns the nodes that currently match a later stage. It applies only when the first stage of the run opens.
// It ignores `pick` stages, because they need not take every node.
func matchingLaterStage(v *View, others []*ledger.Node, seen *Facts) []Meant {
	if v.Pass.Kind != record.PassMain || v.Run.StageIndex > 0 {
		return nil
	}
	var meant []Meant
	for _, n := range others {
		for _, stage := range v.Pass.Stages[1:] {
			if stage.Pick != nil || stage.Targets.NeedsAllNodes() && seen == nil || stage.Targets.KnownAtRunTime() {
				continue
			}
			if stage.Targets == nil { // this stage takes every node, so no fallback is needed
				break
			}
			if matches, err := v.Matches(stage.Targets, n, seen); err == nil && matches {
				meant = append(meant, Meant{n, stage.Name})
				break
			}
		}
	}
	return meant
}

// NoTargets returns an error if a stage targets no node and does not have allow_empty.
func NoTargets(r *ledger.Records, t *TargetsVerdict) *record.Error {
	stage := r.StageSpec()
	if len(t.Targets)+len(t.Undecided) > 0 || r.Pass.Kind != record.PassMain || stage.AllowEmpty {
		return nil
	}
	data := record.Document{"stage": stage.Name}
	if stage.Targets != nil {
		data["targets"] = stage.Targets.String()
	}
	return &record.Error{Code: record.CodeNoTargets, Data: data}
}

// replacesFallback reports whether a stage can replace a node's fallback stage. This requires that every action of the stage also appears in
// the fallback stage, with the same arguments.
func replacesFallback(r *ledger.Records, n *ledger.Node, stage *playbook.Stage) bool {
	meant := r.SpecOf(n.MeantFor)
	return stage.Name == meant.Name || !stage.Always && stage.Pick == nil && !slices.ContainsFunc(stage.Steps, func(step playbook.Step) bool {
		return !step.IsWait() && !slices.ContainsFunc(meant.Steps, func(due playbook.Step) bool { return due.Includes(&step) })
	})
}

// RemainingStages returns the stages to repeat for the nodes that no stage has taken. The `targets` of each stage still apply.
func RemainingStages(r *ledger.Records) (stages []string) {
	if r.Pass.Kind == record.PassRemaining {
		return nil
	}
	left := r.Filter((*ledger.Node).Remains)
	for i := range r.Spec.Stages {
		if stage := &r.Spec.Stages[i]; slices.ContainsFunc(left, func(n *ledger.Node) bool { return replacesFallback(r, n, stage) }) {
			stages = append(stages, stage.Name)
		}
	}
	return stages
}

// Rechecks reports whether the run has to check a node's role again before its first action, because `targets` depends on the role.
// After its first action, a node stays in the stage. There is no recheck in a stage that runs together with the previous stage.
func Rechecks(v *View, n *ledger.Node) bool {
	stage := v.StageSpec()
	return stage.Targets.MentionsRole() && !v.Simulated && !v.LaterTogether() &&
		!slices.ContainsFunc(n.Actions, func(a record.Action) bool { return a.Stage == stage.Name })
}

// StillTarget reports whether a node still matches `targets` after a recheck. It returns playbook.ErrAbsent if the current role is unknown.
func StillTarget(v *View, n *ledger.Node, seen *Facts) (bool, error) {
	was := n.LastEntry().Role
	if role := n.Fact.Role; role == was || HasNoRole(n) && cmp.Or(n.Fact.LastRole, was) == was {
		return true, nil
	}
	if HasNoRole(n) { // the role changed before the node went down
		return false, nil
	}
	return v.Matches(v.StageSpec().Targets, n, seen)
}

// RoleChanged returns the cause for a node that no longer matches a stage.
func RoleChanged(stage string, n *ledger.Node) *record.Error {
	return &record.Error{Code: record.CauseRoleChanged, Data: record.Document{"stage": stage, "role": lastRole(&n.Fact)}}
}
