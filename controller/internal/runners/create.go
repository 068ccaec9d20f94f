package runners

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/run"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// CreateOptions are the options of Create.
type CreateOptions struct {
	FailIfBusy bool // if true, the run is refused instead of being queued behind another run
	AwaitPlace bool // if true, the call returns only after the run has begun or has recorded why it waits
}

// Create queues and stores a new run, and starts its runner. If the cluster is free, the commit that creates the run also admits it.
func (p *Pool) Create(ctx context.Context, create *record.Commit, spec *playbook.Spec, options CreateOptions) (record.Run, error) {
	if err := p.enter(&create.Run, options.FailIfBusy); err != nil {
		return record.Run{}, err
	}
	if p.admit(&create.Run) {
		policy.StartAtCreation(create, spec, p.shared.Clock.Now())
	}
	if err := p.storeNew(ctx, create); err != nil {
		p.shared.Capacity.Leave(create.Run.Cluster, create.Run.ID)
		if errors.Is(err, store.ErrStaleTerm) {
			p.config.Fail(err)
		}
		return record.Run{}, fmt.Errorf("create run %s: %w", create.Run.ID, err)
	}
	failpoint.Point(failpoint.Created)
	p.config.Restores.Stored(&create.Run)
	r := p.newRunner(claimed{run: run.Snapshot(create.Run), nodes: create.Nodes, spec: spec, isNew: true}, policy.Refused{})
	if options.AwaitPlace {
		return p.ownAndAwaitDecision(ctx, r), nil
	}
	p.own(r)
	return run.Snapshot(create.Run), nil
}

// placeTimeout limits how long Create waits for the first decision of a new run.
const placeTimeout = time.Second

// ownAndAwaitDecision starts the runner of a new run, and returns the run after its first decision. By then the run has been admitted, or
// knows which run it waits for.
func (p *Pool) ownAndAwaitDecision(ctx context.Context, r *run.Runner) record.Run {
	ctx, cancel := context.WithTimeout(ctx, placeTimeout)
	defer cancel()
	decided := r.Post(ctx, policy.Tick{})
	p.own(r)
	if placed, err := decided(ctx); err == nil {
		return placed
	}
	return r.Committed() // the run is already stored, so report the start as successful
}

// enter adds a new run to the queue, unless the run needs an approval first. If ifFree is set and another run is in the way,
// enter refuses the run instead.
func (p *Pool) enter(r *record.Run, ifFree bool) error {
	if r.Campaign != nil { // a campaign is never queued, only its children are
		return nil
	}
	if r.State != record.RunPendingApprove {
		return p.shared.Capacity.Enter(r, ifFree)
	}
	if by := p.shared.Capacity.InTheWay(r); ifFree && by != "" {
		return &record.RejectedError{Code: record.CodeClusterBusy, Data: record.Document{"cluster": r.Cluster, "run": by}}
	}
	return nil
}

// admit reports whether a new run may start at once, which saves it a commit. A freeze may have begun since the request was checked.
func (p *Pool) admit(r *record.Run) bool {
	frozen, _ := p.config.Rules.ActiveFreeze(r.Cluster)
	return r.State == record.RunPending && (r.Campaign != nil || (frozen == nil || r.OverrideFreeze || r.Hold != nil) && p.shared.Capacity.Admit(r))
}

// storeNew writes a new run to the store, and retries while the store is unavailable.
func (p *Pool) storeNew(ctx context.Context, create *record.Commit) error {
	failpoint.Point(failpoint.Creating)
	first := true
	return store.RetryUnavailable(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, 6*run.CommitTimeout)
		defer cancel()
		err := p.shared.Store.Create(ctx, p.shared.Term.Term, *create)
		if errors.Is(err, store.ErrExists) && !first { // an earlier try may have been stored
			if stored, readErr := p.shared.Store.Run(ctx, create.Run.ID); readErr == nil && stored.CommitID == create.ID {
				return nil
			} else if readErr != nil && !errors.Is(readErr, store.ErrNotFound) {
				return readErr
			}
		}
		first = false
		return err
	})
}
