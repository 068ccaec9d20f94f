// Package bench measures a run over a simulated fleet. The baseline is the "bare fan-out", which sends the same action to every
// agent without a control plane.
//
// The control plane runs in a different process from the fleet and etcd, so that its memory and CPU time can be measured.
// The agents are real agents with in-memory journals, and are called over HTTP. Every node has its key in etcd.
package bench

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/cmd/internal/node"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/etcd"
	"github.com/replicante-io/playbooks/internal/etcd/embedded"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/internal/version"
	"github.com/replicante-io/playbooks/membership"
)

// FleetConfig describes a fleet, and where it is registered.
type FleetConfig struct {
	Nodes     int
	Clusters  int      // how many clusters the nodes are in; 0 means 1
	Cluster   string   // the cluster's name, or the name prefix if there are several clusters
	Listen    string   // listen address; port 0 picks a free port
	Endpoints []string // etcd endpoints; if empty, the fleet starts its own etcd in Dir
	Prefix    string   // the installation's key prefix in etcd
	Dir       string
	Version   string
	TLS       bool // if true, use mutual TLS between the agents and the control plane
	// Command is the program for the action external.agent.replicante.io/command. If it is empty, that action is not defined.
	Command string
	// Replicas are the URLs of the replicas through which the nodes register. If it is empty, the fleet writes the nodes' keys
	// directly to etcd.
	Replicas []string
	// NoPort makes the agents dial the replicas and receive requests over those connections, instead of listening on a port.
	NoPort bool
	// Driver makes the agents report as drivers do, and lets POST /fail make nodes fail. It requires that Replicas is empty.
	Driver bool
	Log    hclog.Logger
	// Ready is called once all agents are serving. If Replicas is empty, all nodes are also registered by then.
	Ready func(Fleet)
	// Starting is an optional hook that is called before each action, and blocks the action until it returns. It may be called
	// concurrently.
	Starting func(cluster, node string, action wire.Action)

	first int // the number of the first node
}

// Fleet tells a control plane how to reach a running fleet.
type Fleet struct {
	URL       string   `json:"url"` // a node's agent is at <url>/agents/<node>; <url>/starts returns the number of started actions
	Endpoints []string `json:"endpoints"`
	Prefix    string   `json:"prefix"`
	Cluster   string   `json:"cluster"`
	Clusters  int      `json:"clusters"`
	Nodes     int      `json:"nodes"`
	Command   string   `json:"command,omitempty"`
	// Certificates are for the control plane that uses the fleet. They are nil without TLS.
	Certificates *Certificates `json:"certificates,omitempty"`

	parts []string // the URLs of the fleet's processes, used instead of the field URL if the agents have no port
}

// Starts counts the actions that a fleet's agents have started.
type Starts struct {
	Starts   int `json:"starts"`
	Distinct int `json:"distinct"` // number of distinct action IDs
	Asked    int `json:"asked"`    // how often agents were asked for the facts of their nodes
	// FirstTS maps each term to the start time of its first action.
	FirstTS map[int64]time.Time `json:"first_ts"`
}

// nodeID returns the ID of a node. IDs sort like their numbers.
func nodeID(i int) string { return fmt.Sprintf("node-%06d", i+1) }

// clusterOf returns the cluster of a node. The sizes of the clusters differ by at most one node.
func clusterOf(i int, cluster string, clusters int) string {
	if clusters <= 1 {
		return cluster
	}
	return fmt.Sprintf("%s-%05d", cluster, i%clusters+1)
}

// action returns the kind of action that the benchmark sends to each node.
func (f Fleet) action() string {
	if f.Command != "" {
		return wire.KindExternalPrefix + "command"
	}
	return wire.KindSuccess
}

// agent returns the agent of a node.
func (f Fleet) agent(i int) wire.Agent {
	a := wire.Agent{URL: agentURL(f.URL, i), Cluster: clusterOf(i, f.Cluster, f.Clusters), Node: nodeID(i)}
	if f.parts != nil {
		a.URL = wire.NoPort
	}
	return a
}

// attributes returns the attributes of a node.
func attributes(i int) map[string]any { return map[string]any{"zone": string("abc"[i%3])} }

// role is the role of every node that is no primary. Only a fleet with a driver has primaries.
const role = "SECONDARY"

// agentURL returns the URL of a node's agent in the fleet at url.
func agentURL(url string, i int) string { return url + "/agents/" + nodeID(i) }

const (
	leaseTTL = 30 * time.Second
	// relayTTL is the default of an agent's etcd.lease_ttl.
	relayTTL = 10 * time.Second
	// maxPuts bounds the keys that one transaction writes: etcd accepts at most 128.
	maxPuts = 100
)

