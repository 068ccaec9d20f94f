// Package mongo keeps the primary store in a MongoDB replica set, 6.0 or later.
//
// Records that change together are written in one transaction, with majority and journaled write concern. A leader's write to a run
// applies only if the run's term, revision and last commit are as expected. A leader publishes its session ids in the terms record
// before it uses them, so that its successor can kill any transactions that it leaves open.
//
// Documents mirror the types of package record. Fields are named after their JSON tags, and times are BSON dates.
package mongo

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"go.mongodb.org/mongo-driver/v2/event"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readconcern"
	"go.mongodb.org/mongo-driver/v2/mongo/readpref"
	"go.mongodb.org/mongo-driver/v2/mongo/writeconcern"

	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/store"
)

const (
	// defaultTimeout is the timeout for a call whose context has no deadline.
	defaultTimeout = 30 * time.Second
	// selectionTimeout is how long one attempt waits for a primary, unless the URL says otherwise.
	selectionTimeout = 10 * time.Second
	// heartbeat must be well below selectionTimeout. If the driver finds the primary just as a call begins to wait for one, that call
	// learns of the primary only at the next heartbeat.
	heartbeat = selectionTimeout / 4
	// closeTimeout is how long to wait for the database when the store or a change stream closes.
	closeTimeout = time.Second
)

// Config is the configuration of a store.
type Config struct {
	store.Config
	Log hclog.Logger
	// TLS returns the configuration for each new connection. If it is nil, the TLS options in the URL apply.
	TLS func() *tls.Config

	monitor *event.CommandMonitor // for tests
}

// Store is a primary store in MongoDB. It adds fenced writes, shared transactions and Follow to the embedded transactor.
//
// Lock order: take s.fencing first, then a session from sessions.free. Take s.mu and the notifier's lock last, and hold them only
// briefly.
type Store struct {
	transactor

	// fencing serializes the transactions that write to the terms record, because concurrent ones would only conflict.
	fencing  chan struct{}
	notifier *notifier
	// Fenced changes have a separate queue, so that unfenced changes never wait for the s.fencing lock.
	fencedQueue, plainQueue queue
}

// transactor runs MongoDB transactions. Each leadership term has its own pool of sessions, and new transactions use the latest pool.
type transactor struct {
	database

	mu       sync.Mutex  // guards the next three fields; also held while s.closing is closed
	sessions *sessions   // the sessions of the latest term
	retired  []*sessions // the sessions of this process's earlier terms
	earlier  []sessionID // the sessions of previous leaders
	closing  chan struct{}
	// transactions counts the transactions in progress, including those whose caller has gone. Close waits for them.
	transactions sync.WaitGroup
}

// database is the connection and its collections. It never changes after Open. Its methods read, set up the schema, or run single
// statements. A statement is part of a transaction only if its context carries that transaction.
type database struct {
	config Config
	log    hclog.Logger
	client *mongo.Client
	// options holds the options of the MongoDB client. A mongodb+srv URL is already resolved to its members.
	options  *options.ClientOptions
	db       *mongo.Database
	restarts *restarts

	playbooks, schedules, freezes, runs, agents, events, nodes, terms, keys, audit, tokens, bindings, disabled, deliveries *mongo.Collection
}

var _ store.Store = (*Store)(nil)

// Open returns a store without waiting for the database to respond. Check and Init wait for the database, and report any problem.
func Open(config Config) (*Store, error) {
	if config.Log == nil {
		config.Log = hclog.NewNullLogger()
	}
	if config.Database == "" {
		return nil, fmt.Errorf("%w: no database is named: set store.database", store.ErrUnusable)
	}
	if err := checkURL(config.URL); err != nil {
		return nil, fmt.Errorf("%w: store.url: %w", store.ErrUnusable, err)
	}
	seen := &restarts{members: map[string]*processes{}}
	majority := &writeconcern.WriteConcern{W: writeconcern.WCMajority, Journal: new(true)}
	opts := options.Client().SetServerSelectionTimeout(selectionTimeout).SetConnectTimeout(selectionTimeout).SetHeartbeatInterval(heartbeat).
		ApplyURI(config.URL).SetAppName("replicore").SetRegistry(registry).SetBSONOptions(bsonOptions).
		SetRetryWrites(true).SetRetryReads(true).SetMonitor(config.monitor).SetServerMonitor(seen.monitor()).
		SetReadPreference(readpref.Primary()).SetReadConcern(readconcern.Majority()).SetWriteConcern(majority)
	for i, host := range opts.Hosts {
		opts.Hosts[i] = hostAddress(host)
	}
	opts = failpoint.Wrap(failpoint.StoreOptions, opts)
	if config.TLS != nil {
		dialWithTLS(opts, config.TLS)
	}
	client, err := mongo.Connect(opts)
	if err != nil {
		return nil, fmt.Errorf("%w: store.url: %w", store.ErrUnusable, err)
	}
	db := client.Database(config.Database)
	s := &Store{fencing: make(chan struct{}, 1), notifier: newNotifier()}
	s.closing = make(chan struct{})
	s.database = database{
		config: config, log: config.Log, client: client, options: opts, db: db, restarts: seen,
		playbooks: db.Collection("playbooks"), schedules: db.Collection("schedules"), freezes: db.Collection("freezes"), runs: db.Collection("playbook_runs"),
		agents: db.Collection("playbook_run_agents"), events: db.Collection("playbook_run_events"),
		nodes: db.Collection("nodes"), terms: db.Collection("terms"), keys: db.Collection("idempotency_keys"),
		audit: db.Collection("audit"), tokens: db.Collection("tokens"), bindings: db.Collection("bindings"), disabled: db.Collection("disabled_nodes"),
		deliveries: db.Collection("deliveries"),
	}
	if s.sessions, err = newSessions(client); err != nil {
		return nil, errors.Join(err, client.Disconnect(context.Background()))
	}
	return s, nil
}

// Close ends the sessions and connections. Calls in progress return ErrUnavailable. If the database does not answer, Close takes a little more
// than twice closeTimeout.
func (s *transactor) Close() error {
	s.mu.Lock()
	select {
	case <-s.closing:
		s.mu.Unlock()
		return nil
	default:
	}
	close(s.closing)
	all := append(s.retired, s.sessions)
	s.mu.Unlock()

	ended := make(chan struct{})
	go func() {
		defer close(ended)
		s.transactions.Wait()
	}()
	late := time.NewTimer(closeTimeout)
	defer late.Stop()
	select {
	case <-ended:
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		for _, sessions := range all {
			sessions.end(ctx)
		}
	case <-late.C:
	}
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	err := s.client.Disconnect(ctx)
	<-ended // transactions fail quickly once the connections are closed
	return err
}

// withTimeout adds defaultTimeout to a context that has no deadline.
func withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, defaultTimeout)
}
