package mongodb

import (
	"net"
	"slices"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

// side returns the side of a writable primary. A forced reconfiguration keeps the set's ID. A wiped member that has initiated a new
// set has another ID, but the old set still lists its address.
//
// The side's ID is the primary's address. Unrelated servers that come from one image or template then report the same side.
func (s *set) side(own *hello, current status) *record.Side {
	side := &record.Side{Shard: own.SetName, ID: own.Me, Size: 1,
		Repair: "Stop mongod on the node, empty its dbPath, and start it again. If the other primary no longer lists the node, run rs.add() there."}
	for _, other := range current.Members {
		if other.Name != own.Me && (other.State == stateSecondary || other.State == stateArbiter) {
			side.Size++
		}
	}
	if !s.id.IsZero() {
		side.Origins = []string{s.id.Hex()}
	}
	for _, m := range slices.Concat([]member{s.self}, s.others) {
		if host, _, err := net.SplitHostPort(m.Host); err == nil && !driver.IsLoopback(host) {
			side.Origins = append(side.Origins, m.Host)
		}
	}
	return side
}
