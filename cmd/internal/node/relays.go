package node

import (
	"context"
	"io"
	"math/rand/v2"

	"github.com/replicante-io/playbooks/cmd/internal/tunnel"
	"github.com/replicante-io/playbooks/internal/transport"
)

// ConnectRelays returns what a membership.Remote connects with to the replicas at these URLs.
func ConnectRelays(urls []string, tls *transport.Credentials) func(ctx context.Context) (io.ReadWriteCloser, error) {
	return (&relays{urls: urls, tls: tls}).connect
}

// relays are the replicas that keep the node's key. It is used by one goroutine.
type relays struct {
	urls []string
	tls  *transport.Credentials
	next int // 0: none was chosen yet
}

// connect connects to the replica after the last one, and first to any, so that nodes are spread over them.
func (r *relays) connect(ctx context.Context) (io.ReadWriteCloser, error) {
	if r.next == 0 {
		r.next = rand.IntN(len(r.urls)) + len(r.urls)
	}
	url := r.urls[r.next%len(r.urls)]
	r.next++
	conn, err := tunnel.DialRegistration(ctx, url, r.tls)
	if err != nil {
		return nil, err
	}
	return conn, nil
}
