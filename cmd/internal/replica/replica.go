// Package replica implements one process of the control plane. A replica serves the HTTP API, takes part in the leader election,
// and runs the controller while it is the leader.
//
// An installation can have any number of replicas. All replicas serve reads, and only the leader writes. On shutdown, a leader
// stops its work and waits for it to end, then closes its port, and only then resigns.
package replica

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	agentclient "github.com/replicante-io/playbooks/agent/client"
	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/internal/agent/tunnel"
	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/etcd"
	"github.com/replicante-io/playbooks/internal/etcd/embedded"
	"github.com/replicante-io/playbooks/internal/openid"
	"github.com/replicante-io/playbooks/internal/tracing"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/store/sqlite"
)

// Config configures a replica.
type Config struct {
	config.Core
	Credentials Credentials
	// Agents is the client for agents that have a port. If it is nil, the replica creates its own client.
	Agents *agentclient.Client
	// Alone is set for a single-replica installation whose etcd starts empty every time. New sets Alone if etcd is embedded.
	Alone   *Alone
	Version string
	Log     hclog.Logger
	// Listening is called with the address that the replica listens on, before it serves. It may be nil.
	Listening func(net.Addr)
	// Serving is called once the replica serves, with its URL. It may be nil.
	Serving func(url string)
}

// Alone configures a single-replica installation. Its etcd starts empty, so the replica binds etcd to the store even if the store
// has had a leader before. Replica.Run fails if another process becomes leader on the same store.
type Alone struct {
	CreatedBy string // recorded as the creator if the replica creates the store
	// Accept is an optional check of the store, called before the replica leads. It may be called several times. If it returns
	// an error, Replica.Run fails with that error.
	Accept func(term record.Term) error
	Token  record.Token // accepted in addition to the stored tokens; ignored if Hash is empty
	// LastCommitFile is an optional file in which the replica records its latest commit, to detect that the store was restored.
	LastCommitFile string
}

// Replica is one process of the control plane.
type Replica struct {
	config   Config
	open     func() (store.Store, error)
	log      hclog.Logger
	instance string
	metrics  *metrics
	history  *leadershipLog
	// storeElsewhereAfter is how long the store must be unavailable before a leader checks whether other replicas can reach it.
	storeElsewhereAfter time.Duration
	// schema is the latest store schema that this replica supports. schemaSettled starts the timer that delays a schema upgrade.
	schema        int
	schemaSettled func() <-chan time.Time

	// These fields are set by start().
	listener        net.Listener
	metricsListener net.Listener // nil unless metrics.listen is set
	url             string
	store           store.Store
	storeVoters     func(context.Context) ([]record.Voter, error) // nil unless the store is MongoDB
	storeRestarts   func() map[string]int                         // likewise
	monitor         *storeMonitor
	embedded        *embedded.Private // nil with an external etcd
	etcd            *clientv3.Client
	candidate       *election.Candidate
	others          *api.Others
	hub             *tunnel.Hub
	agents          *agentclient.Client
	tracer          *tracing.Tracer // nil if tracing is off
	directory       *api.Directory
	provider        *openid.Provider // nil unless auth.oidc is set
	programs        *openid.Programs // nil unless auth.jwt is set
	hooks           *notify.Hooks

	leading       atomic.Pointer[leading]                                  // nil while this replica does not lead
	termFloor     atomic.Int64                                             // the next term must be higher than this value
	raisedTerm    map[record.NodeKey]bool                                  // nodes whose agents made this replica step down by reporting a higher term; used only by lead()
	whyNotLeading atomic.Pointer[string]                                   // nil unless this replica was elected and cannot lead
	redundancy    atomic.Pointer[func(context.Context) *record.Redundancy] // nil until the API serves
	readiness     readiness
	reportedTTL   atomic.Int64           // the store's TTL when a mismatch with the config was last logged
	installation  atomic.Pointer[string] // the store's ID, or nil before the first read
	elsewhere     atomic.Bool            // true after logging that etcd is bound to another store
	storePrepared atomic.Bool            // true if another leader has already prepared the store

	// These are used only with the MongoDB of replicore apply.
	peers         *http.Client
	termElsewhere atomic.Int64 // the highest term that another machine has named
	storeFCV      func(context.Context) (string, error)
	mongod        func(context.Context) (string, error)
}

