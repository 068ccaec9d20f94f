package transport_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/tests/transporttest"
)

func TestUpgradedConnectionsLeaveRoomForCallersAndAreDistrustedWithTheirRoot(t *testing.T) {
	authority := transporttest.NewAuthority(t, "test")
	files := authority.Files(t, t.TempDir(), authority.Controller("core"))
	files.Self = func(transport.Peer) error { return nil }
	own, err := transport.NewCredentials(files, nil)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	accepted := make(chan *transport.Upgraded)
	server := transport.NewServer(transport.ServerConfig{MaxConnections: 1, TLS: own, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = transport.Upgrade(w, r, "reversed", func(ctx context.Context, conn net.Conn, received io.Reader) {
			accepted <- transport.NewUpgraded(conn, received)
			<-ctx.Done()
			_ = conn.Close()
		})
	})})
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	served := make(chan error)
	go func() { served <- server.Serve(ctx, listener) }()
	defer func() {
		stop()
		<-served
	}()

	client := transport.NewClient(transport.ClientConfig{NewConnections: true, TLS: authority.Credentials(t, authority.Node("c", "n"))})
	var trust transport.Trust
	for range 3 { // more than MaxConnections
		dialled, err := transport.DialUpgrade(transport.ExpectController(ctx), client, "https://"+listener.Addr().String(), "reversed", nil)
		if err != nil {
			t.Fatal(err)
		}
		transport.ServeReversed(dialled, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) }), 1)
		conn := <-accepted
		trust = own.TrustClient(conn)
		caller, err := transport.CallReversed(ctx, conn)
		if err != nil {
			t.Fatal(err)
		}
		request, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://agent/", nil)
		if answer, err := caller.RoundTrip(request); err != nil || answer.StatusCode != http.StatusTeapot {
			t.Fatalf("the side that has dialled answers %+v, %v", answer, err)
		}
	}
	if err := trust.Check(); err != nil {
		t.Error(err)
	}
	other := transporttest.NewAuthority(t, "test")
	other.Files(t, filepath.Dir(files.CAFile), other.Controller("core"))
	own.Reload()
	if trust.Check() == nil {
		t.Error("a client whose root was removed is still trusted")
	}
}
