package redis

import (
	"context"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/internal/failpoint"
)

// handOverInCluster sends CLUSTER FAILOVER to the best replica. Redis pauses writes until the replica has caught up. Redis also
// ends that pause in every case, so Finish has nothing to undo.
func (r *redis) handOverInCluster(ctx context.Context, own *server) error {
	const timeout = 12 * time.Second // the replica gives up after 5 s, and the pause ends after 10 s
	c, err := r.readCluster(ctx)
	if err == nil {
		err = c.obstacle()
	}
	if err != nil {
		return err
	}
	best, err := bestCandidate(driver.Each(c.promotable(), func(m member) candidate { return r.awaitCandidate(ctx, own, m.address) }))
	if err != nil {
		return err
	}
	asking, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err := r.servers.Get(best).ClusterFailover(asking).Err(); err != nil {
		return fmt.Errorf("CLUSTER FAILOVER on %s: %w", best, err)
	}
	failpoint.Point(failpoint.HandingOver)
	return driver.Await(ctx, timeout, func(ctx context.Context) error {
		now, err := readInfo(ctx, r.own())
		if err == nil && now.isPrimary() {
			return fmt.Errorf("%s has not taken over; see its log", best)
		}
		return err
	})
}
