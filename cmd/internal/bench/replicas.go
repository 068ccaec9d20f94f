package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/google/uuid"

	agentclient "github.com/replicante-io/playbooks/agent/client"
	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/internal/agent/tunnel"
	"github.com/replicante-io/playbooks/internal/etcd"
	"github.com/replicante-io/playbooks/internal/etcd/embedded"
	"github.com/replicante-io/playbooks/internal/installation"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/membership"
)

// ReplicasConfig describes an installation in which each replica has its own process, and the agents have no port.
type ReplicasConfig struct {
	Replicas int
	Programs string // the directory that contains the replicore binary
	TLS      bool
	// Kill makes the benchmark kill a follower replica after the run.
	Kill bool
	// StartPart starts a process that calls RunPart. The process is killed when ctx ends, and the returned wait() blocks until the
	// process has exited.
	StartPart func(ctx context.Context, part Part) (url string, pid int, wait func(), err error)
}

// Replicas holds the results that only RunReplicas measures.
type Replicas struct {
	Replicas int `json:"replicas"`
	// AgentKiB is the memory per connected agent, summed over all replicas. If Config.Pairs is 0, it includes uncollected garbage.
	AgentKiB float64 `json:"agent_kib"`
	// LeaderS, FollowersS and AgentsS are the CPU time of the leader, the followers and the agents during the run.
	LeaderS    float64 `json:"leader_s"`
	FollowersS float64 `json:"followers_s"`
	AgentsS    float64 `json:"agents_s"`
	// Moved is how many agents were connected to the killed follower. MovedS is how long they took to register at other replicas.
	Moved  int     `json:"moved,omitempty"`
	MovedS float64 `json:"moved_s,omitempty"`
}

// garbageKept is how long a replica may take to release the temporary memory that it used while its agents connected.
const garbageKept = 15 * time.Second

// prefix is the default prefix of an installation's keys in etcd.
const prefix = "/replicante"

// startReplicas starts replicas with a temporary directory and a new database. The store defaults to SQLite, and etcd defaults to
// an embedded server in this process. The returned function stops everything, and removes the directory.
func startReplicas(ctx context.Context, config installation.Config) (in *installation.Installation, end func() error, err error) {
	dir, err := os.MkdirTemp("", "replibench-")
	if err != nil {
		return nil, nil, fmt.Errorf("make a directory: %w", err)
	}
	config.Dir, config.Database = filepath.Join(dir, "replicas"), "replibench_"+uuid.NewString()[:8]
	config.Store = cmp.Or(config.Store, "sqlite://"+filepath.Join(dir, "core.db"))
	stopEtcd := func() {}
	if len(config.Endpoints) == 0 {
		own, err := embedded.Start(ctx, filepath.Join(dir, "etcd"), "127.0.0.1:0")
		if err != nil {
			return nil, nil, errors.Join(err, os.RemoveAll(dir))
		}
		config.Endpoints, stopEtcd = []string{own.Endpoint}, own.Close
	}
	if in, err = installation.Start(ctx, config); err != nil {
		stopEtcd()
		return nil, nil, errors.Join(err, os.RemoveAll(dir))
	}
	return in, func() error {
		in.Stop()
		stopEtcd()
		return os.RemoveAll(dir)
	}, nil
}

// RunReplicas measures a run with each replica in its own process, and with agents that connect to the replicas. From c.Fleet it
// reads only Nodes, Clusters and Command.
func RunReplicas(ctx context.Context, c Config, r ReplicasConfig) (result Result, err error) {
	in, end, err := startReplicas(ctx, installation.Config{
		Programs: r.Programs, Store: c.Store, TLS: r.TLS, Replicas: r.Replicas, LeaseTTL: 15 * time.Second, Env: []string{"REPLICORE_LOG_LEVEL=warn"},
	})
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, end()) }()
	leader, err := in.Leader(ctx)
	if err != nil {
		return result, err
	}
	c.plane = processes{leader.Pid()}
	var followers []*installation.Member
	for _, m := range in.Replicas {
		if m != leader {
			c.plane, followers = append(c.plane, m.Pid()), append(followers, m)
		}
	}
	initial, err := c.plane.memory("VmRSS")
	if err != nil {
		return result, err
	}

	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	c.Fleet.Cluster = "bench"
	agents, err := r.startParts(ctx, &c, in, &running)
	if err != nil {
		return result, err
	}
	api, credentials, err := clientOf(in, leader, c.Version)
	if err != nil {
		return result, err
	}
	if err := errors.Join(c.Fleet.awaitKnown(ctx, api, c.Log), c.awaitIdle(ctx)); err != nil {
		return result, err
	}
	if c.Pairs > 0 && !retry.Sleep(ctx, garbageKept) {
		return result, context.Cause(ctx)
	}
	connected, err := c.plane.memory("VmRSS")
	if err != nil {
		return result, err
	}
	holders, err := c.reachAgents(ctx, in, credentials, &running)
	if err != nil {
		return result, err
	}

	replicas := &Replicas{Replicas: r.Replicas, AgentKiB: float64(connected-initial) / float64(c.Fleet.Nodes)}
	c.Measuring = func() func() {
		first, others, simulated := c.plane[:1].processorTime(), c.plane[1:].processorTime(), agents.processorTime()
		return func() {
			replicas.LeaderS, replicas.FollowersS = (c.plane[:1].processorTime() - first).Seconds(), (c.plane[1:].processorTime() - others).Seconds()
			replicas.AgentsS = (agents.processorTime() - simulated).Seconds()
		}
	}
	if result, err = c.measure(ctx, api, initial); err != nil {
		return result, err
	}
	result.Replicas = replicas
	if r.Kill {
		err = holders.kill(ctx, followers[0], c.Fleet.Nodes, replicas)
	}
	return result, err
}

