package transport_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/tests/transporttest"
)

// TestHandshakesThatGoNoFurtherKeepNobodyOut stalls more handshakes than the server computes concurrently.
func TestHandshakesThatGoNoFurtherKeepNobodyOut(t *testing.T) {
	prod := transporttest.NewAuthority(t, "prod")
	address := listen(t, transport.ServerConfig{TLS: prod.Credentials(t, prod.Node("orders", "redis-1")), Handler: hello})
	for range 4 * runtime.GOMAXPROCS(0) {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if err := halfHandshake(conn); err != nil {
			t.Fatal(err)
		}
	}
	client := clientOf(t, transport.ClientConfig{TLS: prod.Credentials(t, prod.Controller("core-1"))})
	for range 3 {
		if got := ask(transport.ExpectNode(t.Context(), "orders", "redis-1"), client, "https://"+address); got != "hello" {
			t.Fatal(got)
		}
	}
}

// halfHandshake begins a handshake, waits for the server's part, and sends nothing more.
func halfHandshake(conn net.Conn) error {
	half := &silentConn{Conn: conn, answered: make(chan struct{})}
	go func() { _ = tls.Client(half, &tls.Config{InsecureSkipVerify: true}).Handshake() }()
	select {
	case <-half.answered:
		return nil
	case <-time.After(time.Minute):
		return fmt.Errorf("%s does not answer", conn.RemoteAddr())
	}
}

// silentConn sends the first write, and drops all later writes.
type silentConn struct {
	net.Conn
	sent     bool
	once     sync.Once
	answered chan struct{}
}

func (c *silentConn) Write(p []byte) (int, error) {
	if c.sent {
		return len(p), nil
	}
	c.sent = true
	return c.Conn.Write(p)
}

func (c *silentConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.once.Do(func() { close(c.answered) })
	}
	return n, err
}

// output collects log output.
type output struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

func TestHandshakesThatFailAreOneLineAMinute(t *testing.T) {
	prod := transporttest.NewAuthority(t, "prod")
	credentials := prod.Credentials(t, prod.Node("orders", "redis-1"))
	synctest.Test(t, func(t *testing.T) {
		var out output
		log := hclog.New(&hclog.LoggerOptions{Output: &out, DisableTime: true})
		listener := newPipes()
		defer listener.end()
		ctx, stop := context.WithCancel(t.Context())
		served := make(chan error, 1)
		go func() {
			served <- transport.NewServer(transport.ServerConfig{Handler: hello, TLS: credentials, Log: log}).Serve(ctx, listener)
		}()
		fail := func(times int) {
			for range times {
				_ = listener.dial().Close()
			}
			synctest.Wait()
		}
		lines := func(want ...string) {
			t.Helper()
			synctest.Wait()
			got := strings.Split(strings.TrimSpace(out.String()), "\n")
			if len(got) != len(want) {
				t.Fatalf("%d lines instead of %d:\n%s", len(got), len(want), out.String())
			}
			for i := range want {
				if !strings.Contains(got[i], want[i]) {
					t.Errorf("line %d is %q, and not %q", i, got[i], want[i])
				}
			}
		}
		fail(100)
		lines("a TLS handshake has failed")
		time.Sleep(time.Minute)
		lines("a TLS handshake has failed", "count=99")
		fail(50)
		time.Sleep(time.Minute)
		lines("a TLS handshake has failed", "count=99", "count=50")
		time.Sleep(time.Hour)
		fail(3)
		lines("a TLS handshake has failed", "count=99", "count=50", "a TLS handshake has failed")
		stop()
		if err := <-served; err != nil {
			t.Error(err)
		}
		lines("a TLS handshake has failed", "count=99", "count=50", "a TLS handshake has failed", "count=2")
	})
}
