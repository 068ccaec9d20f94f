package driver

import (
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// In plain replication, a replica that has lost its settings or its data looks like a primary. So a driver remembers a replica's source,
// and calls the server a primary only if there is evidence for that.

// Source is what a driver remembers of a server that it has last seen as a replica. Keep it in Facts.Memory.
type Source struct {
	Address string `json:"address,omitempty"`
	StartID string `json:"start_id,omitempty"` // of the replica's own process
}

// Upstream is what has become of a former source, and of the chain of servers above it.
type Upstream int

// The states of a former source.
const (
	UpstreamUnclear  Upstream = iota // the chain ends in a server that is read-only, or cannot be queried
	UpstreamWritable                 // the chain ends in another server, which is writable
	UpstreamFollows                  // the chain ends in the former replica
)

// FormerReplica has the evidence about a server that was a replica, and has no source now.
type FormerReplica struct {
	Source   string
	Upstream Upstream
	// Detached is true if a command has removed the source, for example because the process has not restarted since it had one.
	Detached bool
	// Written is true if clients have written to the server since it was a replica.
	Written, Writable, HasReplicas bool
}

// Promoted reports whether the server has certainly become a primary. The driver then forgets the source.
func (r *FormerReplica) Promoted() bool {
	return r.Upstream == UpstreamFollows || r.Writable && (r.Detached || r.Written)
}

// Lost reports whether the server still counts as a replica. The receiver may be nil. A read-only server that has started without its
// source does not become a primary just because that source is down.
func (r *FormerReplica) Lost() bool {
	return r != nil && !r.Promoted() && (r.Upstream == UpstreamWritable || !r.Writable && !r.Detached && !r.HasReplicas)
}

// Judge corrects the facts of a primary, if the server is Lost. A writable server keeps its side and all that protects a primary from a
// stop. The advice is a clause that says how the server gets its source back.
func (r *FormerReplica) Judge(f *Facts, advice string) {
	if !r.Lost() {
		return
	}
	f.Role, f.Writes, f.NoWrites = "SECONDARY", nil, record.NodeReason{} // its writes are not those of its shard
	f.Shards[0].Role, f.Shards[0].Lag = f.Role, nil
	f.MemberID, f.Members = "", nil
	why := reason.New(record.ReasonNoSource, "it was a replica of %s, and has no source now", reason.Named(r.Source))
	if r.Writable {
		why = reason.Errorf("%w; it would accept writes that its primary never gets", why)
	} else {
		f.HandOverMode = NoHandOverNeeded
	}
	f.Degrade(wire.StatusUnhealthy, why.Advise("check that it has started with its own data, and %s", advice))
}
