package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"time"
)

// Server is the configuration of a server. A client that shows a certificate has to have one that the roots vouch for.
func (c *Credentials) Server(minVersion uint16) *tls.Config {
	// The session tickets of all connections are made with the keys of this configuration, which changes them each day.
	return &tls.Config{MinVersion: minVersion, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		now := c.current.Load()
		return &tls.Config{
			MinVersion: minVersion, Certificates: now.certificates, ClientCAs: now.roots, ClientAuth: tls.VerifyClientCertIfGiven,
			NextProtos: []string{"http/1.1"},
		}, nil
	}}
}

// listen accepts connections with TLS on listener, and with Optional also those without.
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
	decided bool // by the first read, before which nothing is written
	secured *tls.Conn
}

// recordHandshake is the first byte of a connection with TLS (RFC 8446, 5.1). No method of HTTP begins with it.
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

// NetConn is the connection that was accepted, as of a tls.Conn.
func (c *eitherConn) NetConn() net.Conn { return c.Conn }

// ConnectionState is that of a tls.Conn.
func (c *eitherConn) ConnectionState() tls.ConnectionState {
	if c.secured != nil {
		return c.secured.ConnectionState()
	}
	return tls.ConnectionState{}
}

// replayedConn is read from its first byte, which has been read before.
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

// clientConn is what is known of the other side of a server's connection.
type clientConn struct {
	net.Conn
	against *material // by which it was judged
	peer    Peer
	err     error     // why the certificate proves no peer
	until   time.Time // the certificate is valid; zero: there is none
}

type clientConnKey struct{}

func withClientConn(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, clientConnKey{}, &clientConn{Conn: conn})
}

// withPeer adds the peer of a request's connection, if it is still one by what the files have now. If it no longer is, the
// connection is closed after the answer: the client has to prove itself again.
func (c *Credentials) withPeer(ctx context.Context, w http.ResponseWriter) context.Context {
	conn, ok := ctx.Value(clientConnKey{}).(*clientConn)
	if !ok {
		return ctx
	}
	if now := c.current.Load(); conn.against != now {
		conn.judge(now)
		if conn.err != nil {
			c.log.Warn("the certificate of a client proves no peer", "address", conn.RemoteAddr().String(), "error", conn.err)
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

func (c *clientConn) judge(now *material) {
	c.against = now
	if chain := c.certificates(); len(chain) > 0 {
		c.until = chain[0].NotAfter
		c.peer, c.err = now.prove(chain, x509.ExtKeyUsageClientAuth)
	}
}

// certificates are those that the client showed.
func (c *clientConn) certificates() []*x509.Certificate {
	secured, ok := c.Conn.(interface{ ConnectionState() tls.ConnectionState })
	if !ok {
		return nil
	}
	return secured.ConnectionState().PeerCertificates
}
