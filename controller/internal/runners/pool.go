// Package runners keeps a runner going for each open run of a term. It takes runs over from the previous leader, stores new runs,
// replaces runners that fail, and delivers inputs to them.
package runners

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/controller/campaign"
	"github.com/replicante-io/playbooks/controller/internal/rules"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/run"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// ErrNotLeading means that the term is over, or has not begun.
var ErrNotLeading error = &record.RejectedError{Code: record.CodeNotLeading}

// Config holds the dependencies of a Pool.
type Config struct {
	Shared   *run.Shared // passed to each runner; must be complete before TakeOver
	Rules    *rules.Cache
	Restores *RestoreDetector
	Grace    time.Duration // how long a run waits for a vanished node by default
	Log      hclog.Logger
	// Spawn runs work in a goroutine of the term. It returns false if the term is over.
	Spawn func(work func(context.Context) error) bool
	// Fail ends the term with an error.
	Fail func(error)
}

// Pool holds the runners of one term. It is safe for concurrent use.
type Pool struct {
	config Config
	shared *run.Shared

	// Lock order: first the inventory's lock (held during calls to Members), then mu, then the mailbox locks.
	mu        sync.Mutex
	runners   map[string]*run.Runner
	campaigns map[string]bool  // the IDs of the runs that are campaigns
	left      map[string]error // the runs that this leader has given up on, with the reason

	// reviving is a lock that is held while an ended run is claimed, so that two commands create only one runner.
	reviving chan struct{}
}

// New returns a Pool without runners.
func New(config Config) *Pool {
	return &Pool{
		config: config, shared: config.Shared, reviving: make(chan struct{}, 1),
		runners: map[string]*run.Runner{}, campaigns: map[string]bool{}, left: map[string]error{},
	}
}

// Get returns the runner of a run, or nil if there is none. It returns an error if this leader has given up on the run.
func (p *Pool) Get(runID string) (*run.Runner, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.runners[runID], p.left[runID]
}

// All returns all runners, in no particular order.
func (p *Pool) All() []*run.Runner {
	p.mu.Lock()
	defer p.mu.Unlock()
	runners := make([]*run.Runner, 0, len(p.runners))
	for _, r := range p.runners {
		runners = append(runners, r)
	}
	return slices.Clip(runners)
}

// claimed holds the records of a run that this leader has just claimed or created.
type claimed struct {
	run   record.Run
	nodes []record.RunNode // sorted by name
	isNew bool             // true if this leader has just created the run, so there is nothing to take over
	spec  *playbook.Spec   // nil if not parsed yet
}

// own adds a runner to the pool and starts it. It returns false if the run already has a runner, or if the term is over.
func (p *Pool) own(r *run.Runner) bool {
	p.mu.Lock()
	if p.runners[r.ID()] != nil {
		p.mu.Unlock()
		return false
	}
	p.runners[r.ID()] = r
	if r.IsCampaign() {
		p.campaigns[r.ID()] = true
	}
	p.mu.Unlock()
	if !p.config.Spawn(func(ctx context.Context) error { return p.supervise(ctx, r) }) {
		p.disown(r)
		return false
	}
	return true
}

func (p *Pool) disown(r *run.Runner) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.runners, r.ID())
	delete(p.campaigns, r.ID())
}

// supervise runs a runner until its run no longer needs it. If the runner fails, its state may differ from the store, so
// supervise claims the run again and replaces the runner. A run that has been deleted from the store is dropped.
func (p *Pool) supervise(ctx context.Context, r *run.Runner) error {
	defer func() { p.disown(r) }()
	backoff := store.Backoff()
	var refused refusals
	for {
		err := r.Run(ctx)
		switch {
		case err == nil || ctx.Err() != nil:
			return nil
		case errors.Is(err, store.ErrStaleTerm):
			return fmt.Errorf("advance run %s: %w", r.ID(), err)
		case errors.Is(err, store.ErrNotFound): // the claim below finds out whether the run itself is missing
		case !refused.note(err):
			p.giveUp(ctx, r.ID(), err)
			return nil
		default:
			p.config.Log.Warn("the last commit of a run was refused or may not have been stored; claiming and reading the run again",
				"run", r.ID(), "error", err)
		}
		if !backoff.Wait(ctx) {
			return nil
		}
		c, readable, err := p.claimOrGiveUp(ctx, r.ID())
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, store.ErrNotFound):
			p.drop(r)
			return nil
		case err != nil:
			return err
		case !readable:
			return nil
		}
		r = p.newRunner(c, refused.Refused)
		p.mu.Lock()
		p.runners[r.ID()] = r
		p.mu.Unlock()
	}
}

// drop releases the locks and the queue position of a run that has been deleted from the store.
func (p *Pool) drop(r *run.Runner) {
	p.shared.Capacity.RestoreLocks(r.Cluster(), r.ID(), nil, nil)
	p.shared.Capacity.Leave(r.Cluster(), r.ID())
	if last := r.Committed(); last.Parent != nil {
		p.ChildCommitted(campaign.Gone(last))
	}
	p.config.Log.Warn("a run is gone from the primary store: somebody deleted it; it is over, and its nodes are free for other runs",
		"run", r.ID(), "cluster", r.Cluster())
}

// claim takes ownership of a run for this term, and locks the nodes on which its actions may be running.
func (p *Pool) claim(ctx context.Context, id string) (claimed, error) {
	var c claimed
	err := store.RetryUnavailable(ctx, func() (err error) {
		c.run, c.nodes, err = p.shared.Store.Claim(ctx, p.shared.Term.Term, id)
		return err
	})
	if err != nil {
		return c, fmt.Errorf("claim run %s: %w", id, err)
	}
	p.shared.Capacity.RestoreLocks(c.run.Cluster, id, policy.Busy(c.nodes), policy.Unsettled(c.nodes))
	p.shared.Capacity.RestoreTurns(c.run.Cluster, id, c.nodes)
	return c, nil
}

// newRunner creates the runner of a claimed run. The argument refused lists the records that the store has refused to write.
func (p *Pool) newRunner(c claimed, refused policy.Refused) *run.Runner {
	return run.New(run.Config{
		Shared: *p.shared, Run: c.run, Nodes: c.nodes, Spec: c.spec, Log: p.config.Log,
		Policy: policy.Config{Grace: p.config.Grace, Claimed: !c.isNew, Restored: p.config.Restores.predatesRestore(&c.run), Refused: refused},
	})
}
