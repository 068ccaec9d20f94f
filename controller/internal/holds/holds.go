// Package holds handles requests to acquire, renew and release holds, and replaces holds that have lost their runs. A hold is a run
// that lets another tool take one node out of service. The policy engine decides when a hold is granted.
package holds

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/controller/cluster"
	"github.com/replicante-io/playbooks/controller/internal/rules"
	"github.com/replicante-io/playbooks/controller/internal/runners"
	"github.com/replicante-io/playbooks/controller/internal/start"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// maxHolds bounds the open holds of one node.
	maxHolds = 8
	// supersedeAfter is how long a node has to recover after a release, before the next holder may acquire the node even though it is
	// unhealthy.
	supersedeAfter = 30 * time.Second
)

// Config holds the dependencies of a Manager.
type Config struct {
	Store     store.Store
	Inventory *cluster.Inventory
	Capacity  *cluster.Capacity
	Rules     *rules.Cache
	Starter   *start.Starter
	Runners   *runners.Pool
	Clock     record.Clock
	Log       hclog.Logger
	// Redundancy checks the control plane. It may be nil.
	Redundancy func(context.Context) *record.Redundancy
	// Spawn runs work in a goroutine of the term. It returns false if the term is over.
	Spawn func(work func(context.Context) error) bool
}

// Manager handles the holds of one term. It is safe for concurrent use.
type Manager struct {
	Config
	holding  store.OpenKeys // a lock per node, so that a holder who asks twice gets only one hold
	nodeLeft chan struct{}  // wakes WatchStranded
	linked   linkedHolds
}

// New returns a Manager.
func New(config Config) *Manager {
	return &Manager{Config: config, nodeLeft: make(chan struct{}, 1), linked: linkedHolds{tended: map[string]chan struct{}{}, takenOver: make(chan struct{})}}
}

// Acquire returns the run under which the caller may work on a node. It starts a new hold unless the caller already has one, or
// is inside a run that has locked the node. See record.HoldRequest for which requests share a hold.
func (m *Manager) Acquire(ctx context.Context, request record.Request, node record.NodeKey, ask record.HoldRequest, lasts time.Duration, written *record.RequestRecord) (record.Run, error) {
	if err := m.replaceStranded(ctx, node); err != nil {
		return record.Run{}, err
	}
	done, err := m.holding.Lock(ctx, node.Cluster+"/"+node.Node)
	if err != nil {
		return record.Run{}, err
	}
	defer done()
	if outer, inside := m.encloses(node, ask.Inside); inside {
		// A reboot may release the enclosing hold only if that hold was taken for a single command.
		if err := m.refuseToWiden(outer.Hold, ask); err != nil || !ask.Reboot || outer.Hold == nil || !outer.Hold.Command {
			return outer, err
		}
		return m.askAgain(ctx, outer.Hold, outer.Hold.HoldTerms, true, written)
	}
	if rules := m.Rules.For(node.Cluster).Document; ask.ByNode && (rules == nil || !rules.NodesMayHold) {
		return record.Run{}, &record.RejectedError{Code: record.CodeHoldNotAllowed, Data: record.Document{"cluster": node.Cluster, "node": node.Node}}
	}
	hold := record.Hold{Cluster: node.Cluster, Node: node.Node, Actor: request.Actor, Holder: cmp.Or(ask.Holder, request.Actor), Reason: ask.Reason,
		ByNode: ask.ByNode, Machine: ask.Machine || ask.Reboot, HoldTerms: record.HoldTerms{ForMS: lasts.Milliseconds(), Command: ask.Command}, State: record.HoldWaiting}
	open := m.OpenOn(node)
	named := ask.Holder != "" && !ask.Unnamed
	if own := ownHold(open, hold.Actor, hold.Holder); own.Is(record.HoldGranted) || own.Is(record.HoldWaiting) && named {
		if err := m.refuseToWiden(own, ask); err != nil {
			return record.Run{}, err
		}
		hold.Command = hold.Command && own.Command
		return m.askAgain(ctx, own, hold.HoldTerms, ask.Reboot, written)
	}
	if len(open) >= maxHolds {
		return record.Run{}, &record.RejectedError{Code: record.CodeHeld, Data: record.Document{"hold": open[0].Data(), "count": int64(len(open))}}
	}
	id, err := uuid.NewV7()
	if err == nil && ask.Reboot {
		hold.BootID, err = m.bootBefore(ctx, node)
	} else if err == nil && ask.Machine {
		err = m.refuseUnpaired(ctx, node)
	}
	if err != nil {
		return record.Run{}, err
	}
	hold.RunID = id.String()
	return m.Starter.Start(ctx, start.Request{Origin: request, RunID: hold.RunID, Hold: &hold, RunRequest: record.RunRequest{
		Playbook: record.HoldPlaybook, Cluster: node.Cluster, Nodes: []string{node.Node}, Reason: ask.Reason, OverrideFreeze: ask.OverrideFreeze, Override: ask.Override,
	}}, written)
}

