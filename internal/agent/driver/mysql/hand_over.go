package mysql

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/handover"
)

// The planned hand-over of plain replication. Package handover orders the steps, and these files carry them out:
//
//	hand_over_profile.go   reads what the other members must know of this server
//	hand_over_problems.go  judges this server alone, and hand_over_judge.go all members together
//	hand_over_role.go      fences, unfences and promotes the server
//	hand_over_follow.go    makes it replicate from the successor
//	hand_over_start.go     keeps its role across a restart

// mover implements handover.Server.
type mover struct {
	*mysql
	located atomic.Pointer[localServer]
	// offersTLS says for an address whether the last test of the replication login was encrypted. See encryptsTo.
	offersTLS sync.Map
	// dismissed is the ID of the last hand-over for which this driver has closed the sessions of the old primary's clients.
	dismissed atomic.Value
}

// Moving implements driver.Mover.
func (m *mysql) Moving() handover.Server { return &m.mover }

// file returns the section hand_over of the agent's file.
func (m *mover) file() *driver.HandOverConfig { return m.config.HandOver }

// identityQuery is cheap enough for polling. Each product ignores the comment that is meant for the other.
const identityQuery = "SELECT @@version AS version, @@server_id AS server_id, @@hostname AS hostname, @@port AS port, " +
	"@@global.read_only AS read_only /*!80000 , @@server_uuid AS server_uuid */"

// identify reads only the variables of identityQuery, with the driver's usual login.
func (m *mover) identify(ctx context.Context, address string) (*server, error) {
	s := &server{client: m.clients.Get(address), address: address}
	var err error
	if s.Variables, err = s.queryRow(ctx, identityQuery); deniesAccess(err) {
		return nil, new(handover.Denial("the server refuses the driver's login: %s", err).Advise("let the driver's user log in from every member"))
	}
	return s, err
}

// queryRow returns the first row of a statement, or no fields.
func (s *server) queryRow(ctx context.Context, statement string, args ...any) (fields, error) {
	rows, err := s.query(ctx, statement, args...)
	if len(rows) == 0 {
		return fields{}, err
	}
	return rows[0], err
}

// peerID returns handover.Peer.ID. MariaDB has no UUID, and most of its clusters have the same few values of server_id. So the ID adds a
// hash of the server's host name and port.
func (s *server) peerID() string {
	hash := sha256.Sum256([]byte(s.mark()))
	return cmp.Or(s.Variables["server_uuid"], fmt.Sprintf("%s-%x", s.id(), hash[:6]))
}

// Ask implements handover.Server.
func (m *mover) Ask(ctx context.Context, address string) (handover.Peer, error) {
	s, err := m.identify(ctx, address)
	if err != nil {
		return handover.Peer{}, err
	}
	if !slices.Contains([]string{"0", "OFF"}, s.Variables[readOnly]) {
		return handover.Peer{ID: s.peerID()}, nil
	}
	links, err := s.readLinks(ctx)
	return handover.Peer{ID: s.peerID(), Leads: err == nil && len(links) == 0}, s.reconnectIfDenied(err)
}

// Position implements handover.Server.
func (m *mover) Position(ctx context.Context) (string, error) {
	own, err := m.progressAt(ctx, m.config.Address)
	return own.position(), err
}

// HasApplied implements handover.Server. The driver compares the position itself, so that it never becomes part of a statement.
func (m *mover) HasApplied(ctx context.Context, address, position string) (bool, error) {
	theirs, err := m.progressAt(ctx, address)
	if err != nil {
		return false, err
	}
	final, err := theirs.parsePosition(position)
	return err == nil && theirs.includes(final), err
}

func (m *mover) progressAt(ctx context.Context, address string) (progress, error) {
	return (&server{client: m.clients.Get(address), address: address}).readProgress(ctx)
}

// Prepare implements handover.Server. Nothing has to be created. The primary checks again for work that would hold up its fence, because
// the preparation of the others may have taken long.
func (m *mover) Prepare(ctx context.Context, move handover.Move) error {
	if move.Self != move.Primary.Node {
		return nil
	}
	return m.administer(ctx, func(ctx context.Context, own *admin) error {
		work, err := own.readWork(ctx)
		if problems := work.problems(); len(problems) > 0 {
			return &problems[0]
		}
		return err
	})
}

// CleanUp implements handover.Server.
func (*mover) CleanUp(context.Context, handover.Move) error { return nil }

// FindMembers implements driver.MemberFinder.
func (m *mysql) FindMembers(ctx context.Context) (addresses []string, err error) {
	top, err := m.read(ctx, m.config.Address)
	if err != nil {
		return nil, err
	}
	if top.link() != nil {
		addresses = append(addresses, top.sourceAddress())
		if top, err = m.read(ctx, top.sourceAddress()); err != nil {
			return nil, fmt.Errorf("query its source %s: %w", addresses[0], err)
		}
	}
	connected, err := top.replicas(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the replicas: %w", err)
	}
	for _, r := range m.askReplicas(ctx, connected) {
		if _, port, _ := net.SplitHostPort(r.Address); r.Address != "" && port != "0" { // a consumer of the binary log may have no port
			addresses = append(addresses, r.Address)
		}
		if top.address == m.config.Address && r.err() == nil && r.Server.follows(top.id()) { // only its replicas know a primary's address
			addresses = append(addresses, r.Server.sourceAddress())
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(addresses))), nil
}
