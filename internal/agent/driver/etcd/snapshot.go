package etcd

import (
	"context"
	"strconv"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

// factRevision is set only for the single member of a cluster. Without its data, that member founds the cluster anew under the same IDs.
const factRevision = "revision"

// Snapshot implements driver.Snapshotter.
func (e *etcd) Snapshot(ctx context.Context) (driver.Snapshot, error) {
	s := driver.Snapshot{NotChecked: "the driver etcd does not read the server's settings"}
	if c := e.lastCluster.Load(); c == nil || len(c.others) > 0 {
		return s, nil
	}
	own, _, err := e.own.status(ctx)
	s.Facts = map[string]string{factRevision: strconv.FormatInt(own.GetHeader().GetRevision(), 10)}
	return s, err
}

// Review implements driver.Snapshotter.
func (*etcd) Review(before, after driver.Snapshot) []record.Harm {
	was, _ := strconv.ParseInt(before.Facts[factRevision], 10, 64) // a missing revision is 0
	if is, _ := strconv.ParseInt(after.Facts[factRevision], 10, 64); is == 0 || is >= was {
		return nil
	}
	return []record.Harm{{Kind: record.HarmLosesData, Setting: "data-dir", Cause: "The member has started with empty or older data: its revision is lower than before the stop.",
		Advice: "Check data-dir, and check that the data volume is mounted."}}
}
