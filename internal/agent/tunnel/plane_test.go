package tunnel_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/replicante-io/playbooks/agent/client"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/internal/agent/tunnel"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/tests/etcdtest"
	"github.com/replicante-io/playbooks/tests/transporttest"
	"github.com/replicante-io/playbooks/tests/wait"
)

// plane is a control plane that has nothing but hubs. The first replica leads.
type plane struct {
	t             *testing.T
	etcd          *clientv3.Client
	authority     *transporttest.Authority
	cutOffTimeout time.Duration
	maxAgents     int
	balancer      string // if it is set, agents reach replicas only through this address

	mu       sync.Mutex
	election []election.Leader
}

func newPlane(t *testing.T) *plane {
	etcd, _ := etcdtest.Dial(t, etcdtest.Start(t, 1))
	return &plane{t: t, etcd: etcd, authority: transporttest.NewAuthority(t, "test"), maxAgents: 1000}
}

func (p *plane) replicas() []election.Leader {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.election)
}

func (p *plane) elect(change func([]election.Leader) []election.Leader) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.election = change(p.election)
}

// replica is one hub behind a server.
type replica struct {
	*tunnel.Hub
	name, url string
	balancer  string
	agents    *client.Client
	kill      func()
	mute      atomic.Bool // if true, the data that the replica writes to a link is dropped
	hung      atomic.Bool // if true, the data that the replica writes to a tunnel is dropped
}

func (p *plane) replica(name string) *replica {
	return p.replicaWith(name, p.authority.Credentials(p.t, p.authority.Controller(name)))
}

func (p *plane) replicaWith(name string, credentials *transport.Credentials) *replica {
	t := p.t
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := &replica{name: name, balancer: p.balancer, url: "https://" + listener.Addr().String()}
	log := etcdtest.Log(t, name)
	r.Hub = tunnel.NewHub(tunnel.HubConfig{Name: name, Instance: name, URL: r.url, Replicas: p.replicas, MaxAgents: p.maxAgents,
		Relay: membership.NewRelay(p.etcd, "/test", log), CutOffTimeout: p.cutOffTimeout, TLS: credentials, Log: log})
	r.agents = client.New(client.Config{TLS: credentials}).Through(r.Hub)
	p.elect(func(all []election.Leader) []election.Leader {
		return append(all, election.Leader{Name: name, Instance: name, Advertise: r.url, Tunnels: true})
	})
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { r.Run(ctx) })
	running.Go(func() {
		_ = transport.NewServer(transport.ServerConfig{Handler: r, TLS: credentials, MaxConnections: 64}).Serve(ctx, listener)
	})
	r.kill = func() {
		stop()
		running.Wait()
	}
	t.Cleanup(r.kill)
	return r
}

func (r *replica) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	var serve transport.ServeUpgraded
	var err error
	protocol := request.Header.Get("Upgrade")
	switch protocol {
	case transport.ProtocolAgent:
		if r.balancer != "" && request.Host != r.balancer {
			panic(http.ErrAbortHandler)
		}
		serve, err = r.AcceptAgent(request.Header, func(string, string) error { return nil })
	case transport.ProtocolSecond:
		serve, err = r.AcceptSecond(request.Header)
	default:
		serve, err = r.AcceptLink(request.Header)
	}
	if err != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		_ = json.NewEncoder(w).Encode(map[string]string{"detail": err.Error()})
		return
	}
	_ = transport.Upgrade(w, request, protocol, func(ctx context.Context, conn net.Conn, received io.Reader) {
		if protocol == transport.ProtocolLink {
			conn = mutable{conn, &r.mute}
		} else {
			conn = mutable{conn, &r.hung}
		}
		_ = serve(ctx, transport.NewUpgraded(conn, received))
	})
}

type mutable struct {
	net.Conn
	mute *atomic.Bool
}

