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

// ErrTooLarge means that an answer is larger than its reader takes.
var ErrTooLarge = errors.New("the answer is too large")

// ClientConfig says how a client connects.
type ClientConfig struct {
	// Peer is the name in package failpoint of what is connected to; "" for what tests cannot cut off.
	Peer string
	// DialTimeout bounds connecting, and the TLS handshake after it.
	DialTimeout time.Duration
	// HeaderTimeout bounds the time from a request to the header of its answer; Timeout, everything up to the end of the
	// answer's body. 0: only the request's context does.
	HeaderTimeout, Timeout time.Duration
	// IdlePerHost is how many idle connections are kept to a host and port, Idle to all of them together (0: any number),
	// and IdleTimeout for how long.
	IdlePerHost, Idle int
	IdleTimeout       time.Duration
	// Servers is to how many servers connections are kept at all; 0: any number. It needs an IdleTimeout.
	Servers int
	// PerHost bounds the connections to a host and port; 0 does not.
	PerHost int
	// KeepSpare leaves the last file descriptors of the process to others: a request then fails with ErrNoDescriptors.
	KeepSpare bool
	// NewConnections gives each request a connection of its own.
	NewConnections bool
	// Address is connected to in the place of a URL's host and port, if it is not empty.
	Address string
	// Refuse returns why an address is not connected to; nil: it is. It is asked for each address that the name of a server stands for,
	// just before the connection; through a proxy, for the proxy's.
	Refuse func(netip.Addr) error
	// TLS is what the client proves itself with and trusts; nil: nothing, and the roots of the system. Each request needs a context
	// that says whom it is for (ExpectNode, ExpectController), unless ForPeople is set: servers are then proven by their host names.
	TLS *Credentials
	// Foreign is for a server outside the installation, such as a datastore. It takes the place of TLS.
	Foreign *tls.Config
	// ForPeople uses the proxy that the environment names, and follows redirects of reads.
	ForPeople bool
	// Direct makes ForPeople ignore the proxy.
	Direct bool
}

// maxRedirects is how often a read is redirected.
const maxRedirects = 10

// connBuffer is the size of both buffers of a connection: a leader keeps one to each agent, and most messages are smaller.
const connBuffer = 1 << 10

// NewClient makes a client; it connects to nothing yet. A redirected write is never followed: it is answered with the redirect.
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
		DisableCompression:     true, // a bound on an answer is one on what is sent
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

// control decides about a connection that is about to be made.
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

// ReadAll reads an answer's body of at most limit bytes; a larger one is ErrTooLarge.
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
