// Package controller does the work of the leader. For each term it takes over the open runs, starts new runs, and passes operators'
// commands to them. A run is open until it has ended and all its records have their finish_ts: see record.Run.Open.
//
// This package provides the leader's API, and connects the parts that do the work. Package policy decides what a run does, package
// run carries out those decisions, and package cluster holds the state that runs share. The remaining parts are in the internal
// directory.
package controller

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/controller/internal/forwarder"
	"github.com/replicante-io/playbooks/controller/internal/runners"
	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// ErrNotLeading means that this replica is not the leader. The caller should try another replica.
var ErrNotLeading error = runners.ErrNotLeading

// HigherTermError means that a node's agent has seen a later term than the leader's: the next term must start above it.
type HigherTermError struct {
	Node record.NodeKey
	Term int64
}

func (e *HigherTermError) Error() string {
	return fmt.Sprintf("the agent of node %s of cluster %s has seen term %d, which is later than this leader's",
		e.Node.Node, e.Node.Cluster, e.Term)
}

// Concurrency is the default of Config.Concurrency.
const Concurrency = 256

// agents is the client for requests to agents. Package agent/client implements it, and agent/wire defines its errors.
type agents interface {
	forwarder.Agents
	Post(ctx context.Context, agent wire.Agent, action wire.ActionRequest, wait time.Duration) (wire.Action, error)
	Get(ctx context.Context, agent wire.Agent, id string, wait time.Duration) (wire.Action, error)
	Cancel(ctx context.Context, agent wire.Agent, id string, request wire.CancelRequest) (wire.CancelAnswer, error)
	NodeInfo(ctx context.Context, agent wire.Agent) (wire.NodeInfo, error)
	StoreInfo(ctx context.Context, agent wire.Agent) (wire.StoreInfo, error)
	ShardsInfo(ctx context.Context, agent wire.Agent) (wire.ShardsInfo, error)
	ActionsInfo(ctx context.Context, agent wire.Agent) (wire.ActionsInfo, error)
	RestartInfoAfter(ctx context.Context, agent wire.Agent, shown []record.UnpredictedChange) (record.StartReport, error)
	RestartInfoInPlace(ctx context.Context, agent wire.Agent, shown []record.UnpredictedChange) (record.StartReport, error)
	SeriesInfo(ctx context.Context, agent wire.Agent, from, to string) (record.SeriesCheck, error)
	SettingsInfo(ctx context.Context, agent wire.Agent) (record.Settings, error)
	AcceptMissedWrites(ctx context.Context, agent wire.Agent) (bool, error)
	DigestsInfo(ctx context.Context, agent wire.Agent, kinds []string) (wire.DigestsInfo, error)
	Exec(ctx context.Context, agent wire.Agent, request wire.ExecRequest) (wire.ExecAnswer, error)
}

// NoteStore keeps a note of the latest commit outside the primary store, so that a leader can detect a restore from a backup.
type NoteStore interface {
	// Read returns nil if nothing has been written.
	Read(ctx context.Context) ([]byte, error)
	Write(ctx context.Context, note []byte) error
}

// Config holds the dependencies and settings of a Controller.
type Config struct {
	Store  store.Store
	Agents agents
	// Watch reports the nodes that have a live key in etcd. It delivers a complete snapshot first, and then changes until ctx ends.
	Watch       func(ctx context.Context, deliver func(membership.Update) error) error
	Log         hclog.Logger
	Grace       time.Duration // how long a run waits for a vanished node, unless its playbook sets another time
	ForgetAfter time.Duration // how long a node stays known after its key in etcd is gone
	// Ready is called once the controller accepts commands, with the number of runs that it has taken over. It may be nil.
	Ready func(openRuns int)
	// StoreUnavailable returns the time at which the store stopped responding, and the reason. The time is zero while the store
	// responds. The function may be nil.
	StoreUnavailable func() (since time.Time, reason error)
	// Wall returns the wall-clock time. Schedules follow this clock even if it jumps. If Wall is nil, they use the term's clock.
	Wall func() time.Time
	// ScheduleResult is called with the outcome and the reason code of each due time of a schedule. It may be nil.
	ScheduleResult func(state record.FiringState, code string)
	// Bindings are the role bindings from the config file. They apply in addition to the stored bindings when a campaign starts a
	// child run, and when a run needs a right in another cluster.
	Bindings []record.Binding
	// Redundancy checks whether the control plane could spare a machine. If it is nil, or returns nil, that is unknown.
	Redundancy func(context.Context) *record.Redundancy
	// Hooks receive notifications about runs. If it is nil, none are sent.
	Hooks *notify.Hooks
	// KnownToOthers rejects documents that another replica does not support, because any replica may lead next. It is nil if there
	// are no other replicas.
	KnownToOthers func(ctx context.Context, documents record.Documents) error
	// LastCommit lets a leader detect that the store has been restored from a backup. If it is nil, only the responses of agents reveal
	// a restore.
	LastCommit NoteStore
	// Concurrency limits the short requests to agents that are in flight. Zero selects the default.
	Concurrency int
	// Version is that of this replica. An agent with another version is a finding.
	Version string
	// ShownCertificate returns the expired certificate with which a node that is gone has tried to connect, or nil. It may be nil.
	ShownCertificate func(*record.Node) *record.Certificate
	// SetAside lists the nodes whose agents have already forced a higher term. The leader does not step down for them a second time.
	SetAside []record.NodeKey
}

