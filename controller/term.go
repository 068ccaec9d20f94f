package controller

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/controller/cluster"
	"github.com/replicante-io/playbooks/controller/internal/children"
	"github.com/replicante-io/playbooks/controller/internal/exec"
	"github.com/replicante-io/playbooks/controller/internal/forwarder"
	"github.com/replicante-io/playbooks/controller/internal/history"
	"github.com/replicante-io/playbooks/controller/internal/holds"
	"github.com/replicante-io/playbooks/controller/internal/keeper"
	"github.com/replicante-io/playbooks/controller/internal/planner"
	"github.com/replicante-io/playbooks/controller/internal/rules"
	"github.com/replicante-io/playbooks/controller/internal/runners"
	"github.com/replicante-io/playbooks/controller/internal/scheduler"
	"github.com/replicante-io/playbooks/controller/internal/start"
	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/controller/run"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// term connects the parts of a leader for one term, and owns their goroutines.
type term struct {
	shared run.Shared
	log    hclog.Logger
	wall   func() time.Time // the wall clock, which schedules and freezes follow
	watch  func(ctx context.Context) error

	rules      *rules.Cache
	runners    *runners.Pool
	restores   *runners.RestoreDetector
	starter    *start.Starter
	planner    *planner.Planner
	history    *history.Recorder
	conditions *keeper.Keeper
	executor   *exec.Executor
	holds      *holds.Manager
	forwarder  *forwarder.Forwarder
	children   *children.Manager
	scheduler  *scheduler.Scheduler
	notifier   *notify.Notifier
	statuses   *cluster.StatusCache

	keys store.OpenKeys // idempotency keys of the requests in progress
	// changing is a lock that serializes writes of documents, so that the caches change in the same order as the store.
	changing chan struct{}

	work chan func(ctx context.Context) error // passes functions from spawn() to run(), which starts them and waits for them
	over chan struct{}                        // closed when the term accepts no more work
	fail context.CancelCauseFunc              // ends the term with an error

	setAsideMu sync.Mutex              // no other lock is taken while setAsideMu is held
	setAside   map[record.NodeKey]bool // nodes whose higher terms are ignored; the value is true once that has been logged
}

func newTerm(config Config, of record.Term) *term {
	clock := record.StartClock()
	t := &term{
		log:      config.Log.With("term", of.Term),
		wall:     config.Wall,
		restores: runners.NewRestoreDetector(config.LastCommit, of),
		changing: make(chan struct{}, 1),
		work:     make(chan func(ctx context.Context) error),
		over:     make(chan struct{}),
		fail:     func(error) {},
		setAside: map[record.NodeKey]bool{},
	}
	if t.wall == nil {
		t.wall = clock.Now
	}
	for _, node := range config.SetAside {
		t.setAside[node] = false
	}
	t.notifier = config.Hooks.Lead(config.Store, of, clock, t.log)
	t.rules = rules.New(t.wall, t.log, func() { t.runners.RulesChanged() })
	t.runners = runners.New(runners.Config{
		Shared: &t.shared, Rules: t.rules, Restores: t.restores, Grace: config.Grace, Log: t.log,
		Spawn: t.spawn, Fail: func(err error) { t.fail(err) },
	})
	capacity := cluster.NewCapacity(clock)
	t.history = history.New(history.Config{Store: config.Store, Term: of.Term, Clock: clock, WorkOn: capacity.WorkOn, Log: t.log})
	t.shared = run.Shared{
		Store: t.notifier.Store(), Agents: config.Agents, Term: of, Clock: clock, Pulse: new(run.Pulse), Stored: t.restores.Stored,
		Limiter: cluster.NewLimiter(config.Concurrency), Capacity: capacity,
		Inventory: cluster.NewInventory(cluster.InventoryConfig{
			Store: config.Store, Agents: config.Agents, Term: of.Term, Clock: clock, ForgetAfter: config.ForgetAfter,
			Concurrency: config.Concurrency, Log: t.log, Changed: t.nodesChanged, History: t.history,
			WritesChanged: t.runners.WritesChanged, WantsWrites: t.runners.HasRun,
			Disconnected: t.runners.Disconnected,
		}),
		HigherTerm: t.higherTerm, Rules: t.rules.For, ChildCommitted: t.runners.ChildCommitted,
	}
	t.conditions = keeper.New(keeper.Config{
		Store: config.Store, Term: of.Term, Clock: clock, Version: config.Version, Inventory: t.shared.Inventory, History: t.history,
		Notifier: t.notifier, Work: t.runners.Work, Restored: t.restores.Restored, ShownCertificate: config.ShownCertificate, Log: t.log,
	})
	t.shared.Inventory.Conditions = t.conditions
	t.addServices(config)
	t.shared.Children = t.children
	t.shared.Capacity.Left = func(cluster string) {
		t.scheduler.RunLeft(cluster)
		t.runners.WakeCampaigns()
	}
	t.watch = func(ctx context.Context) error { return config.Watch(ctx, t.shared.Inventory.Deliver) }
	return t
}

