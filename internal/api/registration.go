package api

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"

	"github.com/replicante-io/playbooks/internal/api/auth"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
)

// hub holds the long-lived connections of a replica. An Accept method returns an error if the hub cannot take the connection now.
type hub interface {
	AcceptRegistration(allowed func(cluster, node string) error) (transport.ServeUpgraded, error)
	AcceptAgent(header http.Header, allowed func(cluster, node string) error) (transport.ServeUpgraded, error)
	AcceptSecond(header http.Header) (transport.ServeUpgraded, error)
	AcceptLink(header http.Header) (transport.ServeUpgraded, error)
	// Holder returns the name of the replica that holds the tunnel of a node's agent.
	Holder(ctx context.Context, cluster, node string) string
}

// relay accepts long-lived connections from agents and from other replicas.
func (s *server) relay(w http.ResponseWriter, r *http.Request) {
	caller, protocol := auth.CallerOf(r.Context()), r.Header.Get("Upgrade")
	serve, failure := s.acceptUpgrade(r, protocol)
	if failure != nil {
		failure.Write(w)
		return
	}
	whenRefused := s.gate.WatchNode(r.Context())
	if err := transport.Upgrade(w, r, protocol, func(ctx context.Context, conn net.Conn, received io.Reader) {
		upgraded := transport.NewUpgraded(conn, received)
		defer whenRefused(upgraded)()
		if err := serve(ctx, upgraded); err != nil && protocol == transport.ProtocolSecond {
			s.Log.Warn("the output of a command cannot be read", "caller", caller.Actor(), "address", caller.Address, "error", err)
		} else if err != nil {
			s.Log.Warn("agent not registered", "caller", caller.Actor(), "address", caller.Address, "error", err)
		}
	}); err != nil {
		problem.New(http.StatusHTTPVersionNotSupported, problem.CodeBadRequest, "registrations need HTTP/1.1").Write(w)
	}
}

// acceptUpgrade returns the function that serves a request's connection after its upgrade to the given protocol.
func (s *server) acceptUpgrade(r *http.Request, protocol string) (transport.ServeUpgraded, *Failure) {
	caller := auth.CallerOf(r.Context())
	peer, proven := transport.PeerOf(r.Context())
	unproven := caller.Kind == record.CallerAnonymous // true if the server requires no login
	var serve transport.ServeUpgraded
	var err error
	switch {
	case s.Hub == nil:
	case protocol == membership.RelayProtocol:
		serve, err = s.Hub.AcceptRegistration(mayRegister(caller))
	case protocol == transport.ProtocolLink && !unproven && !peer.IsController():
		return nil, problem.Forbidden("only replicore processes open links")
	case protocol == transport.ProtocolLink:
		serve, err = s.Hub.AcceptLink(r.Header)
	case (protocol == transport.ProtocolAgent || protocol == transport.ProtocolSecond) && !unproven && !proven:
		return nil, problem.Forbidden("the agent did not present its node's certificate")
	case protocol == transport.ProtocolAgent:
		serve, err = s.Hub.AcceptAgent(r.Header, mayRegister(caller))
	case protocol == transport.ProtocolSecond:
		serve, err = s.Hub.AcceptSecond(r.Header)
	}
	switch {
	case errors.Is(err, transport.ErrBadUpgrade):
		return nil, problem.BadRequest(err.Error())
	case err != nil:
		return nil, problem.Busy(err.Error())
	case serve == nil:
		return nil, problem.New(http.StatusUpgradeRequired, problem.CodeBadRequest, "only agents call "+membership.RelayPath)
	}
	return serve, nil
}

// mayRegister returns a function that checks whether the caller may register a node. If logins are required, only the node's own
// agent may register it.
func mayRegister(caller record.Caller) func(cluster, node string) error {
	return func(cluster, node string) error {
		if caller.Kind == record.CallerAnonymous || caller.Kind == record.CallerNode && caller.Name == cluster+"/"+node {
			return nil
		}
		return errors.New("the agent of node " + node + " of cluster " + cluster + " needs the certificate of that node; this one is " + caller.Actor())
	}
}
