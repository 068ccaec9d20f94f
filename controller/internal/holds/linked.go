package holds

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/controller/internal/start"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// A linked hold has no holder outside. A goroutine of the leader plays that part: it reads what the committed record of the run wants, tells
// the hold, and reports the hold's state to the run. It keeps nothing that a new leader would miss.

// The shortest and the longest interval between two requests to a linked hold. Each makes the hold check its cluster.
const (
	minRenewal = 20 * time.Millisecond
	maxRenewal = time.Second
)

// linkedHolds knows the goroutines that tend linked holds.
type linkedHolds struct {
	takenOver chan struct{} // closed once all open runs have their runners

	mu     sync.Mutex               // no other lock is taken while mu is held
	tended map[string]chan struct{} // wakes the goroutine of a hold, by its run ID
}

// TakenOver lets the linked holds be tended. Call it once, after the takeover.
func (m *Manager) TakenOver() { close(m.linked.takenOver) }

// Tend makes sure that the linked holds in a run's committed records are tended, and that they see a change at once.
func (m *Manager) Tend(run *record.Run, nodes []record.RunNode) {
	if h := run.Hold; h.IsLinked() && run.Running() && !h.Is(record.HoldReleased) { // its run may have ended under an earlier leader
		m.tend(tender{m: m, id: run.ID, runID: h.Link.RunID, node: h.Link.Node}, false)
	}
	for i := range nodes {
		if turn := nodes[i].Machine; turn.Open() {
			for _, h := range turn.Holds {
				m.tend(tender{m: m, id: h.RunID, runID: run.ID, node: nodes[i].Node}, true)
			}
		}
	}
}

func (m *Manager) tend(t tender, changed bool) {
	m.linked.mu.Lock()
	wake, exists := m.linked.tended[t.id]
	if !exists {
		wake = make(chan struct{}, 1)
		m.linked.tended[t.id] = wake
	} else if changed && len(wake) == 0 {
		wake <- struct{}{}
	}
	m.linked.mu.Unlock()
	if !exists {
		m.Spawn(func(ctx context.Context) error {
			t.run(ctx, wake)
			return nil
		})
	}
}

// tender is the holder of one linked hold.
type tender struct {
	m           *Manager
	id          string // the hold's run ID
	runID, node string // whom the hold is for
	last        choose.Link
}

func (t *tender) run(ctx context.Context, wake chan struct{}) {
	select {
	case <-t.m.linked.takenOver:
	case <-ctx.Done():
	}
	for changed := time.Now(); ctx.Err() == nil; {
		before := t.last.State
		done, err := t.renew(ctx)
		if err != nil && ctx.Err() == nil {
			t.m.Log.Warn("cannot tend a linked hold; trying again", "run", t.runID, "hold", t.id, "error", err)
		}
		if done && t.leave(wake) {
			return
		}
		if t.last.State != before {
			changed = time.Now()
		}
		interval := min(max(time.Since(changed)/10, minRenewal), maxRenewal)
		if err != nil {
			interval = maxRenewal
		}
		select {
		case <-wake:
			changed = time.Now()
		case <-time.After(interval):
		case <-ctx.Done():
		}
	}
}

// leave ends the tending unless the run has changed meanwhile, and reports whether it did.
func (t *tender) leave(wake chan struct{}) bool {
	t.m.linked.mu.Lock()
	defer t.m.linked.mu.Unlock()
	if len(wake) == 0 {
		delete(t.m.linked.tended, t.id)
	}
	return len(wake) == 0
}

// renew makes one request to the hold, and reports to the run. It returns true if nothing is left to do.
func (t *tender) renew(ctx context.Context) (done bool, err error) {
	turn, ended, err := t.turn(ctx)
	if err != nil || !turn.Open() {
		return err == nil || errors.Is(err, store.ErrNotFound), err
	}
	at := slices.IndexFunc(turn.Holds, func(h record.LinkedHold) bool { return h.RunID == t.id })
	if at < 0 {
		return true, nil
	}
	if t.last.State != choose.LinkEnded {
		link := choose.Link{LinkedHold: turn.Holds[at]}
		if link.Node == "" {
			t.guardControlPlane(ctx, turn, &link)
		} else if err := t.drive(ctx, turn, at < turn.Preparing, &link); err != nil {
			return false, err
		}
		t.last = link
	}
	if ended {
		return true, nil
	}
	_, err = t.m.Runners.Tell(ctx, t.runID, policy.Linked{Of: t.node, Round: turn.Round, Link: t.last})
	return false, err
}

// turn returns the committed turn of the run's node, or nil, and whether the run has ended.
func (t *tender) turn(ctx context.Context) (turn *record.MachineTurn, ended bool, err error) {
	r, err := t.m.Runners.Get(t.runID)
	if r != nil {
		turn, ended = r.Turn(t.node)
		return turn, ended, nil
	} else if err != nil { // this leader cannot advance the run
		return nil, true, nil
	}
	n, err := t.m.Store.RunNode(ctx, t.runID, t.node)
	return n.Machine, true, err
}

