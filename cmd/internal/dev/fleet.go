package dev

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/cmd/internal/node"
	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/internal/transport"
)

// fleet holds the agents of this process. Each agent has its own port and certificate.
type fleet struct {
	agents    []*served
	simulated []*datastore
	client    *clientv3.Client
	log       hclog.Logger
}

type served struct {
	listener net.Listener
	tls      *transport.Credentials
	config   node.Config
	// reboots receives a value when the node's simulated machine reboots. It is nil for the demo nodes, which cannot reboot.
	reboots <-chan struct{}
	running atomic.Pointer[node.Node]
}

// newFleet creates the demo agents node-1, node-2 and so on, spread over the zones a, b and c. node-1 is the primary.
// If c.Fleet is set, newFleet also creates the agents of the simulated clusters.
func newFleet(c Config, issuing authority, where config.Etcd, toEtcd *transport.Credentials) (*fleet, error) {
	client, err := replica.Connect(where, toEtcd, nil)
	if err != nil {
		return nil, err
	}
	f := &fleet{client: client, simulated: c.simulated(), log: c.Log}
	for i := 0; i < c.Agents && err == nil; i++ {
		err = f.add(c, issuing, demoAgent(c.Data, i), nil)
	}
	for _, cluster := range f.simulated {
		for _, m := range cluster.members {
			if err == nil && m.holdsMB > 0 {
				err = m.writeFile(c.Data)
			}
			if err == nil {
				err = f.add(c, issuing, m.agent(c.Data), m.reboots)
			}
		}
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

func demoAgent(data string, i int) agent.Config {
	id, role := "node-"+strconv.Itoa(i+1), "SECONDARY"
	if i == 0 {
		role = "PRIMARY"
	}
	return agent.Config{
		NodeID: id, ClusterID: Cluster, DataDir: filepath.Join(data, "agents", id),
		Attributes: map[string]any{"zone": string("abc"[i%3])},
		Probe: func(context.Context) (agent.Info, error) {
			return agent.Info{Status: wire.StatusHealthy, Role: role, StoreID: id, StoreVersion: "1.0.0"}, nil
		},
	}
}

func (f *fleet) add(c Config, issuing authority, own agent.Config, reboots <-chan struct{}) error {
	dir := own.DataDir
	own.Log = c.Log.Named("agent").With("node", own.NodeID)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("make a directory for an agent: %w", err)
	}
	self := transport.Peer{Installation: installation, Cluster: own.ClusterID, Node: own.NodeID}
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
	a := &served{listener: listener, tls: tls, reboots: reboots, config: node.Config{
		Agent: own, URL: "https://" + listener.Addr().String(), TLS: tls, Version: c.Version,
		Etcd: f.client, Prefix: prefix, TTL: leaseTTL, Log: c.Log,
	}}
	a.boot()
	f.agents = append(f.agents, a)
	return nil
}

// boot creates a new instance of the agent, as after a boot of its machine.
func (s *served) boot() {
	if s.reboots != nil {
		s.config.Agent.BootID = strconv.FormatUint(rand.Uint64(), 16)
	}
	s.running.Store(node.New(s.config))
}

func (s *served) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.running.Load().Handler().ServeHTTP(w, r)
}

// run runs the agent until ctx ends. A simulated reboot stops the agent, and restarts it with a new boot ID.
func (s *served) run(ctx context.Context) error {
	for {
		up, shutDown := context.WithCancel(ctx)
		ended := make(chan error, 1)
		go func() { ended <- s.running.Load().Run(up) }()
		select {
		case err := <-ended:
			shutDown()
			return err
		case <-s.reboots:
			shutDown()
		}
		if err := <-ended; err != nil || !retry.Sleep(ctx, downtime) {
			return err
		}
		s.boot()
	}
}

// Run serves the agents until ctx ends.
func (f *fleet) Run(ctx context.Context) error {
	work, ctx := errgroup.WithContext(ctx)
	for _, a := range f.agents {
		work.Go(func() error { return node.Serve(ctx, a.listener, a, 1, nil, a.tls, f.log) })
		work.Go(func() error { return a.run(ctx) })
	}
	return work.Wait()
}

// failOver crashes the primaries that are meant to fail over. Call it once the control plane knows them, or its history would miss that.
func (f *fleet) failOver(ctx context.Context) {
	for _, d := range f.simulated {
		if d.failsOver && retry.Sleep(ctx, crashAfter) {
			d.crash()
		}
	}
}

func (f *fleet) Close() {
	for _, a := range f.agents {
		_ = a.listener.Close()
	}
	_ = f.client.Close()
}

// The agents' ports are below the ephemeral port range, so that no outgoing connection takes one by accident.
const firstPort, lastPort = 16100, 16999

// listenAsBefore listens on the port that is saved in the given file. If the file does not exist, it picks a free port and saves
// that. The port must survive a restart, because stored actions contain their agent's URL.
func listenAsBefore(file string) (net.Listener, error) {
	text, err := os.ReadFile(file)
	if err == nil {
		listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strings.TrimSpace(string(text))))
		if err != nil {
			return nil, fmt.Errorf("an agent cannot listen on its previous port\n  %w\n  Stop the process that uses the port, "+
				"or remove %s (the agent's actions in flight then become UNKNOWN)", err, file)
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
