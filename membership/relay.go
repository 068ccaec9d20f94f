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

// An agent that does not use etcd itself has a replica of the control plane keep its node's key. It holds one connection to that relay, on
// which the agent sends lines of JSON, and the relay answers each.
//
// A process that dies closes the connection. If a machine dies or is cut off, TCP keepalive fails the connection within the agent's
// lease_ttl. Lines are needed only to notice a program that hangs, or a proxy in between whose other connection has failed: they are rare, and
// the relay's lease is so long that a key outlives a relay that hangs until its agent has found another one. If one of the two cannot set
// TCP keepalive, or does not know of it, the agent sends a line in each third of its lease_ttl. That is only the fallback, because an
// exchange costs the relay about 50 µs: three in each lease_ttl would be most of the work of an idle installation.
//
// An agent without a port sends the same lines in a tunnel. That has pings of its own. Only an empty line is answered there, and the
// relay asks for one as often as it can afford: a relay that hangs holds up runs until its agents have left.

// relayRequest is a line of an agent. An empty one says that it is still there.
type relayRequest struct {
	Node      json.RawMessage `json:"node,omitempty"`      // the value that the key is to have
	AtOnce    bool            `json:"at_once,omitempty"`   // see Registrar.UpdateAtOnce
	TTL       int             `json:"ttl,omitempty"`       // lease_ttl, in seconds; in the first line
	Keepalive bool            `json:"keepalive,omitempty"` // the agent has set TCP keepalive; in the first line
	Leave     bool            `json:"leave,omitempty"`     // the key is to be removed
}

// relayAnswer is a line of a relay. An empty one says that it is still there.
type relayAnswer struct {
	NextMS     int    `json:"next_ms,omitempty"` // after how many milliseconds the agent's next line is due; 0: a third of its lease_ttl
	Registered bool   `json:"registered,omitempty"`
	Problem    string `json:"problem,omitempty"` // why the node is not registered
}

// Accepts reports whether the last of a relay's lines names no problem.
func Accepts(lines []byte) bool {
	lines = bytes.TrimSpace(lines)
	var last relayAnswer
	return json.Unmarshal(lines[bytes.LastIndexByte(lines, '\n')+1:], &last) == nil && last.Problem == ""
}

// RelayPath is where a replica serves a Relay, to connections that change to RelayProtocol.
const (
	RelayPath     = "/registration"
	RelayProtocol = "replicante-registration"
)

const (
	// maxLine bounds a line. A relay keeps one for each node.
	maxLine = 256 << 10
	// firstLine is the size of a relay's buffer for an agent, if no line is longer.
	firstLine = 1 << 10
	// minRelayTTL and maxRelayTTL bound the lease that an agent asks for.
	minRelayTTL = 2 * time.Second
	maxRelayTTL = time.Hour
	// writeTimeout is how long the other side may take to accept a line.
	writeTimeout = 5 * time.Second
	// minSharedLease is the shortest lease of a relay. When a relay hangs, at least two thirds of its lease are left. Its agents need four ninths
	// of it and lineTimeout to notice, and then have ten seconds to find another relay.
	minSharedLease = 90 * time.Second
	// lineTimeout is how late a rare line, or the answer to it, may be.
	lineTimeout = 10 * time.Second
	// minLineTimeout replaces it in a tunnel whose lines are frequent.
	minLineTimeout = 5 * time.Second
	// slot is the time between the moments at which a relay has its agents send rare lines: it uses less processor time if it wakes up once
	// for many of them.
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

// Serve keeps the key of the node at the other end of conn until the agent leaves, or the connection has failed for as long as the agent's
// lease lasts: it goes on with another relay meanwhile. When ctx ends, the key stays until the lease has expired. allowed refuses a node
// that the agent is not. Serve closes conn. Its error is why the agent was refused.
func (r *Relay) Serve(ctx context.Context, conn net.Conn, buffered io.Reader, allowed func(cluster, node string) error) error {
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	s := &relaySession{conn: conn, timed: conn, lines: scanLines(buffered), patience: minRelayTTL}
	return r.serve(ctx, s, nil, func(n *Node) error { return allowed(n.ClusterID, n.NodeID) })
}

// ServeTunnel is Serve for the registration in a tunnel, which the key then names. admit is called before the key is put, and may refuse
// the node. interval returns after how long, of at least a second, the agent is to check again that the relay answers. The caller has
// reads of conn fail when ctx ends or the agent hangs. Writes must not block.
func (r *Relay) ServeTunnel(ctx context.Context, conn io.ReadWriteCloser, tunnel Connection, interval func() time.Duration, admit func(*Node) error) error {
	return r.serve(ctx, &relaySession{conn: conn, lines: scanLines(conn), interval: interval}, &tunnel, admit)
}

// Read returns what the key of a node says; the zero Node if there is none.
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
		return fmt.Errorf("read what is to be registered: %w", err)
	}
	ttl := time.Duration(first.TTL) * time.Second
	if ttl < minRelayTTL || ttl > maxRelayTTL {
		return s.refuse(fmt.Errorf("the lease must last between %s and %s, not %s", minRelayTTL, maxRelayTTL, ttl))
	}
	s.patience = ttl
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
		s.interval, s.patience = func() time.Duration { return interval }, interval+slot+lineTimeout
		s.write(s.next())
	}

	registrar, err := r.shared.keep(RegistrarConfig{Client: r.shared.client, Prefix: r.shared.prefix, TTL: ttl, Node: node, Log: r.log, Report: s.report})
	if err != nil {
		return s.refuse(err)
	}
	defer func() {
		registrar.stop()
		if s.left { // the agent waits for it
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
		registrar.Remove(ctx) // other agents keep the lease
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

// decodeRelayed reads the value of a key as its readers will.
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

// relaySession is one connection of a relay.
type relaySession struct {
	conn     io.WriteCloser
	timed    net.Conn // conn, for its deadlines; nil in a tunnel
	lines    *bufio.Scanner
	patience time.Duration        // with the agent's next line
	interval func() time.Duration // between rare lines; nil: they are frequent
	left     bool                 // the agent has had its key removed
	writing  sync.Mutex
}

// read is the next line of the agent.
func (s *relaySession) read() (request relayRequest, err error) {
	if s.timed != nil {
		if err := s.timed.SetReadDeadline(time.Now().Add(s.patience)); err != nil {
			return request, err
		}
	}
	if !s.lines.Scan() {
		return request, errors.Join(s.lines.Err(), io.ErrUnexpectedEOF)
	}
	return request, json.Unmarshal(s.lines.Bytes(), &request)
}

// next asks for the next line at the same time as those of other agents.
func (s *relaySession) next() relayAnswer {
	if s.interval == nil {
		return relayAnswer{}
	}
	now := time.Now()
	return relayAnswer{NextMS: int(now.Add(s.interval()).Round(slot).Sub(now) / time.Millisecond)}
}

// write sends a line. If that fails, the agent no longer reads, and soon sends nothing either.
func (s *relaySession) write(answer relayAnswer) {
	line, _ := json.Marshal(answer) // texts only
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

// report tells the agent how its registration is. If etcd cannot be used, the agent shall find another relay.
func (s *relaySession) report(problem string, away bool) {
	var answer relayAnswer
	if s.timed == nil { // in a tunnel, no other line answers the first
		answer = s.next()
	}
	answer.Registered, answer.Problem = problem == "", problem
	s.write(answer)
	if away {
		_ = s.conn.Close()
	}
}
