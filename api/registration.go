package api

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"

	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
)

// relay has this replica keep the key of the node whose agent asks for it, for as long as that holds the connection.
func (s *server) relay(w http.ResponseWriter, r *http.Request) {
	if s.Relay == nil || r.Header.Get("Upgrade") != membership.RelayProtocol {
		fail(http.StatusUpgradeRequired, codeBadRequest, "only agents call "+membership.RelayPath).write(w)
		return
	}
	caller := callerOf(r.Context())
	peer, proven := transport.PeerOf(r.Context())
	if err := transport.Upgrade(w, r, membership.RelayProtocol, func(ctx context.Context, conn net.Conn, received io.Reader) {
		ctx, end := context.WithCancel(ctx)
		var watching sync.WaitGroup
		defer watching.Wait()
		defer end()
		if proven && s.Directory != nil {
			watching.Go(func() {
				defer func() { _ = conn.Close() }()
				s.Directory.awaitDisabled(ctx, record.NodeKey{Cluster: peer.Cluster, Node: peer.Node})
			})
		}
		if err := s.Relay.Serve(ctx, conn, received, mayRegister(caller)); err != nil {
			s.Log.Warn("agent not registered", "caller", caller.Actor(), "address", caller.Address, "error", err)
		}
	}); err != nil {
		fail(http.StatusHTTPVersionNotSupported, codeBadRequest, "registrations need HTTP/1.1").write(w)
	}
}

// mayRegister returns why a caller may not register a node: only its own agent may, where callers have certificates.
func mayRegister(caller record.Caller) func(cluster, node string) error {
	return func(cluster, node string) error {
		if caller.Kind == record.CallerAnonymous || caller.Kind == record.CallerNode && caller.Name == cluster+"/"+node {
			return nil
		}
		return errors.New("the agent of node " + node + " of cluster " + cluster + " needs the certificate of that node; this one is " + caller.Actor())
	}
}
