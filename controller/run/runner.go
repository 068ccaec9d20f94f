// Package run executes one run. It passes inputs to the policy engine, commits the engine's decisions, and only then carries out
// their effects.
//
// A crash can therefore repeat a request to an agent, but never lose or invent one. A Runner is the only writer of its run's
// records. Other goroutines send inputs to its mailbox, and read the committed state.
//
// Effects are derived from the records alone, never from the input that changed them, so a takeover needs no second code path. Under
// load, many inputs share one commit. The price is that nothing starts while the store is unavailable: a late restart does less
// damage than one that happens twice.
package run

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/controller/cluster"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/internal/outage"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// maxDrain limits the number of inputs in one commit. policy.CommitBytes limits their size.
const maxDrain = 1024

// CommitTimeout limits one try of a commit. A try whose outcome is unknown is repeated.
const CommitTimeout = 10 * time.Second

// Shared holds the dependencies that all runners of a term share.
type Shared struct {
	Store     store.Store
	Agents    agents
	Limiter   *cluster.Limiter
	Inventory *cluster.Inventory
	Capacity  *cluster.Capacity
	Term      record.Term
	// Rules returns the rules of a cluster. A runner calls it once at its start, and receives later changes through Runner.Rules.
	Rules func(cluster string) choose.Rules
	// Children manages the child runs of campaigns. ChildCommitted is called after each commit of a child run, and must not block.
	Children       children
	ChildCommitted func(child record.Run)
	// Linked is called with the run and some of its node records, when the runner has begun and after each commit. It must not block, and
	// may be nil.
	Linked func(run *record.Run, nodes []record.RunNode)
	// Clock is used for the whole term, so that durations depend only on this leader's own clock.
	Clock record.Clock
	Pulse *Pulse
	// Stored is called after each commit of a run, and must not block. It may be nil.
	Stored func(run *record.Run)
	// HigherTerm is called when an agent has seen a later term than Term. It returns false if the leader continues without this
	// agent. It must not block.
	HigherTerm func(node record.NodeKey, term int64) bool
}

// Config holds the dependencies of a Runner, and the records of its run.
type Config struct {
	Shared
	Policy policy.Config
	Run    record.Run
	Nodes  []record.RunNode // sorted by name
	Spec   *playbook.Spec   // the parsed playbook of Run; if nil, the runner parses it
	Log    hclog.Logger
}

// Runner owns one run: it is the only writer of the run's records.
type Runner struct {
	Shared
	id         string
	cluster    string
	isCampaign bool
	policy     policy.Config
	spec       *playbook.Spec
	log        hclog.Logger
	mailbox    *mailbox
	committed  *committed
	actions    atomic.Int64 // the number of actions being sent, followed or stopped
	requests   atomic.Int64 // the number of active requests for facts
	stalls     stalls
	recent     recentPoll

	// Only the goroutine of Run uses the following fields.
	engine   *policy.Engine
	ended    bool // true once the run's end has been reported to cluster.Capacity
	stamped  bool
	dispatch map[string]dispatched // by node
	asking   map[policy.FactKey]context.CancelFunc
	work     sync.WaitGroup
}

// dispatched identifies the dispatcher of a node's current action, and can stop it.
type dispatched struct {
	actionID string
	stop     context.CancelFunc
}

// New returns the runner for a run that has just been claimed or created.
func New(config Config) *Runner {
	r := &Runner{
		Shared: config.Shared, id: config.Run.ID, cluster: config.Run.Cluster, isCampaign: config.Run.Campaign != nil, policy: config.Policy, spec: config.Spec,
		log: config.Log.With("run", config.Run.ID), mailbox: newMailbox(), stamped: config.Run.Stamped,
		committed: newCommitted(config.Run, config.Nodes),
		dispatch:  map[string]dispatched{}, asking: map[policy.FactKey]context.CancelFunc{},
	}
	return r
}

// ID returns the ID of the run.
func (r *Runner) ID() string { return r.id }

// Cluster returns the cluster of the run.
func (r *Runner) Cluster() string { return r.cluster }

