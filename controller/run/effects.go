package run

import (
	"context"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/record"
)

// execute starts the effects without blocking, and returns the results of lock requests. If resumed is true, an earlier leader may
// already have sent the actions.
func (r *Runner) execute(ctx context.Context, effects policy.Effects, resumed bool) []policy.Input {
	r.Capacity.Decided(r.cluster, r.id, effects.Unbroken)
	if effects.WithdrawLocks {
		r.Capacity.Withdraw(r.cluster, r.id)
	}
	if effects.LeaveQueue {
		r.Capacity.Leave(r.cluster, r.id)
	}
	if effects.EnterQueue {
		run := r.engine.Run()
		r.mailbox.Holds(nil) // holds may have ended while the run was outside the queue; Enqueue reports those that exist
		r.Capacity.Enqueue(&run, r.mailbox)
		r.Inventory.WithPresent(r.cluster, func(present []record.Node) { r.mailbox.Members(true, present, nil) }) // a retried run has ignored membership changes since it ended
	}
	if len(effects.ReturnTurns) > 0 {
		r.Capacity.ReturnTurns(r.cluster, r.id, effects.ReturnTurns)
	}
	if len(effects.UnlockNodes) > 0 {
		r.Capacity.Unlock(r.cluster, r.id, effects.UnlockNodes)
	}
	if len(effects.UnsettledNodes) > 0 {
		r.Capacity.MarkUnsettled(r.cluster, r.id, effects.UnsettledNodes)
	}
	for _, node := range effects.AbandonActions {
		r.stopDispatch(node)
	}
	for i := range effects.StartActions {
		r.startDispatch(ctx, effects.StartActions[i], "", resumed)
	}
	for i := range effects.StopActions {
		r.startDispatch(ctx, effects.StopActions[i].ActionOrder, effects.StopActions[i].Code, resumed)
	}
	for _, key := range effects.CancelFacts {
		if stop := r.asking[key]; stop != nil {
			stop()
			delete(r.asking, key)
		}
	}
	for _, request := range effects.RequestFacts {
		askCtx, stop := context.WithCancel(ctx)
		r.asking[request.Key] = stop
		r.requests.Add(1)
		r.work.Go(func() {
			defer r.requests.Add(-1)
			r.askForFacts(askCtx, request)
		})
	}
	return r.lock(effects.LockNodes)
}

// lock returns the answers to lock requests. The answers overtake the mailbox, so the current holds go with them. Otherwise a rollback
// could open its batch and enter maintenance before it is told of a hold. An empty list is left to the mailbox: it is reliable only once
// the open batch keeps new holds out.
func (r *Runner) lock(requests []policy.LockRequest) (answers []policy.Input) {
	if len(requests) == 0 {
		return nil
	}
	if holds := r.Capacity.Holds(r.cluster, r.id); len(holds) > 0 {
		answers = append(answers, policy.Holds(holds))
	}
	for _, request := range requests {
		answer := reservation.Answer{Closed: choose.ClosedNeighbour(request.Turn, r.cluster, r.Shared.Rules, r.Clock.Now())}
		if answer.Closed == nil {
			answer = r.Capacity.Lock(r.cluster, r.id, request.Request, r.mailbox)
		}
		answers = append(answers, policy.LockAnswer{LockRequest: request, Answer: answer})
	}
	return answers
}

func (r *Runner) stopDispatch(node string) {
	if before, any := r.dispatch[node]; any {
		before.stop()
		delete(r.dispatch, node)
	}
}

// startDispatch starts a dispatcher that sends and follows an action, or stops the action if stopCode is set. It replaces the
// node's previous dispatcher.
func (r *Runner) startDispatch(ctx context.Context, order policy.ActionOrder, stopCode string, resumed bool) {
	before := r.dispatch[order.Node]
	r.stopDispatch(order.Node)
	r.recent.touch(order.Node)
	actionCtx, stop := context.WithCancel(ctx)
	r.dispatch[order.Node] = dispatched{order.Action.ID, stop}
	node := record.NodeKey{Cluster: r.cluster, Node: order.Node}
	d := &dispatcher{
		ActionOrder: order, stopCode: stopCode, agents: r.Agents, limiter: r.Limiter, cluster: r.cluster, runID: r.id, term: r.Term.Term,
		installation: r.Term.Installation, connectTimeout: r.engine.Grace(), sent: resumed || before.actionID == order.Action.ID,
		replaces: before.actionID == order.Action.ID,
		nameMembers: func(cause string, details *wire.Details) string {
			if details == nil {
				return r.Inventory.NameMembers(node, cause)
			}
			return r.Inventory.NameMembersIn(node, cause, details.Members)
		},
		higherTerm: func(term int64) bool { return r.HigherTerm(node, term) },
		report: func(input policy.Input) bool {
			if _, ended := input.(policy.Ended); ended {
				r.Inventory.Acted()
				r.recent.touch(node.Node)
			}
			return r.mailbox.Put(actionCtx, post{input: input}) == nil
		},
	}
	r.actions.Add(1)
	r.work.Add(1)
	d.Start(actionCtx, func() {
		stop()
		r.actions.Add(-1)
		r.work.Done()
	})
}

// Members tells the run which nodes of its cluster have a live key. It does not block.
func (r *Runner) Members(complete bool, present []record.Node, gone []string) {
	r.mailbox.Members(complete, present, gone)
}

// Rules tells the run the rules of its cluster. It does not block.
func (r *Runner) Rules(rules choose.Rules) { r.mailbox.merge(func(w *merged) { w.rules = &rules }) }

// Post sends an input to the run, and returns a function that waits for the resulting commit. It may be called before Run. The
// returned function fails with a *record.RejectedError if the run's state does not allow a command, and with ErrClosed if the runner
// ended first.
func (r *Runner) Post(ctx context.Context, input policy.Input) (wait func(ctx context.Context) (record.Run, error)) {
	p := post{input: input, answer: make(chan answer, 1)}
	err := r.mailbox.Put(ctx, p)
	return func(ctx context.Context) (record.Run, error) {
		if err != nil {
			return record.Run{}, err
		}
		return p.wait(ctx)
	}
}

// AwaitEffects blocks until the effects of all earlier commits have been carried out, or until the runner or ctx ends. A commit
// is visible before its effects. For example, an ended run can briefly keep its place in the queue.
func (r *Runner) AwaitEffects(ctx context.Context) {
	_, _ = r.Post(ctx, policy.Tick{})(ctx) // an error means that the runner or ctx has ended
}

// Forget tells the run that an operator has removed a node, and blocks until the change is committed. ErrClosed means that the
// runner has ended first.
func (r *Runner) Forget(ctx context.Context, node, actor string) error {
	_, err := r.Post(ctx, policy.Forgotten{Node: node, Actor: actor})(ctx)
	return err
}

// wait waits for the answer to a command.
func (p *post) wait(ctx context.Context) (record.Run, error) {
	select {
	case a := <-p.answer:
		return a.run, a.err
	case <-ctx.Done():
		return record.Run{}, ctx.Err()
	}
}