// startParts starts the fleet's processes, and records their URLs in c.Fleet.
func (r ReplicasConfig) startParts(ctx context.Context, c *Config, in *installation.Installation, running *sync.WaitGroup) (processes, error) {
	most := min(transport.MaxDescriptors()*3/4, 20_000)
	parts := (c.Fleet.Nodes + most - 1) / most
	part := Part{Clusters: c.Fleet.Clusters, Command: c.Fleet.Command, Replicas: in.Servers(), Version: c.Version}
	if r.TLS {
		part.Authority = in.Peers.Dir
	}
	var pids processes
	for i := range parts {
		part.First = i * c.Fleet.Nodes / parts
		part.Nodes, part.Dir = (i+1)*c.Fleet.Nodes/parts-part.First, filepath.Join(in.Dir, fmt.Sprint("agents-", i+1))
		url, pid, wait, err := r.StartPart(ctx, part)
		if err != nil {
			return nil, err
		}
		running.Go(wait)
		c.Fleet.parts, pids = append(c.Fleet.parts, url), append(pids, pid)
	}
	return pids, nil
}

// clientOf returns a client of the leader, and the credentials of a replica. The credentials are nil without TLS.
func clientOf(in *installation.Installation, leader *installation.Member, version string) (_ *client.Client, credentials *transport.Credentials, err error) {
	config := client.Config{Servers: []string{leader.URL}, Version: version, Token: in.Token}
	if in.TLS {
		files := transport.TLSFiles{CAFile: in.Peers.Roots(), Self: func(transport.Peer) error { return nil }}
		files.CertFile, files.KeyFile = in.Peers.Pair(installation.Tester)
		if credentials, err = transport.NewCredentials(files, nil); err != nil {
			return nil, nil, err
		}
		config.TLS, err = transport.NewCredentials(transport.TLSFiles{CAFile: files.CAFile}, nil)
		if err != nil {
			return nil, nil, err
		}
	}
	api, err := client.New(config)
	return api, credentials, err
}

// holders tracks which replica each agent is connected to.
type holders struct {
	mu     sync.Mutex
	byNode map[string]membership.Connection
}

// reachAgents sets c.agents, the client for the bare fan-out. Like a leader, this client reaches agents through the replicas.
func (c *Config) reachAgents(ctx context.Context, in *installation.Installation, tls *transport.Credentials, running *sync.WaitGroup) (*holders, error) {
	keys, err := etcd.Dial(etcd.DialConfig{Endpoints: in.Endpoints})
	if err != nil {
		return nil, err
	}
	h := &holders{byNode: map[string]membership.Connection{}}
	urls, replicas := map[string]string{}, []election.Leader(nil)
	for _, m := range in.Replicas {
		urls[m.Name] = m.URL
	}
	hub := tunnel.NewHub(tunnel.HubConfig{Name: "bench", Instance: "bench", TLS: tls, Log: c.Log, Replicas: func() []election.Leader { return replicas }})
	known := make(chan struct{})
	complete := sync.OnceFunc(func() {
		seen := map[string]bool{}
		replicas = []election.Leader{{Instance: "bench"}}
		for _, held := range h.byNode {
			if !seen[held.Instance] {
				seen[held.Instance] = true
				replicas = append(replicas, election.Leader{Instance: held.Instance, Advertise: urls[held.Replica], Tunnels: true})
			}
		}
		close(known)
	})
	running.Go(func() {
		defer func() { _ = keys.Close() }()
		_ = membership.NewWatcher(membership.WatcherConfig{Client: keys, Prefix: prefix, Log: c.Log}).Run(ctx, func(update membership.Update) error {
			hub.Follow(&update)
			h.mu.Lock()
			defer h.mu.Unlock()
			for _, change := range update.Changes {
				delete(h.byNode, change.Node.NodeID)
				if change.Node.Connection != nil {
					h.byNode[change.Node.NodeID] = *change.Node.Connection
				}
			}
			complete()
			return nil
		})
	})
	select {
	case <-known:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	running.Go(func() { hub.Run(ctx) })
	c.agents = agentclient.New(agentclient.Config{}).Through(hub)
	return h, nil
}

// elsewhere counts the agents that are connected to any replica except the given one.
func (h *holders) elsewhere(replica string) (count int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, held := range h.byNode {
		if held.Replica != replica {
			count++
		}
	}
	return count
}

// kill kills a replica, and measures how long its agents take to reconnect to the other replicas.
func (h *holders) kill(ctx context.Context, m *installation.Member, nodes int, result *Replicas) error {
	result.Moved = nodes - h.elsewhere(m.Name)
	begin := time.Now()
	m.Kill()
	err := await(ctx, 200*time.Millisecond, "the other replicas to hold all agents", func(context.Context) (bool, error) {
		return h.elsewhere(m.Name) == nodes, nil
	})
	result.MovedS = time.Since(begin).Seconds()
	return err
}