// Run advances the run. It returns nil when the run needs no more work or ctx ends, and store.ErrStaleTerm if a later leader has
// claimed the run.
//
// After any other error, the engine's state may differ from the store. The caller must then drop the runner and claim the run
// again. After store.ErrNotStorable, it must also tell the next engine what was refused, or that engine repeats the decision.
func (r *Runner) Run(ctx context.Context) error {
	defer r.mailbox.Close()
	run, nodes := r.committed.whole()
	var err error
	if r.spec == nil {
		if r.spec, err = playbook.LoadCopy(&run); err != nil {
			return fmt.Errorf("load the playbook of run %s: %w", run.ID, err)
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer r.work.Wait()
	defer cancel()
	if r.isCampaign {
		return r.runCampaign(ctx, run, nodes)
	}
	// Send the child's state to its campaign. The previous runner may have stored a commit, but never reported it because the store's
	// response was lost.
	if run.Parent != nil {
		r.ChildCommitted(Snapshot(run))
	}
	config, rules := r.policy, r.Shared.Rules(r.cluster)
	config.Freezes, config.Cluster = rules.Freezes, rules.Document
	if r.engine, err = policy.Load(config, run, r.spec, nodes, r.Inventory.Known(r.cluster)); err != nil {
		return err
	}
	r.Capacity.Attach(r.cluster, r.id, r.mailbox)
	r.engine.RestoreHolds(r.Capacity.Holds(r.cluster, r.id))
	var outages []record.ShardWrites
	if !run.State.Final() { // the earlier leader may have stored an outage only in the run
		outages = run.Writes.Down()
	}
	r.Inventory.ContinueWrites(r.cluster, outages, func(shards map[string]outage.Shard) {
		r.engine.RestoreWrites(shards)
		r.WritesChanged(shards) // replaces an older state in the mailbox
	})
	r.Inventory.WithPresent(r.cluster, func(present []record.Node) { r.mailbox.Members(true, present, nil) })
	r.Inventory.WithDisconnected(r.cluster, r.Disconnected)
	return r.loop(ctx)
}

func (r *Runner) loop(ctx context.Context) error {
	r.stalls.pulse = r.Pulse.total()
	commit, effects := r.engine.Resume(r.Clock.Now())
	effects, err := r.carryOut(ctx, commit, effects, true)
	if err != nil {
		return err
	}
	if run, nodes := r.Records(); r.Linked != nil {
		r.Linked(&run, nodes)
	}
	for {
		if done, err := r.stampIfFinished(ctx, new(r.engine.Run())); done || err != nil {
			return err
		}
		posts, ok := r.mailbox.Drain(ctx, r.Clock, effects.WakeAt, effects.Continue, r.engine.Weight)
		if !ok {
			return nil
		}
		inputs := make([]policy.Input, len(posts))
		for i := range posts {
			inputs[i] = posts[i].input
			if members, ok := inputs[i].(policy.Members); ok && (members.Complete || len(members.Gone) > 0) {
				members.Disabled = r.Inventory.Disabled(r.cluster, members.Gone...)
				inputs[i] = members
			}
		}
		commit, next, rejected := r.apply(inputs)
		if err := r.commit(ctx, commit); err != nil {
			if errors.As(err, new(*store.RecordError)) {
				answerAll(posts, answer{err: ErrClosed}) // only a node's record was refused, so the next runner can carry out the commands
			} else {
				answerAll(posts, answer{err: err})
			}
			return err
		}
		answerEach(posts, r.engine.Run(), rejected)
		if effects, err = r.carryOut(ctx, record.Commit{}, next, false); err != nil {
			return err
		}
	}
}

// carryOut stores a commit and carries out its effects. It passes the results of lock requests straight back to the engine, and
// repeats. It returns the last effects, whose WakeAt and Continue the caller must handle.
func (r *Runner) carryOut(ctx context.Context, commit record.Commit, effects policy.Effects, resumed bool) (policy.Effects, error) {
	for {
		if err := r.commit(ctx, commit); err != nil {
			return effects, err
		}
		answers := r.execute(ctx, effects, resumed)
		if len(answers) == 0 {
			return effects, nil
		}
		resumed = false
		commit, effects, _ = r.apply(answers)
	}
}

// apply passes inputs to the engine. It adds a Stalled input if the control plane has stalled since the last call.
func (r *Runner) apply(inputs []policy.Input) (record.Commit, policy.Effects, map[int]*record.RejectedError) {
	if stall := r.stalls.take(r.Pulse); stall > 0 {
		inputs = append(inputs, policy.Stalled{For: stall})
	}
	return r.engine.Apply(r.Clock.Now(), inputs)
}

// stampIfFinished removes an ended run from the queue, and sets finish_ts on the records of a finished run so that they can expire.
// It reports whether the runner can exit.
func (r *Runner) stampIfFinished(ctx context.Context, run *record.Run) (bool, error) {
	if run.State.Final() && !r.ended && !r.isCampaign {
		r.ended = true
		r.Capacity.Ended(r.cluster, r.id)
		r.Capacity.Leave(r.cluster, r.id)
	}
	r.ended = run.State.Final()
	if run.FinishTS == nil {
		return run.Rests() && r.mailbox.CloseIfEmpty(), nil
	}
	for backoff := store.Backoff(); !r.stamped; {
		failpoint.Point(failpoint.Stamping)
		err := r.Store.StampFinished(ctx, r.Term.Term, r.id)
		switch {
		case err == nil:
			r.stamped = true
		case ctx.Err() != nil:
			return true, nil
		case !errors.Is(err, store.ErrUnavailable):
			return true, fmt.Errorf("set the finish time on the records of run %s: %w", r.id, err)
		case !backoff.Wait(ctx):
			return true, nil
		}
	}
	return r.mailbox.CloseIfEmpty(), nil
}

// commit stores a decision. If the decision queues the run, commit reserves the queue position first.
func (r *Runner) commit(ctx context.Context, commit record.Commit) error {
	if !r.engine.NeedsPlace() {
		return r.commitWithRetry(ctx, commit)
	}
	r.engine.SetPlace(&commit, r.Capacity.Reenter(&commit.Run, r.mailbox))
	err := r.commitWithRetry(ctx, commit)
	if err != nil {
		r.Capacity.Leave(r.cluster, r.id) // if the commit was stored after all, the next runner queues the run again
	}
	return err
}

// commitWithRetry stores a commit, and retries while the store is unavailable. No effect is carried out in the meantime.
func (r *Runner) commitWithRetry(ctx context.Context, commit record.Commit) error {
	if commit.Empty() {
		return nil
	}
	failpoint.Point(failpoint.Decided)
	backoff, begun := store.Backoff(), time.Now()
	for try := 1; ; try++ {
		tryCtx, cancel := context.WithTimeout(ctx, CommitTimeout)
		err := r.Store.Commit(tryCtx, r.Term.Term, commit)
		cancel()
		if err == nil {
			break
		}
		err = fmt.Errorf("commit run %s: %w", r.id, err)
		if ctx.Err() != nil || !errors.Is(err, store.ErrUnavailable) && !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		r.committed.delayed(err)
		if try == 1 {
			r.log.Warn("the primary store does not answer; the run waits for it", "error", err)
		}
		if !backoff.Wait(ctx) {
			return err
		}
	}
	failpoint.Point(failpoint.Committed)
	r.stalls.add(time.Since(begun))
	r.committed.take(&commit)
	if r.Stored != nil && len(commit.Events) > 0 {
		r.Stored(&commit.Run)
	}
	r.Capacity.Committed(&commit.Run)
	if r.Linked != nil {
		r.Linked(&commit.Run, commit.Nodes)
	}
	if commit.Run.Parent != nil {
		r.ChildCommitted(Snapshot(commit.Run))
	}
	r.stamped = false
	logEvents(r.log, commit.Events)
	return nil
}

// answerEach replies to each posted input. The reply is rejected[i] if input i was rejected, and otherwise the run.
func answerEach(posts []post, run record.Run, rejected map[int]*record.RejectedError) {
	for i, p := range posts {
		if p.answer == nil {
			continue
		}
		if refusal := rejected[i]; refusal != nil {
			p.answer <- answer{err: refusal}
		} else {
			p.answer <- answer{run: Snapshot(run)}
		}
	}
}

func answerAll(posts []post, a answer) {
	for _, p := range posts {
		if p.answer != nil {
			p.answer <- a
		}
	}
}
