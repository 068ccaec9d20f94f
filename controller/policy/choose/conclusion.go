package choose

import (
	"cmp"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// needs lists what a node can report that it needs. Expressions see each need as node.needs_NAME.
var needs = []record.Effect{record.EffectRestart, record.EffectReboot}

// whyExcluded returns why the stages that a node has not passed do not target it. It returns nil if the reason is unknown, or if the
// playbook has no final_check. The argument seen may be nil.
//
// It finds the reason by evaluating `targets` again: first as if the node had no caveat, and then as if it also had each need. A stage
// that would have had nothing to do on the node gives no reason.
func whyExcluded(v *View, n *ledger.Node, seen *Facts) *record.Error {
	upkeep := n.Fact.Upkeep
	if v.Spec.FinalCheck == 0 || upkeep == nil {
		return nil
	}
	caveat := slices.IndexFunc(upkeep.Caveats, func(c record.Caveat) bool { return c.ExcludesNode() })
	for _, stage := range ledger.MainPass(v.Spec).Stages {
		if stage.Targets == nil || n.DoneWith(stage.Name) {
			continue
		}
		vars, node := v.Vars(n, seen), v.NodeVar(n.ID(), &n.Fact)
		vars["node"] = node
		targeted := func() bool {
			matches, err := stage.Targets.Bool(vars)
			return matches && err == nil
		}
		if targeted() {
			continue
		}
		if caveat >= 0 {
			node["caveats"] = []any{}
			switch c := upkeep.Caveats[caveat]; {
			case !targeted():
			case hasWork(stage, vars):
				return &record.Error{Code: c.Code, Data: record.Document{"node": n.ID()}.WithNodeReason("why", c.AsReason())}
			default:
				continue
			}
		}
		for _, need := range needs {
			node["needs_"+string(need)] = true
			if !hasRestarted(v.Records, n, need) && targeted() {
				return notNeeded(need, upkeep)
			}
		}
	}
	return nil
}

// hasWork reports whether a stage would run a step with these variables, or might.
func hasWork(stage *playbook.Stage, vars playbook.Vars) bool {
	return slices.ContainsFunc(stage.Steps, func(step playbook.Step) bool {
		if step.When == nil {
			return !step.IsFollowUp()
		}
		runs, err := step.When.Bool(vars)
		return runs || err != nil
	})
}

func notNeeded(need record.Effect, upkeep *record.Upkeep) *record.Error {
	data := record.Document{"need": string(need)}
	if need == record.EffectRestart && upkeep.Driver != "" && !upkeep.WatchesFiles {
		data["unwatched"] = upkeep.Driver
	}
	return &record.Error{Code: record.CauseNotNeeded, Data: data}
}

// NeededLater returns the cause for a node that was left out because it needed no restart or reboot, but that needs it now.
// Otherwise it returns nil.
func NeededLater(n *ledger.Node) *record.Error {
	why := omissionReason(n.LastCause())
	if why.Code != record.CauseNotNeeded || n.Fact.Upkeep.Needs(why.Need) == "" {
		return nil
	}
	return &record.Error{Code: record.CauseNeededLater, Data: record.Document{"need": string(why.Need)}}
}

// omissionReason reduces a cause, which may be nil, to the parts that several nodes can share.
func omissionReason(cause *record.Error) record.OmissionReason {
	if cause == nil {
		return record.OmissionReason{}
	}
	need, _ := cause.Data["need"].(string)
	unwatched, _ := cause.Data["unwatched"].(string)
	return record.OmissionReason{Code: cause.Code, Need: record.Effect(need), Unwatched: unwatched}
}

// Announced returns the changes that the run has announced for a node, and that none of its restarts has made yet. It omits a setting
// whose next value was unknown, because that value may equal the old one. It returns none after a retry, because the repair before that
// may have undone an edit on purpose.
func Announced(r *ledger.Records, n *ledger.Node) (changes []record.SettingChange) {
	if r.Run.Forecast == nil || r.Run.Retries > 0 || r.Pass.AfterOutcome() {
		return nil
	}
	for row, c := range r.Run.Forecast.Changes {
		made := slices.ContainsFunc(n.Actions, func(a record.Action) bool {
			return a.StartReport != nil && slices.ContainsFunc(a.StartReport.Changes, func(seen record.SettingChange) bool { return seen.Name == c.Name })
		})
		if slices.Contains(n.Announced, row) && !made && !c.AfterUnknown {
			changes = append(changes, c.SettingChange)
		}
	}
	return changes
}

// Conclusion returns what a completed run has left out, and who the primary is. It returns nil if the playbook has no final_check.
func Conclusion(r *ledger.Records) *record.Conclusion {
	if r.Spec.FinalCheck == 0 {
		return nil
	}
	c := &record.Conclusion{Unfinalized: unfinalized(r)}
	for _, n := range r.Nodes {
		why := omissionReason(cmp.Or(NeededLater(n), n.LastCause()))
		why.Forgotten = why.Code == record.CauseDisabled && n.Forgotten()
		// A node is DONE if it has passed one stage, and did not need another. Its cause says so.
		missedStage := n.State == record.NodeDone && why.Code != "" && why.Code != record.CauseResolved && why.Code != record.CauseRebootedWith
		if missedStage || n.State == record.NodeSkipped || n.State == record.NodeRemoved {
			c.Add(n.ID(), why)
		}
		if report := n.StartReport(); report != nil {
			c.AddUnchanged(n.ID(), report.Unchanged)
		}
		if n.Fact.Role == record.RolePrimary && n.Answers() && !n.Removed() && !n.Withdrawn() {
			c.Primaries = cmp.Or(c.Primaries, &record.SomeNodes{})
			c.Primaries.Add(n.ID())
		}
	}
	return c
}

// unfinalized returns what finalizes an upgrade to another series. It returns nil while a node is left behind, which that would cut off.
func unfinalized(r *ledger.Records) (u *record.Unfinalized) {
	if !r.Spec.ChangesSeries() {
		return nil
	}
	var releases []release.Release
	for _, n := range r.Nodes {
		releases = append(releases, release.Of(&n.Fact))
		if n.Fact.Upkeep != nil {
			u = cmp.Or(u, n.Fact.Upkeep.Unfinalized)
		}
	}
	if release.Mixed(releases) {
		return nil
	}
	return u
}
