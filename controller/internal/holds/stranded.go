package holds

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/replicante-io/playbooks/controller/internal/start"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// A hold is stranded if its node has left service and no open run will bring the node back. That happens if the store has lost
// the run, or if the run ended before its last step. The leader then creates a replacement hold, which locks the node. Operators
// see and release the replacement like any other hold.

// strandedEvery is the interval between checks for stranded holds, while an agent reports that it has left service for a hold.
const strandedEvery = 2 * time.Second

// NodesChanged wakes WatchStranded if one of the nodes has left service for a hold. It does not block.
func (m *Manager) NodesChanged(present []record.Node) {
	if slices.ContainsFunc(present, func(n record.Node) bool { return n.LeftFor() != "" }) {
		select {
		case m.nodeLeft <- struct{}{}:
		default:
		}
	}
}

// WatchStranded replaces stranded holds until ctx ends.
func (m *Manager) WatchStranded(ctx context.Context) {
	for {
		left := m.Inventory.LeftForHolds()
		for _, node := range left {
			if err := m.replaceStranded(ctx, node); err != nil && ctx.Err() == nil {
				m.Log.Warn("cannot check whether the hold of a node is lost; trying again", "cluster", node.Cluster, "node", node.Node, "error", err)
			}
		}
		if len(left) == 0 {
			select {
			case <-m.nodeLeft:
			case <-ctx.Done():
				return
			}
		} else if !retry.Sleep(ctx, strandedEvery) {
			return
		}
	}
}

// replaceStranded creates a replacement hold if a node's agent reports a hold that has no open run. The holder may still be
// working, so the replacement starts as granted and only a person can release it.
func (m *Manager) replaceStranded(ctx context.Context, node record.NodeKey) error {
	done, err := m.holding.Lock(ctx, node.Cluster+"/"+node.Node)
	if err != nil {
		return err
	}
	defer done()
	known := slices.DeleteFunc(m.Inventory.EnabledNodes(node.Cluster), func(n record.Node) bool { return n.NodeID != node.Node || n.LeftFor() == "" })
	if len(known) == 0 {
		return nil
	}
	lost := known[0].LeftFor()
	switch run, err := m.holdRun(ctx, node, lost); {
	case errors.Is(err, store.ErrNotFound):
	case err != nil || !run.State.Final() || run.Unsettled > 0:
		return err
	}
	earlier := withoutWaiting(m.OpenOn(node))
	if slices.ContainsFunc(earlier, func(h *record.Hold) bool { return cmp.Or(h.Replaces, h.RunID) >= lost }) || // ids of runs sort by time
		m.Inventory.CheckOnce(ctx, node.Cluster, known)[0].LeftFor() != lost { // the node has just rejoined
		return nil
	}
	for _, h := range earlier { // a restore of the store has brought these holds back
		if _, err := m.Runners.Tell(ctx, h.RunID, policy.Superseded{}); err != nil {
			return err
		}
	}
	return m.replaceLost(ctx, node, lost, "only its agent remembers the hold")
}

// ReplaceForHolder replaces a hold that its holder reports as lost, and returns the replacement's run. It returns
// store.ErrNotFound if the node has another hold.
func (m *Manager) ReplaceForHolder(ctx context.Context, node record.NodeKey, lost string) (record.Run, error) {
	if err := m.replaceStranded(ctx, node); err != nil {
		return record.Run{}, err
	}
	done, err := m.holding.Lock(ctx, node.Cluster+"/"+node.Node)
	if err != nil {
		return record.Run{}, err
	}
	defer done()
	if len(withoutWaiting(m.OpenOn(node))) == 0 {
		if err := m.replaceLost(ctx, node, lost, "only its holder remembers the hold"); err != nil {
			return record.Run{}, err
		}
	}
	for _, h := range m.OpenOn(node) {
		if h.Replaces == lost {
			return m.holdRun(ctx, node, h.RunID)
		}
	}
	return record.Run{}, store.ErrNotFound
}

// replaceLost starts a hold that is granted and overdue.
func (m *Manager) replaceLost(ctx context.Context, node record.NodeKey, lost, reason string) error {
	now := m.Clock.Now()
	return m.replaceHold(ctx, node, record.Hold{Replaces: lost, Holder: "an unknown holder", Reason: reason,
		State: record.HoldGranted, GrantedTS: &now, ExpiresTS: &now, Overdue: record.OverdueExpired})
}

// strandedFor returns a hold that a release request may refer to but must not end, or nil. The argument open lists the node's open holds.
//
// There are two cases. The owner of a lost hold is unknown, so a caller that releases only its own hold must not end the
// replacement. A hold with an unsettled action must be resolved instead of released.
func (m *Manager) strandedFor(node record.NodeKey, open []*record.Hold, release record.ReleaseRequest) *record.Hold {
	for _, h := range open {
		if h.IsReplacement() && h.Is(record.HoldGranted) && (release.RunID == h.Replaces || release.RunID == "" && release.Own) {
			return h
		}
	}
	for _, r := range m.Runners.All() {
		if release.RunID != "" || r.Cluster() != node.Cluster || !r.Unsettled(node.Node) {
			continue
		}
		if run := r.Committed(); run.Hold != nil {
			return run.UnsettledHold()
		}
	}
	return nil
}

// RejoinAfterResolve must be called before a command is passed to a run. It acts only if the command resolves the unsettled
// action of a hold whose run has ended.
//
// Such a hold has no holder any more, so nothing would undo its before_stop. RejoinAfterResolve therefore starts a replacement
// hold that is already released, and that returns the node to service. The replacement is stored first so that it survives a
// crash just after the command.
func (m *Manager) RejoinAfterResolve(ctx context.Context, runID string, c record.Command) error {
	r, _ := m.Runners.Get(runID) // the command reports the error
	if r == nil || c.Verb != record.VerbResolve || !r.Unsettled(c.Node) {
		return nil
	}
	run := r.Committed()
	node := record.NodeKey{Cluster: run.Cluster, Node: c.Node}
	if run.Hold == nil || run.Running() || !m.Inventory.Present(node) {
		return nil
	}
	return m.replaceHold(ctx, node, record.Hold{Replaces: runID, Holder: run.Hold.Holder, Reason: run.Hold.Reason,
		State: record.HoldReleased, ExpiresTS: new(m.Clock.Now().Add(choose.ReturnTimeout))})
}

// replaceHold starts the run of a hold that replaces a stranded one.
func (m *Manager) replaceHold(ctx context.Context, node record.NodeKey, hold record.Hold) error {
	id, err := uuid.NewV7()
	if err != nil {
		return err
	}
	caller := record.Caller{Name: "leader", Kind: record.CallerController}
	request := record.Request{Actor: caller.Actor(), Caller: caller, Operation: "hold-node"}
	hold.RunID, hold.Cluster, hold.Node, hold.Actor = id.String(), node.Cluster, node.Node, request.Actor
	_, err = m.Starter.Start(ctx, start.Request{Origin: request, RunID: hold.RunID, Hold: &hold, RunRequest: record.RunRequest{
		Playbook: record.HoldPlaybook, Cluster: node.Cluster, Nodes: []string{node.Node}, Reason: "it replaces the hold of run " + hold.Replaces,
	}}, request.Record())
	return err
}
