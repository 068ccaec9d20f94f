package node

import (
	"context"
	"encoding/json"
	"net"
	"net/http"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/transport"
)

// connectionsPerAgent allows for several concurrent long polls from the leader, plus leftover connections from a previous leader.
// minConnections allows for monitoring clients.
const (
	connectionsPerAgent = 8
	minConnections      = 1024
)

// Serve serves handler on listener until ctx ends. It then ends long-polling requests immediately, and returns nil.
//
// The argument "agents" is the number of agents that share the handler, and determines the connection limit. The argument "names"
// lists the accepted host names (see transport.Guard). If tls is set, only replicas of the installation are served.
func Serve(ctx context.Context, listener net.Listener, handler http.Handler, agents int, names []string, tls *transport.Credentials, log hclog.Logger) error {
	return transport.NewServer(transport.ServerConfig{
		Handler: forReplicas(handler, tls), Guard: guard(names), MaxBody: agent.MaxBody,
		MaxConnections: max(minConnections, connectionsPerAgent*agents), TLS: tls, Log: log,
	}).Serve(ctx, listener)
}

// forReplicas restricts handler to replicas if client certificates are required. There are two exceptions. Anybody may call
// GET /healthz, and the agent may send GET requests to itself to check its address.
func forReplicas(handler http.Handler, tls *transport.Credentials) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		peer, proven := transport.PeerOf(r.Context())
		switch {
		case r.URL.Path == "/healthz" && r.Method == http.MethodGet:
			answer(w, http.StatusOK, map[string]bool{"alive": true})
		case !tls.Proves(), peer.IsController(), peer == tls.Self() && r.Method == http.MethodGet:
			handler.ServeHTTP(w, r)
		case !proven:
			answer(w, http.StatusUnauthorized, wire.Rejection{Error: "an agent works only for replicore processes of its installation: the client showed no certificate of one"})
		default:
			answer(w, http.StatusForbidden, wire.Rejection{Error: "an agent works only for replicore processes of its installation, and not for " + peer.String()})
		}
	})
}

func answer(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", transport.MediaTypeJSON)
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // fails only if the client has disconnected
}

// guard protects an agent from cross-site requests and from requests for unknown host names. Every POST needs a Content-Type,
// even without a body, because a web page can send an empty cross-origin POST but cannot mark it as JSON.
func guard(names []string) *transport.Guard {
	return &transport.Guard{
		Names:     names,
		NeedsType: func(r *http.Request) bool { return r.Method == http.MethodPost },
		Refuse: func(w http.ResponseWriter, refusal transport.Refusal) {
			answer(w, refusal.Status, wire.Rejection{Error: refusal.Message})
		},
	}
}
