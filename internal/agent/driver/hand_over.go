package driver

import (
	"context"
	"crypto/tls"
	"errors"
	"slices"

	"github.com/replicante-io/playbooks/internal/agent/handover"
)

// Mover is a Driver that can take part in the hand-over of plain replication. Its Status keeps reporting the mode CannotHandOver.
type Mover interface {
	Driver
	// Moving returns the driver's part of the hand-over. It is called only if Config.HandOver is set.
	Moving() handover.Server
}

// MemberFinder is a Mover that can propose datastore.hand_over.members.
type MemberFinder interface {
	Driver
	// FindMembers returns the addresses of the primary and its replicas, as far as this server and its source know them. If a server knows
	// only the host of its replica, the port is assumed to be its own. The result may include this server.
	FindMembers(ctx context.Context) ([]string, error)
}

// Consulter is a Driver that exchanges requests with the drivers of its shard's other nodes. It sends them with Config.Post, and must set
// Forwarding in its facts for that.
type Consulter interface {
	Driver
	// Consult answers such a request. The result is sent as JSON. Calls may overlap with all others.
	Consult(ctx context.Context, from, kind string, body []byte) (any, error)
}

// HandOverConfig is the section hand_over of the agent's file.
type HandOverConfig struct {
	Members []string
	// Admin.Address is the path of the server's socket. It and Admin.User may be empty.
	Admin, Replication LazyLogin
	// ReplicationTLS is nil if the file sets no TLS for replication.
	ReplicationTLS *ReplicationTLS
	OptionFile     string
	Accept         []string
	// ByActions is true if actions of the site move the clients.
	ByActions bool
	// Restart restarts the server, or starts it, and may return before the server answers. It is nil if the agent may not do that.
	Restart func(context.Context) error
}

// Accepts reports whether the file accepts a loss, such as "events" or "consumer:NAME".
func (c *HandOverConfig) Accepts(loss string) bool { return slices.Contains(c.Accept, loss) }

// LazyLogin is a login whose password is read when it is needed, so that a missing file does not disturb status checks.
type LazyLogin struct {
	Address, User string
	// Password returns "" if the file names none. Its error is a *handover.Problem.
	Password func() (string, error)
}

// ReplicationTLS has the paths that the server itself needs for TLS. They may be empty.
type ReplicationTLS struct {
	CAFile, CertFile, KeyFile string
	// OnlyCA is true if the source's certificate need not match its address.
	OnlyCA bool
	// Load reads the files for a connection of the agent.
	Load func() (*tls.Config, error)
}

// ErrNoPost is the error of Config.Post outside a running agent.
var ErrNoPost = errors.New("only a running agent can ask the agents of the other members")
