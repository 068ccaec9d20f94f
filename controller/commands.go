package controller

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/run"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// handoverPause is how long a command waits that finds a run's runner being replaced.
const handoverPause = 20 * time.Millisecond

// command passes an operator's command to the run's runner and waits for its answer.
func (t *term) command(ctx context.Context, request record.Request, runID string, command record.Command, written *record.RequestRecord) (record.Run, error) {
	if command.Verb == record.VerbRetry && (command.Latest || command.Revision > 0) {
		return t.retryWith(ctx, request, runID, command, written)
	}
	if err := t.rejoinAfterResolve(ctx, runID, command); err != nil {
		return record.Run{}, err
	}
	return t.tell(ctx, runID, commandInput(request, command, written))
}

func commandInput(request record.Request, command record.Command, written *record.RequestRecord) policy.Command {
	caller := request.Caller
	caller.Address = ""
	return policy.Command{Command: command, Actor: request.Actor, Also: request.Also(), Anonymous: caller.Kind == record.CallerAnonymous, Caller: caller, Request: written}
}

// tell gives an input to the run's runner, and returns the run once the result is committed.
func (t *term) tell(ctx context.Context, runID string, input policy.Input) (record.Run, error) {
	for {
		answer, err := t.tryTell(ctx, runID, input)
		if !errors.Is(err, run.ErrClosed) {
			return answer, err
		}
		if !retry.Sleep(ctx, handoverPause) {
			return record.Run{}, ErrNotLeading
		}
	}
}

// tryTell is one try of tell. If the run had ended and needed no runner, it makes one. That runs only once it has its input, because a
// runner that finds nothing to do ends.
func (t *term) tryTell(ctx context.Context, runID string, input policy.Input) (record.Run, error) {
	r, err := t.runnerOf(runID)
	if err != nil {
		return record.Run{}, err
	}
	if r != nil {
		return r.Post(ctx, input)(ctx)
	}
	wait, err := t.revive(ctx, runID, input)
	if err != nil {
		return record.Run{}, err
	}
	return wait(ctx)
}

// runnerOf is the runner of a run, nil if there is none. The error says why this leader leaves the run alone.
func (t *term) runnerOf(runID string) (*run.Runner, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.runners[runID], t.left[runID]
}

// revive makes a runner for a run that has ended, with its first input. It returns what waits for the answer.
func (t *term) revive(ctx context.Context, runID string, input policy.Input) (wait func(ctx context.Context) (record.Run, error), err error) {
	select {
	case t.reviving <- struct{}{}:
		defer func() { <-t.reviving }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if r, err := t.runnerOf(runID); r != nil || err != nil {
		return func(ctx context.Context) (record.Run, error) { return r.Post(ctx, input)(ctx) }, err
	}
	ended, err := t.shared.Store.Run(ctx, runID)
	if err != nil {
		return nil, fmt.Errorf("read run %s: %w", runID, err)
	}
	if ended.FinishTS == nil && !ended.Rests() { // it has a runner, or is about to have one
		return nil, fmt.Errorf("run %s is being taken over: %w", runID, store.ErrUnavailable)
	}
	c, err := t.claim(ctx, runID)
	if err != nil {
		return nil, err
	}
	r := t.runner(c, policy.Refused{})
	wait = r.Post(ctx, input)
	if !t.own(r) {
		r.Close() // the term is over
	}
	return wait, nil
}

// forget removes a node that has no live key, and disables it: if it should come back, nothing is left of what it was trusted with. First,
// runs write off what may still run on it: nobody could tell them of its end.
func (t *term) forget(ctx context.Context, actor string, node record.NodeKey, written *record.RequestRecord) error {
	if t.shared.Inventory.Present(node) {
		return &record.RejectedError{Code: record.CodeNodePresent, Data: record.Document{"cluster": node.Cluster, "node": node.Node}}
	}
	if holds := t.holdsOn(node); len(holds) > 0 {
		return &record.RejectedError{Code: record.CodeHeld, Data: record.Document{"hold": holds[0].Data(), "verb": "forget"}}
	}
	for _, r := range t.all() {
		if err := t.writeOff(ctx, actor, node, r); err != nil {
			return fmt.Errorf("write off what run %s has on node %s: %w", r.ID(), node.Node, err)
		}
	}
	about := written.About(record.AuditTarget{Cluster: node.Cluster, Node: node.Node})
	disabled := &record.DisabledNode{ClusterID: node.Cluster, NodeID: node.Node, Reason: "it was forgotten", DisabledBy: actor, DisabledTS: record.Time(t.wall())}
	if err := t.shared.Inventory.Forget(ctx, node, disabled, about); err != nil {
		return fmt.Errorf("forget node %s of cluster %s: %w", node.Node, node.Cluster, err)
	}
	return nil
}

// writeOff tells a run that a node is forgotten. A runner that is being replaced is waited for.
func (t *term) writeOff(ctx context.Context, actor string, node record.NodeKey, r *run.Runner) error {
	for r != nil && r.Cluster() == node.Cluster && !r.IsCampaign() {
		err := r.Forget(ctx, node.Node, actor)
		if !errors.Is(err, run.ErrClosed) {
			return err
		}
		if !retry.Sleep(ctx, handoverPause) {
			return ErrNotLeading
		}
		r, _ = t.runnerOf(r.ID())
	}
	return nil
}
