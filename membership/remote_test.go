package membership

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

// overTCP is a pipe that pretends to be a TCP connection.
type overTCP struct {
	net.Conn
	tcp net.Conn
}

func (c overTCP) NetConn() net.Conn { return c.tcp }

// agentSession is the relay's end of a connection from an agent whose lease_ttl is ten seconds.
type agentSession struct {
	t      *testing.T
	remote *Remote
	conn   net.Conn // the relay's side
	lines  *bufio.Scanner
	first  relayRequest
}

// withAgent calls test with an agent's session, inside a synctest bubble.
func withAgent(t *testing.T, test func(*agentSession)) {
	tcp, _ := connect(t)
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		accepted := make(chan net.Conn, 100)
		remote := NewRemote(RemoteConfig{TTL: 10 * time.Second, Node: Node{NodeID: "n", ClusterID: "c"}, Log: hclog.NewNullLogger(),
			Connect: func(context.Context) (io.ReadWriteCloser, error) {
				ours, theirs := net.Pipe()
				accepted <- theirs
				return overTCP{ours, tcp}, nil
			}})
		done := make(chan error, 1)
		go func() { done <- remote.Run(ctx) }()
		s := &agentSession{t: t, remote: remote, conn: <-accepted}
		s.lines = bufio.NewScanner(s.conn)
		s.first = s.read()
		test(s)
		cancel()
		_ = s.conn.Close()
		for running := true; running; {
			select {
			case err := <-done:
				running = false
				if err != nil {
					t.Error(err)
				}
			case conn := <-accepted:
				_ = conn.Close()
			}
		}
	})
}

func (s *agentSession) read() (request relayRequest) {
	s.t.Helper()
	if !s.lines.Scan() {
		s.t.Fatalf("the agent has closed the connection: %v", s.lines.Err())
	}
	if err := json.Unmarshal(s.lines.Bytes(), &request); err != nil {
		s.t.Fatal(err)
	}
	return request
}

func (s *agentSession) answer(line string) {
	s.t.Helper()
	if _, err := fmt.Fprintln(s.conn, line); err != nil {
		s.t.Fatal(err)
	}
}

// waits measures how long the agent waits for a response before it tries another relay.
func (s *agentSession) waits() time.Duration {
	begun := time.Now()
	for s.lines.Scan() {
	}
	return time.Since(begun)
}

func TestAnAgentSendsRareLinesToARelayThatAllowsIt(t *testing.T) {
	withAgent(t, func(s *agentSession) {
		if !s.first.Keepalive || s.first.TTL != 10 || s.first.Node == nil {
			t.Errorf("the first line: %+v", s.first)
		}
		s.answer(`{"next_ms":40000}`)
		s.read()
		s.answer("{}")
		begun := time.Now()
		for range 100 {
			s.read()
			s.answer("{}")
		}
		if took := time.Since(begun); took != 100*40*time.Second {
			t.Errorf("100 lines in %s", took)
		}
		if waited := s.waits(); waited != 50*time.Second {
			t.Errorf("it waited for %s for a relay that hangs", waited)
		}
	})
}

func TestAnAgentThatHasSomethingToReportNoticesSoonerThatItsRelayHangs(t *testing.T) {
	withAgent(t, func(s *agentSession) {
		s.answer(`{"next_ms":40000}`)
		s.read()
		s.answer("{}")
		synctest.Wait()
		s.remote.Update(Node{NodeID: "n", ClusterID: "c", Status: "UNHEALTHY"})
		if waited := s.waits(); waited != lineTimeout {
			t.Errorf("it waited for %s", waited)
		}
	})
}

// An older relay does not support rare heartbeats, and does not respond until the node is registered.
func TestAnAgentSendsFrequentLinesToAnOlderRelay(t *testing.T) {
	withAgent(t, func(s *agentSession) {
		for i := range 100 {
			begun := time.Now()
			s.read()
			if took := time.Since(begun); took > 4*time.Second {
				t.Errorf("line %d came after %s", i, took)
			}
			s.answer("{}")
		}
		if waited := s.waits(); waited > 7*time.Second {
			t.Errorf("it waited for %s for a relay that hangs", waited)
		}
	})
}

// A line per probe would be wasted, because the relay would not write it to etcd.
func TestAnAgentSendsNoLinePerProbe(t *testing.T) {
	withAgent(t, func(s *agentSession) {
		s.answer(`{"next_ms":3600000}`)
		s.read()
		s.answer("{}")
		go func() {
			for i := range 120 { // ten minutes
				s.remote.Update(Node{NodeID: "n", ClusterID: "c", StatusReason: fmt.Sprint(i)})
				time.Sleep(5 * time.Second)
			}
			_ = s.conn.Close()
		}()
		lines := 0
		for s.lines.Scan() {
			lines++
			_, _ = fmt.Fprintln(s.conn, "{}")
		}
		if lines < 9 || lines > 11 {
			t.Errorf("%d lines in ten minutes", lines)
		}
	})
}
