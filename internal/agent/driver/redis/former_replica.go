package redis

import (
	"context"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

const followAgain = "add replicaof to its file; REPLICAOF then replaces its data with that of the primary"

// askFormerSource collects the evidence about a primary that was last seen as a replica, and updates the memory of the source. Sentinel and
// Cluster assign the roles themselves, and so does Finish after the agent's own restart.
func (r *redis) askFormerSource(ctx context.Context, a *answers) {
	own, was := a.Own, a.past.Source
	switch {
	case own.Info.is("cluster_enabled") || a.Sentinel != nil:
		a.past.Source = driver.Source{}
		return
	case !own.isPrimary():
		a.past.Source = driver.Source{Address: own.upstream(), StartID: own.Info.text("run_id")}
		return
	case was.Address == "" || r.config.Notes != nil && r.config.Notes.Get(noteFollows) != "":
		return
	}
	a.Former = &driver.FormerReplica{Source: was.Address, Detached: was.StartID == own.Info.text("run_id"), Writable: true,
		Written: r.changes.grew(own), HasReplicas: len(own.replicas()) > 0}
	switch primary, _, err := r.primaryAbove(ctx, was.Address); {
	case err != nil:
	case primary.Info.text("run_id") == own.Info.text("run_id"):
		a.Former.Upstream = driver.UpstreamFollows
	default:
		a.Former.Upstream = driver.UpstreamWritable
	}
	if a.Former.Promoted() {
		a.past.Source = driver.Source{}
	}
}

// changeCount is the number of changes since a server's last save, as of the previous status check.
type changeCount struct {
	runID string
	count int64
}

// grew reports whether clients have written to the server since the previous call, or since its start. A server also counts the commands
// that it loads from an append-only file, so the first value of such a server proves nothing.
func (c *changeCount) grew(own *server) bool {
	if own.Info.is("loading") {
		return false
	}
	before := *c
	*c = changeCount{own.Info.text("run_id"), own.Info.number("rdb_changes_since_last_save")}
	if before.runID != c.runID {
		return c.count > 0 && !own.Info.is("aof_enabled")
	}
	return c.count > before.count
}
