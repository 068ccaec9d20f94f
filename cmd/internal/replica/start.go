package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	agentclient "github.com/replicante-io/playbooks/agent/client"
	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/internal/agent/tunnel"
	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/internal/builtin"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/internal/tracing"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/store/mongo"
)

// start opens the listener, the store and the etcd client. If it fails, it closes them again.
func (r *Replica) start(ctx context.Context) (err error) {
	defer func() {
		if err != nil {
			err = errors.Join(err, r.close())
		}
	}()
	if r.listener, err = net.Listen("tcp", r.config.API.Listen); err != nil {
		return fmt.Errorf("listen on api.listen: %w", err)
	}
	if r.config.Listening != nil {
		r.config.Listening(r.listener.Addr())
	}
	if address := r.config.Metrics.Listen; address != "" {
		if r.metricsListener, err = net.Listen("tcp", address); err != nil {
			return fmt.Errorf("listen on metrics.listen: %w", err)
		}
	}
	r.url = advertisedURL(r.config.Core, r.listener)
	if r.tracer, err = tracing.FromEnvironment(ctx, r.config.Name, r.config.Version, r.log); err != nil {
		return err
	}
	opened, err := r.open()
	if err != nil {
		return err
	}
	if replicated, ok := opened.(*mongo.Store); ok {
		r.storeVoters, r.storeRestarts = replicated.Voters, replicated.Restarts
		if HasAppliedStore(&r.config.Core) {
			r.storeFCV, r.mongod = replicated.FCV, new(installedMongod).ask
			r.peers = transport.NewClient(transport.ClientConfig{DialTimeout: answerTimeout, Timeout: answerTimeout, TLS: r.config.Credentials.Peers})
			r.askOtherMachines(ctx) // before the first election
		}
	}
	r.store = store.WithBuiltins{Store: r.observed(failpoint.Wrap(failpoint.StoreCalls, opened)), Builtins: builtin.All()}
	if err := r.checkStoreUsable(ctx); err != nil {
		return err
	}
	own := record.Access{Bindings: r.config.Auth.Records()}
	if r.config.Alone != nil && r.config.Alone.Token.Hash != "" {
		own.Tokens = []record.Token{r.config.Alone.Token}
	}
	r.directory = api.NewDirectory(r.store, own, r.config.Log.Named("api"))
	r.config.Credentials.Peers.RefuseReplaced(r.directory.Replaced)
	if r.provider, r.programs, err = logins(r.config.Auth, r.url+api.CallbackPath); err != nil {
		return err
	}
	if r.hooks, err = r.openHooks(); err != nil {
		return err
	}
	if r.etcd, err = r.connectEtcd(ctx); err != nil {
		return err
	}
	r.candidate = election.New(election.Config{
		Client: r.etcd, Prefix: r.config.Etcd.Prefix, Name: r.config.Name, Advertise: r.url, Instance: r.instance, Version: r.config.Version, Schema: r.schema,
		TTL: r.config.Etcd.LeaseTTL, TLS: r.config.Credentials.Peers, Log: r.config.Log,
	})
	r.others = api.NewOthers(r.candidate.Others, r.config.Name, r.config.Version, r.config.Credentials.Peers, r.log)
	r.hub = r.newHub()
	r.agents = cmp.Or(r.config.Agents, agentclient.New(agentclient.Config{TLS: r.config.Credentials.Peers})).Through(r.hub)
	return nil
}

func (r *Replica) newHub() *tunnel.Hub {
	_, agents := connections(transport.MaxDescriptors())
	return tunnel.NewHub(tunnel.HubConfig{
		Name: r.config.Name, Instance: r.instance, URL: r.url, Replicas: r.candidate.All, MaxAgents: agents,
		Relay: membership.NewRelay(r.etcd, r.config.Etcd.Prefix, r.config.Log),
		// The timeout is longer than the lease, so that a dead leader is not mistaken for a network partition.
		CutOffTimeout: max(tunnel.CutOffTimeout, r.config.Etcd.LeaseTTL+tunnel.CutOffTimeout/2),
		TLS:           r.config.Credentials.Peers, Log: r.config.Log.Named("tunnel"),
	})
}

// close closes everything that start() opened.
func (r *Replica) close() error {
	if r.etcd != nil {
		_ = r.etcd.Close()
	}
	var err error
	if r.embedded != nil {
		err = r.embedded.Close()
	}
	if r.store != nil {
		err = errors.Join(err, r.store.Close())
	}
	for _, listener := range []net.Listener{r.listener, r.metricsListener} {
		if listener != nil {
			_ = listener.Close()
		}
	}
	return err
}

// checkStoreUsable fails only on permanent problems with the store. For example, another process has locked the file, the
// credentials are wrong, or the store belongs to another installation.
func (r *Replica) checkStoreUsable(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	term, err := r.store.Term(ctx)
	if errors.Is(err, store.ErrUnusable) {
		return fmt.Errorf("use the primary store %s: %w", r.config.Store, err)
	}
	if err != nil {
		return nil
	}
	r.reportTTL(term)
	return r.accept(term)
}

// reportTTL warns once if runs.finished_ttl differs between the store and this replica's config. The store's value applies.
func (r *Replica) reportTTL(term record.Term) {
	kept, configured := term.FinishedTTL(), r.config.Runs.FinishedTTL
	if kept == 0 || kept == configured || r.reportedTTL.Swap(int64(kept)) == int64(kept) {
		return
	}
	r.log.Warn("runs.finished_ttl of this replicore process differs from the installation's, which is in the store and takes precedence; "+
		"to change it there, run: replicore store init --set-finished-ttl", "installation", yamltree.FormatDuration(kept),
		"configured", yamltree.FormatDuration(configured))
}

// advertisedURL returns the URL at which others reach the replica. If the configured port is 0, the URL contains the listener's
// actual port.
func advertisedURL(c config.Core, listener net.Listener) string {
	if c.API.Advertise == "" || c.API.Advertise == c.TLS.Scheme()+c.API.Listen {
		return c.TLS.Scheme() + listener.Addr().String()
	}
	return strings.TrimRight(c.API.Advertise, "/")
}
