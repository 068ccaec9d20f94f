package client

import (
	"context"
	"errors"
	"net/http/httptrace"
	"sync"
	"time"
)

// firstConnectTimeout is how long a call waits for a TCP connection while there are servers that it has not tried yet. A machine that is
// off does not refuse connections, but stays silent. This is longer than the 300 ms after which Go falls back from IPv6 to IPv4.
const firstConnectTimeout = 500 * time.Millisecond

var errSlowConnect = errors.New("it has not accepted the connection in time")

// withFirstConnectTimeout returns a context for one request, which ends if connecting takes longer than firstConnectTimeout. Resolving
// the name and the TLS handshake do not count.
func withFirstConnectTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(time.Hour, func() { cancel(errSlowConnect) })
	var start sync.Once
	stop := func() {
		start.Do(func() {}) // a dial may still begin after the request has got an idle connection
		timer.Stop()
	}
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
			ConnectStart:      func(string, string) { start.Do(func() { timer.Reset(firstConnectTimeout) }) },
			TLSHandshakeStart: stop,
			GotConn:           func(httptrace.GotConnInfo) { stop() },
		}), func() {
			stop()
			cancel(nil)
		}
}