// refuseToWiden fails if a request for the whole machine would share a hold that covers only one of its nodes. The hold may be nil.
func (m *Manager) refuseToWiden(h *record.Hold, ask record.HoldRequest) error {
	if h == nil || h.Machine || h.IsLinked() || !ask.Machine && !ask.Reboot {
		return nil
	}
	key := record.NodeKey{Cluster: h.Cluster, Node: h.Node}
	if n := m.Inventory.Lookup([]record.NodeKey{key})[key]; n == nil || !n.SharesMachine() {
		return nil
	}
	return &record.RejectedError{Code: record.CodeHeld, Data: record.Document{"hold": h.Data(), "verb": "widen"}}
}

// encloses looks up a run, and reports whether that run's actions or holder may currently work on the node.
func (m *Manager) encloses(node record.NodeKey, runID string) (record.Run, bool) {
	r, _ := m.Runners.Get(m.Capacity.LockedBy(node))
	if r == nil {
		return record.Run{}, false
	}
	run := r.Committed()
	if run.ID != runID {
		return run, run.Hold.IsLinked() && run.Hold.Link.RunID == runID && run.Hold.Is(record.HoldGranted)
	}
	return run, run.Hold == nil || run.Hold.Is(record.HoldGranted) || slices.ContainsFunc(r.Nodes(), func(n record.RunNode) bool {
		return n.Node == node.Node && len(n.Actions) > 0 && n.Actions[len(n.Actions)-1].State.InFlight()
	})
}

// askAgain updates the terms of an existing hold, such as its duration.
func (m *Manager) askAgain(ctx context.Context, h *record.Hold, terms record.HoldTerms, reboot bool, written *record.RequestRecord) (_ record.Run, err error) {
	if reboot {
		if terms.BootID, err = m.bootBefore(ctx, record.NodeKey{Cluster: h.Cluster, Node: h.Node}); err != nil {
			return record.Run{}, err
		}
	}
	return m.Runners.Tell(ctx, h.RunID, policy.Asked{Terms: &terms, Request: written})
}

// reboots stands for work on a whole machine.
var reboots = &playbook.Spec{Stages: []playbook.Stage{{Steps: []playbook.Step{{Action: record.ActionReboot}}}}}

func refusalBy(caveat *record.Caveat, node record.NodeKey) error {
	return &record.RejectedError{Code: caveat.Code, Data: record.Document{"node": node.Node, "count": int64(1)}.WithNodeReason("why", caveat.AsReason())}
}

// refuseUnpaired fails if a hold on a node's machine would miss a node there. It asks the agent, because the other node may just have joined.
func (m *Manager) refuseUnpaired(ctx context.Context, node record.NodeKey) error {
	known := slices.DeleteFunc(m.Inventory.EnabledNodes(node.Cluster), func(n record.Node) bool { return n.NodeID != node.Node })
	for _, n := range m.Inventory.CheckOnce(ctx, node.Cluster, known) {
		if all := m.Starter.WithNeighbours(reboots, []record.Node{n})[0].Upkeep.AllCaveats(); len(all) > len(n.Upkeep.AllCaveats()) {
			return refusalBy(&all[0], node)
		}
	}
	return nil
}

// bootBefore returns the present boot id of a node's machine. It returns an error if builtin.reboot would refuse to reboot the machine.
func (m *Manager) bootBefore(ctx context.Context, node record.NodeKey) (string, error) {
	known := slices.DeleteFunc(m.Inventory.EnabledNodes(node.Cluster), func(n record.Node) bool { return n.NodeID != node.Node })
	if len(known) == 0 {
		return "", &record.RejectedError{Code: record.CodeUnknownNodes, Data: record.Document{"cluster": node.Cluster, "nodes": []any{node.Node}, "count": int64(1)}}
	}
	n := m.Starter.WithNeighbours(reboots, m.Inventory.CheckOnce(ctx, node.Cluster, known))[0]
	for _, caveat := range n.Upkeep.AllCaveats() {
		if caveat.Forbids(&record.Run{}) && slices.Contains(caveat.Actions, record.ActionReboot) {
			return "", refusalBy(&caveat, node)
		}
	}
	if n.Status == record.StatusUnreachable || n.BootID == "" {
		return "", &record.RejectedError{Code: record.CodeNoBootID, Data: choose.WithStatus(record.Document{"node": node.Node}, &n)}
	}
	return n.BootID, nil
}