func (c mutable) Write(p []byte) (int, error) {
	if c.mute.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func (r *replica) held() int {
	open, _ := r.Agents()
	return open
}

// agent is a fake agent for one node. Requests about actions block until end is closed.
type agent struct {
	wire.Agent
	dialer *tunnel.Dialer
	remote *membership.Remote
	node   membership.Node
	asked  chan struct{} // gets a token for each request about an action
	end    chan struct{}
	log    *text
	stop   func()
}

// agent starts an agent. The agent moves to its preferred replica only if the argument moves is true.
func (p *plane) agent(name string, moves bool, urls ...string) *agent {
	t := p.t
	a := &agent{Agent: wire.Agent{URL: wire.NoPort, Cluster: "c", Node: name}, asked: make(chan struct{}, 16), end: make(chan struct{}), log: &text{},
		node: membership.Node{ClusterID: "c", NodeID: name, AgentURL: wire.NoPort, JournalID: "journal", Status: "HEALTHY"}}
	log := hclog.New(&hclog.LoggerOptions{Output: a.log, Level: hclog.Debug})
	a.dialer = tunnel.NewDialer(tunnel.DialerConfig{Replicas: urls, Cluster: "c", Node: name, Handler: a, MaxBody: 1 << 20,
		TLS: p.authority.Credentials(t, p.authority.Node("c", name)), Log: log})
	if a.dialer.SetFirstMove(time.Hour); moves {
		a.dialer.SetFirstMove(50 * time.Millisecond)
	}
	a.remote = membership.NewRemote(membership.RemoteConfig{Connect: a.dialer.Connect, Tunnels: true, TTL: time.Minute, Node: a.node, Log: log})
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = a.remote.Run(ctx) })
	a.stop = func() {
		stop()
		running.Wait()
		a.dialer.Close()
	}
	t.Cleanup(func() {
		if a.stop(); t.Failed() {
			t.Log(a.log)
		}
	})
	return a
}

func (a *agent) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if strings.HasSuffix(r.URL.Path, "/info/node") {
		_, _ = fmt.Fprintf(w, `{"node_id": %q}`, a.Node)
		return
	}
	if strings.HasSuffix(r.URL.Path, "/output") {
		_, _ = fmt.Fprintln(w, "from", r.URL.Query().Get("offset"))
		_ = http.NewResponseController(w).Flush()
	}
	a.asked <- struct{}{}
	select {
	case <-a.end:
		_, _ = fmt.Fprint(w, `{"id": "a", "state": {"phase": "DONE"}}`)
	case <-r.Context().Done():
	}
}

// key returns the value of the node's key.
func (p *plane) key(a *agent) membership.Node {
	p.t.Helper()
	n, err := membership.NewRelay(p.etcd, "/test", hclog.NewNullLogger()).Read(p.t.Context(), a.Cluster, a.Node)
	if err != nil {
		p.t.Fatal(err)
	}
	return n
}

// holder returns the replica name from the node's key, or "" if there is none.
func (p *plane) holder(a *agent) string {
	if n := p.key(a); n.Connection != nil {
		return n.Connection.Replica
	}
	return ""
}

func (p *plane) awaitAt(a *agent, r *replica) {
	p.t.Helper()
	wait.Until(p.t, a.Node+" is at "+r.name, func() bool { return p.holder(a) == r.name })
}

// follow starts a long poll for an action, and returns once the agent has received it.
func (r *replica) follow(ctx context.Context, a *agent) <-chan error {
	ended := make(chan error, 1)
	go func() {
		_, err := r.agents.Get(ctx, a.Agent, "a", time.Minute)
		ended <- err
	}()
	select {
	case <-a.asked:
	case err := <-ended:
		ended <- fmt.Errorf("the agent was not asked: %s", err)
	}
	return ended
}

type text struct {
	mu      sync.Mutex
	written strings.Builder
}

func (t *text) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.written.Write(p)
}

func (t *text) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.written.String()
}
