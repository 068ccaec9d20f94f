package tunnel

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/membership"
)

// address identifies a tunnel on a replica.
type address struct {
	Cluster string `json:"cluster,omitempty"`
	Node    string `json:"node,omitempty"`
	Journal string `json:"journal,omitempty"`
	Number  int64  `json:"number,omitempty"`
}

// tunnel is a replica's side of one agent's connection.
type tunnel struct {
	conn   *countedConn
	client *http.ClientConn
	trust  transport.Trust
}

// hold serves a tunnel. The node stays registered and its agent stays reachable until the connection or ctx ends.
func (h *Hub) hold(ctx context.Context, conn *transport.Upgraded, number int64, allowed func(cluster, node string) error) (err error) {
	h.agents.Add(1)
	h.arriving.Add(1)
	arrived := sync.OnceFunc(func() { h.arriving.Add(-1) })
	t := &tunnel{trust: h.config.TLS.TrustClient(conn), conn: &countedConn{Upgraded: conn, closed: sync.OnceFunc(func() {
		arrived()
		h.agents.Add(-1)
	})}}
	defer func() { _ = t.conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = t.conn.Close() })()
	lines, err := t.open(ctx, h.announcement())
	if err != nil {
		return fmt.Errorf("ask the agent to register: %w", err)
	}
	registration := &registration{hub: h, tunnel: t, lines: lines, answered: arrived,
		backstop: time.AfterFunc(stepTimeout, func() { _ = t.conn.Close() })}
	defer registration.backstop.Stop()
	var at address
	defer func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.tunnels[at] == t {
			delete(h.tunnels, at)
		}
	}()
	held := membership.Connection{Replica: h.config.Name, Instance: h.config.Instance, Number: number}
	err = h.config.Relay.ServeTunnel(ctx, registration, held, h.checkInterval, func(n *membership.Node) error {
		if err := allowed(n.ClusterID, n.NodeID); err != nil {
			return err
		}
		registration.backstop.Stop()
		at = address{Cluster: n.ClusterID, Node: n.NodeID, Journal: n.JournalID, Number: number}
		h.mu.Lock()
		defer h.mu.Unlock()
		h.tunnels[at] = t // the tunnel must be reachable before the node's key points to it
		return nil
	})
	// Wait for the connection to close. An agent that has moved to another replica still finishes its in-flight requests here.
	<-conn.Closed()
	return err
}

const (
	// checkPerAgent is the average interval between the heartbeats that a replica receives from all its agents together. It limits
	// their total cost.
	checkPerAgent = 60 * time.Millisecond
	// minCheck is the shortest heartbeat interval. Above maxCheck, heartbeats would be no faster than the tunnel's own pings, so the
	// interval is raised to the constant recheck.
	minCheck = 3 * time.Second
	maxCheck = 40 * time.Second
	recheck  = time.Hour
)

// checkInterval returns the interval at which each agent sends a heartbeat to check that this replica responds.
func (h *Hub) checkInterval() time.Duration {
	if interval := time.Duration(h.agents.Load()) * checkPerAgent; interval < maxCheck {
		return max(interval, minCheck)
	}
	return recheck
}

// open asks the agent to register, and returns the stream of its registration lines.
func (t *tunnel) open(ctx context.Context, announcement []byte) (_ io.ReadCloser, err error) {
	defer time.AfterFunc(stepTimeout, func() { _ = t.conn.Close() }).Stop()
	if t.client, err = transport.CallReversed(ctx, t.conn); err != nil {
		return nil, err
	}
	// The response stays open until the connection is closed.
	request, err := newRequest(context.WithoutCancel(ctx), &message{Method: http.MethodPost, Path: pathRegistration, body: announcement})
	if err != nil {
		return nil, err
	}
	answer, err := t.client.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if answer.StatusCode != http.StatusOK {
		_ = answer.Body.Close()
		return nil, errors.New("the agent answered " + answer.Status)
	}
	return answer.Body, nil
}

