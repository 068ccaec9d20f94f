package etcd

import (
	"context"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/internal/failpoint"
)

// HandOver transfers the leadership to a voter that has caught up. Raft first sends that voter any missing log entries,
// and aborts the transfer after an election timeout.
func (e *etcd) HandOver(ctx context.Context, _ driver.Notes) error {
	const timeout = 15 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	own, _, err := e.own.status(ctx)
	if err == nil && leads(own) {
		err = e.moveLeader(ctx, own)
	}
	if err != nil {
		return err
	}
	// Wait for a new leader even if no transfer was needed, because the member may have stepped down after losing its quorum.
	return driver.Await(ctx, timeout, func(ctx context.Context) error {
		now, _, err := e.own.status(ctx)
		if err == nil && (now.Leader == 0 || leads(now)) {
			return errors.New("no other member has taken over; see the logs of the voters")
		}
		return err
	})
}

// moveLeader chooses a successor and requests the transfer. It also returns nil if this member has just lost the leadership.
func (e *etcd) moveLeader(ctx context.Context, own *pb.StatusResponse) error {
	c, err := e.readCluster(ctx, own)
	if err != nil {
		return err
	}
	best, err := c.chooseSuccessor(e.awaitCandidates(ctx, c))
	if err != nil {
		return err
	}
	_, err = e.own.call(ctx, pb.Maintenance_MoveLeader_FullMethodName, &pb.MoveLeaderRequest{TargetID: best.ID}, new(pb.MoveLeaderResponse))
	failpoint.Point(failpoint.HandingOver)
	switch {
	case errors.Is(err, rpctypes.ErrPermissionDenied):
		return fmt.Errorf("move the leader to %s: %w; that needs the role root", name(best), err)
	case err != nil && !errors.Is(err, rpctypes.ErrNotLeader):
		return fmt.Errorf("move the leader to %s: %w", name(best), err)
	}
	return nil
}

// awaitCandidates gives every other voter a few seconds to catch up with this leader.
func (e *etcd) awaitCandidates(ctx context.Context, c *cluster) []candidate {
	const timeout = 3 * time.Second
	return driver.Each(c.others, func(m *pb.Member) candidate {
		err := driver.Await(ctx, timeout, func(ctx context.Context) error { return c.checkCaughtUp(m, e.askMember(ctx, m)) })
		return candidate{m, time.Now(), err}
	})
}
