package membership

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/internal/etcd"
)

// RemoteConfig configures a Remote.
type RemoteConfig struct {
	// Connect connects to a relay, and should choose a different relay each time. If the connection unwraps to a *net.TCPConn
	// through NetConn methods, as a tls.Conn does, TCP keepalive replaces most heartbeats.
	Connect func(ctx context.Context) (io.ReadWriteCloser, error)
	TTL     time.Duration // how long the node stays registered after its agent disconnects, in whole seconds
	Node    Node
	Log     hclog.Logger
	// Tunnels is true if Connect returns a stream inside a tunnel. Connect must then apply its own timeout.
	Tunnels bool
}

// ErrMoved ends a connection because Connect already has a new connection ready. It is not a failure.
var ErrMoved = errors.New("the agent moves to another replicore process")

// Remote registers a node through a relay. It replaces a Registrar for agents that do not use etcd directly.
type Remote struct {
	config  RemoteConfig
	log     hclog.Logger
	changed chan struct{} // signals that the desired value has changed
	*keyValue
}

// NewRemote returns a Remote that does not register yet.
func NewRemote(config RemoteConfig) *Remote {
	changed := make(chan struct{}, 1)
	return &Remote{config: config, changed: changed, keyValue: &keyValue{node: config.Node, updated: func() { signal(changed) }},
		log: config.Log.Named("membership").With("node", config.Node.NodeID, "cluster", config.Node.ClusterID)}
}

// Update sets the value of the key, with the delays that Registrar.Update describes.
func (r *Remote) Update(n Node) { r.update(n, false) }

// UpdateAtOnce sets the value of the key without any delay.
func (r *Remote) UpdateAtOnce(n Node) { r.update(n, true) }

// Run keeps the node registered until ctx ends. It then asks the relay to remove the key, and returns nil.
func (r *Remote) Run(ctx context.Context) error {
	backoff := etcd.NewBackoff()
	outage := etcd.OutageLog{Log: r.log, Down: "cannot register the node through a replicore process; trying again", Up: "the node is registered again"}
	for ctx.Err() == nil {
		err := r.attempt(ctx, func() {
			outage.Succeeded()
			backoff.Reset()
		})
		if ctx.Err() != nil {
			break
		}
		if errors.Is(err, ErrMoved) {
			continue
		}
		outage.Failed(err)
		backoff.Wait(ctx)
	}
	return nil
}

// attempt registers through one relay, and returns when the connection fails or ctx ends.
func (r *Remote) attempt(ctx context.Context, registered func()) error {
	connecting := ctx
	if !r.config.Tunnels {
		var cancel context.CancelFunc
		connecting, cancel = context.WithTimeout(ctx, r.config.TTL)
		defer cancel()
	}
	conn, err := r.config.Connect(connecting)
	if err != nil {
		return err
	}
	s := newRemoteSession(conn, r.config.TTL)
	if r.config.Tunnels {
		s.untime()
	}
	defer s.close()
	reading, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	answers := make(chan relayAnswer)
	failed := make(chan error, 1)
	go func() { failed <- s.read(reading, answers) }()

	err = s.sendNode(r.keyValue, relayRequest{TTL: int(r.config.TTL / time.Second), Keepalive: setKeepalive(conn, r.config.TTL)})
	for err == nil {
		select {
		case <-ctx.Done():
			stop()
			if s.untimed {
				s.silent.Reset(2 * removeTimeout)
			}
			if s.send(relayRequest{Leave: true}) == nil {
				<-failed // the relay closes the connection once the key is gone
			}
			return nil
		case <-s.next.C:
			err = s.send(relayRequest{})
		case <-r.changed:
			err = s.sendNode(r.keyValue, relayRequest{})
		case answer := <-answers:
			switch {
			case answer.Problem != "":
				r.log.Error(answer.Problem)
			case answer.Registered:
				r.log.Info("node registered")
				registered()
			}
		case err = <-failed:
		}
	}
	return err
}

// remoteSession is one connection to a relay.
type remoteSession struct {
	conn    io.ReadWriteCloser
	next    *time.Timer // fires when a heartbeat is due
	silent  *time.Timer // closes the connection of a relay that does not answer
	untimed bool        // true in a tunnel, where only the relay schedules heartbeats

	mu       sync.Mutex
	interval time.Duration // the time between heartbeats
	timeout  time.Duration // how long to wait for a response
	waiting  bool          // whether a response is outstanding
}

// newRemoteSession starts a session with frequent heartbeats, because it is not known yet whether TCP keepalive can replace them. The first timeout covers two
// intervals, because the relay may not respond until the second line.
func newRemoteSession(conn io.ReadWriteCloser, ttl time.Duration) *remoteSession {
	return &remoteSession{conn: conn, interval: ttl / 3, timeout: ttl / 3, waiting: true,
		next: time.NewTimer(ttl / 3), silent: time.AfterFunc(2*ttl/3, func() { _ = conn.Close() })}
}

// untime stops the default timers, for a session in a tunnel. Call it before sending anything.
func (s *remoteSession) untime() {
	s.untimed = true
	s.next.Stop()
	s.silent.Stop()
}

// close stops the timers and closes the connection.
func (s *remoteSession) close() {
	s.next.Stop()
	s.silent.Stop()
	_ = s.conn.Close()
}

// sendNode sends the desired value of the key. It sets AtOnce, because the agent has already applied the quiet period.
func (s *remoteSession) sendNode(node *keyValue, request relayRequest) error {
	value, err := node.value(maxRelayedValue)
	if err != nil {
		return err
	}
	request.Node, request.AtOnce = value, true
	return s.send(request)
}

func (s *remoteSession) send(request relayRequest) error {
	line, err := json.Marshal(request)
	if err != nil {
		return err
	}
	if !s.untimed {
		s.expect()
	}
	_, err = s.conn.Write(append(line, '\n'))
	return err
}

// expect schedules the next heartbeat, and starts the response timeout.
func (s *remoteSession) expect() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.next.Reset(s.interval)
	if !s.waiting {
		s.waiting = true
		s.silent.Reset(s.timeout)
	}
}

// read forwards the relay's status reports until the connection fails. After ctx has ended, it discards them.
func (s *remoteSession) read(ctx context.Context, answers chan<- relayAnswer) error {
	lines := bufio.NewScanner(s.conn)
	lines.Buffer(nil, maxLine)
	for lines.Scan() {
		var answer relayAnswer
		if err := json.Unmarshal(lines.Bytes(), &answer); err != nil {
			return fmt.Errorf("the response does not come from a replicore process: %w", err)
		}
		if next := time.Duration(answer.NextMS) * time.Millisecond; !s.untimed {
			s.answered(next)
		} else if next > 0 {
			s.next.Reset(next)
			s.silent.Reset(next + min(max(next/4, minLineTimeout), lineTimeout))
		}
		if !answer.Registered && answer.Problem == "" {
			continue
		}
		select {
		case answers <- answer:
		case <-ctx.Done():
		}
	}
	if s.untimed && lines.Err() != nil {
		return lines.Err()
	}
	return errors.Join(lines.Err(), errors.New("the replicore process no longer answers"))
}

// answered records a response. next is the heartbeat interval that the relay asks for, or 0 to keep the current interval.
func (s *remoteSession) answered(next time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if next > 0 {
		s.interval, s.timeout = next, lineTimeout
		s.next.Reset(next)
	}
	s.waiting = false
	s.silent.Reset(s.interval + s.timeout)
}
