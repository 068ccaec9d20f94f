package membership

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// An agent that does not use etcd directly registers through a replica, which acts as its relay. The agent keeps one connection to
// the relay and sends lines of JSON. The relay responds to each line.
//
// A process that dies closes the connection. If a machine dies or is cut off, TCP keepalive closes the connection within the agent's
// lease_ttl. Heartbeat lines are needed only to detect a hung program, or a proxy whose other connection has failed, so they are
// rare. The relay's lease is long enough that, if the relay hangs, a key survives until its agent has found another relay.
//
// If either side does not support TCP keepalive, the agent sends three heartbeats per lease_ttl. That is only a fallback: a
// heartbeat costs the relay about 50 µs, so at that rate heartbeats would be most of the work of an idle installation.
//
// An agent without a port sends the same lines through its tunnel, which has its own pings. In a tunnel, the relay responds only to
// heartbeats. It asks for them as often as it can afford, because a hung relay blocks runs until its agents have moved.

// relayRequest is a line that an agent sends. An empty request is a heartbeat.
type relayRequest struct {
	Node      json.RawMessage `json:"node,omitempty"`      // the desired value of the key
	AtOnce    bool            `json:"at_once,omitempty"`   // see Registrar.UpdateAtOnce
	TTL       int             `json:"ttl,omitempty"`       // lease_ttl in seconds; only in the first line
	Keepalive bool            `json:"keepalive,omitempty"` // whether the agent has set TCP keepalive; only in the first line
	Leave     bool            `json:"leave,omitempty"`     // asks the relay to remove the key
}

// relayAnswer is a line that a relay sends. An empty answer is a heartbeat.
type relayAnswer struct {
	NextMS     int    `json:"next_ms,omitempty"` // milliseconds until the next heartbeat is due; 0 means a third of lease_ttl
	Registered bool   `json:"registered,omitempty"`
	Problem    string `json:"problem,omitempty"` // why the node is not registered
}

// Accepts reports whether the last line from a relay is a valid answer without an error.
func Accepts(lines []byte) bool {
	lines = bytes.TrimSpace(lines)
	var last relayAnswer
	return json.Unmarshal(lines[bytes.LastIndexByte(lines, '\n')+1:], &last) == nil && last.Problem == ""
}

// A replica serves its Relay at RelayPath, to connections that upgrade to RelayProtocol.
const (
	RelayPath     = "/registration"
	RelayProtocol = "replicante-registration"
)

const (
	// maxLine limits the length of a line. A relay keeps a line buffer for each node.
	maxLine = 256 << 10
	// firstLine is the initial size of a node's line buffer.
	firstLine = 1 << 10
	// minRelayTTL and maxRelayTTL bound the lease that an agent asks for.
	minRelayTTL = 2 * time.Second
	maxRelayTTL = time.Hour
	// writeTimeout is how long the other side may take to accept a line.
	writeTimeout = 5 * time.Second
	// minSharedLease is the shortest lease that a relay uses. When a relay hangs, at least two thirds of the lease remain (60 s).
	// Its agents notice after one heartbeat interval (40 s) plus lineTimeout, which leaves ten seconds to find another relay.
	minSharedLease = 90 * time.Second
	// lineTimeout is how late a heartbeat or its response may be.
	lineTimeout = 10 * time.Second
	// minLineTimeout is used instead of lineTimeout in a tunnel with frequent heartbeats.
	minLineTimeout = 5 * time.Second
	// slot aligns the heartbeats of a relay's agents. The relay uses less CPU if it wakes up once for many heartbeats.
	slot = time.Second
)

// Relay keeps the keys of nodes whose agents do not use etcd themselves.
type Relay struct {
	log    hclog.Logger
	shared *shared
}

// NewRelay makes a relay for the installation with this prefix.
func NewRelay(client *clientv3.Client, prefix string, log hclog.Logger) *Relay {
	return &Relay{log: log, shared: newShared(client, prefix, log)}
}

// Serve maintains the key of the agent at the other end of conn, and closes conn when it is done. It removes the key when the agent
// leaves. If the connection fails, it first waits for the agent's lease_ttl, so that the agent can move to another relay. If ctx
// ends, the key stays until its lease expires.
//
// The callback allowed must reject every node except the agent's own. Serve returns an error if the agent was refused.
func (r *Relay) Serve(ctx context.Context, conn net.Conn, buffered io.Reader, allowed func(cluster, node string) error) error {
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	s := &relaySession{conn: conn, timed: conn, lines: scanLines(buffered), readTimeout: minRelayTTL}
	return r.serve(ctx, s, nil, func(n *Node) error { return allowed(n.ClusterID, n.NodeID) })
}

// ServeTunnel maintains the key of an agent that registers through a tunnel, and records the tunnel in the key. Otherwise it works
// like Serve. admit() is called before the key is written, and may refuse the node. interval() returns the time until the agent's next
// heartbeat, which must be at least a second.
//
// Reads from conn must fail when ctx ends or the agent hangs. Writes to conn must not block.
func (r *Relay) ServeTunnel(ctx context.Context, conn io.ReadWriteCloser, tunnel Connection, interval func() time.Duration, admit func(*Node) error) error {
	return r.serve(ctx, &relaySession{conn: conn, lines: scanLines(conn), interval: interval}, &tunnel, admit)
}

// Read returns the value of a node's key, or the zero Node if the key does not exist.
func (r *Relay) Read(ctx context.Context, cluster, node string) (Node, error) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	name := key(r.shared.prefix, cluster, node)
	answer, err := r.shared.client.Get(ctx, name)
	if err != nil {
		return Node{}, fmt.Errorf("read %s: %w", name, err)
	}
	if len(answer.Kvs) == 0 {
		return Node{}, nil
	}
	n, _ := decode(cluster, node, answer.Kvs[0].Value) // a key that cannot be read counts as absent
	return n, nil
}

