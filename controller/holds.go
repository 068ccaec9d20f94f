package controller

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// maxHolds bounds the open holds of one node.
	maxHolds = 8
	// supersedeAfter is how long a node has to recover after a release, before the next holder may take it as it is.
	supersedeAfter = 30 * time.Second
)

// Hold asks for a hold on a node, and returns its run. A holder that already has one gets that one. A caller inside a run that has the node gets
// that run. The holder has to call RenewHold until the hold is granted.
func (c *Controller) Hold(ctx context.Context, request record.Request, node record.NodeKey, ask record.HoldRequest, lasts time.Duration) (record.Run, error) {
	return c.write(ctx, request, func(ctx context.Context, t *term, written *record.RequestRecord) (record.Run, error) {
		if err := t.replaceStranded(ctx, node); err != nil {
			return record.Run{}, err
		}
		done, err := t.holding.Lock(ctx, node.Cluster+"/"+node.Node)
		if err != nil {
			return record.Run{}, err
		}
		defer done()
		return t.hold(ctx, request, node, ask, lasts, written)
	})
}

func (t *term) hold(ctx context.Context, request record.Request, node record.NodeKey, ask record.HoldRequest, lasts time.Duration, written *record.RequestRecord) (record.Run, error) {
	if outer, inside := t.encloses(node, ask.Inside); inside {
		if !ask.Reboot || outer.Hold == nil || !outer.Hold.Command { // a reboot must not free a hold that outlasts the command
			return outer, nil
		}
		return t.askAgain(ctx, outer.Hold, outer.Hold.HoldTerms, true, written)
	}
	if rules := t.rules.of(node.Cluster).Document; ask.ByNode && (rules == nil || !rules.NodesMayHold) {
		return record.Run{}, &record.RejectedError{Code: record.CodeHoldNotAllowed, Data: record.Document{"cluster": node.Cluster, "node": node.Node}}
	}
	hold := record.Hold{Cluster: node.Cluster, Node: node.Node, Actor: request.Actor, Holder: cmp.Or(ask.Holder, request.Actor), Reason: ask.Reason,
		ByNode: ask.ByNode, HoldTerms: record.HoldTerms{ForMS: lasts.Milliseconds(), Command: ask.Command}, State: record.HoldWaiting}
	open := t.holdsOn(node)
	if own := ownHold(open, hold.Actor, hold.Holder); own != nil && !own.Is(record.HoldReleased) {
		hold.Command = hold.Command && own.Command
		return t.askAgain(ctx, own, hold.HoldTerms, ask.Reboot, written)
	}
	if len(open) >= maxHolds {
		return record.Run{}, &record.RejectedError{Code: record.CodeHeld, Data: record.Document{"hold": open[0].Data(), "count": int64(len(open))}}
	}
	id, err := uuid.NewV7()
	if err == nil && ask.Reboot {
		hold.BootID, err = t.bootBefore(ctx, node)
	}
	if err != nil {
		return record.Run{}, err
	}
	hold.RunID = id.String()
	return t.start(ctx, request, launch{id: hold.RunID, hold: &hold, RunRequest: record.RunRequest{
		Playbook: record.HoldPlaybook, Cluster: node.Cluster, Nodes: []string{node.Node}, Reason: ask.Reason, OverrideFreeze: ask.OverrideFreeze, Override: ask.Override,
	}}, written)
}

// encloses returns the run with an id, and whether its actions or its holder may work on a node now.
func (t *term) encloses(node record.NodeKey, runID string) (record.Run, bool) {
	r, _ := t.runnerOf(runID)
	if r == nil || t.shared.Capacity.LockedBy(node) != runID {
		return record.Run{}, false
	}
	run := r.Committed()
	return run, run.Hold == nil || run.Hold.Is(record.HoldGranted) || slices.ContainsFunc(r.Nodes(), func(n record.RunNode) bool {
		return n.Node == node.Node && len(n.Actions) > 0 && n.Actions[len(n.Actions)-1].State.InFlight()
	})
}