// addServices creates the parts that serve requests and start runs.
func (t *term) addServices(config Config) {
	s := &t.shared
	selector := &start.NodeSelector{Store: s.Store, Inventory: s.Inventory, Rules: t.rules}
	playbooks := start.NewPlaybooks(s.Store, config.KnownToOthers)
	fleet := &start.Fleet{
		Inventory: s.Inventory, Capacity: s.Capacity, Rules: t.rules, Playbooks: playbooks,
		Clock: s.Clock, Wall: t.wall, Term: s.Term.Term, Grace: config.Grace, Bindings: config.Bindings, Redundancy: config.Redundancy,
	}
	t.starter = start.New(s.Store, fleet, selector, t.runners)
	t.planner = &planner.Planner{Store: s.Store, Fleet: fleet, Selector: selector, Starter: t.starter, Runners: t.runners}
	t.executor = &exec.Executor{Store: s.Store, Term: s.Term.Term, Agents: config.Agents, Selector: selector}
	t.statuses = cluster.NewStatusCache(s.Inventory, t.spawn)
	t.holds = holds.New(holds.Config{
		Store: s.Store, Inventory: s.Inventory, Capacity: s.Capacity, Rules: t.rules,
		Starter: t.starter, Runners: t.runners, Clock: s.Clock, Log: t.log, Redundancy: config.Redundancy, Spawn: t.spawn,
	})
	s.Linked = t.holds.Tend
	t.forwarder = forwarder.New(forwarder.Config{Agents: config.Agents, Term: s.Term, Known: s.Inventory.Known, InBatch: s.Capacity.InBatch})
	t.children = children.New(children.Config{
		Fleet: fleet, Store: s.Store, Starter: t.starter, Runners: t.runners, Log: t.log,
		Spawn: t.spawn, Once: t.once, Command: t.command,
	})
	t.scheduler = scheduler.New(scheduler.Config{
		Store: s.Store, Term: s.Term, Capacity: s.Capacity, Notifier: t.notifier, Wall: t.wall, Log: t.log,
		Spawn: t.spawn, Start: t.startOnce, Change: t.change, OnResult: config.ScheduleResult,
	})
}

// nodesChanged forwards an inventory change to the parts that follow the nodes.
func (t *term) nodesChanged(cluster string, complete bool, present []record.Node, gone []string) {
	t.holds.NodesChanged(present)
	t.forwarder.NodesChanged(cluster, present, gone)
	t.runners.Members(cluster, complete, present, gone)
}

// takeOver loads the documents, continues the open runs, and then calls ready().
func (t *term) takeOver(ctx context.Context, ready func(open int)) error {
	if err := t.loadDocuments(ctx); err != nil {
		return err
	}
	return t.runners.TakeOver(ctx, func(open []record.Run, continued int) {
		t.holds.TakenOver()
		ready(continued)
		t.spawn(func(ctx context.Context) error { return t.children.ReleaseOrphans(ctx, open) })
	})
}

