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

// The protocols to which a connection to a replica can change, besides that of a registration.
const (
	// ProtocolAgent is the tunnel of an agent without a port.
	ProtocolAgent = "replicante-agent"
	// ProtocolSecond is a second connection of such an agent, for one answer that may be long.
	ProtocolSecond = "replicante-agent-second"
	// ProtocolLink is a link between two replicas.
	ProtocolLink = "replicante-link"
)

// ErrBadUpgrade means that a request for an upgrade is not valid.
var ErrBadUpgrade = errors.New("the upgrade is not valid")

// ServeUpgraded serves a connection until that ends, or ctx does. It closes conn.
type ServeUpgraded func(ctx context.Context, conn *Upgraded) error

// ErrNoUpgrade means that the connection of a request cannot change to another protocol. The request is still to be answered.
var ErrNoUpgrade = errors.New("this connection cannot be upgraded")

type upgradesKey struct{}

// upgrades are the connections of a Server that are no longer HTTP.
type upgrades struct {
	start   func(serve func(context.Context)) // what serves one
	running sync.WaitGroup
}

// withUpgrades lets requests whose contexts are of the one that it returns be upgraded. end ends the connections' contexts and waits for what
// serves them.
func withUpgrades(ctx context.Context) (_ context.Context, end func()) {
	serving, cancel := context.WithCancel(ctx)
	u := &upgrades{}
	u.start = func(serve func(context.Context)) { u.running.Go(func() { serve(serving) }) }
	return context.WithValue(ctx, upgradesKey{}, u), func() {
		cancel()
		u.running.Wait()
	}
}

// Upgrade changes the connection of a request of a Server to another protocol. The handler is to return then, so that nothing of the request
// takes memory for as long as the connection lasts. serve has to close it, and to read from received, which begins with what the client has
// sent already. Its context ends when the Server stops, which waits for serve. The connection no longer counts against MaxConnections:
// the caller bounds how many it upgrades.
func Upgrade(w http.ResponseWriter, r *http.Request, protocol string, serve func(ctx context.Context, conn net.Conn, received io.Reader)) error {
	u, ok := r.Context().Value(upgradesKey{}).(*upgrades)
	if !ok || r.Context().Err() != nil {
		return ErrNoUpgrade
	}
	u.running.Add(1) // before Hijack: a Server that stops waits for a request only until then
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
		return nil // nobody is there to be answered
	}
	client, _ := r.Context().Value(clientConnKey{}).(*clientConn)
	server := r.Context().Value(http.ServerContextKey).(*http.Server)
	u.start(func(ctx context.Context) {
		defer func() {
			if panicked := recover(); panicked != nil { // it ends the connection and not the program, as one in a handler
				_ = conn.Close()
				server.ErrorLog.Printf("a panic served %s: %v\n%s", conn.RemoteAddr(), panicked, debug.Stack())
			}
		}()
		if client != nil && !client.until.IsZero() { // then the client has to prove itself again
			defer time.AfterFunc(time.Until(client.until), func() { _ = conn.Close() }).Stop()
		}
		serve(ctx, conn, received)
	})
	return nil
}

// UpgradeError is the answer of a server that does not change to another protocol.
type UpgradeError struct {
	URL    string
	Status int
	Body   []byte // at most maxRefusal bytes
}

const maxRefusal = 1 << 10

func (e *UpgradeError) Error() string {
	return fmt.Sprintf("%s answered %d %s: %s", e.URL, e.Status, http.StatusText(e.Status), bytes.TrimSpace(e.Body))
}

// DialUpgrade connects to url and changes to another protocol. ctx bounds only that. If the server refuses, the error is an *UpgradeError.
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
