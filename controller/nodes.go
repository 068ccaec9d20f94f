package controller

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/internal/compare"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// Glance returns the nodes of a cluster with their latest status, for display. See cluster.StatusCache.Nodes for the details.
func (c *Controller) Glance(ctx context.Context, cluster, first string) (nodes []record.Node, silent map[string]string, err error) {
	t, err := c.current()
	if err != nil {
		return nil, nil, err
	}
	nodes, silent = t.statuses.Nodes(ctx, cluster, first)
	return nodes, silent, nil
}

// Differences compares the enabled nodes of a cluster. It reads their settings only if settings is true. It returns store.ErrNotFound
// if the cluster has no such node.
func (c *Controller) Differences(ctx context.Context, cluster string, settings bool) (record.Differences, error) {
	return inTerm(ctx, c, func(ctx context.Context, t *term) (record.Differences, error) {
		nodes, _ := t.statuses.Nodes(ctx, cluster, "")
		nodes = slices.DeleteFunc(slices.Clone(nodes), func(n record.Node) bool { return n.Disabled })
		switch {
		case len(nodes) == 0:
			return record.Differences{}, store.ErrNotFound
		case settings:
			return compare.WithSettings(ctx, t.shared.Inventory, nodes), nil
		}
		return compare.Facts(nodes), nil
	})
}

// Exec runs a read-only action on nodes, and returns their responses. It waits for no run, and takes no lock. The audit entry is
// stored before any agent is called. Nothing else is stored, so a repeated request runs the action again.
func (c *Controller) Exec(ctx context.Context, request record.Request, exec record.ExecRequest) (record.Exec, error) {
	return inTerm(ctx, c, func(ctx context.Context, t *term) (record.Exec, error) {
		result, err := t.executor.Run(ctx, request, exec)
		if ctx.Err() != nil { // the result would wrongly show the nodes as unreachable
			return record.Exec{}, ErrNotLeading
		}
		return result, err
	})
}

// Forget removes a node that has no live key from the inventory. Runs stop waiting for actions that may still be running on the
// node.
func (c *Controller) Forget(ctx context.Context, request record.Request, node record.NodeKey) error {
	_, err := c.write(ctx, request, func(ctx context.Context, t *term, written *record.RequestRecord) (record.Run, error) {
		return record.Run{}, t.forget(ctx, request.Actor, node, written)
	})
	return err
}

// forget removes a node that has no live key. It also disables the node, so that the node is not trusted if it comes back. Runs
// first write off their actions on the node, because no agent will report how those actions ended.
func (t *term) forget(ctx context.Context, actor string, node record.NodeKey, written *record.RequestRecord) error {
	if t.shared.Inventory.Present(node) {
		return &record.RejectedError{Code: record.CodeNodePresent, Data: record.Document{"cluster": node.Cluster, "node": node.Node}}
	}
	if holds := t.holds.OpenOn(node); len(holds) > 0 {
		return &record.RejectedError{Code: record.CodeHeld, Data: record.Document{"hold": holds[0].Data(), "verb": "forget"}}
	}
	for _, r := range t.runners.All() {
		if err := t.runners.WriteOff(ctx, actor, node, r); err != nil {
			return fmt.Errorf("write off the actions of run %s on node %s: %w", r.ID(), node.Node, err)
		}
	}
	about := written.About(record.AuditTarget{Cluster: node.Cluster, Node: node.Node})
	disabled := &record.DisabledNode{ClusterID: node.Cluster, NodeID: node.Node, Reason: "it was forgotten", DisabledBy: actor, DisabledTS: record.Time(t.wall())}
	if err := t.shared.Inventory.Forget(ctx, node, disabled, about); err != nil {
		return fmt.Errorf("forget node %s of cluster %s: %w", node.Node, node.Cluster, err)
	}
	_ = t.conditions.Update(ctx) // the caller sees the node's findings gone at once; after an error, the next tick tries again
	return nil
}

// Hold requests a hold on a node, and returns the hold's run. A holder that already has a hold on the node gets the existing run.
// A caller inside a run that has locked the node gets that run. The holder has to call RenewHold until the hold is granted.
func (c *Controller) Hold(ctx context.Context, request record.Request, node record.NodeKey, ask record.HoldRequest, lasts time.Duration) (record.Run, error) {
	return c.write(ctx, request, func(ctx context.Context, t *term, written *record.RequestRecord) (record.Run, error) {
		return t.holds.Acquire(ctx, request, node, ask, lasts, written)
	})
}

// RenewHold confirms that the holder is still alive, and returns the hold's run. A hold is granted only while its holder keeps
// calling RenewHold or Hold. A call by anybody else only reads the run.
func (c *Controller) RenewHold(ctx context.Context, actor string, node record.NodeKey, runID string) (record.Run, error) {
	return c.NoteHeldCommand(ctx, actor, node, runID, 0)
}

// NoteHeldCommand is like RenewHold, and also records the process ID of the holder's command, unless that ID is 0.
func (c *Controller) NoteHeldCommand(ctx context.Context, actor string, node record.NodeKey, runID string, pid int) (record.Run, error) {
	t, err := c.current()
	if err != nil {
		return record.Run{}, err
	}
	return t.holds.Renew(ctx, actor, node, runID, pid)
}

// Release ends a hold, and returns its run. The holder may always release it. Others may release it if it is overdue, or with
// force. A node may never release a hold that a person has requested from elsewhere.
func (c *Controller) Release(ctx context.Context, request record.Request, node record.NodeKey, release record.ReleaseRequest) (record.Run, error) {
	return c.write(ctx, request, func(ctx context.Context, t *term, written *record.RequestRecord) (record.Run, error) {
		return t.holds.Release(ctx, request, node, release, written)
	})
}

// AcceptMissedWrites ends record.ReasonMissedWrites of a node that nobody holds, and reports whether the node had that reason.
func (c *Controller) AcceptMissedWrites(ctx context.Context, node record.NodeKey) (bool, error) {
	t, err := c.current()
	if err != nil {
		return false, err
	}
	return t.holds.AcceptMissedWrites(ctx, node)
}

// ReplaceLostHold replaces a granted hold that the store has lost, and returns the replacement's run. It returns
// store.ErrNotFound if the node has another hold.
//
// The holder calls it, because nobody else may remember the hold. An agent reports no hold if it has no driver or has lost its
// data.
func (c *Controller) ReplaceLostHold(ctx context.Context, node record.NodeKey, lost string) (record.Run, error) {
	return c.inTerm(ctx, func(ctx context.Context, t *term) (record.Run, error) {
		return t.holds.ReplaceForHolder(ctx, node, lost)
	})
}
