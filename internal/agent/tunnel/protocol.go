// Package tunnel reaches agents that have no port.
//
// Such an agent dials any replica and upgrades the connection to HTTP/2, with itself as the server. This tunnel carries the agent's
// registration and all requests to the agent. The node's key names the replica that holds the tunnel. Other replicas forward their
// requests to that replica over a connection called a link.
//
// HTTP/2 lets agents with and without a port share the same handler, client and dispatcher, and leaves multiplexing and flow control
// to the standard library. The price is memory. The agent's URL names no replica, because the URL is stored with each action. The
// leader long-polls for an action's result instead of subscribing, so that it detects an unresponsive agent in the same way with and
// without a tunnel.
//
// Every connection begins as GET /registration in HTTP/1.1, with mutual TLS. Package transport lists the upgrades. A link carries each
// request and response as a line of JSON followed by a body. Messages that are queued during one write are batched into the next.
//
// An agent numbers its connections, and the highest number gets the node's key. A request names the node, the journal and the connection
// number, and is sent only through a tunnel that matches all three. A request counts as not sent only if the leader has written none of
// it, or if the replica with the tunnel says so. After any other failure, the leader asks the agent whether it has the action.
//
// Dialer is the agent's side, and Hub is the replica's side. docs/reference/tunnels.md describes what operators see.
package tunnel

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/membership"
)

// Headers of upgrade requests.
const (
	headerNumber   = "Replicante-Connection" // the tunnel's number; see membership.Connection
	headerInstance = "Replicante-Instance"   // the target replica of a link or a second connection
	headerFrom     = "Replicante-From"       // the instance of the replica that dials
	headerTicket   = "Replicante-Ticket"     // the ticket from the invitation to a second connection
)

// The paths that an agent serves in a tunnel in addition to its API. All take POST.
const (
	// pathRegistration receives the first announcement. The response streams the agent's registration lines (see package membership)
	// until the registration ends.
	pathRegistration = "/tunnel/registration"
	// pathAnswers receives the relay's responses to the agent's registration lines.
	pathAnswers = "/tunnel/answers"
	// pathReplicas receives later announcements.
	pathReplicas = "/tunnel/replicas"
	// pathSecond receives an invitation. The agent responds after it has dialled the second connection.
	pathSecond = "/tunnel/second"
)

// announcement tells an agent about the replicas.
type announcement struct {
	Replicas []string `json:"replicas"` // the URLs of all replicas
	Self     string   `json:"self"`     // the URL of the replica that holds the tunnel
	// SpreadMS is the maximum random delay before an agent moves, so that this replica's agents do not all reconnect at once.
	SpreadMS int `json:"spread_ms"`
	// Leave asks the agent to go to another replica.
	Leave bool `json:"leave,omitempty"`
}

// invitation asks an agent for a second connection.
type invitation struct {
	Ticket   string `json:"ticket"`
	Instance string `json:"instance"` // the replica that waits for the connection
}

const (
	dialTimeout = 3 * time.Second
	// stepTimeout is the timeout for the tunnel's own control requests.
	stepTimeout = 10 * time.Second
	// drainTime is how long an agent keeps serving its old tunnel after a move. Only exec requests can take longer than this.
	drainTime = 15 * time.Second
	// maxSpread limits the random delay before an agent moves, so that all agents are registered again within a minute.
	maxSpread = 30 * time.Second
)

// newClient returns a client that dials replicas.
func newClient(tls *transport.Credentials) *http.Client {
	return transport.NewClient(transport.ClientConfig{
		Peer: failpoint.Replica, DialTimeout: dialTimeout, HeaderTimeout: 5 * time.Second, NewConnections: true, TLS: tls,
	})
}

// DialRegistration opens a registration-only connection to the replica at url. Agents that have a port use it.
func DialRegistration(ctx context.Context, url string, tls *transport.Credentials) (*transport.Upgraded, error) {
	return transport.DialUpgrade(transport.ExpectController(ctx), newClient(tls), upgradeURL(url), membership.RelayProtocol, nil)
}

// upgradeURL returns the upgrade endpoint of the replica at url.
func upgradeURL(url string) string { return strings.TrimRight(url, "/") + membership.RelayPath }