// Controller takes requests and commands while it leads. It is safe for concurrent use.
type Controller struct {
	config Config

	mu   sync.RWMutex
	term *term // nil while this replica is not the leader
}

// New returns a Controller. It does nothing until Run is called.
func New(config Config) *Controller {
	if config.Concurrency <= 0 {
		config.Concurrency = Concurrency
	}
	if config.KnownToOthers == nil {
		config.KnownToOthers = func(context.Context, record.Documents) error { return nil }
	}
	return &Controller{config: config}
}

// Run leads for one term, and advances all open runs. It returns nil when ctx ends, store.ErrStaleTerm if a later term has begun,
// and a *HigherTermError if an agent has seen a higher term. It also fails if the store or etcd is unusable. Run waits for all
// its goroutines before it returns.
func (c *Controller) Run(ctx context.Context, of record.Term) error {
	t := newTerm(c.config, of)
	defer c.setTerm(nil)
	return t.run(ctx, func(open int) {
		c.setTerm(t)
		if c.config.Ready != nil {
			c.config.Ready(open)
		}
	})
}

func (c *Controller) setTerm(t *term) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.term = t
}

// current returns the current term, or ErrNotLeading.
func (c *Controller) current() (*term, error) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if c.term == nil {
		return nil, ErrNotLeading
	}
	return c.term, nil
}

// write carries out a request once per idempotency key. The work continues even if the caller disconnects, because the response
// to a retry must not depend on how long the first caller waited.
func (c *Controller) write(ctx context.Context, request record.Request,
	do func(ctx context.Context, t *term, written *record.RequestRecord) (record.Run, error)) (record.Run, error) {
	return c.inTerm(ctx, func(ctx context.Context, t *term) (record.Run, error) {
		return t.once(ctx, request, func(ctx context.Context, written *record.RequestRecord) (record.Run, error) {
			return do(ctx, t, written)
		})
	})
}

// inTerm calls do() with the context of the term, and waits for the result until ctx ends. Every run must be created this way: if a
// disconnect could interrupt the write, a run might be stored and get no runner.
func (c *Controller) inTerm(ctx context.Context, do func(ctx context.Context, t *term) (record.Run, error)) (record.Run, error) {
	t, err := c.current()
	if err != nil {
		return record.Run{}, err
	}
	type answer struct {
		run record.Run
		err error
	}
	done := make(chan answer, 1)
	if !t.spawn(func(ctx context.Context) error {
		run, err := do(ctx, t)
		if err != nil && ctx.Err() != nil && !errors.As(err, new(*record.RejectedError)) {
			err = ErrNotLeading // the term has ended, so the caller should ask the next leader
		}
		done <- answer{run, err}
		return nil
	}) {
		return record.Run{}, ErrNotLeading
	}
	select {
	case a := <-done:
		return a.run, a.err
	case <-ctx.Done():
		return record.Run{}, fmt.Errorf("no answer in time: %w", store.ErrUnavailable)
	}
}

// once calls do(), unless a request with the same idempotency key has already been carried out.
func (t *term) once(ctx context.Context, request record.Request,
	do func(ctx context.Context, written *record.RequestRecord) (record.Run, error)) (record.Run, error) {
	return store.DoOnce(ctx, &t.keys, store.Once[record.Run]{
		Request: request,
		Find:    t.shared.Store.IdempotencyRecord,
		Replay:  t.replay,
		Do:      do,
	})
}

// replay returns the response to a request that has already been carried out.
func (t *term) replay(ctx context.Context, done record.IdempotencyRecord) (record.Run, error) {
	if done.RunID == "" {
		return record.Run{}, nil
	}
	run, err := t.shared.Store.Run(ctx, done.RunID)
	if err != nil {
		return record.Run{}, fmt.Errorf("read run %s: %w", done.RunID, err)
	}
	return run, nil
}

// inTerm calls do() with a context that is cancelled when the current term or ctx ends.
func inTerm[T any](ctx context.Context, c *Controller, do func(context.Context, *term) (T, error)) (none T, _ error) {
	t, err := c.current()
	if err != nil {
		return none, err
	}
	type answer struct {
		value T
		err   error
	}
	done := make(chan answer, 1)
	if !t.spawn(func(term context.Context) error {
		term, cancel := context.WithCancel(term)
		defer cancel()
		defer context.AfterFunc(ctx, cancel)()
		value, err := do(term, t)
		done <- answer{value, err}
		return nil
	}) {
		return none, ErrNotLeading
	}
	select {
	case a := <-done:
		return a.value, a.err
	case <-ctx.Done():
		return none, ctx.Err()
	}
}