// RunFleet serves the fleet until ctx ends, and then returns nil.
func RunFleet(ctx context.Context, c FleetConfig) error {
	f, err := newFleet(ctx, c)
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", c.Listen)
	if err != nil {
		return fmt.Errorf("listen for the agents: %w", err)
	}
	defer func() { _ = listener.Close() }()
	endpoints := c.Endpoints
	if len(endpoints) == 0 {
		own, err := embedded.Start(ctx, c.Dir, "127.0.0.1:0")
		if err != nil {
			return err
		}
		defer own.Close()
		endpoints = []string{own.Endpoint}
	}
	client, err := etcd.Dial(etcd.DialConfig{Endpoints: endpoints})
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	at := Fleet{URL: "http://" + listener.Addr().String(), Endpoints: endpoints, Prefix: c.Prefix, Cluster: c.Cluster, Clusters: max(1, c.Clusters), Nodes: c.Nodes, Command: c.Command}
	if c.TLS {
		files, config, err := newCertificates(c.Dir, at)
		if err != nil {
			return fmt.Errorf("make the certificates of the nodes: %w", err)
		}
		at.URL, at.Certificates = "https://"+listener.Addr().String(), &files
		listener = tls.NewListener(listener, config)
	}
	handler := f.handler()
	if c.Driver {
		handler.Handle("POST /fail", f.serveFailure(client, at.URL))
	}
	work, ctx := errgroup.WithContext(ctx)
	work.Go(func() error { return node.Serve(ctx, listener, handler, len(f.agents), nil, nil, c.Log) })
	if len(c.Replicas) > 0 {
		work.Go(func() error { return f.registerThrough(ctx, at) })
	} else {
		work.Go(func() error { return f.register(ctx, client, at) })
	}
	return work.Wait()
}

// fleet holds the agents, by node.
type fleet struct {
	config FleetConfig
	agents map[string]*agent.Agent
	begin  time.Time
	asked  atomic.Int64
	failed []atomic.Bool // by the number of the node; nil without a driver

	mu      sync.Mutex
	starts  int
	started map[string]struct{}
	firstTS map[int64]time.Time
}

func newFleet(ctx context.Context, c FleetConfig) (*fleet, error) {
	f := &fleet{config: c, agents: make(map[string]*agent.Agent, c.Nodes), started: map[string]struct{}{}, firstTS: map[int64]time.Time{}, begin: time.Now().UTC()}
	if c.Driver {
		f.failed = make([]atomic.Bool, c.Nodes)
	}
	var actions map[string]agent.Command
	if c.Command != "" {
		actions = map[string]agent.Command{"command": {Command: []string{c.Command}}}
	}
	for n := range c.Nodes {
		i := c.first + n
		cluster := clusterOf(i, c.Cluster, c.Clusters)
		start := func(action wire.Action) {
			f.start(action)
			if c.Starting != nil {
				c.Starting(cluster, nodeID(i), action)
			}
		}
		probe := func(context.Context) (agent.Info, error) { return f.report(i), nil }
		a := agent.New(agent.Config{Actions: actions,
			NodeID: nodeID(i), ClusterID: cluster, Attributes: attributes(i), Probe: probe, OnStart: start, Version: wire.AgentVersion{Number: c.Version},
		})
		if err := a.Open(ctx); err != nil {
			return nil, err
		}
		f.agents[nodeID(i)] = a
	}
	return f, nil
}

func (f *fleet) datastore() datastore {
	return datastore{f.config.Cluster, f.config.Nodes, max(1, f.config.Clusters)}
}

// report returns the current facts of a node.
func (f *fleet) report(i int) agent.Info {
	if !f.config.Driver {
		return agent.Info{Status: wire.StatusHealthy, Role: role}
	}
	return f.datastore().report(i, f.failed[i].Load())
}

func (f *fleet) start(action wire.Action) {
	// The term is 0 if the benchmark sent the action directly, without a control plane.
	term, _ := strconv.ParseInt(action.Metadata[wire.MetaTerm], 10, 64)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.starts++
	f.started[action.ID] = struct{}{}
	if f.firstTS[term].IsZero() {
		f.firstTS[term] = time.Now()
	}
}

// agent returns the agent that serves a request for a node. It also counts the requests for facts.
func (f *fleet) agent(r *http.Request, node string) *agent.Agent {
	if strings.HasSuffix(r.URL.Path, "/info/node") {
		f.asked.Add(1)
	}
	return f.agents[node]
}