// startOnce starts a run once per idempotency key.
func (t *term) startOnce(ctx context.Context, req start.Request) (record.Run, error) {
	return t.once(ctx, req.Origin, func(ctx context.Context, written *record.RequestRecord) (record.Run, error) {
		return t.starter.Start(ctx, req, written)
	})
}

// run does the leader's work until ctx ends or the term fails. Once commands are accepted, it calls ready() with the number of open runs.
func (t *term) run(ctx context.Context, ready func(open int)) error {
	ctx, t.fail = context.WithCancelCause(ctx)
	defer t.fail(nil)
	defer t.shared.Limiter.Finish()
	inventory := t.shared.Inventory
	for _, load := range []func(context.Context) error{inventory.Load, t.conditions.Load} {
		if err := store.RetryUnavailable(ctx, func() error { return load(ctx) }); err != nil {
			close(t.over)
			return t.reason(ctx, err)
		}
	}
	group, groupCtx := errgroup.WithContext(ctx)
	group.Go(func() error { return t.watch(groupCtx) })
	group.Go(func() error { return inventory.Save(groupCtx) })
	group.Go(func() error { return inventory.Refresh(groupCtx) })
	group.Go(func() error { return t.notifier.Run(groupCtx) })
	group.Go(func() error { t.shared.Pulse.Run(groupCtx); return nil })
	group.Go(func() error { t.restores.Run(groupCtx); return nil })
	group.Go(func() error { t.forwarder.Run(groupCtx); return nil })
	group.Go(func() error {
		if err := t.takeOver(groupCtx, ready); err != nil {
			return err
		}
		group.Go(func() error { return t.history.Run(groupCtx) })
		group.Go(func() error { return t.conditions.Run(groupCtx) })
		group.Go(func() error { return t.scheduler.Run(groupCtx) })
		group.Go(func() error { t.holds.WatchStranded(groupCtx); return nil })
		return inventory.Expire(groupCtx, t.shared.Capacity)
	})
	group.Go(func() error {
		defer close(t.over)
		for {
			select {
			case work := <-t.work:
				group.Go(func() error { return work(groupCtx) })
			case <-groupCtx.Done():
				return nil
			}
		}
	})
	return t.reason(ctx, group.Wait())
}

// reason returns why the term ended, given the error of its goroutines. It returns nil if the term was asked to stop.
func (t *term) reason(ctx context.Context, err error) error {
	ended := func(err error) bool {
		return err == nil || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
	}
	if cause := context.Cause(ctx); !ended(cause) {
		return cause
	}
	if ctx.Err() != nil && ended(err) {
		return nil
	}
	return err
}

// higherTerm handles an agent that reports a later term. Normally it ends this term and returns true, so that the next term can
// start above the reported one.
//
// It returns false if the reported term is too high to come from a real election, or if this node has already made a leader step
// down. This leader then cannot use the agent. The exceptions keep a single agent from raising terms without limit, or from making
// one leader after another step down.
func (t *term) higherTerm(node record.NodeKey, reported int64) bool {
	t.setAsideMu.Lock()
	defer t.setAsideMu.Unlock()
	logged, again := t.setAside[node]
	if !again && reported-t.shared.Term.Term <= store.MaxTermRaise {
		t.fail(&HigherTermError{Node: node, Term: reported})
		return true
	}
	if !logged {
		t.setAside[node] = true
		t.log.Warn("an agent reports an implausibly high term; actions on its node fail: see \"a term that was driven up\" in docs/troubleshooting/rare.md",
			"cluster", node.Cluster, "node", node.Node, "reported_term", reported, "raised_before", again)
	}
	return false
}

// spawn runs work() in a goroutine of the term. It returns false if the term is over. If work() returns an error, the term ends.
func (t *term) spawn(work func(ctx context.Context) error) bool {
	select {
	case t.work <- work:
		return true
	case <-t.over:
		return false
	}
}

// MovedNote returns the note in Config.LastCommit for a store whose data has moved to another store. If the old store is later restored from a
// backup, the marker makes the leader pause the open runs.
func MovedNote(installation string) []byte { return runners.MovedNote(installation) }
