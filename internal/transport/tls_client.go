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

// errNobodyExpected is a mistake in the program: nothing says whom a request is for.
var errNobodyExpected = errors.New("nothing says which peer the request is for")

// ByName is the configuration of a client for a server that is proven by its host name. It is for one connection: later ones may need
// later certificates. Without credentials, the roots of the system are trusted.
func (c *Credentials) ByName() *tls.Config {
	if c == nil {
		return &tls.Config{MinVersion: tls.VersionTLS12}
	}
	return c.current.Load().byName()
}

func (m *material) byName() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: m.roots, GetClientCertificate: m.clientCertificate, ClientSessionCache: m.sessions}
}

// clientCertificate is ours whatever the server says that it accepts: it then says why it refuses it.
func (m *material) clientCertificate(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
	if len(m.certificates) == 0 {
		return &tls.Certificate{}, nil
	}
	return &m.certificates[0], nil
}

type expectedKey struct{}

// ExpectNode has requests of this context sent only over connections whose other side is the agent of a node.
func ExpectNode(ctx context.Context, cluster, node string) context.Context {
	return context.WithValue(ctx, expectedKey{}, Peer{Cluster: cluster, Node: node})
}

// ExpectedNode returns the node that ExpectNode has named.
func ExpectedNode(ctx context.Context) (cluster, node string) {
	peer, _ := ctx.Value(expectedKey{}).(Peer)
	return peer.Cluster, peer.Node
}

// ExpectController is ExpectNode for a replica of the control plane, whichever it is.
func ExpectController(ctx context.Context) context.Context {
	return context.WithValue(ctx, expectedKey{}, Peer{Controller: anyController})
}

// ExpectSelf is ExpectNode for this program.
func (c *Credentials) ExpectSelf(ctx context.Context) context.Context {
	if c == nil {
		return ctx
	}
	self := c.Self()
	self.Installation = ""
	return context.WithValue(ctx, expectedKey{}, self)
}

type anyServerKey struct{}

// ExpectAnother keeps the first connection, whichever server is behind the address. Otherwise one to a server that cannot resume the last
// session is dialled again, and a load balancer that takes turns may lead back to the last server.
func ExpectAnother(ctx context.Context) context.Context {
	return context.WithValue(ctx, anyServerKey{}, true)
}

// RefuseReplaced keeps clients with these credentials from calling an agent whose certificate is from before its node was replaced, also over
// a connection that is open already. The function returns that time, or zero for a node that was never replaced. C may be nil.
func (c *Credentials) RefuseReplaced(replaced func(cluster, node string) time.Time) {
	if c != nil {
		c.replaced.Store(&replaced)
	}
}

const anyController = "*"

// peerTransport sends requests to peers, each over a connection that was proven for whom the request is for. With Optional in its
// credentials a server without TLS is one of an URL that begins with http://; else every server needs TLS, whatever its URL.
type peerTransport struct {
	credentials *Credentials
	http        keeping
	dial        func(ctx context.Context, network, address string) (net.Conn, error)
	timeout     time.Duration // of a handshake; 0: none
}

// target is where a request goes. Connections are kept by all of it.
type target struct {
	address  string
	expected Peer
	material *material
	plain    bool      // if there is no TLS
	replaced time.Time // when the expected node was, if ever
}

func (t *target) String() string {
	return t.expected.Controller + "/" + t.expected.Cluster + "/" + t.expected.Node + "@" + t.address
}

type targetKey struct{}

// RoundTrip has the connection kept under a name that stands for the target, and not under its address alone.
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
	url.Scheme = "http" // to the library: dialPeer adds TLS
	url.Host = fmt.Sprintf("%d/%t/%d/%s", to.material.generation, to.plain, to.replaced.UnixMilli(), to)
	sent.URL = &url
	response, err := t.http.RoundTrip(sent)
	if response != nil {
		response.Request = r
	}
	return response, err
}

// CloseIdleConnections is for http.Client.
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

// secure makes a connection one with TLS, or closes it. If it only resumes a session, both sides exchange keys by the cheapest method that
// nearly all servers allow: the session's secret, which is part of the new one, comes from an exchange that quantum computers cannot break.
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

// provenConn is a connection to a peer, which is closed when the certificate expires by which the peer was proven: a request on it then
// fails, and the next one needs another proof.
type provenConn struct {
	net.Conn
	expiry *time.Timer
}

func closeAt(conn net.Conn, end time.Time) *provenConn {
	return &provenConn{conn, time.AfterFunc(time.Until(end), func() { _ = conn.Close() })}
}

// NetConn is the connection under it, as of a tls.Conn.
func (c *provenConn) NetConn() net.Conn { return c.Conn }

// Close implements net.Conn.
func (c *provenConn) Close() error {
	c.expiry.Stop()
	return c.Conn.Close()
}

// isPlain reports whether a handshake failed as it does with a server that does not know TLS.
func isPlain(err error) bool {
	return errors.As(err, new(tls.RecordHeaderError)) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, context.DeadlineExceeded)
}

// config is that of one connection. Its other side is proven by who it is, not by a host name, and again when a session is resumed.
func (t *target) config() *tls.Config {
	m, peer := t.material, t.expected
	peer.Installation = m.self.Installation
	return &tls.Config{
		MinVersion: tls.VersionTLS13, GetClientCertificate: m.clientCertificate, ClientSessionCache: sessionsOf{m.sessions, t.String()},
		ServerName:         peer.DNSName(), // so that one server can have the certificates of many nodes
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
				return fmt.Errorf("%s answers, and not a replica of the control plane", found)
			}
			return fmt.Errorf("%s answers, and not %s", found, peer)
		},
	}
}

// sessionsOf are those with one target.
type sessionsOf struct {
	cache tls.ClientSessionCache
	key   string
}

func (s sessionsOf) Get(string) (*tls.ClientSessionState, bool)    { return s.cache.Get(s.key) }
func (s sessionsOf) Put(_ string, session *tls.ClientSessionState) { s.cache.Put(s.key, session) }