// askAgain gives a hold new terms.
func (t *term) askAgain(ctx context.Context, h *record.Hold, terms record.HoldTerms, reboot bool, written *record.RequestRecord) (_ record.Run, err error) {
	if reboot {
		if terms.BootID, err = t.bootBefore(ctx, record.NodeKey{Cluster: h.Cluster, Node: h.Node}); err != nil {
			return record.Run{}, err
		}
	}
	return t.tell(ctx, h.RunID, policy.Asked{Terms: &terms, Request: written})
}

// bootBefore returns the present boot id of a node's machine. It refuses a machine that builtin.reboot would refuse.
func (t *term) bootBefore(ctx context.Context, node record.NodeKey) (string, error) {
	known := slices.DeleteFunc(t.enabledNodes(node.Cluster), func(n record.Node) bool { return n.NodeID != node.Node })
	if len(known) == 0 {
		return "", &record.RejectedError{Code: record.CodeUnknownNodes, Data: record.Document{"cluster": node.Cluster, "nodes": []any{node.Node}, "count": int64(1)}}
	}
	reboots := &playbook.Spec{Stages: []playbook.Stage{{Steps: []playbook.Step{{Action: record.ActionReboot}}}}}
	n := t.withNeighbours(reboots, t.look(ctx, node.Cluster, known))[0]
	for _, caveat := range n.Upkeep.AllCaveats() {
		if caveat.Forbids(&record.Run{}) && slices.Contains(caveat.Actions, record.ActionReboot) {
			return "", &record.RejectedError{Code: caveat.Code, Data: record.Document{"node": node.Node, "why": caveat.Message, "count": int64(1)}}
		}
	}
	if n.Status == record.StatusUnreachable || n.BootID == "" {
		return "", &record.RejectedError{Code: record.CodeNoBootID, Data: choose.WithStatus(record.Document{"node": node.Node}, &n)}
	}
	return n.BootID, nil
}

// holdsOn returns the holds of a node that are not ending, the oldest first.
func (t *term) holdsOn(node record.NodeKey) (holds []*record.Hold) {
	for _, r := range t.all() {
		if r.Cluster() != node.Cluster {
			continue
		}
		if run := r.Committed(); run.Hold != nil && run.Hold.Node == node.Node && run.Running() {
			holds = append(holds, run.Hold)
		}
	}
	slices.SortFunc(holds, func(a, b *record.Hold) int { return cmp.Compare(a.RunID, b.RunID) })
	return holds
}

// withoutWaiting returns the holds that have been granted, including those that have been released since.
func withoutWaiting(holds []*record.Hold) []*record.Hold {
	return slices.DeleteFunc(slices.Clone(holds), func(h *record.Hold) bool { return h.Is(record.HoldWaiting) })
}

// ownHold returns the newest hold of a holder, or nil.
func ownHold(holds []*record.Hold, actor, holder string) *record.Hold {
	for _, h := range slices.Backward(holds) {
		if h.Actor == actor && h.Holder == holder {
			return h
		}
	}
	return nil
}

// RenewHold says that the holder is still there, and returns the hold's run. A hold is granted only while its holder asks, by this or by
// Hold. For anybody but its holder, it only reads.
func (c *Controller) RenewHold(ctx context.Context, actor string, node record.NodeKey, runID string) (record.Run, error) {
	t, err := c.current()
	if err != nil {
		return record.Run{}, err
	}
	run, err := t.holdRun(ctx, node, runID)
	if err != nil || run.State.Final() || run.Hold.Actor != actor {
		return run, err
	}
	if run.Hold.Is(record.HoldWaiting) {
		if err := t.supersede(ctx, node); err != nil {
			return record.Run{}, err
		}
	}
	return t.tell(ctx, runID, policy.Asked{})
}

