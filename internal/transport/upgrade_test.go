package transport_test

import (
	"bufio"
	"context"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/tests/transporttest"
)

func TestAnUpgradedConnectionOutlivesItsRequestAndEndsWithTheServer(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	returned, ended := make(chan struct{}), false
	server := transport.NewServer(transport.ServerConfig{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer close(returned)
		if err := transport.Upgrade(w, r, "echo", func(ctx context.Context, conn net.Conn, received io.Reader) {
			<-returned
			_, _ = io.CopyN(conn, received, 10)
			<-ctx.Done()
			_ = conn.Close()
			ended = true
		}); err != nil {
			t.Error(err)
		}
	})})
	ctx, stop := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- server.Serve(ctx, listener) }()
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\nearly"); err != nil {
		t.Fatal(err)
	}
	buffered := bufio.NewReader(conn)
	response, err := http.ReadResponse(buffered, nil)
	if err != nil || response.StatusCode != http.StatusSwitchingProtocols || response.Header.Get("Upgrade") != "echo" {
		t.Fatalf("want 101 for the protocol echo; got %+v, %v", response, err)
	}
	if _, err := io.WriteString(conn, " late"); err != nil {
		t.Fatal(err)
	}
	echo := make([]byte, 10)
	if _, err := io.ReadFull(buffered, echo); err != nil || string(echo) != "early late" {
		t.Errorf("want the echo of both writes; got %q, %v", echo, err)
	}
	stop()
	if err := <-served; err != nil || !ended {
		t.Errorf("Serve returned %v; the connection had ended: %t", err, ended)
	}
}

func TestOnlyAServerUpgradesConnections(t *testing.T) {
	err := transport.Upgrade(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil), "echo", nil)
	if !errors.Is(err, transport.ErrNoUpgrade) {
		t.Error(err)
	}
}

// slowUpgrade stops the server after a connection is hijacked, but before the connection is served.
type slowUpgrade struct {
	http.ResponseWriter
	between func()
}

func (s slowUpgrade) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffered, err := http.NewResponseController(s.ResponseWriter).Hijack()
	s.between()
	return conn, buffered, err
}

func TestAServerThatStopsWaitsForAnUpgradeThatHasBegun(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	served, ended := make(chan struct{}), make(chan struct{})
	server := transport.NewServer(transport.ServerConfig{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		slow := slowUpgrade{w, func() {
			stop()
			select {
			case <-served:
				t.Error("Serve has returned before the connection was served")
			case <-time.After(100 * time.Millisecond):
			}
		}}
		if err := transport.Upgrade(slow, r, "echo", func(_ context.Context, conn net.Conn, _ io.Reader) {
			_ = conn.Close()
			close(ended)
		}); err != nil {
			t.Error(err)
		}
	})})
	go func() {
		defer close(served)
		if err := server.Serve(ctx, listener); err != nil {
			t.Error(err)
		}
	}()
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	<-ended
	<-served
}

func TestAnUpgradedConnectionEndsWithAPanicAndWithTheCertificateOfItsClient(t *testing.T) {
	prod := transporttest.NewAuthority(t, "prod")
	address := listen(t, transport.ServerConfig{TLS: prod.Credentials(t, prod.Controller("core-1")), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := transport.Upgrade(w, r, "silence", func(_ context.Context, _ net.Conn, received io.Reader) {
			if r.URL.Path == "/panic" {
				panic("asked for")
			}
			_, _ = io.Copy(io.Discard, received)
		}); err != nil {
			t.Error(err)
		}
	})})
	begin := time.Now()
	files := prod.Files(t, t.TempDir(), prod.Node("orders", "redis-1"), func(c *x509.Certificate) {
		c.NotBefore, c.NotAfter = begin.Add(-time.Hour), begin.Add(2*time.Second)
	})
	client := clientOf(t, transport.ClientConfig{TLS: credentials(t, trusting(files)), NewConnections: true})
	for _, path := range []string{"/panic", "/"} {
		request, err := http.NewRequestWithContext(transport.ExpectController(t.Context()), http.MethodGet, "https://"+address+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Connection", "Upgrade")
		request.Header.Set("Upgrade", "silence")
		response, err := client.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		if response.StatusCode != http.StatusSwitchingProtocols {
			t.Fatal(response.Status)
		}
		_, _ = io.Copy(io.Discard, response.Body) // blocks until the server closes the connection
		_ = response.Body.Close()
	}
	if took := time.Since(begin); took > 10*time.Second {
		t.Errorf("the connections ended after %s", took)
	}
}
