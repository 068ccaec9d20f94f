package replica

import (
	"context"
	"crypto/x509"
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// connections splits the process's file descriptors into a limit for API callers and a limit for agents. The rest is reserved for
// the store, etcd and files, so agents can never exhaust the descriptors. Callers are operators, programs and other replicas.
// An agent counts as a caller until its connection is upgraded.
func connections(files int) (callers, agents int) {
	callers = min(max(files/8, 64), 12_000)
	own := min(max(files/50, 64), 1024)
	return callers, min(max(files-callers-own, 1), 100_000)
}

// drainTimeout is how long requests may take to end once the replica stops.
const drainTimeout = 3 * time.Second

// serve answers requests until ctx ends, and then lets open requests finish. If the port is closed earlier, it still answers on existing
// connections. It fails if the port can no longer be used.
func (r *Replica) serve(ctx context.Context) error {
	callers, _ := connections(transport.MaxDescriptors())
	metrics := withEtcdMetrics(r.metrics.handler(), &r.config.Core, r.config.Credentials.Etcd)
	config := transport.ServerConfig{
		Handler: api.New(api.Config{
			Store: r.store, Leader: r.leader, LeaderChanged: r.candidate.Changed, Replicas: r.candidate.All, NotReady: r.NotReady, StoreUnavailable: r.monitor.Unavailable,
			Directory: r.directory, Login: login(r.config.TLS), Provider: r.provider, Programs: r.programs, Name: r.config.Name,
			Proxies: r.config.Auth.Proxies(), Authority: authority(r.config.CA), Instance: r.instance, Version: r.config.Version,
			StoreKind: r.storeKind(), Etcd: r.etcdState, EtcdVoters: r.etcdVoters, StoreVoters: r.storeVoters, Certificates: r.certificates,
			StoreFCV: r.storeFCV, Mongod: r.mongod, Hooks: r.hookStates, Disks: r.disks, StoreRestarts: r.storeRestarts,
			OfferRedundancy: func(check func(context.Context) *record.Redundancy) { r.redundancy.Store(&check) },
			Hub:             r.hub, Agents: r.agents.Refusing(r.refuseDisabled),
			Metrics: metrics,
			TLS:     r.config.Credentials.Peers, Log: r.config.Log.Named("api"),
		}, r.controller),
		Guard:          api.Guard(append(r.config.API.Names(), r.url)),
		MaxConnections: callers, MaxBody: api.MaxBody, DrainTimeout: drainTimeout, TLS: r.config.Credentials.Peers, ForPeople: true, Log: r.log,
	}
	if r.metricsListener == nil {
		return transport.NewServer(config).Serve(ctx, r.listener)
	}
	serving, ctx := errgroup.WithContext(ctx)
	serving.Go(func() error { return transport.NewServer(config).Serve(ctx, r.listener) })
	serving.Go(func() error {
		return transport.NewServer(transport.ServerConfig{
			Handler: forMonitoring(config.Handler, metrics), Guard: config.Guard, DrainTimeout: drainTimeout, Log: r.log,
		}).Serve(ctx, r.metricsListener)
	})
	return serving.Wait()
}

// login returns the login mode, which depends on the TLS mode. Login is off without TLS, because tokens would travel in clear text.
func login(t config.TLS) api.Login {
	switch {
	case !t.Used():
		return api.LoginNone
	case t.Mode == config.TLSOptional:
		return api.LoginOptional
	}
	return api.LoginRequired
}

// authority returns a function that reads the configured authority, or nil if there is none.
func authority(c config.CA) func() (*ca.Authority, error) {
	if !c.Used() {
		return nil
	}
	return func() (*ca.Authority, error) { return ca.Load(c.CertFile, c.KeyFile) }
}

// renew keeps renewing the replica's certificate until ctx ends. It does nothing unless the built-in CA is configured.
func (r *Replica) renew(ctx context.Context) {
	if own := renewal(r.config.Core, r.log); own != nil {
		own.Run(ctx)
	}
}

// RenewExpired uses the built-in CA, if configured, to renew a certificate that expired while the replica was down. Call it before
// NewCredentials, which reports any remaining problem with the certificate.
func RenewExpired(ctx context.Context, c config.Core, log hclog.Logger) {
	if own := renewal(c, log); own != nil {
		own.IfExpired(ctx)
	}
}

// renewal returns the renewer of the replica's certificate, or nil if the built-in CA is not configured.
func renewal(c config.Core, log hclog.Logger) *ca.Renewal {
	load := authority(c.CA)
	if load == nil {
		return nil
	}
	return &ca.Renewal{CertificateFile: c.TLS.CertFile, KeyFile: c.TLS.KeyFile, Log: log,
		Issue: func(_ context.Context, present []*x509.Certificate, request []byte) ([]byte, error) {
			own, err := load()
			if err != nil {
				return nil, err
			}
			return own.RenewOwn(present, request, time.Now())
		}}
}

// reportNoToken logs a warning if nobody can log in because no token exists yet. It is called once per term.
func (r *Replica) reportNoToken(ctx context.Context) {
	if login(r.config.TLS) == api.LoginNone || r.provider != nil || r.programs != nil || r.config.Alone != nil && r.config.Alone.Token.Hash != "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	if known, err := store.Access(ctx, r.store); err == nil && len(known.Tokens) == 0 {
		r.log.Warn("nobody can log in: there is no token; to make one for the first administrator, run replicore init again if that command created this installation, or else: replicore auth bootstrap --config FILE")
	}
}

// forMonitoring serves only /metrics, /healthz and /readyz. It asks for no login, because its port has no TLS to protect a token.
func forMonitoring(all, metrics http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", metrics)
	mux.Handle("GET /healthz", all)
	mux.Handle("GET /readyz", all)
	return mux
}
