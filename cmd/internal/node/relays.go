package node

import (
	"context"
	"io"
	"math/rand/v2"

	"github.com/replicante-io/playbooks/internal/agent/tunnel"
	"github.com/replicante-io/playbooks/internal/transport"
)

// ConnectRelays returns a Connect function for membership.Remote that dials the replicas at urls in turn.
func ConnectRelays(urls []string, tls *transport.Credentials) func(ctx context.Context) (io.ReadWriteCloser, error) {
	return (&relays{urls: urls, tls: tls}).connect
}

// relays selects the replica through which the node registers. It is not safe for concurrent use.
type relays struct {
	urls []string
	tls  *transport.Credentials
	next int // the index of the next URL, modulo len(urls); 0 before the first connection
}

// connect connects to the next replica in turn. It starts at a random one, so that nodes spread over the replicas.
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
