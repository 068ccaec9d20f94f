// Package replica is one process of the control plane as a library: the HTTP interface, a candidate for the leadership,
// and, while it leads, the controller.
//
// Any number of replicas of an installation run at the same time. Each serves reads; the one that etcd elected writes.
// A leader that stops first ends its work and waits for it, then closes its port, and only then gives the leadership
// back.
package replica

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	agentclient "github.com/replicante-io/playbooks/agent/client"
	"github.com/replicante-io/playbooks/agent/tunnel"
	"github.com/replicante-io/playbooks/api"
	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/election"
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
	// Agents is the client of the agents that have a port; nil: the replica makes one.
	Agents *agentclient.Client
	// Alone is set if the replica is the only one of its installation, and has its own etcd that is empty at every start.
	// New sets it for a replica that embeds its etcd.
	Alone   *Alone
	Version string
	Log     hclog.Logger
	// Listening is called with the address that the replica listens on, before it serves. It may be nil.
	Listening func(net.Addr)
	// Serving is called once the replica serves, with its URL. It may be nil.
	Serving func(url string)
}

// Alone configures an installation of one replica. The replica binds its etcd even to a store that has had a leader before. Run ends if
// another process leads with the store.
type Alone struct {
	CreatedBy string // of a store that the replica creates
	// Accept checks the store's terms record before the replica leads. If it fails, Run ends with its error. It may be called several times,
	// and may be nil.
	Accept func(term record.Term) error
	Token  record.Token // accepted beside those of the store, if it has a hash
	// LastCommitFile is where the replica notes its latest commit, so that it notices a restore of the store. It may be "".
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
	// storeElsewhereAfter is how long the store must have been unavailable before a leader asks the other replicas.
	storeElsewhereAfter time.Duration
	// schema is the latest schema of the store that this replica knows. schemaSettled fires once the others have known it for long enough.
	schema        int
	schemaSettled func() <-chan time.Time

	// Opened by start.
	listener        net.Listener
	metricsListener net.Listener // nil: none
	url             string
	store           store.Store
	monitor         *storeMonitor
	embedded        *embedded.Private // nil: the configuration names an etcd
	etcd            *clientv3.Client
	candidate       *election.Candidate
	others          *api.Others
	hub             *tunnel.Hub
	agents          *agentclient.Client
	tracer          *tracing.Tracer // nil: there are no traces
	directory       *api.Directory
	provider        *openid.Provider // nil: none
	programs        *openid.Programs // nil: none
	hooks           *notify.Hooks

	leading       atomic.Pointer[leading] // nil while this replica does not lead
	termFloor     atomic.Int64            // the next term is above it
	raisedTerm    map[record.NodeKey]bool // nodes whose agents made a term of this replica end; only lead uses it
	whyNotLeading atomic.Pointer[string]  // nil unless this replica was elected and cannot lead
	readiness     readiness
	reportedTTL   atomic.Int64           // the store's TTL, once it was logged that the configuration's differs
	installation  atomic.Pointer[string] // the id of the store when it was read last; nil: not read yet
	elsewhere     atomic.Bool            // true once it was logged that etcd is bound to another store
	storePrepared atomic.Bool            // by the leader that this replica follows
}

// New makes a replica that does nothing yet.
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
	r.metrics = newMetrics(r.storeUnavailable, r.stats, certificates{config.Credentials,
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

// Run serves and campaigns until ctx ends, and then returns nil. It fails only if waiting cannot help. While etcd or the store is unavailable,
// or nobody leads, the replica waits, and /readyz says why.
func (r *Replica) Run(ctx context.Context) (err error) {
	if err := r.start(ctx); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.close()) }()
	defer r.sendTraces()

	// There are three lifetimes, each within the next. A leader leads until ctx ends or any part of the replica fails. Requests are answered
	// until the leader's work has ended. The store is watched and maintained until the last request has ended.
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
		r.tendMemory(background)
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
	r.log.Info("replica serves", "name", r.config.Name, "url", r.url, "instance", r.instance, "store", r.config.Store.String(),
		"version", r.config.Version)
	if r.config.Serving != nil {
		r.config.Serving(r.url)
	}
	return parts.Wait()
}

// campaign leads whenever this replica is elected, until ctx ends. It gives the leadership back only after the work has ended and, if this
// replica is stopping, after its port is closed.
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
