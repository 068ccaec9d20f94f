package choose

import (
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// maxLeftPackages limits the package changes that the error of a run lists.
const maxLeftPackages = 5

// unfinished reports whether the run has worked on a node, and has not brought that work to a good end.
func unfinished(n *ledger.Node) bool {
	return n.Worked() && n.LastBatch() != nil && (n.LastBatch().State != record.NodeStageDone || !n.Healthy())
}

// LastStatusDue returns the nodes whose agents have to say what they have left behind, before a run ends with an error. The facts in a
// node's key can be older than an action that has failed at once.
func LastStatusDue(v *View) []*ledger.Node {
	if v.Run.Outcome == "" || v.Run.Outcome == record.RunDone || v.Run.Kill || v.Unstorable || v.Simulated || TraitsOf(v.Records).ExternalWork {
		return nil
	}
	return v.Filter(func(n *ledger.Node) bool {
		return unfinished(n) && startStep(v.Records, n, n.LastBatch()) >= 0 && currentStatus(n).Status != record.StatusUnreachable
	})
}

// WithLeftBehind returns the error of a run that ends, together with what the run leaves behind: the servers that it has stopped or restarted, the
// changes that its agents have yet to undo, and the packages that it has replaced. The error may be nil.
func WithLeftBehind(r *ledger.Records, err *record.Error) *record.Error {
	if err == nil || TraitsOf(r).ExternalWork {
		return err
	}
	left := map[string]any{}
	var down, unchecked record.SomeNodes
	var pending []any
	open := r.Filter(unfinished)
	for _, n := range open {
		if currentStatus(n).Status == record.StatusUnavailable && (TookOut(r, n) || startStep(r, n, n.LastBatch()) >= 0) {
			down.Add(n.ID())
		} else if restartedUnchecked(r, n) {
			unchecked.Add(n.ID())
		}
		if u := n.Fact.Upkeep; u != nil && u.LeftBehind != "" && len(pending) < MaxNamed {
			pending = append(pending, map[string]any{"node": n.ID(), "what": u.LeftBehind})
		}
	}
	if down.Count > 0 {
		left["down"] = someNodes(down)
	}
	if unchecked.Count > 0 {
		left["restarted"] = someNodes(unchecked)
	}
	if pending != nil {
		left["pending"] = pending
	}
	addPackages(left, slices.Concat(open, r.Filter(func(n *ledger.Node) bool { return !unfinished(n) })))
	if len(left) == 0 {
		return err
	}
	with := *err
	with.Data = record.Document{"left_behind": left}
	maps.Copy(with.Data, err.Data)
	return &with
}

// restartedUnchecked reports whether the run has restarted or rebooted a node, and has ended before the node could pass or fail its stage.
func restartedUnchecked(r *ledger.Records, n *ledger.Node) bool {
	entry := n.LastWork()
	if entry == nil || entry.Pass.AfterOutcome() || n.State != record.NodeCancelled && n.State != record.NodeIncomplete || entry.State == record.NodeStageDone {
		return false
	}
	return slices.ContainsFunc(r.SpecOf(entry.Name).Steps, func(step playbook.Step) bool {
		effect, guessed := EffectOf(&step, &n.Fact)
		return !guessed && (effect == record.EffectRestart || effect == record.EffectReboot) && slices.ContainsFunc(n.Actions, func(a record.Action) bool {
			return a.Stage == entry.Name && a.Step == step.Name && n.Stands(&a) && (a.State == record.ActionDone || a.State == record.ActionUnknown && step.Reboots())
		})
	})
}

// addPackages lists the first package changes of the nodes, each with its nodes. It also names the nodes on which a user's command has
// taken the place of the installer, because only that command knows its changes.
func addPackages(left map[string]any, nodes []*ledger.Node) {
	var order []string
	var byCommand record.SomeNodes
	changed := map[string]*record.SomeNodes{}
	for _, n := range nodes {
		var own []string
		unlisted := false
		for i := range n.Actions {
			changes, command := n.Actions[i].Installed()
			own, unlisted = append(own, changes...), unlisted || command
		}
		slices.Sort(own)
		for _, change := range slices.Compact(own) {
			if changed[change] == nil {
				order, changed[change] = append(order, change), &record.SomeNodes{}
			}
			changed[change].Add(n.ID())
		}
		if unlisted {
			byCommand.Add(n.ID())
		}
	}
	var packages []any
	for _, change := range order[:min(len(order), maxLeftPackages)] {
		item := someNodes(*changed[change])
		item["change"], packages = record.CleanText(change, record.MaxName), append(packages, item)
	}
	if packages != nil {
		left["packages"], left["package_count"] = packages, int64(len(order))
	}
	if byCommand.Count > 0 {
		left["by_command"] = someNodes(byCommand)
	}
}

func someNodes(some record.SomeNodes) map[string]any {
	return map[string]any{"nodes": ledger.ListData(some.Nodes), "count": int64(some.Count)}
}
