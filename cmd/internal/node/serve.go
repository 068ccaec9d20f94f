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

// connectionsPerAgent is for a control plane that holds several answers of an agent open, and for an earlier leader of it
// whose connections are still there; minConnections for what monitors an agent beside it.
const (
	connectionsPerAgent = 8
	minConnections      = 1024
)

// Serve answers for so many agents, which are reached under names (see transport.Guard), on listener until ctx ends (nil). Held
// requests then end at once. With tls, only replicas of the installation are answered.
func Serve(ctx context.Context, listener net.Listener, handler http.Handler, agents int, names []string, tls *transport.Credentials, log hclog.Logger) error {
	return transport.NewServer(transport.ServerConfig{
		Handler: forReplicas(handler, tls), Guard: guard(names), MaxBody: agent.MaxBody,
		MaxConnections: max(minConnections, connectionsPerAgent*agents), TLS: tls, Log: log,
	}).Serve(ctx, listener)
}

// forReplicas answers GET /healthz for everybody, and passes on to handler the requests of replicas, if clients have to prove
// themselves. The agent itself may read: it checks its own address.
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

// guard refuses what agents do not take from browsers and strangers. Every POST needs the type of a body: a page of another origin
// can send one without a body, and none with this type.
func guard(names []string) *transport.Guard {
	return &transport.Guard{
		Names:     names,
		NeedsType: func(r *http.Request) bool { return r.Method == http.MethodPost },
		Refuse: func(w http.ResponseWriter, refusal transport.Refusal) {
			answer(w, refusal.Status, wire.Rejection{Error: refusal.Message})
		},
	}
}
