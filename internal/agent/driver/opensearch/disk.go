package opensearch

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// A node above the low disk watermark keeps its copies, so the cluster is green. After a restart, it gets no replica back, not even those
// on its disk. The driver asks the manager for its verdict, because only the manager's settings and measurements count.

// diskInterval is the time between two such requests. By default, the manager measures the disks just as often.
const diskInterval = 30 * time.Second

const (
	watermarkPrefix = "cluster.routing.allocation.disk.watermark."
	lowWatermark    = watermarkPrefix + "low"
	makeRoom        = "Make room, or raise " + lowWatermark + ". GET _cat/allocation shows how full each disk is."
)

// diskVerdict is the manager's last answer about this node's disk.
type diskVerdict struct {
	aboveWatermark bool
	asked          time.Time
}

// aboveWatermark reports whether the manager would refuse this node a replica because its disk is above the low watermark. It keeps the
// last verdict if the manager does not answer.
func (o *opensearch) aboveWatermark(ctx context.Context, a *answers) bool {
	if time.Since(o.disk.asked) < diskInterval {
		return o.disk.aboveWatermark
	}
	question := a.otherCopy()
	if question == nil {
		return false
	}
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	o.disk.asked = time.Now()
	var answer allocation
	if o.call(ctx, http.MethodPost, "/_cluster/allocation/explain", question, &answer) == nil {
		o.disk.aboveWatermark = slices.ContainsFunc(answer.Nodes, func(n nodeVerdicts) bool {
			return n.ID == a.ID && slices.ContainsFunc(n.Deciders, func(v verdict) bool {
				return v.Decider == "disk_threshold" && v.Decision == "NO" && strings.Contains(v.Explanation, "low watermark")
			})
		})
	}
	return o.disk.aboveWatermark
}

// otherCopy identifies another node's copy of a shard that this node has too. The explanation of such a copy says whether this node could
// take it. The result is nil if the node shares no shard, because a primary always returns to its node.
func (a *answers) otherCopy() map[string]any {
	for _, s := range a.State.shards() {
		other := slices.IndexFunc(s.copies, func(c shardCopy) bool { return c.State == "STARTED" && c.Node != a.ID && !c.SearchOnly })
		if other >= 0 && s.has(func(c shardCopy) bool { return c.started() && c.Node == a.ID }) {
			return map[string]any{"index": s.index, "shard": s.number, "primary": s.copies[other].Primary, "current_node": s.copies[other].Node}
		}
	}
	return nil
}
