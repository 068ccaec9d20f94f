package transport

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/internal/ca"
)

// errNobodyExpected indicates a bug: the request's context does not name the expected peer.
var errNobodyExpected = errors.New("the request does not name its target replicore process or agent")

// ByName returns a client configuration that verifies the server by host name. Call it for each connection, because the
// certificates may be reloaded. If c is nil, the system's roots are trusted.
func (c *Credentials) ByName() *tls.Config {
	if c == nil {
		return &tls.Config{MinVersion: tls.VersionTLS12}
	}
	return c.current.Load().byName()
}

func (m *material) byName() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: m.roots, GetClientCertificate: m.clientCertificate, ClientSessionCache: m.sessions}
}

// clientCertificate returns the program's certificate, even if the server does not list its issuer. The server can then say why it
// rejects the certificate.
func (m *material) clientCertificate(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
	if len(m.certificates) == 0 {
		return &tls.Certificate{}, nil
	}
	return &m.certificates[0], nil
}

type expectedKey struct{}

// ExpectNode returns a context whose requests are sent only to a server that authenticates as the given node's agent.
func ExpectNode(ctx context.Context, cluster, node string) context.Context {
	return context.WithValue(ctx, expectedKey{}, Peer{Cluster: cluster, Node: node})
}

// ExpectedNode returns the node that ExpectNode has named.
func ExpectedNode(ctx context.Context) (cluster, node string) {
	peer, _ := ctx.Value(expectedKey{}).(Peer)
	return peer.Cluster, peer.Node
}

// ExpectController returns a context whose requests are sent only to a server that authenticates as a replica.
func ExpectController(ctx context.Context) context.Context {
	return context.WithValue(ctx, expectedKey{}, Peer{Controller: anyController})
}

// ExpectSelf returns a context whose requests are sent only to a server with this program's own identity.
func (c *Credentials) ExpectSelf(ctx context.Context) context.Context {
	if c == nil {
		return ctx
	}
	self := c.Self()
	self.Installation = ""
	return context.WithValue(ctx, expectedKey{}, self)
}

type anyServerKey struct{}

// ExpectAnother returns a context for reaching a different server behind the same address. Normally the client dials again if a
// server cannot resume the last TLS session. A round-robin load balancer could then lead back to the previous server. With this
// context, the client keeps the first connection.
func ExpectAnother(ctx context.Context) context.Context {
	return context.WithValue(ctx, anyServerKey{}, true)
}

// RefuseReplaced stops clients from calling an agent whose certificate predates the replacement of its node, even over an existing
// connection. The callback returns the time of a node's replacement, or zero if there was none. The receiver may be nil.
func (c *Credentials) RefuseReplaced(replaced func(cluster, node string) time.Time) {
	if c != nil {
		c.replaced.Store(&replaced)
	}
}

const anyController = "*"

// peerTransport sends each request over a connection whose server has authenticated as the expected peer. It requires TLS
// regardless of the URL's scheme. Only if TLS is optional may an http:// URL fall back to a plain connection.
type peerTransport struct {
	credentials *Credentials
	http        keeping
	dial        func(ctx context.Context, network, address string) (net.Conn, error)
	timeout     time.Duration // the handshake timeout; 0 means no limit
}

// target is the destination of a request. All its fields are part of the connection pool's key.
type target struct {
	address  string
	expected Peer
	material *material
	plain    bool      // if true, fall back to a plain connection if the server has no TLS
	replaced time.Time // when the expected node was replaced; zero if it never was
}

func (t *target) String() string {
	return t.expected.Controller + "/" + t.expected.Cluster + "/" + t.expected.Node + "@" + t.address
}

type targetKey struct{}

// RoundTrip encodes the whole target in the URL's host, so that net/http pools connections by target rather than by address.
func (t *peerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	expected, ok := r.Context().Value(expectedKey{}).(Peer)
	if !ok {
		return nil, errNobodyExpected
	}
	to := &target{address: addressOf(r), expected: expected, material: t.credentials.current.Load()}
	to.plain = t.credentials.files.Optional && r.URL.Scheme == "http"
	if replaced := t.credentials.replaced.Load(); replaced != nil {
		to.replaced = (*replaced)(expected.Cluster, expected.Node)
	}
	sent := r.WithContext(context.WithValue(r.Context(), targetKey{}, to))
	sent.Host = cmp.Or(r.Host, r.URL.Host)
	url := *r.URL
	url.Scheme = "http" // net/http sees a plain connection, because dialPeer adds TLS
	url.Host = fmt.Sprintf("%d/%t/%d/%s", to.material.generation, to.plain, to.replaced.UnixMilli(), to)
	sent.URL = &url
	response, err := t.http.RoundTrip(sent)
	if response != nil {
		response.Request = r
	}
	return response, err
}

