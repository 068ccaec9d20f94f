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

// RemoteConfig is what a Remote needs.
type RemoteConfig struct {
	// Connect connects to a relay, each time to another one. If a method NetConn of the connection, as that of a tls.Conn, leads to a
	// *net.TCPConn, lines are rare.
	Connect func(ctx context.Context) (io.ReadWriteCloser, error)
	TTL     time.Duration // for how long the node stays registered when its agent is away, in whole seconds
	Node    Node
	Log     hclog.Logger
	// Tunnels is set if Connect returns registrations in tunnels. Connect then bounds its own time.
	Tunnels bool
}

// ErrMoved ends a connection for which Connect has the next one ready. It is no failure.
var ErrMoved = errors.New("the agent moves to another replica")

// Remote has relays keep the key of one node. It is used as a Registrar.
type Remote struct {
	config  RemoteConfig
	log     hclog.Logger
	changed chan struct{} // holds one token after a change of the value
	*keyValue
}

// NewRemote returns a Remote that does not register yet.
func NewRemote(config RemoteConfig) *Remote {
	changed := make(chan struct{}, 1)
	return &Remote{config: config, changed: changed, keyValue: &keyValue{node: config.Node, updated: func() { signal(changed) }},
		log: config.Log.Named("membership").With("node", config.Node.NodeID, "cluster", config.Node.ClusterID)}
}

// Update is that of a Registrar.
func (r *Remote) Update(n Node) { r.update(n, false) }

// UpdateAtOnce is that of a Registrar.
func (r *Remote) UpdateAtOnce(n Node) { r.update(n, true) }

// Run keeps the node registered until ctx ends, then has its key removed and returns nil.
func (r *Remote) Run(ctx context.Context) error {
	backoff := etcd.NewBackoff()
	outage := etcd.OutageLog{Log: r.log, Down: "cannot register the node through a replica; trying again", Up: "registers the node again"}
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

// attempt has one relay keep the key, until that fails or ctx ends.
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
	next    *time.Timer // fires when a line is due
	silent  *time.Timer // closes the connection of a relay that does not answer
	untimed bool        // in a tunnel: a line is due only when the relay has asked for it

	mu       sync.Mutex
	interval time.Duration // between two lines
	timeout  time.Duration // of the answer to a line
	waiting  bool          // for an answer
}

// newRemoteSession is one with a relay that may not know of rare lines, and may not answer the first one before the second.
func newRemoteSession(conn io.ReadWriteCloser, ttl time.Duration) *remoteSession {
	return &remoteSession{conn: conn, interval: ttl / 3, timeout: ttl / 3, waiting: true,
		next: time.NewTimer(ttl / 3), silent: time.AfterFunc(2*ttl/3, func() { _ = conn.Close() })}
}

// untime is for a session in a tunnel. It is called before anything is sent.
func (s *remoteSession) untime() {
	s.untimed = true
	s.next.Stop()
	s.silent.Stop()
}

// close is to be called when the session is over.
func (s *remoteSession) close() {
	s.next.Stop()
	s.silent.Stop()
	_ = s.conn.Close()
}

// sendNode sends a line with what the key is to have. The agent has waited if it may: the relay need not.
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

// expect begins to wait for the answer to a line.
func (s *remoteSession) expect() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.next.Reset(s.interval)
	if !s.waiting {
		s.waiting = true
		s.silent.Reset(s.timeout)
	}
}

// read delivers the answers that report something until the connection fails, and drops them once ctx has ended.
func (s *remoteSession) read(ctx context.Context, answers chan<- relayAnswer) error {
	lines := bufio.NewScanner(s.conn)
	lines.Buffer(nil, maxLine)
	for lines.Scan() {
		var answer relayAnswer
		if err := json.Unmarshal(lines.Bytes(), &answer); err != nil {
			return fmt.Errorf("the answer is not one of a replica: %w", err)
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
	return errors.Join(lines.Err(), errors.New("the replica no longer answers"))
}

// answered is called with when the relay wants the next line; 0: it does not say so.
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
