package transport

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/internal/failpoint"
)

// ErrTooLarge means that a response exceeds the caller's size limit.
var ErrTooLarge = errors.New("the answer is too large")

// ClientConfig says how a client connects.
type ClientConfig struct {
	// Peer is the server's name in package failpoint. It is empty if tests cannot disconnect the server.
	Peer string
	// DialTimeout bounds connecting, and the TLS handshake after it.
	DialTimeout time.Duration
	// HeaderTimeout limits the wait for the response header. Timeout limits the whole request, including the response body. If they
	// are 0, only the request's context applies.
	HeaderTimeout, Timeout time.Duration
	// IdlePerHost limits the idle connections per host and port. Idle limits their total, with 0 meaning no limit. IdleTimeout is
	// how long an idle connection is kept.
	IdlePerHost, Idle int
	IdleTimeout       time.Duration
	// Servers limits the number of servers to which idle connections are kept, with 0 meaning no limit. It requires an IdleTimeout.
	Servers int
	// PerHost limits the connections per host and port, with 0 meaning no limit.
	PerHost int
	// KeepSpare makes a request fail with ErrNoDescriptors rather than use one of the process's last file descriptors.
	KeepSpare bool
	// NewConnections gives each request a connection of its own.
	NewConnections bool
	// Address, if set, is dialed instead of the host and port in the URL.
	Address string
	// Refuse, if set, can block a connection by returning an error. It is called for each resolved IP address, just before
	// connecting. If a proxy is used, it gets the proxy's address.
	Refuse func(netip.Addr) error
	// TLS holds the client's certificate and trusted roots. If it is nil, the client has no certificate and trusts the system's
	// roots. With TLS, each request's context must name the expected peer (ExpectNode, ExpectController). If ForPeople is set,
	// servers are verified by host name instead.
	TLS *Credentials
	// Foreign is used instead of the field TLS for a server outside the installation, such as a datastore.
	Foreign *tls.Config
	// ForPeople makes the client use the proxy from the environment, and follow redirects of GET and HEAD requests.
	ForPeople bool
	// Direct disables the proxy even if ForPeople is set.
	Direct bool
}

// maxRedirects limits the redirects of one request.
const maxRedirects = 10

// connBuffer is the size of a connection's read and write buffers. It is small because a leader keeps a connection to every agent,
// and most messages fit.
const connBuffer = 1 << 10

// NewClient returns an HTTP client. The client never follows the redirect of a write request, but returns the redirect response.
func NewClient(config ClientConfig) *http.Client {
	dialer := &net.Dialer{Timeout: config.DialTimeout, KeepAlive: 15 * time.Second}
	dialer.Control = config.control
	dial := failpoint.Dial(config.Peer, dialer.DialContext)
	transport := &http.Transport{
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			return dial(ctx, network, cmp.Or(config.Address, address))
		},
		TLSClientConfig:        config.Foreign,
		TLSHandshakeTimeout:    config.DialTimeout,
		ResponseHeaderTimeout:  config.HeaderTimeout,
		MaxResponseHeaderBytes: maxHeader,
		MaxIdleConns:           config.Idle,
		MaxIdleConnsPerHost:    config.IdlePerHost,
		MaxConnsPerHost:        config.PerHost,
		IdleConnTimeout:        config.IdleTimeout,
		DisableKeepAlives:      config.NewConnections,
		DisableCompression:     true, // so that size limits apply to the bytes on the wire
		ReadBufferSize:         connBuffer,
		WriteBufferSize:        connBuffer,
	}
	kept := keeping{Transport: transport}
	if config.Servers > 0 {
		kept.servers = newKeptServers(config.Servers, config.IdleTimeout)
	}
	client := &http.Client{Transport: explaining{kept}, Timeout: config.Timeout, CheckRedirect: refuseRedirect}
	switch {
	case config.ForPeople:
		if !config.Direct {
			transport.Proxy = http.ProxyFromEnvironment
		}
		client.CheckRedirect = redirectReads
		if config.TLS != nil {
			client.Transport = explaining{&namedTransport{credentials: config.TLS, http: transport}}
		}
	case config.TLS != nil:
		peers := &peerTransport{credentials: config.TLS, http: kept, dial: transport.DialContext, timeout: config.DialTimeout}
		transport.DialContext = peers.dialPeer
		client.Transport = explaining{peers}
	}
	return client
}

// control applies Refuse and KeepSpare just before a connection is made.
func (c *ClientConfig) control(network, address string, connection syscall.RawConn) error {
	if c.Refuse != nil {
		to, err := netip.ParseAddrPort(address)
		if err != nil {
			return err
		}
		if err := c.Refuse(to.Addr()); err != nil {
			return err
		}
	}
	if c.KeepSpare {
		return keepSpare(network, address, connection)
	}
	return nil
}

func refuseRedirect(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }

func redirectReads(_ *http.Request, via []*http.Request) error {
	if method := via[0].Method; method != http.MethodGet && method != http.MethodHead {
		return http.ErrUseLastResponse
	}
	if len(via) >= maxRedirects {
		return fmt.Errorf("redirected %d times", len(via))
	}
	return nil
}

// ReadAll reads a response body. It returns ErrTooLarge if the body exceeds limit bytes.
func ReadAll(body io.Reader, limit int64) ([]byte, error) {
	content, err := io.ReadAll(io.LimitReader(body, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(content)) > limit {
		return nil, fmt.Errorf("%w: it has more than %d bytes", ErrTooLarge, limit)
	}
	return content, nil
}
