package node_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/cmd/internal/node"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/tests/transporttest"
)

// leadsToTCP reports whether TCP keepalive can be set on a connection.
func leadsToTCP(conn any) bool {
	if _, isTCP := conn.(*net.TCPConn); isTCP {
		return true
	}
	wrapped, ok := conn.(interface{ NetConn() net.Conn })
	return ok && leadsToTCP(wrapped.NetConn())
}

// Without TCP keepalive, agents and replicas would have to exchange a heartbeat line every few seconds.
func TestKeepaliveCanBeSetOnBothSidesOfARegistration(t *testing.T) {
	prod := transporttest.NewAuthority(t, "prod")
	optional := prod.Files(t, t.TempDir(), prod.Controller("core-1"))
	optional.Optional, optional.Self = true, func(transport.Peer) error { return nil }
	either, err := transport.NewCredentials(optional, nil)
	if err != nil {
		t.Fatal(err)
	}
	agent := prod.Credentials(t, prod.Node("orders", "redis-1"))
	for _, c := range []struct {
		name, scheme    string
		replica, client *transport.Credentials
	}{
		{"without TLS", "http://", nil, nil},
		{"with TLS", "https://", prod.Credentials(t, prod.Controller("core-1")), agent},
		{"with TLS where the replica does not need it", "https://", either, agent},
		{"without TLS where the replica does not need it", "http://", either, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			accepted := make(chan net.Conn, 1)
			server := transport.NewServer(transport.ServerConfig{TLS: c.replica, DrainTimeout: time.Millisecond,
				Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if err := transport.Upgrade(w, r, membership.RelayProtocol, func(_ context.Context, conn net.Conn, _ io.Reader) {
						_, _ = io.WriteString(conn, "hello")
						accepted <- conn
					}); err != nil {
						t.Error(err)
					}
				})})
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			ctx, stop := context.WithCancel(t.Context())
			served := make(chan error, 1)
			go func() { served <- server.Serve(ctx, listener) }()
			defer func() {
				stop()
				if err := <-served; err != nil {
					t.Error(err)
				}
			}()
			conn, err := node.ConnectRelays([]string{c.scheme + listener.Addr().String()}, c.client)(ctx)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = conn.Close() }()
			replica := <-accepted
			defer func() { _ = replica.Close() }()
			greeting := make([]byte, 5)
			if _, err := io.ReadFull(conn, greeting); err != nil || string(greeting) != "hello" {
				t.Errorf("want the greeting; got %q, %v", greeting, err)
			}
			if !leadsToTCP(conn) {
				t.Errorf("the agent's connection, a %T, leads to no TCP connection", conn)
			}
			if !leadsToTCP(replica) {
				t.Errorf("the replica's connection, a %T, leads to no TCP connection", replica)
			}
		})
	}
}
