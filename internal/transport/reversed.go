package transport

import (
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"sync"
	"time"
)

// A reversed connection speaks HTTP/2, and the side that dialled is the server.

const (
	// The server of a reversed connection sends a ping after pingEvery of silence, and waits pingTimeout for the reply. Pings
	// detect a hung program, and keep proxies from closing an idle connection. The client pings only if the server has not done so.
	// The client has thousands of connections, and replying costs half as much as pinging.
	pingEvery   = 40 * time.Second
	pingTimeout = 10 * time.Second
	clientPing  = pingEvery + time.Second
	// smallestFrame and smallTable keep the buffers small, because a replica holds a connection for every agent.
	smallestFrame = 16 << 10
	smallTable    = 128
)

func reversedProtocols() *http.Protocols {
	var protocols http.Protocols
	// If the connection uses TLS, TLS was set up before the upgrade, so HTTP/2 must not add it again.
	protocols.SetUnencryptedHTTP2(true)
	return &protocols
}

func reversedConfig(ping time.Duration) *http.HTTP2Config {
	return &http.HTTP2Config{MaxReadFrameSize: smallestFrame, MaxDecoderHeaderTableSize: smallTable, MaxEncoderHeaderTableSize: smallTable,
		SendPingTimeout: ping, PingTimeout: pingTimeout}
}

// ServeReversed serves requests on conn in the background, until conn is closed. It limits request bodies to maxBody bytes.
func ServeReversed(conn net.Conn, handler http.Handler, maxBody int64) {
	server := &http.Server{Handler: http.MaxBytesHandler(handler, maxBody), Protocols: reversedProtocols(), HTTP2: reversedConfig(pingEvery),
		MaxHeaderBytes: maxHeader, ErrorLog: quiet}
	_ = server.Serve(&onlyConn{conn: conn}) // returns when the second Accept fails
}

// quiet discards net/http's log messages about broken connections. The connection's owner reports the failure.
var quiet = log.New(io.Discard, "", 0)

// onlyConn is a listener that accepts one connection.
type onlyConn struct {
	conn  net.Conn
	taken bool
}

func (l *onlyConn) Accept() (net.Conn, error) {
	if l.taken {
		return nil, net.ErrClosed
	}
	l.taken = true
	return l.conn, nil
}

func (l *onlyConn) Close() error   { return nil }
func (l *onlyConn) Addr() net.Addr { return l.conn.LocalAddr() }

type reversedKey struct{}

var reversed = &http.Transport{
	Protocols: reversedProtocols(), HTTP2: reversedConfig(clientPing), MaxResponseHeaderBytes: maxHeader, DisableCompression: true,
	DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return ctx.Value(reversedKey{}).(net.Conn), nil
	},
}

// CallReversed returns an HTTP client for a connection whose other side runs ServeReversed. The client never retries a request, and
// closes conn if the connection fails.
func CallReversed(ctx context.Context, conn net.Conn) (*http.ClientConn, error) {
	return reversed.NewClientConn(context.WithValue(ctx, reversedKey{}, conn), "http", "reversed:80")
}

// Upgraded is a connection that has switched from HTTP to another protocol.
type Upgraded struct {
	net.Conn
	received io.Reader
	closing  sync.Once
	closed   chan struct{}
}

// NewUpgraded returns a connection that reads from the given reader and writes to conn.
func NewUpgraded(conn net.Conn, received io.Reader) *Upgraded {
	return &Upgraded{Conn: conn, received: received, closed: make(chan struct{})}
}

func (c *Upgraded) Read(p []byte) (int, error) { return c.received.Read(p) }

// Close implements net.Conn.
func (c *Upgraded) Close() error {
	c.closing.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

// Closed returns a channel that is closed when the connection is closed.
func (c *Upgraded) Closed() <-chan struct{} { return c.closed }

// NetConn returns the underlying connection.
func (c *Upgraded) NetConn() net.Conn { return c.Conn }