// CloseIdleConnections is called by http.Client.
func (t *peerTransport) CloseIdleConnections() { t.http.CloseIdleConnections() }

// addressOf is the host and port of a request's URL.
func addressOf(r *http.Request) string {
	port := r.URL.Port()
	if port == "" {
		port = map[string]string{"http": "80", "https": "443"}[r.URL.Scheme]
	}
	return net.JoinHostPort(r.URL.Hostname(), port)
}

// dialPeer connects to the target in ctx.
func (t *peerTransport) dialPeer(ctx context.Context, network, _ string) (net.Conn, error) {
	to, ok := ctx.Value(targetKey{}).(*target)
	if !ok {
		return nil, errNobodyExpected
	}
	conn, err := t.dial(ctx, network, to.address)
	if err != nil {
		return nil, err
	}
	secured, err := t.secure(ctx, conn, to, to.material.sessions.has(to.String()) && ctx.Value(anyServerKey{}) == nil)
	if errors.Is(err, errNotResumed) {
		if conn, err = t.dial(ctx, network, to.address); err != nil {
			return nil, err
		}
		secured, err = t.secure(ctx, conn, to, false)
	}
	if err == nil {
		return closeAt(secured, secured.ConnectionState().PeerCertificates[0].NotAfter), nil
	}
	if to.plain && ctx.Err() == nil && isPlain(err) {
		return t.dial(ctx, network, to.address)
	}
	return nil, err
}

// errNotResumed means that a server did not resume the last session, or refused the cheapest key exchange.
var errNotResumed = errors.New("the server does not resume the session")

// secure performs the TLS handshake on conn, and closes conn if that fails. To resume a session, it uses P-256, the cheapest key
// exchange that nearly all servers allow. This is still quantum-safe, because the new keys also depend on the secret from the
// session's post-quantum key exchange.
func (t *peerTransport) secure(ctx context.Context, conn net.Conn, to *target, resume bool) (*tls.Conn, error) {
	config := to.config()
	if resume {
		config.CurvePreferences = []tls.CurveID{tls.CurveP256}
	}
	secured := tls.Client(conn, config)
	if t.timeout > 0 {
		limited, cancel := context.WithTimeout(ctx, t.timeout)
		defer cancel()
		ctx = limited
	}
	err := secured.HandshakeContext(ctx)
	if resume && (refusal(err) != nil || err == nil && !secured.ConnectionState().DidResume) {
		err = errNotResumed
	}
	if err != nil {
		_ = secured.Close()
		return nil, err
	}
	return secured, nil
}

// provenConn is a connection that closes when the peer's certificate expires. A request in flight then fails, and the next request
// authenticates the peer again.
type provenConn struct {
	net.Conn
	expiry *time.Timer
}

func closeAt(conn net.Conn, end time.Time) *provenConn {
	return &provenConn{conn, time.AfterFunc(time.Until(end), func() { _ = conn.Close() })}
}

// NetConn returns the underlying connection.
func (c *provenConn) NetConn() net.Conn { return c.Conn }

// Close implements net.Conn.
func (c *provenConn) Close() error {
	c.expiry.Stop()
	return c.Conn.Close()
}

// isPlain reports whether a handshake error suggests that the server does not speak TLS.
func isPlain(err error) bool {
	return errors.As(err, new(tls.RecordHeaderError)) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, context.DeadlineExceeded)
}

// config returns the TLS configuration for one connection. It verifies the server by its peer identity instead of its host name,
// even on resumed sessions.
func (t *target) config() *tls.Config {
	m, peer := t.material, t.expected
	peer.Installation = m.self.Installation
	return &tls.Config{
		MinVersion: tls.VersionTLS13, GetClientCertificate: m.clientCertificate, ClientSessionCache: sessionsOf{m.sessions, t.String()},
		ServerName:         peer.DNSName(), // lets a server that holds the certificates of many nodes choose the right one
		InsecureSkipVerify: true,
		VerifyConnection: func(state tls.ConnectionState) error {
			found, err := m.prove(state.PeerCertificates, x509.ExtKeyUsageServerAuth)
			if err != nil {
				return err
			}
			if found == peer || peer.Controller == anyController && found.IsController() {
				return ca.CheckNotReplaced(state.PeerCertificates[0], t.replaced)
			}
			if peer.Controller == anyController {
				return fmt.Errorf("%s answered instead of a replicore process", found)
			}
			return fmt.Errorf("%s answers, and not %s", found, peer)
		},
	}
}

// sessionsOf is a view of the session cache for one target.
type sessionsOf struct {
	cache tls.ClientSessionCache
	key   string
}

func (s sessionsOf) Get(string) (*tls.ClientSessionState, bool)    { return s.cache.Get(s.key) }
func (s sessionsOf) Put(_ string, session *tls.ClientSessionState) { s.cache.Put(s.key, session) }
