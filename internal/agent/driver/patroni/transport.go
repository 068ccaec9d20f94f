package patroni

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// maxAnswer bounds a response of Patroni, in bytes.
const maxAnswer = 1 << 20

// dialTimeout is needed because net/http does not cancel a dial when its request ends.
const dialTimeout = 30 * time.Second

// transport keeps new connections cheap. Patroni closes the connection after each response, so a status check of three members
// opens five. It ignores HTTP_PROXY and HTTPS_PROXY.
type transport struct {
	http.Transport // sends only commands
	config         driver.Config
	members        driver.Pool[*handshakes]
}

// handshakes holds the state from earlier TLS handshakes with a member.
type handshakes struct {
	session tls.ClientSessionCache
	classic atomic.Bool // true if the member has declined a post-quantum key, which is expensive to generate
}

var classicCurves = []tls.CurveID{tls.X25519, tls.CurveP256, tls.CurveP384, tls.CurveP521}

func newTransport(c driver.Config) *transport {
	t := &transport{config: c}
	t.members.Open = func(string) *handshakes { return &handshakes{session: tls.NewLRUClientSessionCache(1)} }
	t.members.Close = func(*handshakes) {}
	t.DialContext = func(ctx context.Context, _, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		return c.Connect(ctx, address)
	}
	t.DialTLSContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := t.DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		secure := tls.Client(conn, t.tlsFor(address))
		if err := secure.HandshakeContext(ctx); err != nil {
			_ = conn.Close()
			return nil, err
		}
		return secure, nil
	}
	return t
}

func (t *transport) tlsFor(address string) *tls.Config {
	host, _, _ := net.SplitHostPort(address)
	return cmp.Or(t.config.TLSFor(address), &tls.Config{MinVersion: tls.VersionTLS12, ServerName: host})
}

// RoundTrip sends a GET in the caller's goroutine. An http.Transport would start three goroutines for each connection.
func (t *transport) RoundTrip(request *http.Request) (*http.Response, error) {
	usualPort := map[string]string{"http": "80", "https": "443"}[request.URL.Scheme]
	if request.Method != http.MethodGet || usualPort == "" || request.URL.Host == "" {
		return t.Transport.RoundTrip(request)
	}
	ctx, address := request.Context(), net.JoinHostPort(request.URL.Hostname(), cmp.Or(request.URL.Port(), usualPort))
	var answer *http.Response
	err := driver.Bounded(ctx, address, request.URL.Path, func() (err error) {
		answer, err = t.get(ctx, address, request)
		return err
	})
	return answer, err
}

func (t *transport) get(ctx context.Context, address string, request *http.Request) (*http.Response, error) {
	conn, err := t.config.Connect(ctx, address)
	if err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = driver.Track(address, conn).Close() })()
	answer, err := t.exchange(conn, address, request)
	if err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	return answer, nil
}

// exchange sends a request on a new connection, and reads the whole response.
func (t *transport) exchange(conn net.Conn, address string, request *http.Request) (*http.Response, error) {
	if request.URL.Scheme == "https" {
		config, earlier := t.tlsFor(address), t.members.Get(address)
		config.ClientSessionCache = earlier.session
		if earlier.classic.Load() {
			config.CurvePreferences = classicCurves
		}
		secure := tls.Client(conn, config)
		defer secure.Close()
		err := secure.Handshake()
		state := secure.ConnectionState()
		earlier.classic.Store(err == nil && state.DidResume && slices.Contains(classicCurves, state.CurveID)) // a restarted member is offered all curves again
		if err != nil {
			return nil, err
		}
		conn = secure
	}
	// If the member rejects the client's certificate, the write may fail, but only the read shows why.
	writeErr := request.Write(conn)
	answer, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxAnswer)), request)
	if err = cmp.Or(err, writeErr); err != nil {
		return nil, err
	}
	body, err := io.ReadAll(answer.Body)
	answer.Body = io.NopCloser(bytes.NewReader(body))
	return answer, err
}
