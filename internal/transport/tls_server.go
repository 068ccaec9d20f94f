package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"time"
)

// Server returns a server's TLS configuration. Client certificates are optional, but are verified against the roots if presented.
func (c *Credentials) Server(minVersion uint16) *tls.Config {
	// The outer configuration holds the session ticket keys for all connections, and rotates them daily.
	return &tls.Config{MinVersion: minVersion, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		now := c.current.Load()
		return &tls.Config{
			MinVersion: minVersion, Certificates: now.certificates, ClientCAs: now.roots, ClientAuth: tls.VerifyClientCertIfGiven,
			NextProtos: []string{"http/1.1"},
		}, nil
	}}
}

// listen wraps listener with TLS. If TLS is optional, the result also accepts plain connections.
func (c *Credentials) listen(listener net.Listener, minVersion uint16) net.Listener {
	if c.files.Optional {
		return &eitherListener{Listener: listener, config: c.Server(minVersion)}
	}
	return tls.NewListener(listener, c.Server(minVersion))
}

type eitherListener struct {
	net.Listener
	config *tls.Config
}

func (l *eitherListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &eitherConn{Conn: conn, config: l.config}, nil
}

// eitherConn is a connection with or without TLS. Its first byte decides.
type eitherConn struct {
	net.Conn
	config  *tls.Config
	decided bool // true after the first read; nothing is written before that read
	secured *tls.Conn
}

// recordHandshake is the first byte of a TLS connection (RFC 8446, 5.1). No HTTP method begins with this byte.
const recordHandshake = 0x16

func (c *eitherConn) Read(p []byte) (int, error) {
	if !c.decided && len(p) > 0 {
		n, err := c.Conn.Read(p[:1])
		if n == 0 {
			return n, err
		}
		c.decided = true
		if p[0] != recordHandshake {
			return n, err
		}
		c.secured = tls.Server(&replayedConn{Conn: c.Conn, first: []byte{recordHandshake}}, c.config)
		if err := c.secured.Handshake(); err != nil {
			return 0, err
		}
	}
	if c.secured != nil {
		return c.secured.Read(p)
	}
	return c.Conn.Read(p)
}

func (c *eitherConn) Write(p []byte) (int, error) {
	if c.secured != nil {
		return c.secured.Write(p)
	}
	return c.Conn.Write(p)
}

// NetConn returns the underlying connection.
func (c *eitherConn) NetConn() net.Conn { return c.Conn }

// ConnectionState returns the TLS state, or the zero value for a plain connection.
func (c *eitherConn) ConnectionState() tls.ConnectionState {
	if c.secured != nil {
		return c.secured.ConnectionState()
	}
	return tls.ConnectionState{}
}

// replayedConn returns the bytes that were already read from a connection, before it reads more.
type replayedConn struct {
	net.Conn
	first []byte
}

func (c *replayedConn) Read(p []byte) (int, error) {
	if len(c.first) > 0 {
		n := copy(p, c.first)
		c.first = c.first[n:]
		return n, nil
	}
	return c.Conn.Read(p)
}

// clientConn is an accepted connection, with the cached result of authenticating its client.
type clientConn struct {
	net.Conn
	against *material // the TLS material that the client was verified against
	peer    Peer
	err     error     // why the verification failed
	until   time.Time // when the client's certificate expires; zero if it has none
}

type clientConnKey struct{}

func withClientConn(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, clientConnKey{}, &clientConn{Conn: conn})
}

// withPeer adds the authenticated peer to a request's context, if its certificate is still valid under the current TLS files. If it
// is not, the connection is closed after the response, so that the client must authenticate again.
func (c *Credentials) withPeer(ctx context.Context, w http.ResponseWriter) context.Context {
	conn, ok := ctx.Value(clientConnKey{}).(*clientConn)
	if !ok {
		return ctx
	}
	if now := c.current.Load(); conn.against != now {
		conn.authenticate(now)
		if conn.err != nil {
			c.log.Warn("a client's certificate does not identify a trusted replicore process or node", "address", conn.RemoteAddr().String(), "error", conn.err)
		}
	}
	switch {
	case conn.until.IsZero():
		return ctx
	case conn.err == nil && time.Now().Before(conn.until):
		return WithPeer(ctx, conn.peer)
	}
	w.Header().Set("Connection", "close")
	return ctx
}

func (c *clientConn) authenticate(now *material) {
	c.against = now
	if chain := c.certificates(); len(chain) > 0 {
		c.until = chain[0].NotAfter
		c.peer, c.err = now.prove(chain, x509.ExtKeyUsageClientAuth)
	}
}

// certificates returns the chain that the client presented.
func (c *clientConn) certificates() []*x509.Certificate {
	secured, ok := c.Conn.(interface{ ConnectionState() tls.ConnectionState })
	if !ok {
		return nil
	}
	return secured.ConnectionState().PeerCertificates
}
