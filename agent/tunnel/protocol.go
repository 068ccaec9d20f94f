// Package tunnel reaches agents that have no port.
//
// Such an agent dials any replica and upgrades the connection to HTTP/2, with itself as the server. This tunnel carries its registration and
// all requests to it. The node's key names the replica that holds the tunnel. Other replicas send their requests to that one over a link.
//
// With HTTP/2, the agent's handler, its client and the dispatcher are the same for agents with and without a port, and the standard library does
// multiplexing and flow control. The price is memory. The agent's URL names no replica, because actions are saved with it. The leader renews its
// request for the end of an action instead of subscribing, so that it notices silence in the same way for both kinds of agent.
//
// Every connection begins as GET /registration in HTTP/1.1, and both sides show their certificates. Package transport lists the upgrades.
// A link carries requests and answers, each as a line of JSON and a body. What is queued during one write leaves together in the next.
//
// Each connection of an agent's process has a higher number, and the newer one gets the node's key. A request names the node, its journal
// and that number, and goes only into the tunnel that has all three. It counts as not sent only if the leader has written none of it, or
// if the replica says so. After any other failure the leader asks the agent whether it has the action.
//
// Dialer is the agent's side, Hub a replica's. docs/reference/tunnels.md describes what operators see.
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

// Headers of the upgrades.
const (
	headerNumber   = "Replicante-Connection" // of a tunnel: see membership.Connection
	headerInstance = "Replicante-Instance"   // of the replica that a link or a second connection is for
	headerFrom     = "Replicante-From"       // the instance of the replica that dials
	headerTicket   = "Replicante-Ticket"     // of a second connection
)

// The paths that an agent serves in a tunnel in addition to its API. All take POST.
const (
	// pathRegistration takes an announcement. Its answer lasts as long as the registration, and has the agent's lines of package membership.
	pathRegistration = "/tunnel/registration"
	// pathAnswers takes the relay's lines.
	pathAnswers = "/tunnel/answers"
	// pathReplicas takes a later announcement.
	pathReplicas = "/tunnel/replicas"
	// pathSecond takes an invitation, and is answered once the agent has dialled.
	pathSecond = "/tunnel/second"
)

// announcement tells an agent about the replicas.
type announcement struct {
	Replicas []string `json:"replicas"` // their URLs
	Self     string   `json:"self"`     // the URL of the one that holds the tunnel
	// SpreadMS is the time over which the agents of this replica spread their moves if all of them leave.
	SpreadMS int `json:"spread_ms"`
	// Leave asks the agent to go to another replica.
	Leave bool `json:"leave,omitempty"`
}

// invitation asks an agent for a second connection.
type invitation struct {
	Ticket   string `json:"ticket"`
	Instance string `json:"instance"` // of the replica that waits for it
}

const (
	dialTimeout = 3 * time.Second
	// stepTimeout bounds each short exchange about a tunnel itself.
	stepTimeout = 10 * time.Second
	// drainTime is how long an agent that has moved still answers in its old tunnel. Only an exec may take longer.
	drainTime = 15 * time.Second
	// maxSpread bounds the time over which agents spread their moves, so that all are registered again within a minute.
	maxSpread = 30 * time.Second
)

// newClient returns a client that dials replicas.
func newClient(tls *transport.Credentials) *http.Client {
	return transport.NewClient(transport.ClientConfig{
		Peer: failpoint.Replica, DialTimeout: dialTimeout, HeaderTimeout: 5 * time.Second, NewConnections: true, TLS: tls,
	})
}

// DialRegistration opens the connection by which the replica at url keeps an agent with a port registered.
func DialRegistration(ctx context.Context, url string, tls *transport.Credentials) (*transport.Upgraded, error) {
	return transport.DialUpgrade(transport.ExpectController(ctx), newClient(tls), upgradeURL(url), membership.RelayProtocol, nil)
}

// upgradeURL returns where the replica at url takes upgrades.
func upgradeURL(url string) string { return strings.TrimRight(url, "/") + membership.RelayPath }
