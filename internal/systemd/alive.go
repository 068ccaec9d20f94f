package systemd

import (
	"context"
	"net"
	"net/http"

	"github.com/replicante-io/playbooks/internal/transport"
)

// Answers returns a liveness check that sends a GET for path to the daemon's own address. Any response counts as alive. Each check
// uses a new connection, to detect a daemon that no longer accepts connections. tls holds the daemon's credentials, or is nil.
//
// The handler for path must not depend on anything outside the process. Otherwise systemd would restart the daemon for a failure
// that a restart cannot fix.
func Answers(listening net.Addr, path string, tls *transport.Credentials) func(context.Context) bool {
	client := transport.NewClient(transport.ClientConfig{NewConnections: true, TLS: tls})
	return func(ctx context.Context) bool {
		request, err := http.NewRequestWithContext(tls.ExpectSelf(ctx), http.MethodGet, "http://"+listening.String()+path, nil)
		if err != nil {
			return false
		}
		answer, err := client.Do(request)
		if err != nil {
			return false
		}
		_ = answer.Body.Close()
		return true
	}
}

// Handles returns a liveness check for a program without a port. The check calls handler directly.
func Handles(handler http.Handler, path string) func(context.Context) bool {
	return func(ctx context.Context) bool {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, path, nil)
		if err != nil {
			return false
		}
		handled := make(chan struct{})
		go func() { // may leak if the handler hangs, but systemd then kills the program
			defer close(handled)
			handler.ServeHTTP(discarded{}, request)
		}()
		select {
		case <-handled:
			return true
		case <-ctx.Done():
			return false
		}
	}
}

// discarded is an http.ResponseWriter that discards the response.
type discarded struct{}

func (discarded) Header() http.Header         { return http.Header{} }
func (discarded) WriteHeader(int)             {}
func (discarded) Write(p []byte) (int, error) { return len(p), nil }