func newRequest(ctx context.Context, call *message) (*http.Request, error) {
	request, err := http.NewRequestWithContext(ctx, call.Method, "http://agent"+call.Path, bytes.NewReader(call.body))
	if err == nil && call.Method == http.MethodPost {
		request.Header.Set("Content-Type", transport.MediaTypeJSON)
	}
	return request, err
}

// exchange sends a request to the agent and returns the response. On failure, the returned message has Error set.
func (t *tunnel) exchange(ctx context.Context, call *message) *message {
	request, err := newRequest(ctx, call)
	if err != nil {
		return &message{Error: err.Error(), NotSent: true}
	}
	if err := t.trust.Check(); err != nil {
		_ = t.conn.Close()
		return &message{Error: err.Error(), NotSent: true}
	}
	if t.client.Reserve() != nil {
		if t.client.Err() == nil {
			return &message{Error: "its connection has too many open requests", NotSent: true}
		}
		return &message{Error: "its connection to the control plane has ended", NotSent: true}
	}
	answer, err := t.client.RoundTrip(request)
	if err != nil {
		return &message{Error: err.Error()}
	}
	defer func() { _ = answer.Body.Close() }()
	body, err := transport.ReadAll(answer.Body, maxBody)
	if err != nil {
		return &message{Error: "read the answer: " + err.Error()}
	}
	return &message{Status: answer.StatusCode, body: body}
}

// exchange sends a request to an agent whose tunnel this replica holds.
func (h *Hub) exchange(ctx context.Context, call *message) *message {
	h.mu.Lock()
	t := h.tunnels[call.address]
	h.mu.Unlock()
	if t == nil {
		return &message{Error: "it has no connection to replicore process " + h.config.Name, NotSent: true}
	}
	return t.exchange(ctx, call)
}

// maxPending limits the bytes that are queued for one agent.
const maxPending = 64 << 10

// registration adapts a tunnel for use as a membership.Relay connection. Writes do not block, because the relay makes them between
// its etcd calls.
type registration struct {
	hub      *Hub
	tunnel   *tunnel
	lines    io.ReadCloser
	answered func()
	backstop *time.Timer // closes the tunnel if the agent does not register, or lingers after its registration ends

	mu      sync.Mutex
	pending []byte
	sending bool
	closed  bool
}

func (r *registration) Read(p []byte) (int, error) { return r.lines.Read(p) }

func (r *registration) Write(p []byte) (int, error) {
	r.answered()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || len(r.pending) > maxPending {
		return 0, net.ErrClosed
	}
	r.pending = append(r.pending, p...)
	r.sending = r.sending || r.hub.start(r.send)
	return len(p), nil
}

// send sends the pending lines, and then ends the registration if it was closed meanwhile.
func (r *registration) send() {
	for {
		r.mu.Lock()
		lines, closed := r.pending, r.closed
		r.pending, r.sending = nil, len(lines) > 0
		r.mu.Unlock()
		if len(lines) == 0 {
			if closed {
				_ = r.lines.Close()
			}
			return
		}
		ctx, cancel := context.WithTimeout(r.hub.life, stepTimeout)
		r.tunnel.exchange(ctx, &message{Method: http.MethodPost, Path: pathAnswers, body: lines})
		cancel()
	}
}

// Close ends the registration after the pending lines have been sent. The agent then closes the tunnel.
func (r *registration) Close() error {
	r.mu.Lock()
	again, sending := r.closed, r.sending
	r.closed = true
	r.mu.Unlock()
	if again {
		return nil
	}
	r.backstop.Reset(drainTime + stepTimeout)
	if sending {
		return nil
	}
	return r.lines.Close()
}

// NetConn returns the connection of the tunnel, like tls.Conn.NetConn.
func (r *registration) NetConn() net.Conn { return r.tunnel.conn }