// drive brings the hold to where the turn wants it, as far as one request can, and fills in the link.
func (t *tender) drive(ctx context.Context, turn *record.MachineTurn, prepares bool, link *choose.Link) error {
	run, err := t.m.holdRun(ctx, link.Key(), t.id)
	if errors.Is(err, store.ErrNotFound) && turn.Is(record.TurnReserving) {
		run, err = t.create(ctx, turn, link.Key())
	}
	switch rejected, refused := errors.AsType[*record.RejectedError](err); {
	case refused && rejected.Code != record.CodeNotLeading:
		link.State, link.Err = choose.LinkEnded, &record.Error{Code: rejected.Code, Data: start.RejectionData(rejected)}
		return nil
	case errors.Is(err, store.ErrNotFound):
		link.State = choose.LinkEnded
		return nil
	case err != nil || run.State.Final() || run.Outcome != "" || run.Hold.Is(record.HoldReleased):
	case turn.Is(record.TurnReturning, record.TurnWithdrawing):
		run, err = t.m.Runners.Tell(ctx, t.id, policy.Release{Actor: run.Hold.Actor, ByHolder: true})
	default:
		asked := policy.Asked{Prepare: prepares, Grant: turn.Is(record.TurnGranting, record.TurnActing)}
		if turn.Terms != run.Hold.HoldTerms {
			asked.Terms = &turn.Terms
		}
		if turn.Is(record.TurnReserving) {
			err = t.m.supersede(ctx, link.Key())
		}
		if err == nil {
			run, err = t.m.Runners.Tell(ctx, t.id, asked)
		}
	}
	if err != nil {
		return err
	}
	t.describe(&run, link)
	if run.Waiting != nil && link.State < choose.LinkCleared {
		for _, paused := range t.m.Capacity.PausedWithLocks(link.Cluster) {
			_, _ = t.m.Runners.Tell(ctx, paused, policy.MakeWay{}) // the next request tries again
		}
	}
	return nil
}

func (t *tender) describe(run *record.Run, link *choose.Link) {
	h := run.Hold
	link.Wait, link.HandedOver = run.Waiting, h.HandedOver
	switch {
	case run.State.Final():
		link.State = choose.LinkEnded
	case run.Outcome != "" || h.Is(record.HoldReleased):
		link.State = choose.LinkReleased
	case h.Is(record.HoldGranted):
		link.State = choose.LinkGranted
	case h.Link.Cleared:
		link.State = choose.LinkCleared
	case run.Touched():
		n := t.m.Inventory.Lookup([]record.NodeKey{link.Key()})[link.Key()]
		link.State, link.WasHealthy = choose.LinkReserved, n != nil && n.Status == record.StatusHealthy
	}
	if run.Outcome != "" && run.Outcome != record.RunDone || run.State.Final() && run.State != record.RunDone {
		link.Err = run.Error
	}
}

// create starts the run of the hold, unless the machine's nodes cannot be held together.
func (t *tender) create(ctx context.Context, turn *record.MachineTurn, key record.NodeKey) (record.Run, error) {
	r, _ := t.m.Runners.Get(t.runID)
	if r == nil {
		return record.Run{}, store.ErrNotFound
	}
	owner := r.Committed()
	if err := t.m.Starter.CheckLinked(&owner, t.node, turn); err != nil {
		return record.Run{}, err
	}
	link := &record.HoldLink{RunID: owner.ID, Cluster: owner.Cluster, Node: t.node, Machine: turn.Machine, Playbook: owner.Playbook.Name}
	if owner.Parent != nil {
		link.Campaign = owner.Parent.RunID
	}
	for _, h := range turn.Holds {
		if h.Cluster == key.Cluster && h.Node != key.Node {
			link.With = append(link.With, h.Node)
		}
	}
	wanted := record.RunRequest{Playbook: record.HoldPlaybook, Cluster: key.Cluster, Nodes: []string{key.Node},
		Reason: owner.Playbook.Name + " in cluster " + owner.Cluster + " works on machine " + turn.Machine}
	if key.Cluster == owner.Cluster {
		link.With = append(link.With, t.node)
		wanted.Override, wanted.OverrideLimit, wanted.OverrideFreeze = owner.Override, owner.OverrideLimit, owner.OverrideFreeze
	}
	caller := record.Caller{Name: "leader", Kind: record.CallerController}
	request := record.Request{Actor: caller.Actor(), AlsoBy: []string{owner.RequestedBy}, Caller: caller, Operation: "hold-node"}
	hold := record.Hold{RunID: t.id, Cluster: key.Cluster, Node: key.Node, Actor: request.Actor, Holder: "run " + owner.ID, Reason: wanted.Reason,
		HoldTerms: turn.Terms, State: record.HoldWaiting, Link: link}
	return t.m.Starter.Start(ctx, start.Request{Origin: request, RunID: t.id, Hold: &hold, RunRequest: wanted}, request.Record())
}
