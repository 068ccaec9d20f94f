// Package node runs one agent, and keeps its node's key in etcd. The key says where the agent is, and holds the node's latest state.
package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/tunnel"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/internal/version"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
)

// Config says what the node is, and where it is registered.
type Config struct {
	Agent agent.Config // New overwrites OnInfo, Warning and Version
	URL   string       // the agent's advertised URL, or wire.NoPort if requests arrive through a tunnel
	// CheckURL makes the agent call itself at its URL, and warn while that fails.
	CheckURL bool
	// TLS holds the node's certificate. It may be nil.
	TLS *transport.Credentials
	// Etcd is the client that writes the node's key. If it is nil, the agent registers through Replicas instead.
	Etcd     *clientv3.Client
	Prefix   string
	Replicas []string
	TTL      time.Duration
	// Discovered keeps the further replicas that an agent without a port learns of. It may be nil.
	Discovered *tunnel.Discovered
	// Version is the version of the agent program.
	Version string
	Log     hclog.Logger
}

// Node is an agent together with its registration in etcd.
type Node struct {
	config Config
	agent  *agent.Agent
	// checked gets a signal after each status check that has changed the facts. It buffers one signal.
	checked chan struct{}

	mu            sync.Mutex
	reported      membership.Node // the content of the node's key
	info          agent.Info      // the latest facts
	urlWarning    string          // set while the agent cannot reach its own URL
	reloadWarning string          // set after a failed reload
	registrar     registrar
}

// registrar maintains the node's etcd key, either directly or through the replicas.
type registrar interface {
	Update(membership.Node)
	UpdateAtOnce(membership.Node)
	Run(ctx context.Context) error
}

// New creates a node. Call Run to start it.
func New(config Config) *Node {
	n := &Node{config: config, checked: make(chan struct{}, 1), reported: membership.Node{
		NodeID: config.Agent.NodeID, ClusterID: config.Agent.ClusterID, AgentURL: config.URL,
		Attributes: config.Agent.Attributes, Status: wire.StatusUnknown,
		AgentVersion: config.Version, Release: version.Release, StartTS: time.Now().UTC().Truncate(time.Millisecond),
	}}
	config.Agent.OnInfo, config.Agent.Warning = n.publish, n.warning
	config.Agent.Version = wire.AgentVersion{Number: config.Version}
	n.agent = agent.New(config.Agent)
	n.reported.BootID = n.agent.BootID()
	n.reportSetup()
	n.publishCertificate()
	n.publishKnownServers()
	return n
}

// maxShardBytes limits the size of the shard list in a node's key, in bytes, because the replica that relays the key to etcd
// rejects much larger messages. A larger list is omitted, and the leader requests it from the agent instead.
const maxShardBytes = 200 << 10

// shards converts the shards for the node's key. It returns nil if they are unknown, or too many for a key.
func shards(probed []agent.Shard) []membership.Shard {
	if probed == nil {
		return nil
	}
	shards := make([]membership.Shard, len(probed))
	for i, s := range probed {
		shards[i] = membership.Shard{ID: s.ID, Role: s.Role, Lag: (*membership.Lag)(s.Lag), MinHealthyCopies: s.MinHealthyCopies}
	}
	if encoded, err := json.Marshal(shards); err != nil || len(encoded) > maxShardBytes {
		return nil
	}
	return shards
}

// Handler serves the agent.
func (n *Node) Handler() http.Handler { return n.agent.Handler() }

// Agent returns the node's agent. Use it with agent.Mount to serve many agents from one HTTP server.
func (n *Node) Agent() *agent.Agent { return n.agent }

// firstCheckTimeout is how long the registration waits for the first status check. A key without that check makes the node UNKNOWN.
const firstCheckTimeout = 5 * time.Second

