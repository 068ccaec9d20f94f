package postgresql

import (
	"context"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// side returns the side of a primary, or nil if the primary is read-only. The argument "named" is true if the agent's file names the shard.
//
// Unrelated servers share a system identifier if their machines come from one image. So all primaries that show no trace of having
// been a standby report the same side. In a split, at least one primary has been a standby.
func (s *server) side(shard string, named bool) *record.Side {
	if s.ReadOnly {
		return nil
	}
	side := &record.Side{Shard: shard, ID: s.Started, Size: 1 + len(s.standbys()), Origins: []string{s.System},
		Repair: "Stop PostgreSQL on the node, and replace its data with pg_basebackup -R from the other primary. " +
			"If the two timelines differ, pg_rewind can be faster."}
	if !named && s.Timeline == 1 && s.Settings["primary_conninfo"] == "" {
		side.ID = s.System
	}
	return side
}

// isSecondPrimary reports whether the member is another primary of the same database.
func (a peerAnswer) isSecondPrimary(own *server) bool {
	return a.err == nil && !a.server.Standby && a.server.System == own.System && !a.server.is(own)
}

// findSecondPrimary returns the address of a second primary, or "". It asks only if the server has lost all the standbys that its
// commits need.
func (p *postgresql) findSecondPrimary(ctx context.Context, own *server) string {
	if own.synchronous().needed == 0 || len(own.relevantSenders()) > 0 {
		return ""
	}
	for _, a := range p.askAll(ctx, slices.Concat(p.peers, own.upstreams())) {
		if a.isSecondPrimary(own) && !a.server.ReadOnly {
			return a.address
		}
	}
	return ""
}
