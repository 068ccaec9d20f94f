// Package children starts, commands and reads the child runs of campaigns. Package campaign decides what to do with them.
package children

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/controller/campaign"
	"github.com/replicante-io/playbooks/controller/internal/runners"
	"github.com/replicante-io/playbooks/controller/internal/start"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/run"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// maxChildCalls limits the concurrent operations on child runs.
	maxChildCalls = 16
	// readChildren is how many children one query reads.
	readChildren = 500
)

// Config holds the dependencies of a Manager.
type Config struct {
	*start.Fleet
	Store   store.Store
	Starter *start.Starter
	Runners *runners.Pool
	Log     hclog.Logger
	// Spawn runs work in a goroutine of the term. It returns false if the term is over.
	Spawn func(work func(context.Context) error) bool
	// Once calls do(), unless a request with the same idempotency key has already been carried out.
	Once func(ctx context.Context, request record.Request, do func(context.Context, *record.RequestRecord) (record.Run, error)) (record.Run, error)
	// Command passes a command to a run, in the same way as an operator's command.
	Command func(ctx context.Context, request record.Request, runID string, command record.Command, written *record.RequestRecord) (record.Run, error)
}

// Manager operates on child runs for the runners of campaigns, which reach it through run.Shared.Children. It is safe for concurrent use.
type Manager struct {
	Config
	calls chan struct{} // a semaphore for maxChildCalls
}

// New returns a Manager.
func New(config Config) *Manager {
	return &Manager{Config: config, calls: make(chan struct{}, maxChildCalls)}
}

// Review reads the results of a child run that has ended. A child that is gone from the store counts as having done nothing.
//
// Review first waits until the child has released its queue position and its locks. Otherwise the campaign would find the cluster
// busy, and the cluster would lose its turn.
func (m *Manager) Review(ctx context.Context, review campaign.Review) (campaign.Findings, error) {
	if child, _ := m.Runners.Get(review.Child.RunID); child != nil {
		child.AwaitEffects(ctx)
	}
	spec, err := m.Playbooks.Spec(ctx, review.Child.Playbook, review.Child.Revision)
	if err != nil {
		return campaign.Findings{}, err
	}
	var nodes []record.RunNode
	err = m.inTerm(ctx, func(ctx context.Context) (err error) {
		nodes, _, err = m.Store.RunNodes(ctx, review.Child.RunID, nil, store.Page{})
		return err
	})
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return campaign.Findings{}, fmt.Errorf("read the nodes of run %s: %w", review.Child.RunID, err)
	}
	return review.Find(spec, nodes, m.Inventory.Known(review.Cluster)), nil
}

