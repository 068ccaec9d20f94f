package tunnel

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/internal/transport"
)

const (
	// awayFor is how long failed requests are blamed on an unreachable replica rather than on its agents. By then, live agents have
	// moved to other replicas, and the lease of the remaining keys has expired.
	awayFor = 2 * time.Minute
	// unusedFor is how long an unused link is kept.
	unusedFor = time.Minute
	// maxCalls bounds the requests in flight on one link: a few for each agent of a full replica.
	maxCalls = 1 << 19
)

// link sends requests to the agents of another replica.
type link struct {
	hub      *Hub
	instance string
	stop     context.CancelFunc
	tried    chan struct{} // closed once the first dial has ended
	used     time.Time     // guarded by Hub.mu

	mu      sync.Mutex
	channel *channel // nil while the link is down
	down    time.Time
	reason  error // why the link is down
	lastID  uint64
	waiting map[uint64]chan *message
}

// link returns the link to a replica, and dials it if there is none. It returns nil once the hub has stopped.
func (h *Hub) link(instance string) *link {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.life.Err() != nil {
		return nil
	}
	l := h.links[instance]
	if l == nil {
		ctx, stop := context.WithCancel(h.life)
		l = &link{hub: h, instance: instance, stop: stop, tried: make(chan struct{}), down: time.Now(), reason: context.Canceled,
			waiting: map[uint64]chan *message{}}
		h.links[instance] = l
		h.running.Go(func() { l.keep(ctx) })
	}
	l.used = time.Now()
	return l
}