// Run runs the agent and keeps the node registered until ctx ends. It registers the node only after the agent is ready.
func (n *Node) Run(ctx context.Context) error {
	work, ctx := errgroup.WithContext(ctx)
	work.Go(func() error {
		if err := n.agent.Run(ctx); err != nil && !errors.Is(err, context.Canceled) {
			return fmt.Errorf("agent of %s: %w", n.config.Agent.NodeID, err)
		}
		return nil
	})
	work.Go(func() error {
		select {
		case <-ctx.Done():
			return nil
		case <-n.agent.Ready():
		}
		select {
		case <-ctx.Done():
			return nil
		case <-n.checked:
		case <-time.After(firstCheckTimeout):
		}
		var dialer *tunnel.Dialer
		if n.config.URL == wire.NoPort {
			dialer = tunnel.NewDialer(tunnel.DialerConfig{Replicas: n.config.Replicas, Discovered: n.config.Discovered, Cluster: n.config.Agent.ClusterID,
				Node: n.config.Agent.NodeID, Handler: n.Handler(), MaxBody: agent.MaxBody, TLS: n.config.TLS, Log: n.config.Log.Named("tunnel")})
			defer dialer.Close()
		}
		registrar := n.register(dialer)
		if n.config.CheckURL {
			work.Go(func() error {
				n.checkAddress(ctx)
				return nil
			})
		}
		if n.config.TLS != nil || n.config.Discovered != nil {
			work.Go(func() error {
				for retry.Sleep(ctx, recheckEvery) {
					n.publishCertificate()
					n.publishKnownServers()
				}
				return nil
			})
		}
		return registrar.Run(ctx)
	})
	return work.Wait()
}

// register creates the registrar with the node's current state. dialer is nil if the agent has a port.
func (n *Node) register(dialer *tunnel.Dialer) registrar {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.reported.JournalID, n.reported.MachineID, n.reported.WasHealthy = n.agent.JournalID(), n.agent.MachineID(), n.agent.WasHealthy()
	if n.reported.MachineID != "" {
		n.reported.Machine = machine()
	}
	if n.config.Etcd == nil {
		remote := membership.RemoteConfig{
			Connect: ConnectRelays(n.config.Replicas, n.config.TLS), TTL: n.config.TTL, Node: n.reported, Log: n.config.Log,
		}
		if dialer != nil {
			remote.Connect, remote.Tunnels = dialer.Connect, true
		}
		n.registrar = membership.NewRemote(remote)
		return n.registrar
	}
	n.registrar = membership.NewRegistrar(membership.RegistrarConfig{
		Client: n.config.Etcd, Prefix: n.config.Prefix, TTL: n.config.TTL, Node: n.reported, Log: n.config.Log,
	})
	return n.registrar
}

// recheckEvery is how often the node checks whether its certificate has been replaced, or it has discovered a replica.
const recheckEvery = 10 * time.Second

// publishCertificate writes the certificate's validity period to the node's key. The control plane then knows the expiry date
// even while the node is offline.
func (n *Node) publishCertificate() {
	n.mu.Lock()
	defer n.mu.Unlock()
	valid, known := n.config.TLS.Validity(), n.reported.Certificate
	if valid.NotAfter.IsZero() || known != nil && known.NotAfter.Equal(valid.NotAfter) {
		return
	}
	n.reported.Certificate = &record.Certificate{NotBefore: valid.NotBefore, NotAfter: valid.NotAfter}
	if n.registrar != nil {
		n.registrar.UpdateAtOnce(n.reported)
	}
}

// publishKnownServers writes to the node's key which servers the agent could register at.
func (n *Node) publishKnownServers() {
	known := n.config.Replicas
	if n.config.Etcd != nil {
		known = n.config.Etcd.Endpoints()
	} else if n.config.URL == wire.NoPort {
		known = n.config.Discovered.After(known)
	}
	var addresses []string
	for _, url := range known {
		addresses = append(addresses, record.ServerAddress(url))
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if slices.Equal(n.reported.KnownServers, addresses) {
		return
	}
	n.reported.KnownServers = addresses
	if n.registrar != nil {
		n.registrar.UpdateAtOnce(n.reported)
	}
}

// reportReasons puts the node's warnings and the reasons of its latest facts into its key's next value. The caller holds mu.
func (n *Node) reportReasons() {
	r := n.info.Report(n.urlWarning, n.reloadWarning)
	n.reported.StatusReason, n.reported.UnsafeToStop, n.reported.Reasons, n.reported.Upkeep = r.StatusReason, r.UnsafeToStop, r.Reasons, r.Upkeep
}

// publish writes the node's latest facts to its key.
func (n *Node) publish(info agent.Info) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.info, n.reported.Status, n.reported.Hangs = info, info.Status, info.Hangs
	n.reportReasons()
	n.reported.Role, n.reported.Attributes, n.reported.WasHealthy = info.Role, info.Attributes, n.agent.WasHealthy()
	n.reported.StoreID, n.reported.StoreVersion, n.reported.StartID = info.StoreID, info.StoreVersion, info.StartID
	n.reported.Shards, n.reported.MinHealthyCopies = shards(info.Shards), info.MinHealthyCopies
	select {
	case n.checked <- struct{}{}:
	default:
	}
	if n.registrar != nil {
		n.registrar.Update(n.reported)
	}
}