// New creates a replica. Call Run to start it.
func New(config Config) *Replica {
	if config.Log == nil {
		config.Log = hclog.NewNullLogger()
	}
	if config.EmbedsEtcd() {
		config.Alone = &Alone{LastCommitFile: config.Store.File() + sqlite.LastCommitSuffix}
	}
	r := &Replica{
		config: config, open: config.openStore,
		log: config.Log.Named("replica"), instance: uuid.NewString(), storeElsewhereAfter: storeElsewhereAfter,
		schema: new(store.Config).Schema(), schemaSettled: func() <-chan time.Time { return time.After(schemaSettled) },
		raisedTerm: map[record.NodeKey]bool{}, readiness: readiness{token: make(chan struct{}, 1)},
	}
	r.metrics = newMetrics(r.storeUnavailable, r.stats, certificates{config.Credentials, r.certificatesInFiles,
		&etcd.MemberCertificates{Endpoints: config.Etcd.Endpoints, TLS: config.Credentials.Etcd.ByName}},
		&playbookMetrics{source: r.leadingStore, unavailable: r.storeUnavailable})
	r.metrics.registry.MustRegister(hubCollector{func() *tunnel.Hub { return r.hub }})
	r.history = &leadershipLog{log: r.log, metrics: r.metrics}
	return r
}

func (c Config) openStore() (store.Store, error) {
	var options store.Config
	if c.Alone != nil {
		options.CreatedBy = c.Alone.CreatedBy
	}
	return OpenStore(c.Core, options, c.Credentials.Store, c.Log)
}

// Run serves the API and takes part in elections until ctx ends, and then returns nil. It fails only on permanent errors. While
// etcd or the store is unavailable, or there is no leader, the replica waits and /readyz reports the reason.
func (r *Replica) Run(ctx context.Context) (err error) {
	if err := r.start(ctx); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.close()) }()
	defer r.sendTraces()

	// Shutdown has three phases, each with its own context:
	//  1. leading ends when ctx ends or any part of the replica fails.
	//  2. serving ends when the leader's work has stopped.
	//  3. background, which monitors and maintains the store, ends after the last request.
	parts, leading := errgroup.WithContext(ctx)
	serving, drain := context.WithCancel(context.WithoutCancel(ctx))
	defer drain()
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	drained := make(chan struct{})

	if r.embedded != nil {
		parts.Go(func() error { return r.embedded.Wait(background) })
	}
	parts.Go(func() error { return r.monitor.Run(background) })
	parts.Go(func() error { return r.maintainStore(background) })
	parts.Go(func() error {
		r.manageMemory(background)
		return nil
	})
	parts.Go(func() error {
		r.directory.Run(background)
		return nil
	})
	parts.Go(func() error {
		r.hub.Run(background)
		return nil
	})
	parts.Go(func() error { return r.followLeaders(background) })
	parts.Go(func() error { return r.watchOtherMachines(background) })
	parts.Go(func() error { return r.refuseTooOld(background) })
	for _, credentials := range r.config.Credentials.all() {
		parts.Go(func() error {
			credentials.Watch(background)
			return nil
		})
	}
	parts.Go(func() error {
		r.renew(background)
		return nil
	})
	parts.Go(func() error {
		defer close(drained)
		return r.serve(serving)
	})
	parts.Go(func() error {
		err := r.campaign(leading)
		drain()
		<-drained
		stop()
		return err
	})
	r.log.Info("replicore serves", "name", r.config.Name, "url", r.url, "instance", r.instance, "store", r.config.Store.String(),
		"version", r.config.Version)
	if r.config.Serving != nil {
		r.config.Serving(r.url)
	}
	return parts.Wait()
}

// campaign takes part in elections until ctx ends, and leads whenever this replica wins. The replica resigns only after its work
// has stopped. On shutdown, it also closes its port before it resigns.
func (r *Replica) campaign(ctx context.Context) error {
	ctx, end := context.WithCancel(ctx)
	defer end()
	var failed error
	err := r.candidate.Run(ctx, func(leading context.Context, l *election.Leadership) error {
		err := r.lead(leading, l)
		if r.config.Alone != nil && (errors.Is(err, errNotAlone) || errors.Is(err, errNotAccepted)) {
			failed = err
			end()
		}
		if ctx.Err() != nil {
			_ = r.listener.Close()
		}
		return err
	})
	return errors.Join(failed, err)
}