func scanLines(from io.Reader) *bufio.Scanner {
	lines := bufio.NewScanner(from)
	lines.Buffer(make([]byte, 0, firstLine), maxLine)
	return lines
}

func (r *Relay) serve(ctx context.Context, s *relaySession, tunnel *Connection, admit func(*Node) error) error {
	conn := s.conn
	defer func() { _ = conn.Close() }()
	first, err := s.read()
	if err != nil {
		return fmt.Errorf("read the agent's registration request: %w", err)
	}
	ttl := time.Duration(first.TTL) * time.Second
	if ttl < minRelayTTL || ttl > maxRelayTTL {
		return s.refuse(fmt.Errorf("the lease must last between %s and %s, not %s", minRelayTTL, maxRelayTTL, ttl))
	}
	s.readTimeout = ttl
	node, err := decodeRelayed(first.Node)
	if err == nil {
		node.Connection = tunnel
		err = admit(&node)
	}
	if err != nil {
		return s.refuse(err)
	}
	if first.Keepalive && setKeepalive(conn, ttl) && tunnel == nil {
		interval := max(ttl, minSharedLease) * 4 / 9
		s.interval, s.readTimeout = func() time.Duration { return interval }, interval+slot+lineTimeout
		s.write(s.next())
	}

	registrar, err := r.shared.keep(RegistrarConfig{Client: r.shared.client, Prefix: r.shared.prefix, TTL: ttl, Node: node, Log: r.log, Report: s.report})
	if err != nil {
		return s.refuse(err)
	}
	defer func() {
		registrar.stop()
		if s.left { // the agent is waiting for the removal
			removing, cancel := context.WithTimeout(context.WithoutCancel(ctx), removeTimeout)
			registrar.Remove(removing)
			cancel()
		}
		_ = conn.Close()
		if !s.left {
			select {
			case <-time.After(ttl):
			case <-ctx.Done():
				return
			}
		}
		registrar.Remove(ctx) // the key would not expire, because other agents share its lease
	}()
	for {
		request, err := s.read()
		if err != nil {
			return nil
		}
		if request.Leave {
			s.left = true
			return nil
		}
		if request.Node != nil {
			changed, err := decodeRelayed(request.Node)
			if err != nil {
				return s.refuse(err)
			}
			registrar.update(changed, request.AtOnce)
		}
		if tunnel == nil || request.Node == nil {
			s.write(s.next())
		}
	}
}

// decodeRelayed parses a value from an agent, with the same checks that a Watcher will apply.
func decodeRelayed(value []byte) (Node, error) {
	var named struct {
		Cluster string `json:"cluster_id"`
		Node    string `json:"node_id"`
	}
	if err := json.Unmarshal(value, &named); err != nil {
		return Node{}, fmt.Errorf("the node is not valid: %w", err)
	}
	for _, id := range []string{named.Cluster, named.Node} {
		if err := checkID(id); err != nil {
			return Node{}, fmt.Errorf("an id of the node %w", err)
		}
	}
	node, err := decode(named.Cluster, named.Node, value)
	if err != nil {
		return Node{}, fmt.Errorf("the node is not valid: %w", err)
	}
	return node, nil
}

// relaySession is the relay's side of one agent's connection.
type relaySession struct {
	conn        io.WriteCloser
	timed       net.Conn // the same connection, for setting deadlines; nil in a tunnel
	lines       *bufio.Scanner
	readTimeout time.Duration        // how long to wait for the agent's next line
	interval    func() time.Duration // returns the heartbeat interval; if nil, the agent uses a third of its lease_ttl
	left        bool                 // true if the agent has asked to remove its key
	writing     sync.Mutex
}

// read returns the agent's next line.
func (s *relaySession) read() (request relayRequest, err error) {
	if s.timed != nil {
		if err := s.timed.SetReadDeadline(time.Now().Add(s.readTimeout)); err != nil {
			return request, err
		}
	}
	if !s.lines.Scan() {
		return request, errors.Join(s.lines.Err(), io.ErrUnexpectedEOF)
	}
	return request, json.Unmarshal(s.lines.Bytes(), &request)
}

// next returns an answer that schedules the agent's next heartbeat, aligned with the heartbeats of other agents.
func (s *relaySession) next() relayAnswer {
	if s.interval == nil {
		return relayAnswer{}
	}
	now := time.Now()
	return relayAnswer{NextMS: int(now.Add(s.interval()).Round(slot).Sub(now) / time.Millisecond)}
}

// write sends a line and ignores errors. An agent that has stopped reading soon stops sending too, which ends the session.
func (s *relaySession) write(answer relayAnswer) {
	line, _ := json.Marshal(answer) // cannot fail for strings and numbers
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.timed != nil {
		_ = s.timed.SetWriteDeadline(time.Now().Add(writeTimeout))
	}
	_, _ = s.conn.Write(append(line, '\n'))
}

func (s *relaySession) refuse(err error) error {
	s.write(relayAnswer{Problem: "not registered: " + err.Error()})
	return err
}

// report sends the registration status to the agent. If etcd is unavailable, it closes the connection so that the agent tries
// another relay.
func (s *relaySession) report(problem string, away bool) {
	var answer relayAnswer
	// In a tunnel, the agent gets no other response to its first line, so this response must schedule the next heartbeat.
	if s.timed == nil {
		answer = s.next()
	}
	answer.Registered, answer.Problem = problem == "", problem
	s.write(answer)
	if away {
		_ = s.conn.Close()
	}
}
