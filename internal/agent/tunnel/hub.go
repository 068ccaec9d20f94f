package tunnel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/membership"
)

const (
	// CutOffTimeout is how long the leader may fail to reach a replica before that replica sends its agents elsewhere.
	CutOffTimeout = 10 * time.Second
	// maxArriving limits how many agents can be waiting for registration. Further agents are refused, and retry.
	maxArriving = 2048
	// maxLinks limits the number of incoming links from other replicas.
	maxLinks = 4 * maxReplicas
)

// HubConfig configures a Hub.
type HubConfig struct {
	Name, Instance, URL string // identify this replica
	// Replicas returns the replicas in the election, the leader first.
	Replicas func() []election.Leader
	Relay    *membership.Relay
	// MaxAgents limits the number of agent connections, whether or not the agents listen on a port.
	MaxAgents int
	// CutOffTimeout overrides the constant CutOffTimeout, unless it is 0.
	CutOffTimeout time.Duration
	TLS           *transport.Credentials // nil disables TLS
	Log           hclog.Logger
}

// Hub is a replica's side of all tunnels. It holds the tunnels of its own agents. As an http.RoundTripper, it reaches any agent without a
// port.
type Hub struct {
	config HubConfig
	client *http.Client
	routes routes

	departures departures

	life    context.Context // ends when Run returns
	end     context.CancelFunc
	running sync.WaitGroup

	agents, arriving, linked atomic.Int64 // the numbers of agent connections, unregistered tunnels and incoming links
	cutOff                   atomic.Bool  // true if the leader cannot reach this replica

	mu      sync.Mutex // no other lock is taken while mu is held
	tunnels map[address]*tunnel
	links   map[string]*link                    // by instance
	invited map[string]chan *transport.Upgraded // by ticket
	leader  string                              // the leader's instance ID
	heard   time.Time                           // when the leader was elected or last pinged this replica
}

// NewHub returns a Hub that does nothing yet.
func NewHub(c HubConfig) *Hub {
	c.CutOffTimeout = cmp.Or(c.CutOffTimeout, CutOffTimeout)
	h := &Hub{config: c, client: newClient(c.TLS), tunnels: map[address]*tunnel{}, links: map[string]*link{},
		invited: map[string]chan *transport.Upgraded{}, departures: departures{movedBy: map[string]time.Time{}}}
	h.life, h.end = context.WithCancel(context.Background())
	return h
}

// Agents returns how many connections of agents are open, and the limit.
func (h *Hub) Agents() (open, most int) { return int(h.agents.Load()), h.config.MaxAgents }

// CutOff reports whether the leader cannot reach this replica, which then sends its agents to other replicas.
func (h *Hub) CutOff() bool { return h.cutOff.Load() }

// AcceptRegistration returns the handler for an agent that has a port, and connects only to register. The callback allowed must
// reject every node except the agent's own. All Accept methods return an error if this replica cannot accept the connection now.
func (h *Hub) AcceptRegistration(allowed func(cluster, node string) error) (transport.ServeUpgraded, error) {
	if err := h.checkRoom(); err != nil {
		return nil, err
	}
	return func(ctx context.Context, conn *transport.Upgraded) error {
		h.agents.Add(1)
		counted := &countedConn{Upgraded: conn, closed: sync.OnceFunc(func() { h.agents.Add(-1) })}
		return h.config.Relay.Serve(ctx, counted, counted, allowed)
	}, nil
}

// AcceptAgent returns the handler for a tunnel.
func (h *Hub) AcceptAgent(header http.Header, allowed func(cluster, node string) error) (transport.ServeUpgraded, error) {
	number, err := strconv.ParseInt(header.Get(headerNumber), 10, 64)
	if err != nil || number <= 0 {
		return nil, fmt.Errorf("%w: the header %s needs a positive number", transport.ErrBadUpgrade, headerNumber)
	}
	switch {
	case len(h.config.Replicas()) == 0:
		return nil, errors.New("this replicore process does not know the others yet")
	case h.cutOff.Load():
		return nil, errors.New("the leader cannot reach this replicore process")
	case h.arriving.Load() >= maxArriving:
		return nil, errors.New("this replicore process is busy with other agents that register")
	}
	if err := h.checkRoom(); err != nil {
		return nil, err
	}
	return func(ctx context.Context, conn *transport.Upgraded) error { return h.hold(ctx, conn, number, allowed) }, nil
}

func (h *Hub) checkRoom() error {
	if open, most := h.Agents(); open >= most {
		return fmt.Errorf("this replicore process holds %d agents, and has reached its limit of open files", open)
	}
	return nil
}

// countedConn reports when it is closed.
type countedConn struct {
	*transport.Upgraded
	closed func() // may be called several times
}

func (c *countedConn) Close() error {
	c.closed()
	return c.Upgraded.Close()
}

// Run maintains the leader's links to other replicas, and announces the replicas to agents, until ctx ends. Call it only once.
func (h *Hub) Run(ctx context.Context) {
	announce := make(chan struct{}, 1)
	h.start(func() { h.announceAll(announce) })
	ticker := time.NewTicker(h.config.CutOffTimeout / 10)
	defer ticker.Stop()
	var announced lastAnnouncement
	for ctx.Err() == nil {
		replicas := h.config.Replicas()
		h.noteMembers(replicas)
		h.keepLinks(replicas)
		h.checkLeaderPings(replicas)
		outdated := announced.outdated(h, replicas)
		if outdated {
			select {
			case announce <- struct{}{}:
			default:
			}
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
	}
	h.mu.Lock()
	h.end()
	h.mu.Unlock()
	h.running.Wait()
}

// start runs work in a goroutine that Run waits for. It returns false once Run has ended.
func (h *Hub) start(work func()) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.life.Err() != nil {
		return false
	}
	h.running.Go(work)
	return true
}

// checkLeaderPings marks this replica as cut off if the leader has not pinged it within CutOffTimeout.
func (h *Hub) checkLeaderPings(replicas []election.Leader) {
	var leader election.Leader
	if len(replicas) > 0 {
		leader = replicas[0]
	}
	h.mu.Lock()
	if leader.Instance != h.leader || leader.Instance == "" || leader.Instance == h.config.Instance {
		h.leader, h.heard = leader.Instance, time.Now()
	}
	cutOff, held := time.Since(h.heard) > h.config.CutOffTimeout, len(h.tunnels)
	h.mu.Unlock()
	switch was := h.cutOff.Swap(cutOff); {
	case was == cutOff:
	case cutOff && (leader.Tunnels || held > 0):
		h.config.Log.Warn("the leader does not reach this replicore process: agents without a port are sent to the others; check api.advertise",
			"leader", leader.Name, "url", h.config.URL, "agents", held)
	case !cutOff:
		h.config.Log.Info("the leader reaches this replicore process")
	}
}

// pinged records a ping from another replica. Only the leader's pings count.
func (h *Hub) pinged(instance string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if instance == h.leader {
		h.heard = time.Now()
	}
}

// replica returns the replica with this instance ID, if that replica takes part in the election.
func (h *Hub) replica(instance string) (election.Leader, bool) {
	replicas := h.config.Replicas()
	if i := slices.IndexFunc(replicas, func(r election.Leader) bool { return r.Instance == instance }); i >= 0 {
		return replicas[i], true
	}
	return election.Leader{}, false
}