// holdRun returns the run of a hold on a node. It does not revive one that has ended.
func (t *term) holdRun(ctx context.Context, node record.NodeKey, runID string) (run record.Run, err error) {
	r, err := t.runnerOf(runID)
	if r != nil {
		run = r.Committed()
	} else if err == nil {
		run, err = t.shared.Store.Run(ctx, runID)
	}
	if err == nil && (run.Hold == nil || run.Cluster != node.Cluster || run.Hold.Node != node.Node) {
		err = store.ErrNotFound
	}
	if err != nil {
		return record.Run{}, fmt.Errorf("read hold %s: %w", runID, err)
	}
	return run, nil
}

// supersede ends a released hold whose node is not well. It would keep the node locked until that is repaired, and the next holder may want to do so.
func (t *term) supersede(ctx context.Context, node record.NodeKey) error {
	for _, h := range t.holdsOn(node) {
		if h.Is(record.HoldReleased) && t.shared.Clock.Now().Sub(*h.ExpiresTS) >= supersedeAfter-choose.ReturnPatience &&
			slices.ContainsFunc(t.enabledNodes(node.Cluster), func(n record.Node) bool { return n.NodeID == node.Node && n.Status != record.StatusHealthy }) {
			_, err := t.tell(ctx, h.RunID, policy.Superseded{})
			return err
		}
	}
	return nil
}

// Release ends a hold, and returns its run. Its holder may do so. Others may if the hold is overdue, or with force. A node never releases what a
// person holds from elsewhere.
func (c *Controller) Release(ctx context.Context, request record.Request, node record.NodeKey, release record.ReleaseRequest) (record.Run, error) {
	return c.write(ctx, request, func(ctx context.Context, t *term, written *record.RequestRecord) (record.Run, error) {
		if err := t.replaceStranded(ctx, node); err != nil {
			return record.Run{}, err
		}
		open := t.holdsOn(node)
		if own := ownHold(open, request.Actor, cmp.Or(release.Holder, request.Actor)); own != nil {
			release.RunID = cmp.Or(release.RunID, own.RunID)
		}
		if h := t.strandedFor(node, open, release); h != nil {
			return record.Run{}, &record.RejectedError{Code: record.CodeHeld, Data: record.Document{"hold": h.Data(), "verb": "release"}}
		}
		if granted := withoutWaiting(open); len(granted) > 0 && !release.Own {
			release.RunID = cmp.Or(release.RunID, granted[0].RunID)
		}
		if release.RunID == "" {
			return record.Run{}, &record.RejectedError{Code: record.CodeNotHeld, Data: record.Document{"cluster": node.Cluster, "node": node.Node, "own": release.Own}}
		}
		run, err := t.holdRun(ctx, node, release.RunID)
		if err != nil || !run.Running() || run.Hold.Is(record.HoldReleased) {
			return run, err
		}
		h := run.Hold
		own := h.Actor == request.Actor && h.Holder == cmp.Or(release.Holder, request.Actor)
		if !own && (h.Overdue == "" && !release.Force || request.Caller.Kind == record.CallerNode && !h.ByNode) {
			return record.Run{}, &record.RejectedError{Code: record.CodeHeld, Data: record.Document{"hold": h.Data(), "verb": "release"}}
		}
		return t.tell(ctx, h.RunID, policy.Release{Actor: request.Actor, Reason: release.Reason, Request: written})
	})
}

// checkHold refuses a playbook with the step of a hold unless a holder starts it: nobody would release the node.
func checkHold(start launch, spec *playbook.Spec) error {
	for _, step := range spec.AllSteps {
		if step.IsHold() && start.hold == nil {
			return &record.RejectedError{Code: record.CodeNoHolder, Data: record.Document{"playbook": start.Playbook}}
		}
	}
	return nil
}

// warnOfPrimary warns a holder that nothing is going to move the role of its node.
func warnOfPrimary(run *record.Run, known []record.Node) {
	for i := range known {
		if n := &known[i]; n.NodeID == run.Hold.Node && n.Role == record.RolePrimary && (n.Upkeep == nil || n.Upkeep.Driver == "") {
			run.Warnings = append(run.Warnings, record.Error{Code: record.CodeDowntime, Data: record.Document{
				"node": n.NodeID, "count": int64(1), "why": "it is the primary, and its agent has no driver that could hand the role over"}})
		}
	}
}
