package systemd

import (
	"context"
	"net"
	"net/http"

	"github.com/replicante-io/playbooks/internal/transport"
)

// Answers returns a check that a daemon is alive: it answers GET of a path on the address that it listens on, whatever the
// answer. The path must wait for nothing outside the process, or systemd would restart the daemon if that cannot help.
// Each check uses a new connection: a daemon that accepts none is not alive. tls are the daemon's own; nil: it has none.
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

// Handles is Answers for a program without a port: it calls the handler itself.
func Handles(handler http.Handler, path string) func(context.Context) bool {
	return func(ctx context.Context) bool {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, path, nil)
		if err != nil {
			return false
		}
		handled := make(chan struct{})
		go func() { // not waited for: if it hangs, systemd ends the program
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

// discarded is an answer that nobody reads.
type discarded struct{}

func (discarded) Header() http.Header         { return http.Header{} }
func (discarded) WriteHeader(int)             {}
func (discarded) Write(p []byte) (int, error) { return len(p), nil }
