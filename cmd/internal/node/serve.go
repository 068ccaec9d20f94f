package node

import (
	"context"
	"encoding/json"
	"net"
	"net/http"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/transport"
)

// connectionsPerAgent leaves room for a leader that holds several requests open, and for the connections of an earlier leader. minConnections
// leaves room for monitoring.
const (
	connectionsPerAgent = 8
	minConnections      = 1024
)

// Serve serves a number of agents on listener, under the host names in names: see transport.Guard. When ctx ends, it ends held requests at
// once, and returns nil. With tls, it answers only replicas of the installation.
func Serve(ctx context.Context, listener net.Listener, handler http.Handler, agents int, names []string, tls *transport.Credentials, log hclog.Logger) error {
	return transport.NewServer(transport.ServerConfig{
		Handler: forReplicas(handler, tls), Guard: guard(names), MaxBody: agent.MaxBody,
		MaxConnections: max(minConnections, connectionsPerAgent*agents), TLS: tls, Log: log,
	}).Serve(ctx, listener)
}

// forReplicas answers GET /healthz for everybody. If clients must prove themselves, it passes only the requests of replicas on to handler. The
// agent itself may also read, because it checks its own address.
func forReplicas(handler http.Handler, tls *transport.Credentials) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		peer, proven := transport.PeerOf(r.Context())
		switch {
		case r.URL.Path == "/healthz" && r.Method == http.MethodGet:
			answer(w, http.StatusOK, map[string]bool{"alive": true})
		case !tls.Proves(), peer.IsController(), peer == tls.Self() && r.Method == http.MethodGet:
			handler.ServeHTTP(w, r)
		case !proven:
			answer(w, http.StatusUnauthorized, wire.Rejection{Error: "an agent works only for replicas of its installation: the client showed no certificate of one"})
		default:
			answer(w, http.StatusForbidden, wire.Rejection{Error: "an agent works only for replicas of its installation, and not for " + peer.String()})
		}
	})
}

func answer(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", transport.MediaTypeJSON)
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // the client has gone if this fails
}

// guard protects an agent from browsers and strangers. Every POST must state the type of its body. A page of another origin can send a POST
// without a body, but none with this type.
func guard(names []string) *transport.Guard {
	return &transport.Guard{
		Names:     names,
		NeedsType: func(r *http.Request) bool { return r.Method == http.MethodPost },
		Refuse: func(w http.ResponseWriter, refusal transport.Refusal) {
			answer(w, refusal.Status, wire.Rejection{Error: refusal.Message})
		},
	}
}