// OpenOn returns the holds on a node whose runs are not ending, oldest first.
func (m *Manager) OpenOn(node record.NodeKey) (holds []*record.Hold) {
	for _, r := range m.Runners.All() {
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

// ownHold returns the granted hold of a holder, or else its newest one, or nil.
func ownHold(holds []*record.Hold, actor, holder string) (own *record.Hold) {
	for _, h := range holds {
		if h.Actor == actor && h.Holder == holder && !own.Is(record.HoldGranted) {
			own = h
		}
	}
	return own
}

// Renew returns the run of a hold. If actor is the holder, it also tells the run that the holder is still alive.
func (m *Manager) Renew(ctx context.Context, actor string, node record.NodeKey, runID string, pid int) (record.Run, error) {
	run, err := m.holdRun(ctx, node, runID)
	if err != nil || run.State.Final() || run.Hold.Actor != actor || run.Hold.IsLinked() {
		return run, err
	}
	if run.Hold.Is(record.HoldWaiting) {
		if err := m.supersede(ctx, node); err != nil {
			return record.Run{}, err
		}
	}
	return m.Runners.Tell(ctx, runID, policy.Asked{PID: pid})
}

// holdRun returns the run of a hold on a node. It starts no runner for a run that has ended.
func (m *Manager) holdRun(ctx context.Context, node record.NodeKey, runID string) (run record.Run, err error) {
	r, err := m.Runners.Get(runID)
	if r != nil {
		run = r.Committed()
	} else if err == nil {
		run, err = m.Store.Run(ctx, runID)
	}
	if err == nil && (run.Hold == nil || run.Cluster != node.Cluster || run.Hold.Node != node.Node) {
		err = store.ErrNotFound
	}
	if err != nil {
		return record.Run{}, fmt.Errorf("read hold %s: %w", runID, err)
	}
	return run, nil
}

// supersede ends a released hold whose node is unhealthy. The hold would keep the node locked until the node is repaired, but the
// next holder may need the node to repair it.
func (m *Manager) supersede(ctx context.Context, node record.NodeKey) error {
	for _, h := range m.OpenOn(node) {
		if h.Is(record.HoldReleased) && m.Clock.Now().Sub(*h.ExpiresTS) >= supersedeAfter-choose.ReturnTimeout &&
			slices.ContainsFunc(m.Inventory.EnabledNodes(node.Cluster), func(n record.Node) bool { return n.NodeID == node.Node && n.Status != record.StatusHealthy }) {
			_, err := m.Runners.Tell(ctx, h.RunID, policy.Superseded{})
			return err
		}
	}
	return nil
}

// AcceptMissedWrites accepts the data of a node that lacks writes, and reports whether it has. It does nothing while somebody holds the
// node, because a forced release is then meant for that hold.
func (m *Manager) AcceptMissedWrites(ctx context.Context, node record.NodeKey) (bool, error) {
	if slices.ContainsFunc(m.OpenOn(node), func(h *record.Hold) bool { return h.Is(record.HoldGranted) }) {
		return false, nil
	}
	return m.Inventory.AcceptMissedWrites(ctx, node)
}

// Release finds the hold that a request refers to, and ends it if the caller is allowed to. It returns the hold's run.
func (m *Manager) Release(ctx context.Context, request record.Request, node record.NodeKey, release record.ReleaseRequest, written *record.RequestRecord) (record.Run, error) {
	if err := m.replaceStranded(ctx, node); err != nil {
		return record.Run{}, err
	}
	open := m.OpenOn(node)
	if own := ownHold(open, request.Actor, cmp.Or(release.Holder, request.Actor)); own != nil {
		release.RunID = cmp.Or(release.RunID, own.RunID)
	}
	if h := m.strandedFor(node, open, release); h != nil {
		return record.Run{}, &record.RejectedError{Code: record.CodeHeld, Data: record.Document{"hold": h.Data(), "verb": "release"}}
	}
	if granted := withoutWaiting(open); len(granted) > 0 && !release.Own {
		release.RunID = cmp.Or(release.RunID, granted[0].RunID)
	}
	if release.RunID == "" {
		return record.Run{}, &record.RejectedError{Code: record.CodeNotHeld, Data: record.Document{"cluster": node.Cluster, "node": node.Node, "own": release.Own}}
	}
	run, err := m.holdRun(ctx, node, release.RunID)
	if err != nil || !run.Running() || run.Hold.Is(record.HoldReleased) {
		return run, err
	}
	h := run.Hold
	own := h.Actor == request.Actor && h.Holder == cmp.Or(release.Holder, request.Actor)
	if !own && (h.Overdue == "" && !release.Force || request.Caller.Kind == record.CallerNode && !h.ByNode) {
		return record.Run{}, &record.RejectedError{Code: record.CodeHeld, Data: record.Document{"hold": h.Data(), "verb": "release"}}
	}
	return m.Runners.Tell(ctx, h.RunID, policy.Release{Actor: request.Actor, Reason: release.Reason, ByHolder: own, Request: written})
}
