package controller

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// A hold is stranded if its node has left service, and no open run is going to bring it back: the store has lost the run, or the run has ended before
// its last step. The leader then makes a hold that replaces it. That hold locks the node, is shown and is released like any other.

// strandedEvery is the interval between checks for stranded holds, while an agent reports that it has left service for a hold.
const strandedEvery = 2 * time.Second

// watchStranded replaces stranded holds until ctx ends.
func (t *term) watchStranded(ctx context.Context) {
	for {
		left := t.shared.Inventory.LeftForHolds()
		for _, node := range left {
			if err := t.replaceStranded(ctx, node); err != nil && ctx.Err() == nil {
				t.log.Warn("cannot check whether the hold of a node is lost; trying again", "cluster", node.Cluster, "node", node.Node, "error", err)
			}
		}
		if len(left) == 0 {
			select {
			case <-t.nodeLeft:
			case <-ctx.Done():
				return
			}
		} else if !retry.Sleep(ctx, strandedEvery) {
			return
		}
	}
}

// replaceStranded gives a node a hold if only its agent remembers one. The work of the holder may still be going on, so the new hold is granted, and
// only a person releases it.
func (t *term) replaceStranded(ctx context.Context, node record.NodeKey) error {
	done, err := t.holding.Lock(ctx, node.Cluster+"/"+node.Node)
	if err != nil {
		return err
	}
	defer done()
	known := slices.DeleteFunc(t.enabledNodes(node.Cluster), func(n record.Node) bool { return n.NodeID != node.Node || n.LeftFor() == "" })
	if len(known) == 0 {
		return nil
	}
	lost := known[0].LeftFor()
	switch run, err := t.holdRun(ctx, node, lost); {
	case errors.Is(err, store.ErrNotFound):
	case err != nil || !run.State.Final() || run.Unsettled > 0:
		return err
	}
	earlier := withoutWaiting(t.holdsOn(node))
	if slices.ContainsFunc(earlier, func(h *record.Hold) bool { return cmp.Or(h.Replaces, h.RunID) >= lost }) || // ids of runs sort by time
		t.look(ctx, node.Cluster, known)[0].LeftFor() != lost { // it has just rejoined
		return nil
	}
	for _, h := range earlier { // a restore has brought it back
		if _, err := t.tell(ctx, h.RunID, policy.Superseded{}); err != nil {
			return err
		}
	}
	return t.replaceLost(ctx, node, lost, "only its agent remembers the hold")
}

// ReplaceLostHold returns the run that replaces a hold which was granted, and which the store has lost. It is for the holder, who may be the last to
// remember it: an agent reports no hold if it has no driver, or has lost its data. It returns store.ErrNotFound if the node has another hold.
func (c *Controller) ReplaceLostHold(ctx context.Context, node record.NodeKey, lost string) (record.Run, error) {
	t, err := c.current()
	if err != nil {
		return record.Run{}, err
	}
	if err := t.replaceStranded(ctx, node); err != nil {
		return record.Run{}, err
	}
	done, err := t.holding.Lock(ctx, node.Cluster+"/"+node.Node)
	if err != nil {
		return record.Run{}, err
	}
	defer done()
	if len(withoutWaiting(t.holdsOn(node))) == 0 {
		if err := t.replaceLost(ctx, node, lost, "only its holder remembers the hold"); err != nil {
			return record.Run{}, err
		}
	}
	for _, h := range t.holdsOn(node) {
		if h.Replaces == lost {
			return t.holdRun(ctx, node, h.RunID)
		}
	}
	return record.Run{}, store.ErrNotFound
}

// replaceLost starts a hold that is granted and overdue.
func (t *term) replaceLost(ctx context.Context, node record.NodeKey, lost, reason string) error {
	now := t.shared.Clock.Now()
	return t.replaceHold(ctx, node, record.Hold{Replaces: lost, Holder: "an unknown holder", Reason: reason,
		State: record.HoldGranted, GrantedTS: &now, ExpiresTS: &now, Overdue: record.OverdueExpired})
}

// strandedFor returns the hold that a release may mean and cannot end, or nil. Open are the node's open holds. An unsettled action has to be resolved
// instead. And nobody can tell whose a lost hold was, so a caller that wants to end only its own hold must not end its replacement.
func (t *term) strandedFor(node record.NodeKey, open []*record.Hold, release record.ReleaseRequest) *record.Hold {
	for _, h := range open {
		if h.IsReplacement() && h.Is(record.HoldGranted) && (release.RunID == h.Replaces || release.RunID == "" && release.Own) {
			return h
		}
	}
	for _, r := range t.all() {
		if release.RunID != "" || r.Cluster() != node.Cluster || !r.Unsettled(node.Node) {
			continue
		}
		if run := r.Committed(); run.Hold != nil {
			return run.UnsettledHold()
		}
	}
	return nil
}

// rejoinAfterResolve prepares for a command that writes off the unsettled action of a hold whose run has ended. Such a hold has no holder any more, and
// nothing would undo its before_stop. So a released hold waits for the node first: it then survives a crash just after the command.
func (t *term) rejoinAfterResolve(ctx context.Context, runID string, c record.Command) error {
	r, _ := t.runnerOf(runID) // the command reports the error
	if r == nil || c.Verb != record.VerbResolve || !r.Unsettled(c.Node) {
		return nil
	}
	run := r.Committed()
	node := record.NodeKey{Cluster: run.Cluster, Node: c.Node}
	if run.Hold == nil || run.Running() || !t.shared.Inventory.Present(node) {
		return nil
	}
	return t.replaceHold(ctx, node, record.Hold{Replaces: runID, Holder: run.Hold.Holder, Reason: run.Hold.Reason,
		State: record.HoldReleased, ExpiresTS: new(t.shared.Clock.Now().Add(choose.ReturnPatience))})
}

// replaceHold starts the run of a hold that replaces a stranded one.
func (t *term) replaceHold(ctx context.Context, node record.NodeKey, hold record.Hold) error {
	id, err := uuid.NewV7()
	if err != nil {
		return err
	}
	caller := record.Caller{Name: "leader", Kind: record.CallerController}
	request := record.Request{Actor: caller.Actor(), Caller: caller, Operation: "hold-node"}
	hold.RunID, hold.Cluster, hold.Node, hold.Actor = id.String(), node.Cluster, node.Node, request.Actor
	_, err = t.start(ctx, request, launch{id: hold.RunID, hold: &hold, RunRequest: record.RunRequest{
		Playbook: record.HoldPlaybook, Cluster: node.Cluster, Nodes: []string{node.Node}, Reason: "it replaces the hold of run " + hold.Replaces,
	}}, request.Record())
	return err
}

// afterGrant returns the playbook of holds without the steps that come before the grant.
func afterGrant(applied record.Playbook, spec *playbook.Spec) (record.Playbook, *playbook.Spec, error) {
	stage := maps.Clone(applied.Spec["stages"].([]any)[0].(map[string]any))
	stage["steps"] = stage["steps"].([]any)[slices.IndexFunc(spec.Stages[0].Steps, func(s playbook.Step) bool { return s.IsHold() }):]
	applied.Spec = maps.Clone(applied.Spec)
	applied.Spec["stages"] = []any{stage}
	spec, err := playbook.Load(applied.Spec)
	return applied, spec, err
}
