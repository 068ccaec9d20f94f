package transport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"runtime/debug"
	"sync"
	"time"
)

// The protocols that a connection to a replica can be upgraded to. The protocol for registrations is defined elsewhere.
const (
	// ProtocolAgent is the tunnel of an agent without a port.
	ProtocolAgent = "replicante-agent"
	// ProtocolSecond is an extra connection from an agent without a port. It carries one response, which may be long.
	ProtocolSecond = "replicante-agent-second"
	// ProtocolLink is a link between two replicas.
	ProtocolLink = "replicante-link"
)

// ErrBadUpgrade means that a request for an upgrade is not valid.
var ErrBadUpgrade = errors.New("the upgrade is not valid")

// ServeUpgraded serves conn until the connection or ctx ends. It closes conn.
type ServeUpgraded func(ctx context.Context, conn *Upgraded) error

// ErrNoUpgrade means that a request's connection cannot be upgraded. The handler must still write a response.
var ErrNoUpgrade = errors.New("this connection cannot be upgraded")

type upgradesKey struct{}

// upgrades tracks the upgraded connections of a Server.
type upgrades struct {
	start   func(serve func(context.Context)) // starts the goroutine that serves a connection
	running sync.WaitGroup
}

// withUpgrades returns a base context whose requests can be upgraded. Calling end() cancels all upgraded connections, and waits
// for their goroutines.
func withUpgrades(ctx context.Context) (_ context.Context, end func()) {
	serving, cancel := context.WithCancel(ctx)
	u := &upgrades{}
	u.start = func(serve func(context.Context)) { u.running.Go(func() { serve(serving) }) }
	return context.WithValue(ctx, upgradesKey{}, u), func() {
		cancel()
		u.running.Wait()
	}
}

// Upgrade switches a request's connection to another protocol, and calls serve() in a new goroutine. The handler should then return,
// so that the request's memory is freed.
//
// serve() must close conn. It must read from its argument received, which starts with any buffered data. When the Server stops,
// it cancels the context of serve() and waits for serve() to return.
//
// Upgraded connections do not count against MaxConnections, so the caller must limit their number.
func Upgrade(w http.ResponseWriter, r *http.Request, protocol string, serve func(ctx context.Context, conn net.Conn, received io.Reader)) error {
	u, ok := r.Context().Value(upgradesKey{}).(*upgrades)
	if !ok || r.Context().Err() != nil {
		return ErrNoUpgrade
	}
	u.running.Add(1) // must precede Hijack, because Shutdown does not wait for hijacked connections
	defer u.running.Done()
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNoUpgrade, err)
	}
	early, _ := buffered.Peek(buffered.Reader.Buffered())
	received := io.Reader(conn)
	if len(early) > 0 {
		received = io.MultiReader(bytes.NewReader(bytes.Clone(early)), conn)
	}
	_ = conn.SetDeadline(time.Now().Add(defaultHeaderTimeout))
	_, err = fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", protocol)
	_ = conn.SetDeadline(time.Time{})
	if err != nil {
		_ = conn.Close()
		return nil // the client is gone, so no response is needed
	}
	client, _ := r.Context().Value(clientConnKey{}).(*clientConn)
	server := r.Context().Value(http.ServerContextKey).(*http.Server)
	u.start(func(ctx context.Context) {
		defer func() {
			if panicked := recover(); panicked != nil { // as in an HTTP handler, a panic ends only the connection
				_ = conn.Close()
				server.ErrorLog.Printf("panic while serving %s: %v\n%s", conn.RemoteAddr(), panicked, debug.Stack())
			}
		}()
		if client != nil && !client.until.IsZero() { // the client must authenticate again when its certificate expires
			defer time.AfterFunc(time.Until(client.until), func() { _ = conn.Close() }).Stop()
		}
		serve(ctx, conn, received)
	})
	return nil
}

// UpgradeError is the response of a server that refused an upgrade.
type UpgradeError struct {
	URL    string
	Status int
	Body   []byte // at most maxRefusal bytes
}

const maxRefusal = 1 << 10

func (e *UpgradeError) Error() string {
	return fmt.Sprintf("%s answered %d %s: %s", e.URL, e.Status, http.StatusText(e.Status), bytes.TrimSpace(e.Body))
}

// DialUpgrade connects to url and upgrades to protocol. ctx limits only the setup, not the life of the connection. If the server
// refuses, the error is an *UpgradeError.
func DialUpgrade(ctx context.Context, client *http.Client, url, protocol string, header http.Header) (*Upgraded, error) {
	var used net.Conn
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) { used = got.Conn }})
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	maps.Copy(request.Header, header)
	request.Header.Set("Connection", "Upgrade")
	request.Header.Set("Upgrade", protocol)
	answer, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	if _, upgraded := answer.Body.(io.Writer); upgraded && answer.StatusCode == http.StatusSwitchingProtocols {
		return NewUpgraded(used, answer.Body), nil
	}
	text, _ := io.ReadAll(io.LimitReader(answer.Body, maxRefusal))
	_ = answer.Body.Close()
	return nil, &UpgradeError{URL: url, Status: answer.StatusCode, Body: text}
}
