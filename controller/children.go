package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/controller/campaign"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// maxChildCalls bounds how many children are started or told something at a time.
	maxChildCalls = 16
	// readChildren is how many children one query reads.
	readChildren = 500
)

// children is what campaigns know of clusters, and how they start and command their runs.
type children struct {
	term       *term
	configured []record.Binding
	calls      chan struct{} // holds a token for each call

	mu    sync.Mutex // no other lock is taken under it
	specs map[revision]*playbook.Spec
}

type revision struct {
	playbook string
	number   int64
}

func newChildren(t *term, configured []record.Binding) *children {
	return &children{term: t, configured: configured, calls: make(chan struct{}, maxChildCalls), specs: map[revision]*playbook.Spec{}}
}

// Clusters implements campaign.Fleet. They are sorted.
func (c *children) Clusters() []string {
	all := append(c.term.shared.Inventory.Clusters(), c.term.rules.described()...)
	slices.Sort(all)
	return slices.Compact(all)
}

// Labels implements campaign.Fleet.
func (c *children) Labels(cluster string) map[string]string { return c.term.rules.labels(cluster) }

// HasNodes implements campaign.Fleet.
func (c *children) HasNodes(cluster string) bool { return len(c.term.enabledNodes(cluster)) > 0 }

// Hold implements campaign.Fleet. Prepare must have loaded the revision.
func (c *children) Hold(cluster string, start campaign.Start) *record.Wait {
	spec := c.loaded(start.Playbook, start.Revision)
	if wait := choose.ClosedAtStart(c.term.rules.of(cluster), spec, start.OverrideFreeze, start.OverrideLimit || slices.Contains(start.Override, record.RuleWindow), c.term.wall()); wait != nil {
		return wait
	}
	if by := c.term.shared.Capacity.InTheWay(&record.Run{Cluster: cluster, Concurrency: spec.Concurrency}); by != "" && by != start.Own {
		return &record.Wait{For: record.WaitQueue, Data: record.Document{"run": by}}
	}
	return nil
}

// Unwell implements campaign.Fleet.
func (c *children) Unwell(cluster string) (unwell []campaign.Unwell) {
	for _, n := range c.term.shared.Inventory.Unwell(cluster) {
		unwell = append(unwell, campaign.Unwell{Node: n, InBatch: c.term.shared.Capacity.InBatch(n.Key())})
	}
	return unwell
}

// Review reads what an ended child has done. One that is gone from the store has done nothing. It first waits until the child has given up its
// place in the queue and its locks, or the cluster would look busy to the campaign and lose its turn.
func (c *children) Review(ctx context.Context, review campaign.Review) (campaign.Findings, error) {
	if child, _ := c.term.runnerOf(review.Child.RunID); child != nil {
		child.AwaitEffects(ctx)
	}
	spec, err := c.spec(ctx, review.Child.Playbook, review.Child.Revision)
	if err != nil {
		return campaign.Findings{}, err
	}
	var nodes []record.RunNode
	err = c.inTerm(ctx, func(ctx context.Context) (err error) {
		nodes, _, err = c.term.shared.Store.RunNodes(ctx, review.Child.RunID, nil, store.Page{})
		return err
	})
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return campaign.Findings{}, fmt.Errorf("read the nodes of run %s: %w", review.Child.RunID, err)
	}
	return review.Find(spec, nodes, c.term.shared.Inventory.Known(review.Cluster)), nil
}

// Prepare loads revisions for Hold.
func (c *children) Prepare(ctx context.Context, revisions map[string]int64) error {
	for name, number := range revisions {
		if _, err := c.spec(ctx, name, number); err != nil {
			return err
		}
	}
	return nil
}

// loaded returns a revision that has been read before, or nil.
func (c *children) loaded(name string, number int64) *playbook.Spec {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.specs[revision{name, number}]
}