func (f *fleet) handler() *http.ServeMux {
	mux := http.NewServeMux()
	agent.Mount(mux, "/agents/{agent}", func(r *http.Request) *agent.Agent { return f.agent(r, r.PathValue("agent")) })
	mux.HandleFunc("GET /starts", func(w http.ResponseWriter, _ *http.Request) {
		f.mu.Lock()
		defer f.mu.Unlock()
		_ = json.NewEncoder(w).Encode(Starts{Starts: f.starts, Distinct: len(f.started), Asked: int(f.asked.Load()), FirstTS: f.firstTS})
	})
	return mux
}

// register writes the etcd keys of all nodes under one lease, and rewrites the keys whenever the lease is lost.
func (f *fleet) register(ctx context.Context, client *clientv3.Client, at Fleet) error {
	ready := sync.OnceFunc(func() {
		if f.config.Ready != nil {
			f.config.Ready(at)
		}
	})
	backoff := etcd.NewBackoff()
	for ctx.Err() == nil {
		err := etcd.Hold(ctx, client, leaseTTL, func(ctx context.Context, lease clientv3.LeaseID) error {
			if err := f.put(ctx, client, lease, at.URL); err != nil {
				return err
			}
			ready()
			backoff.Reset()
			<-ctx.Done()
			return nil
		})
		if err != nil && ctx.Err() == nil {
			f.config.Log.Warn("cannot register the nodes; trying again", "error", err)
		}
		backoff.Wait(ctx)
	}
	return nil
}

// node returns the content of a node's key.
func (f *fleet) node(i int, url string) membership.Node {
	id := nodeID(i)
	n := membership.Node{
		NodeID: id, ClusterID: clusterOf(i, f.config.Cluster, f.config.Clusters), AgentURL: agentURL(url, i), JournalID: f.agents[id].JournalID(),
		Attributes: attributes(i), StoreID: id, StoreVersion: "1.0.0", Status: wire.StatusHealthy,
		Role: role, Kinds: f.agents[id].Kinds(), AgentVersion: f.config.Version, Release: version.Release, StartTS: f.begin,
	}
	if f.config.Driver {
		info := f.report(i)
		r := info.Report()
		n.Status, n.Role, n.StoreID, n.StartID, n.WasHealthy = info.Status, info.Role, info.StoreID, info.StartID, true
		n.StatusReason, n.Reasons, n.Upkeep = r.StatusReason, r.Reasons, r.Upkeep
		for _, s := range info.Shards {
			n.Shards = append(n.Shards, membership.Shard{ID: s.ID, Role: s.Role})
		}
	}
	return n
}

// putNode returns the operation that writes a node's key.
func (f *fleet) putNode(i int, url string, lease clientv3.OpOption) (clientv3.Op, error) {
	node := f.node(i, url)
	value, err := json.Marshal(node)
	if err != nil {
		return clientv3.Op{}, fmt.Errorf("encode the key of node %s: %w", node.NodeID, err)
	}
	key := strings.TrimSuffix(f.config.Prefix, "/") + "/clusters/" + node.ClusterID + "/nodes/" + node.NodeID
	return clientv3.OpPut(key, string(value), lease), nil
}

// registerThrough registers each node through the replicas, with a separate connection per node.
func (f *fleet) registerThrough(ctx context.Context, at Fleet) error {
	if f.config.Ready != nil {
		f.config.Ready(at)
	}
	if f.config.NoPort {
		return f.dialOut(ctx, func(int) (*transport.Credentials, error) { return nil, nil })
	}
	work, ctx := errgroup.WithContext(ctx)
	for i := range f.config.Nodes {
		remote := membership.NewRemote(membership.RemoteConfig{
			Connect: node.ConnectRelays(f.config.Replicas, nil), TTL: relayTTL, Node: f.node(i, at.URL), Log: hclog.NewNullLogger(),
		})
		work.Go(func() error { return remote.Run(ctx) })
	}
	return work.Wait()
}

func (f *fleet) put(ctx context.Context, client *clientv3.Client, lease clientv3.LeaseID, url string) error {
	var puts []clientv3.Op
	for i := range f.config.Nodes {
		put, err := f.putNode(i, url, clientv3.WithLease(lease))
		if err != nil {
			return err
		}
		puts = append(puts, put)
		if len(puts) < maxPuts && i < f.config.Nodes-1 {
			continue
		}
		if _, err := client.Txn(ctx).Then(puts...).Commit(); err != nil {
			return fmt.Errorf("write the keys of the nodes: %w", err)
		}
		puts = puts[:0]
	}
	return nil
}