// keepLinks closes unused links. On the leader, it also keeps a link open to every replica, so that each replica can tell that the
// leader reaches it.
func (h *Hub) keepLinks(replicas []election.Leader) {
	if len(replicas) > 0 && replicas[0].Instance == h.config.Instance {
		for _, r := range replicas[1:] {
			if r.Tunnels {
				h.link(r.Instance)
			}
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for instance, l := range h.links {
		if time.Since(l.used) > unusedFor {
			l.stop()
			delete(h.links, instance)
		}
	}
}

// keep keeps the link connected, and redials after failures, until ctx ends.
func (l *link) keep(ctx context.Context) {
	tried := sync.OnceFunc(func() { close(l.tried) })
	defer tried()
	backoff := retry.New(50*time.Millisecond, l.hub.config.CutOffTimeout/10)
	for {
		conn, err := l.dial(ctx)
		if err == nil {
			err = l.use(ctx, conn, func() {
				tried()
				backoff.Reset()
			})
		}
		l.fail(err)
		tried()
		if !backoff.Wait(ctx) {
			return
		}
	}
}

func (l *link) dial(ctx context.Context) (*transport.Upgraded, error) {
	replica, known := l.hub.replica(l.instance)
	if !known {
		return nil, errors.New("that replicore process is stopped, hung, or disconnected from etcd")
	}
	return transport.DialUpgrade(transport.ExpectController(ctx), l.hub.client, upgradeURL(replica.Advertise), transport.ProtocolLink,
		http.Header{headerInstance: {l.instance}, headerFrom: {l.hub.config.Instance}})
}

// use carries requests over conn until conn fails. It calls up() when the link is ready.
func (l *link) use(ctx context.Context, conn *transport.Upgraded, up func()) error {
	c := newChannel(conn, l.hub.config.CutOffTimeout/2)
	trust := l.hub.config.TLS.TrustServer(conn)
	var pinging sync.WaitGroup
	defer pinging.Wait()
	var answered atomic.Bool
	pinging.Go(func() {
		// Send a ping only after the previous ping was answered. The other side then detects a hang in either direction.
		ticker := time.NewTicker(l.hub.config.CutOffTimeout / 5)
		defer ticker.Stop()
		c.send(&message{Ping: true})
		for {
			select {
			case <-ticker.C:
				if answered.Swap(false) {
					c.send(&message{Ping: true})
				}
			case <-ctx.Done():
				c.close()
				return
			case <-conn.Closed():
				return
			}
		}
	})
	l.mu.Lock()
	l.channel = c
	l.mu.Unlock()
	up()
	return c.run(func(answer *message) error {
		if answer.Ping {
			answered.Store(true)
			return trust.Check()
		}
		if waiting := l.take(answer.ID); waiting != nil {
			waiting <- answer
		}
		return nil
	})
}

// take removes and returns the response channel of a pending request, or nil if there is no such request.
func (l *link) take(id uint64) chan *message {
	l.mu.Lock()
	defer l.mu.Unlock()
	waiting := l.waiting[id]
	delete(l.waiting, id)
	return waiting
}

// fail takes the link down. The outcome of the requests in flight is unknown.
func (l *link) fail(reason error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.channel != nil {
		l.down = time.Now()
	}
	l.channel, l.reason = nil, reason
	for _, waiting := range l.waiting {
		waiting <- &message{Error: "the link to its replicore process has failed: " + reason.Error(), Away: true}
	}
	clear(l.waiting)
}

// exchange asks the other replica to send a request to its agent.
func (l *link) exchange(ctx context.Context, call *message) *message {
	select {
	case <-l.tried:
	case <-ctx.Done():
		return &message{Error: "its replicore process has not answered yet", NotSent: true, Away: true}
	}
	l.mu.Lock()
	c := l.channel
	if c == nil {
		defer l.mu.Unlock()
		return &message{Error: "its replicore process cannot be reached: " + l.reason.Error(), NotSent: true, Away: time.Since(l.down) < awayFor}
	}
	l.lastID++
	call.ID = l.lastID
	waiting := make(chan *message, 1)
	l.waiting[call.ID] = waiting
	l.mu.Unlock()
	sent := c.send(call)
	if !sent {
		l.take(call.ID)
		return &message{Error: "the link to its replicore process has failed", NotSent: true, Away: true}
	}
	select {
	case answer := <-waiting:
		// A replica that loses its etcd connection disconnects its agents. In that case, attribute the failure to the replica.
		if answer.Status == 0 && !answer.Away {
			_, elects := l.hub.replica(l.instance)
			answer.Away = !elects
		}
		return answer
	case <-ctx.Done():
		if l.take(call.ID) != nil {
			c.send(&message{ID: call.ID, Cancel: true})
		}
		return &message{Error: context.Cause(ctx).Error()}
	}
}

// AcceptLink returns the handler for the link of another replica. The caller must have checked that the peer is a replica.
func (h *Hub) AcceptLink(header http.Header) (transport.ServeUpgraded, error) {
	if header.Get(headerInstance) != h.config.Instance {
		return nil, fmt.Errorf("another process answers at this address: replicore process %s", h.config.Name)
	}
	if h.linked.Load() >= maxLinks {
		return nil, errors.New("this replicore process has too many links")
	}
	from := header.Get(headerFrom)
	return func(ctx context.Context, conn *transport.Upgraded) error {
		h.linked.Add(1)
		defer h.linked.Add(-1)
		h.serveLink(ctx, conn, from)
		return nil
	}, nil
}

// serveLink forwards requests to agents, and sends each response back as soon as it arrives.
func (h *Hub) serveLink(serving context.Context, conn *transport.Upgraded, from string) {
	c := newChannel(conn, h.config.CutOffTimeout)
	trust := h.config.TLS.TrustClient(conn)
	defer context.AfterFunc(serving, c.close)()
	var calling sync.WaitGroup
	defer calling.Wait()
	ctx, end := context.WithCancel(serving)
	defer end()
	var mu sync.Mutex
	cancels := map[uint64]context.CancelFunc{}
	cancel := func(id uint64) {
		mu.Lock()
		defer mu.Unlock()
		if cancel := cancels[id]; cancel != nil {
			cancel()
			delete(cancels, id)
		}
	}
	answered := false
	// Ignore the error, because the other replica reports a failed link.
	_ = c.run(func(call *message) error {
		switch {
		case call.Ping:
			// Do not count the first ping. Only a later ping proves that the other replica receives this replica's responses.
			if answered {
				h.pinged(from)
			}
			answered = true
			c.send(&message{Ping: true})
			return trust.Check()
		case call.Cancel:
			cancel(call.ID)
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		if len(cancels) >= maxCalls || cancels[call.ID] != nil {
			return errors.New("too many requests in flight, or a duplicate request ID")
		}
		callCtx, stop := context.WithCancel(ctx)
		cancels[call.ID] = stop
		calling.Go(func() {
			defer cancel(call.ID)
			answer := h.exchange(callCtx, call)
			answer.ID, answer.Away = call.ID, serving.Err() != nil
			c.send(answer)
		})
		return nil
	})
}