// Read returns the runs with the given IDs, and skips those that do not exist. It prefers a runner's copy, which can be newer
// than a read from the store.
func (m *Manager) Read(ctx context.Context, ids []string) ([]record.Run, error) {
	var found []record.Run
	var stored []string
	for _, id := range ids {
		if r, _ := m.Runners.Get(id); r != nil {
			found = append(found, r.Committed())
		} else {
			stored = append(stored, id)
		}
	}
	for ids := range slices.Chunk(stored, readChildren) {
		err := store.RetryUnavailable(ctx, func() error {
			runs, _, err := m.Store.Runs(ctx, store.RunFilter{IDs: ids}, store.Page{})
			found = append(found, runs...)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}

// inTerm runs work() to completion even if the caller's context ends first, because a half-created child must still get its runner.
func (m *Manager) inTerm(ctx context.Context, work func(ctx context.Context) error) error {
	select {
	case m.calls <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	done := make(chan error, 1)
	if !m.Spawn(func(ctx context.Context) error {
		defer func() { <-m.calls }()
		done <- store.RetryUnavailable(ctx, func() error { return work(ctx) })
		return nil
	}) {
		<-m.calls
		return context.Canceled
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Keep protects child runs from expiring, or lets them expire if kept is false.
//
// If kept is false, the children's retention period starts now, even if the campaign has already released them once. That happens if
// a retried campaign ends before it has protected its children again.
func (m *Manager) Keep(ctx context.Context, ids []string, kept bool) error {
	runs, err := m.Read(ctx, ids)
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxChildCalls)
	for i := range runs {
		if runs[i].Kept && kept {
			continue
		}
		group.Go(func() error {
			return m.inTerm(ctx, func(ctx context.Context) (err error) {
				if !runs[i].Kept {
					_, err = m.Runners.Tell(ctx, runs[i].ID, policy.Keep(true))
				}
				if err == nil && !kept {
					_, err = m.Runners.Tell(ctx, runs[i].ID, policy.Keep(false))
				}
				if errors.Is(err, store.ErrNotFound) || !errors.Is(err, runners.ErrNotLeading) && errors.As(err, new(*record.RejectedError)) {
					return nil // the child has expired, or this leader cannot advance it
				}
				return err
			})
		})
	}
	return cmp.Or(err, group.Wait())
}

// errDeferred means that an order was not carried out, and may be given again later.
var errDeferred = errors.New("the order is withdrawn")

// Carry carries out a campaign's order for a child run. The order takes effect once, even if several leaders try it.
func (m *Manager) Carry(ctx context.Context, parent record.Run, order campaign.Order) (campaign.Result, error) {
	caller := record.Caller{Name: parent.Playbook.Name + "/" + parent.ID, Kind: record.CallerCampaign}
	request := record.Request{
		Actor: "campaign/" + parent.Playbook.Name, AlsoBy: append([]string{parent.RequestedBy}, parent.AlsoRequestedBy...), Caller: caller,
		Operation: string(order.Child.Order) + "-run",
		// The key is unique, because API requests cannot use this prefix and schedule names cannot contain "_".
		Key: fmt.Sprintf("%s_child/%s/%d", record.ScheduleKeys, order.Child.RunID, order.Child.Orders), Digest: "campaign",
	}
	err := m.inTerm(ctx, func(ctx context.Context) error {
		_, err := m.Once(ctx, request, func(ctx context.Context, written *record.RequestRecord) (record.Run, error) {
			return m.carry(ctx, &parent, order, request, written)
		})
		return err
	})
	result := campaign.Result{Order: order}
	var rejected *record.RejectedError
	switch {
	case err == nil:
	case ctx.Err() != nil, errors.Is(err, context.Canceled), errors.Is(err, runners.ErrNotLeading), errors.Is(err, store.ErrStaleTerm):
		return result, err
	case errors.Is(err, errDeferred), errors.As(err, &rejected) && (rejected.Code == record.CodeClusterBusy || rejected.Code == record.CodeFrozen):
		result.Deferred = true
	case rejected != nil:
		result.Refusal = &record.Error{Code: rejected.Code, Data: start.RejectionData(rejected)}
	default:
		result.Refusal = &record.Error{Code: record.CodeScheduleError, Data: record.Document{"error": record.CleanText(err.Error(), record.MaxReason)}}
	}
	runs, err := m.Read(ctx, []string{order.Child.RunID})
	if len(runs) > 0 {
		result.Run = &runs[0]
	}
	return result, err
}

func (m *Manager) carry(ctx context.Context, parent *record.Run, order campaign.Order, request record.Request, written *record.RequestRecord) (record.Run, error) {
	tell := func(command record.Command) (record.Run, error) {
		command.Reason = "by campaign " + parent.Playbook.Name
		if last := parent.LastCommand; last != nil && last.Reason != "" {
			command.Reason = last.Reason
		}
		return m.Command(ctx, request, order.Child.RunID, command, written)
	}
	switch order.Child.Order {
	case record.OrderPause:
		return tell(record.Command{Verb: record.VerbPause})
	case record.OrderResume:
		return tell(record.Command{Verb: record.VerbResume})
	case record.OrderCancel, record.OrderKill:
		return tell(record.Command{Verb: record.VerbCancel, Kill: order.Child.Order == record.OrderKill})
	}
	if order.Withdrawn {
		return record.Run{}, errDeferred
	}
	approver, err := m.checkRights(ctx, parent, order)
	switch {
	case err != nil:
		return record.Run{}, err
	case order.Child.Order == record.OrderStart:
		return m.start(ctx, parent, order, approver, request, written)
	}
	run, err := tell(record.Command{Verb: record.VerbRetry})
	if rejected := new(record.RejectedError); errors.As(err, &rejected) && rejected.Code == record.CodeNothingToRetry && rejected.Data["state"] == string(record.RunPaused) {
		return tell(record.Command{Verb: record.VerbResume})
	}
	return run, err
}

// checkRights refuses a child run if the person who started the campaign no longer has the right to start it. It returns the
// person whose approval covers the child, or nil.
func (m *Manager) checkRights(ctx context.Context, parent *record.Run, order campaign.Order) (approver *record.Caller, err error) {
	bindings, err := m.Starter.AllBindings(ctx)
	if err != nil {
		return nil, err
	}
	target := access.Target{Cluster: order.Cluster, Playbook: order.Child.Playbook}
	if by := parent.Campaign.StartedBy; by != nil && !access.Can(*by, bindings, access.Start, target) {
		return nil, &record.RejectedError{Code: record.CodeNoRight, Data: record.Document{"caller": by.Actor(), "cluster": target.Cluster, "playbook": target.Playbook}}
	}
	for _, approval := range parent.Campaign.Approvals {
		if (approval.Stage == "" || approval.Stage == order.Child.Stage) && access.Can(approval.By, bindings, access.Approve, target) {
			approver = &approval.By
		}
	}
	return approver, nil
}

// start creates a child run. The start is refused if the cluster has become busy since the campaign checked it.
func (m *Manager) start(ctx context.Context, parent *record.Run, order campaign.Order, approver *record.Caller, request record.Request, written *record.RequestRecord) (record.Run, error) {
	child := &order.Child
	req := start.Request{
		RunRequest: record.RunRequest{
			Playbook: child.Playbook, Revision: child.Revision, Cluster: order.Cluster, Params: child.Params, Where: parent.Where,
			Reason: parent.Reason, IfBusy: "fail", OverrideFreeze: parent.OverrideFreeze, OverrideLimit: parent.OverrideLimit, Override: parent.Override,
		},
		Origin: request, RunID: child.RunID, ApprovedBy: approver, RightsOf: cmp.Or(parent.Campaign.StartedBy, parent.Campaign.ScheduledBy), CampaignSince: parent.CreatedTS,
		Parent: &record.Parent{RunID: parent.ID, Campaign: parent.Playbook.Name, Stage: child.Stage},
	}
	if child.From != "" {
		var err error
		if req.Nodes, err = m.unfinished(ctx, child.From, order.Cluster); err != nil {
			return record.Run{}, err
		}
		req.Where = ""
	}
	req.Origin.Actor, req.Origin.AlsoBy = parent.RequestedBy, parent.AlsoRequestedBy
	run, err := m.Starter.Start(ctx, req, written)
	if errors.Is(err, store.ErrExists) { // an earlier order has created the child, under another idempotency key
		return run, nil
	}
	return run, err
}

// unfinished returns the nodes that a run has not finished, and that still belong to the cluster.
func (m *Manager) unfinished(ctx context.Context, runID, cluster string) ([]string, error) {
	records, err := m.Store.RunNodeHeads(ctx, runID)
	if err != nil {
		return nil, fmt.Errorf("read the nodes of run %s: %w", runID, err)
	}
	enabled := map[string]bool{}
	for _, n := range m.Inventory.EnabledNodes(cluster) {
		enabled[n.NodeID] = true
	}
	var nodes []string
	for _, n := range records {
		if enabled[n.Node] && (n.State.Retried() || n.State == record.NodeRemoved) {
			nodes = append(nodes, n.Node)
		}
	}
	if len(nodes) == 0 {
		return nil, &record.RejectedError{Code: record.CodeNothingToRetry, Data: record.Document{"run": runID, "state": string(record.RunFailed), "unsettled": int64(0)}}
	}
	slices.SortFunc(nodes, record.CompareIDs)
	return nodes, nil
}

// ReleaseOrphans lets orphaned child runs expire. A child is orphaned if its campaign is gone, or was finished by a version
// without support for campaigns.
func (m *Manager) ReleaseOrphans(ctx context.Context, open []record.Run) error {
	isOpen := map[string]bool{}
	for i := range open {
		isOpen[open[i].ID] = open[i].Kept || open[i].FinishTS == nil
	}
	var orphans []string
	for i := range open {
		if child := &open[i]; child.Kept && child.Parent != nil && !isOpen[child.Parent.RunID] {
			orphans = append(orphans, child.ID)
		}
	}
	if err := m.Keep(ctx, orphans, false); err != nil && ctx.Err() == nil && !errors.Is(err, run.ErrClosed) {
		m.Log.Warn("cannot enable expiry for runs whose campaign no longer exists", "error", err)
	}
	return nil
}