func (c *children) spec(ctx context.Context, name string, number int64) (*playbook.Spec, error) {
	spec := c.loaded(name, number)
	if spec != nil {
		return spec, nil
	}
	var applied record.Playbook
	err := retryUnavailable(ctx, func() (err error) {
		applied, err = c.term.shared.Store.Playbook(ctx, name, number)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read playbook %s revision %d: %w", name, number, err)
	}
	if spec, err = playbook.Load(applied.Spec); err != nil {
		spec = &playbook.Spec{} // each start of it is refused, with the reason
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.specs[revision{name, number}] = spec
	return spec, nil
}

// Read returns those of some runs that exist. A runner knows its run better than a read of the store does.
func (c *children) Read(ctx context.Context, ids []string) ([]record.Run, error) {
	var found []record.Run
	var stored []string
	for _, id := range ids {
		if r, _ := c.term.runnerOf(id); r != nil {
			found = append(found, r.Committed())
		} else {
			stored = append(stored, id)
		}
	}
	for ids := range slices.Chunk(stored, readChildren) {
		err := retryUnavailable(ctx, func() error {
			runs, _, err := c.term.shared.Store.Runs(ctx, store.RunFilter{IDs: ids}, store.Page{})
			found = append(found, runs...)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}

// inTerm does work to its end, even if the caller's context ends first: a child that is half created must get its runner.
func (c *children) inTerm(ctx context.Context, work func(ctx context.Context) error) error {
	select {
	case c.calls <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	done := make(chan error, 1)
	if !c.term.spawn(func(ctx context.Context) error {
		defer func() { <-c.calls }()
		done <- retryUnavailable(ctx, func() error { return work(ctx) })
		return nil
	}) {
		<-c.calls
		return context.Canceled
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Keep keeps children from expiring, or lets them go. Their time to expire then begins now, also if an earlier end of the campaign has let
// them go: a retry can end before it has kept them again.
func (c *children) Keep(ctx context.Context, ids []string, kept bool) error {
	runs, err := c.Read(ctx, ids)
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxChildCalls)
	for i := range runs {
		if runs[i].Kept && kept {
			continue
		}
		group.Go(func() error {
			return c.inTerm(ctx, func(ctx context.Context) (err error) {
				if !runs[i].Kept {
					_, err = c.term.tell(ctx, runs[i].ID, policy.Keep(true))
				}
				if err == nil && !kept {
					_, err = c.term.tell(ctx, runs[i].ID, policy.Keep(false))
				}
				if errors.Is(err, store.ErrNotFound) || !errors.Is(err, ErrNotLeading) && errors.As(err, new(*record.RejectedError)) {
					return nil // it has expired, or this leader leaves it alone
				}
				return err
			})
		})
	}
	return cmp.Or(err, group.Wait())
}

// errDeferred means that an order was not carried out, and may be given again later.
var errDeferred = errors.New("the order is withdrawn")

// Carry carries an order out once, whichever leader tries.
func (c *children) Carry(ctx context.Context, parent record.Run, order campaign.Order) (campaign.Result, error) {
	caller := record.Caller{Name: parent.Playbook.Name + "/" + parent.ID, Kind: record.CallerCampaign}
	request := record.Request{
		Actor: "campaign/" + parent.Playbook.Name, AlsoBy: append([]string{parent.RequestedBy}, parent.AlsoRequestedBy...), Caller: caller,
		Operation: string(order.Child.Order) + "-run",
		// No request has a key with this prefix, and no schedule a name with _.
		Key: fmt.Sprintf("%s_child/%s/%d", record.ScheduleKeys, order.Child.RunID, order.Child.Orders), Digest: "campaign",
	}
	err := c.inTerm(ctx, func(ctx context.Context) error {
		_, err := c.term.once(ctx, request, func(ctx context.Context, written *record.RequestRecord) (record.Run, error) {
			return c.carry(ctx, &parent, order, request, written)
		})
		return err
	})
	result := campaign.Result{Order: order}
	var rejected *record.RejectedError
	switch {
	case err == nil:
	case ctx.Err() != nil, errors.Is(err, context.Canceled), errors.Is(err, ErrNotLeading), errors.Is(err, store.ErrStaleTerm):
		return result, err
	case errors.Is(err, errDeferred), errors.As(err, &rejected) && (rejected.Code == record.CodeClusterBusy || rejected.Code == record.CodeFrozen):
		result.Deferred = true
	case rejected != nil:
		result.Refusal = &record.Error{Code: rejected.Code, Data: withProblems(rejected)}
	default:
		result.Refusal = &record.Error{Code: record.CodeScheduleError, Data: record.Document{"error": record.CleanText(err.Error(), record.MaxReason)}}
	}
	runs, err := c.Read(ctx, []string{order.Child.RunID})
	if len(runs) > 0 {
		result.Run = &runs[0]
	}
	return result, err
}

func (c *children) carry(ctx context.Context, parent *record.Run, order campaign.Order, request record.Request, written *record.RequestRecord) (record.Run, error) {
	tell := func(command record.Command) (record.Run, error) {
		command.Reason = "by campaign " + parent.Playbook.Name
		if last := parent.LastCommand; last != nil && last.Reason != "" {
			command.Reason = last.Reason
		}
		return c.term.command(ctx, request, order.Child.RunID, command, written)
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
	approver, err := c.checkRights(ctx, parent, order)
	switch {
	case err != nil:
		return record.Run{}, err
	case order.Child.Order == record.OrderStart:
		return c.start(ctx, parent, order, approver, request, written)
	}
	run, err := tell(record.Command{Verb: record.VerbRetry})
	if rejected := new(record.RejectedError); errors.As(err, &rejected) && rejected.Code == record.CodeNothingToRetry && rejected.Data["state"] == string(record.RunPaused) {
		return tell(record.Command{Verb: record.VerbResume})
	}
	return run, err
}

// checkRights refuses a child that whoever started the campaign may not start now. It returns whose approval covers the child, or "".
func (c *children) checkRights(ctx context.Context, parent *record.Run, order campaign.Order) (approver string, err error) {
	bindings, err := store.Bindings(ctx, c.term.shared.Store)
	if err != nil {
		return "", err
	}
	bindings = append(bindings, c.configured...)
	target := access.Target{Cluster: order.Cluster, Playbook: order.Child.Playbook}
	if by := parent.Campaign.StartedBy; by != nil && !access.Can(*by, bindings, access.Start, target) {
		return "", &record.RejectedError{Code: record.CodeNoRight, Data: record.Document{"caller": by.Actor(), "cluster": target.Cluster, "playbook": target.Playbook}}
	}
	for _, approval := range parent.Campaign.Approvals {
		if (approval.Stage == "" || approval.Stage == order.Child.Stage) && access.Can(approval.By, bindings, access.Approve, target) {
			approver = approval.By.Actor()
		}
	}
	return approver, nil
}

// start creates a child. It is refused if another run has come in its way since the campaign looked.
func (c *children) start(ctx context.Context, parent *record.Run, order campaign.Order, approver string, request record.Request, written *record.RequestRecord) (record.Run, error) {
	child := &order.Child
	start := launch{
		RunRequest: record.RunRequest{
			Playbook: child.Playbook, Revision: child.Revision, Cluster: order.Cluster, Params: child.Params, Where: parent.Where,
			Reason: parent.Reason, IfBusy: "fail", OverrideFreeze: parent.OverrideFreeze, OverrideLimit: parent.OverrideLimit, Override: parent.Override,
		},
		id: child.RunID, parent: &record.Parent{RunID: parent.ID, Campaign: parent.Playbook.Name, Stage: child.Stage}, approvedBy: approver,
	}
	if child.From != "" {
		var err error
		if start.Nodes, err = c.unfinished(ctx, child.From, order.Cluster); err != nil {
			return record.Run{}, err
		}
		start.Where = ""
	}
	request.Actor, request.AlsoBy = parent.RequestedBy, parent.AlsoRequestedBy
	run, err := c.term.start(ctx, request, start, written)
	if errors.Is(err, store.ErrExists) { // under the key of an earlier order
		return run, nil
	}
	return run, err
}

// unfinished returns the nodes that a run has not finished, and that its cluster still has.
func (c *children) unfinished(ctx context.Context, runID, cluster string) ([]string, error) {
	records, err := c.term.shared.Store.RunNodeHeads(ctx, runID)
	if err != nil {
		return nil, fmt.Errorf("read the nodes of run %s: %w", runID, err)
	}
	enabled := map[string]bool{}
	for _, n := range c.term.enabledNodes(cluster) {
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
