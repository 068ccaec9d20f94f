package controller

import (
	"context"
	"fmt"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/controller/internal/start"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/record"
)

// Start creates and queues a run of a playbook's latest or named revision. A repeated request with the same idempotency key
// returns the same run.
func (c *Controller) Start(ctx context.Context, request record.Request, wanted record.RunRequest) (record.Run, error) {
	return c.write(ctx, request, func(ctx context.Context, t *term, written *record.RequestRecord) (record.Run, error) {
		return t.starter.Start(ctx, start.Request{RunRequest: wanted, Origin: request}, written)
	})
}

// Command passes an operator's command to a run, and returns the run once the result is committed. It returns a
// *record.RejectedError if the run's state does not allow the command.
func (c *Controller) Command(ctx context.Context, request record.Request, runID string, command record.Command) (record.Run, error) {
	return c.write(ctx, request, func(ctx context.Context, t *term, written *record.RequestRecord) (record.Run, error) {
		return t.command(ctx, request, runID, command, written)
	})
}

// command passes an operator's command to the run's runner and waits for its answer.
func (t *term) command(ctx context.Context, request record.Request, runID string, command record.Command, written *record.RequestRecord) (record.Run, error) {
	if err := t.checkOtherClusters(ctx, request.Caller, runID, command.Verb); err != nil {
		return record.Run{}, err
	}
	if command.Verb == record.VerbRetry && (command.Latest || command.Revision > 0) {
		return t.starter.RetryWithRevision(ctx, request, runID, commandInput(request, command, written))
	}
	if err := t.holds.RejoinAfterResolve(ctx, runID, command); err != nil {
		return record.Run{}, err
	}
	return t.runners.Tell(ctx, runID, commandInput(request, command, written))
}

// checkOtherClusters refuses a command that lets a run go on, unless the caller has that right in all clusters of its shared machines. The
// API has checked only the run's own cluster, and a campaign has checked its starter.
func (t *term) checkOtherClusters(ctx context.Context, caller record.Caller, runID string, verb record.Verb) error {
	permission, goesOn := map[record.Verb]access.Permission{record.VerbApprove: access.Approve, record.VerbConfirm: access.Control,
		record.VerbResume: access.Control, record.VerbRetry: access.Control}[verb]
	if !goesOn || caller.Kind == record.CallerCampaign || caller.Kind == record.CallerAnonymous {
		return nil
	}
	run, err := t.shared.Store.Run(ctx, runID)
	if err != nil {
		return fmt.Errorf("read run %s: %w", runID, err)
	}
	return t.starter.MayIn(ctx, caller, permission, &run)
}

func commandInput(request record.Request, command record.Command, written *record.RequestRecord) policy.Command {
	caller := request.Caller
	caller.Address = ""
	return policy.Command{Command: command, Actor: request.Actor, Also: request.Also(), Anonymous: caller.Kind == record.CallerAnonymous, Caller: caller, Request: written}
}

// RetryDelivery sends a run's undelivered notifications to a hook again.
func (c *Controller) RetryDelivery(ctx context.Context, request record.Request, runID, hook string) error {
	_, err := c.write(ctx, request, func(ctx context.Context, t *term, written *record.RequestRecord) (record.Run, error) {
		return record.Run{}, t.notifier.Retry(ctx, runID, hook, written)
	})
	return err
}

// RetryHook tries again at once what waits for a hook. It returns store.ErrNotFound if the leader lacks the hook.
func (c *Controller) RetryHook(ctx context.Context, hook string) error {
	_, err := inTerm(ctx, c, func(_ context.Context, t *term) (struct{}, error) { return struct{}{}, t.notifier.Resend(hook) })
	return err
}

// TestHook sends a marked message to a hook. It returns store.ErrNotFound if the leader lacks the hook.
func (c *Controller) TestHook(ctx context.Context, actor, hook string) (record.HookTest, error) {
	return inTerm(ctx, c, func(ctx context.Context, t *term) (record.HookTest, error) { return t.notifier.Test(ctx, hook, actor) })
}

// Plan returns what a requested run would do, and creates nothing. It rejects the same requests as Start, except that the cluster
// may be busy or frozen.
func (c *Controller) Plan(ctx context.Context, request record.Request, wanted record.RunRequest) (record.Plan, error) {
	return inTerm(ctx, c, func(ctx context.Context, t *term) (record.Plan, error) {
		return t.planner.ForRequest(ctx, start.Request{RunRequest: wanted, Origin: request})
	})
}

// PlanRun returns what a run will still do, and what has changed since the run was requested. If fresh is set, it first checks
// the status of all nodes. Otherwise it uses cached facts. The plan of an ended run has no stages. PlanRun changes nothing.
func (c *Controller) PlanRun(ctx context.Context, runID string, fresh bool) (record.Plan, error) {
	return inTerm(ctx, c, func(ctx context.Context, t *term) (record.Plan, error) { return t.planner.ForRun(ctx, runID, fresh) })
}

// PlanRestart asks a node's agent what a restart would do. It returns store.ErrNotFound for an unknown node.
func (c *Controller) PlanRestart(ctx context.Context, node record.NodeKey) (record.StartReport, error) {
	return inTerm(ctx, c, func(ctx context.Context, t *term) (record.StartReport, error) { return t.planner.ForNode(ctx, node) })
}

// Turns returns what each cluster of a campaign waits for, if its child run has not started yet. It changes nothing.
func (c *Controller) Turns(ctx context.Context, runID string) (map[string]record.Turn, error) {
	return inTerm(ctx, c, func(ctx context.Context, t *term) (map[string]record.Turn, error) { return t.planner.Turns(ctx, runID) })
}
