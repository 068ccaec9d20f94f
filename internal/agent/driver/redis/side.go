package redis

import (
	"context"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

// past is what the driver remembers of the server's files and its former peers. Redis itself forgets those peers: a primary
// without replicas drops its replication IDs after repl-backlog-ttl, and CLUSTER RESET drops all members.
type past struct {
	Marks      []string      // the newest mark is last
	Peers      []string      // the last known primary or replicas
	Source     driver.Source `json:",omitzero"`
	Loaded     loaded        `json:",omitzero"`
	Slots      shardSlots    `json:",omitzero"`
	RivalSince time.Time     `json:",omitzero"` // see detectStray
	// SentinelsNeeded is how many Sentinels a failover needed when the node's Sentinel last answered. It is 0 if that
	// Sentinel did not list this server.
	SentinelsNeeded int `json:",omitempty"`
}

func recall(c driver.Config) past { return driver.Recall[past](c) }

// with returns the past after a status check that has found these marks.
func (p past) with(own *server, marks []string) past {
	const most = 12
	switch {
	case len(marks) == 0:
		return p
	case own.isPrimary():
		p.Peers = slices.Sorted(slices.Values(own.replicaAddresses()))
	case !own.streams():
		return p
	default:
		p.Peers = []string{own.upstream()}
		if !slices.ContainsFunc(marks, func(mark string) bool { return slices.Contains(p.Marks, mark) }) {
			p.Marks = nil // the replica has replaced its data with that of an unrelated primary
		}
	}
	p.Marks = union(p.Marks, marks)
	p.Marks = p.Marks[max(len(p.Marks)-most, 0):]
	return p
}

// union returns all values once, with the newer values last.
func union(older, newer []string) (all []string) {
	for _, value := range slices.Concat(older, newer) {
		all = append(slices.DeleteFunc(all, func(other string) bool { return other == value }), value)
	}
	return all
}

// detectStray finds out whether the server is a stray: a primary without replicas that has run for some time beside its former peer,
// or beside the primary that Sentinel names. A stray has no role to hand over, so a person can hold it for the repair.
func (r *redis) detectStray(ctx context.Context, a *answers) {
	const strayAfter = 10 * time.Second // during a failover, the new primary looks the same
	var rivals []string
	switch s := a.Sentinel; {
	case !a.Own.isPrimary() || len(a.Own.replicas()) > 0 || a.Own.Info.is("cluster_enabled"):
	case s == nil && a.Own.Info.is("repl_backlog_active"): // without a backlog, the server counts as alone anyway
		rivals = a.past.Peers
	case s != nil && s.Group != nil && s.OwnEntry != 0 && !flagged(s.Group.Primary, "failover_in_progress"):
		rivals = []string{s.Group.Primary.address()}
	}
	switch {
	case !slices.Contains(driver.Each(rivals, func(address string) bool {
		theirs := r.askRole(ctx, address)
		return theirs.primary && theirs.runID != a.Own.Info.text("run_id")
	}), true):
		r.rivalSince = time.Time{}
	case r.rivalSince.IsZero():
		r.rivalSince = time.Now()
	default:
		a.Stray = time.Since(r.rivalSince) > strayAfter
	}
	a.past.RivalSince = r.rivalSince
}

// judgeSide sets Side and Memory. Call it after the writes have been judged.
func judgeSide(a *answers, f *driver.Facts) {
	own, known := a.Own, a.past.with(a.Own, f.Marks)
	if s := a.Sentinel; s != nil && s.Group != nil {
		known.SentinelsNeeded = 0
		if s.OwnEntry >= 0 {
			known.SentinelsNeeded = s.Group.needed()
		}
	}
	if len(known.Marks) > 0 || known.Loaded.RunID != "" || known.SentinelsNeeded > 0 || known.Source.Address != "" || a.Former != nil || a.Cluster != nil {
		f.Remember(known)
	}
	var direct driver.Facts // f.Writes is nil if Sentinel sends clients elsewhere
	own.judgeWrites(&direct)
	if !own.isPrimary() || f.Role == roleSecondary || len(f.Shards) == 0 || f.Writes.Is(record.WritesDown) || direct.Writes.Is(record.WritesDown) {
		return
	}
	f.Side = &record.Side{Shard: f.Shards[0].ID, Size: 1, Origins: union(known.Marks, own.replicationIDs()),
		Repair: "Run REPLICAOF with the other primary's host and port on the node, and put the same replicaof into its configuration file. That replaces the node's data."}
	for _, replica := range own.replicas() {
		if replica["state"] == "online" {
			f.Side.Size++
		}
	}
	if a.Cluster != nil {
		f.Side.Repair = "If only the network is at fault, mend it. Otherwise empty the node with FLUSHALL and CLUSTER RESET, " +
			"and add it as a replica with CLUSTER MEET and CLUSTER REPLICATE."
	}
	if f.Has(driver.Loss) {
		f.Side.Repair = "Save the node's writes before the hold, because a restart would discard them. " + f.Side.Repair
	}
}
