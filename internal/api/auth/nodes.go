package auth

import (
	"context"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"sync"

	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
)

// The certificates of disabled nodes and of replaced machines are refused, although TLS accepts them.

var errDisabled = problem.New(http.StatusForbidden, problem.CodeNodeDisabled,
	"the certificate is of a node that is disabled, or was forgotten: enrol it again with a new token, or run replictl node enable")

// nodeCaller is a caller with the certificate of a node.
type nodeCaller struct {
	record.NodeKey
	certificate *x509.Certificate // nil in handler tests
}

// nodeOf returns the node that made a request. It returns false if the caller is not a node.
func (g *Gate) nodeOf(ctx context.Context) (nodeCaller, bool) {
	peer, _ := transport.PeerOf(ctx)
	node := nodeCaller{NodeKey: record.NodeKey{Cluster: peer.Cluster, Node: peer.Node}}
	if chain := transport.CertificatesOf(ctx); len(chain) > 0 {
		node.certificate = chain[0]
	}
	return node, peer.Node != "" && g.Directory != nil
}

// refusal returns why a node's certificate is refused, or nil.
func (l *accessList) refusal(node nodeCaller) *problem.Failure {
	if l.disabled[node.NodeKey] != nil {
		return errDisabled
	}
	if node.certificate == nil {
		return nil
	}
	if err := ca.CheckNotReplaced(node.certificate, l.replaced[node.NodeKey]); err != nil {
		return problem.New(http.StatusForbidden, problem.CodeNodeReplaced, fmt.Sprintf(
			"%v; if this machine is to be the node, join it again: replictl node invite -c %s --node %s", err, node.Cluster, node.Node))
	}
	return nil
}

// RefusesNode returns a failure if the caller is a node whose certificate is refused. It returns nil for all other callers.
func (g *Gate) RefusesNode(ctx context.Context) *problem.Failure {
	node, ok := g.nodeOf(ctx)
	if !ok {
		return nil
	}
	if !g.Directory.tried.Load() { // agents may connect before a new replica has read the store
		g.Directory.Read(ctx)
	}
	return g.Directory.current.Load().refusal(node)
}

// WatchNode returns a function that watches a long-lived connection opened by this request. The watch closes conn as soon as the
// node is disabled or replaced, and ends when stop() is called. It does nothing if the caller is not a node.
func (g *Gate) WatchNode(ctx context.Context) func(conn io.Closer) (stop func()) {
	node, ok := g.nodeOf(ctx)
	if !ok {
		return func(io.Closer) func() { return func() {} }
	}
	return func(conn io.Closer) func() { return g.Directory.closeWhenRefused(node, conn) }
}

func (d *Directory) closeWhenRefused(node nodeCaller, conn io.Closer) (stop func()) {
	d.mu.Lock()
	d.connected[conn] = node
	d.mu.Unlock()
	if d.current.Load().refusal(node) != nil {
		_ = conn.Close()
	}
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.connected, conn)
	}
}

// disconnect closes the connections of nodes that are disabled or replaced according to the given access list.
func (d *Directory) disconnect(list *accessList) {
	var closing sync.WaitGroup
	defer closing.Wait()
	d.mu.Lock()
	defer d.mu.Unlock()
	for conn, node := range d.connected {
		if list.refusal(node) != nil {
			closing.Go(func() { _ = conn.Close() })
		}
	}
}
