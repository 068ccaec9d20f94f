package dev

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/hashicorp/go-hclog"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/cmd/internal/node"
	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/transport"
)

// fleet is the agents, each with a port and a certificate of its own.
type fleet struct {
	agents []served
	client *clientv3.Client
	log    hclog.Logger
}

type served struct {
	*node.Node
	listener net.Listener
	tls      *transport.Credentials
}

// newFleet makes the agents node-1, node-2 and so on. They are in the zones a, b and c in turn, and the first is the primary.
func newFleet(c Config, issuing authority, where config.Etcd, toEtcd *transport.Credentials) (*fleet, error) {
	client, err := replica.Connect(where, toEtcd, nil)
	if err != nil {
		return nil, err
	}
	f := &fleet{client: client, log: c.Log}
	for i := range c.Agents {
		if err := f.add(c, issuing, i); err != nil {
			f.Close()
			return nil, err
		}
	}
	return f, nil
}

func (f *fleet) add(c Config, issuing authority, i int) error {
	id, role := "node-"+strconv.Itoa(i+1), "SECONDARY"
	if i == 0 {
		role = "PRIMARY"
	}
	dir := filepath.Join(c.Data, "agents", id)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("make a directory for an agent: %w", err)
	}
	self := transport.Peer{Installation: installation, Cluster: Cluster, Node: id}
	files, err := issuing.issue(self, dir)
	if err != nil {
		return err
	}
	tls, err := files.Credentials(func(transport.Peer) error { return nil }, c.Log)
	if err != nil {
		return err
	}
	listener, err := listenAsBefore(filepath.Join(dir, "port"))
	if err != nil {
		return err
	}
	f.agents = append(f.agents, served{listener: listener, tls: tls, Node: node.New(node.Config{
		Agent: agent.Config{
			NodeID: id, ClusterID: Cluster, DataDir: dir,
			Attributes: map[string]any{"zone": string("abc"[i%3])},
			Probe: func(context.Context) (agent.Info, error) {
				return agent.Info{Status: wire.StatusHealthy, Role: role, StoreID: id, StoreVersion: "1.0.0"}, nil
			},
			Log: c.Log.Named("agent").With("node", id),
		},
		URL: "https://" + listener.Addr().String(), TLS: tls, Version: c.Version,
		Etcd: f.client, Prefix: prefix, TTL: leaseTTL, Log: c.Log,
	})})
	return nil
}

// Run serves the agents until ctx ends.
func (f *fleet) Run(ctx context.Context) error {
	work, ctx := errgroup.WithContext(ctx)
	for _, a := range f.agents {
		work.Go(func() error { return node.Serve(ctx, a.listener, a.Handler(), 1, nil, a.tls, f.log) })
		work.Go(func() error { return a.Node.Run(ctx) })
	}
	return work.Wait()
}

func (f *fleet) Close() {
	for _, a := range f.agents {
		_ = a.listener.Close()
	}
	_ = f.client.Close()
}

// The agents' ports lie below the range for outgoing connections, so that none is taken by accident.
const firstPort, lastPort = 16100, 16999

// listenAsBefore listens on the port that the file names. If there is no file yet, it takes a free port and writes it there. An action that
// was saved with its agent's URL before a restart thus still reaches its agent.
func listenAsBefore(file string) (net.Listener, error) {
	text, err := os.ReadFile(file)
	if err == nil {
		listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strings.TrimSpace(string(text))))
		if err != nil {
			return nil, fmt.Errorf("listen for an agent where it was before: %w: end what uses the port, "+
				"or remove %s (what was in flight is then unknown)", err, file)
		}
		return listener, nil
	}
	if !os.IsNotExist(err) {
		return nil, fmt.Errorf("read an agent's port: %w", err)
	}
	ports := lastPort - firstPort + 1
	start := rand.IntN(ports)
	for i := range ports {
		var listener net.Listener
		port := strconv.Itoa(firstPort + (start+i)%ports)
		if listener, err = net.Listen("tcp", "127.0.0.1:"+port); err != nil {
			continue
		}
		if err := os.WriteFile(file, []byte(port+"\n"), 0o600); err != nil {
			_ = listener.Close()
			return nil, fmt.Errorf("write an agent's port: %w", err)
		}
		return listener, nil
	}
	return nil, fmt.Errorf("listen for an agent: %w", err)
}
