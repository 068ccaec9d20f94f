package etcd

import (
	"context"
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/failpoint"
)

// HandOver transfers the leadership to a voter that has caught up. Raft first sends that voter any missing log entries. The leader
// takes no writes meanwhile, and aborts the transfer after an election timeout.
func (e *etcd) HandOver(ctx context.Context, notes driver.Notes) error {
	return e.SwitchOver(ctx, notes, "")
}

// SwitchOver implements driver.Switcher.
func (e *etcd) SwitchOver(ctx context.Context, _ driver.Notes, to string) error {
	const timeout = 15 * time.Second
	successor, err := e.findSuccessor(ctx, to)
	if err != nil || successor == nil {
		return driver.NotBegun(err)
	}
	failpoint.Point(failpoint.HandingOver)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := e.moveLeader(ctx, successor); err != nil {
		return err
	}
	return driver.Unconfirmed(driver.Await(ctx, timeout, func(ctx context.Context) error {
		now, _, err := e.own.status(ctx)
		if err == nil && (now.Leader == 0 || leads(now)) {
			return errNoSuccessor
		}
		return err
	}))
}

var errNoSuccessor = reason.Errorf("no other member has taken over").Advise("see the logs of the voters")

// CheckHandOver implements driver.Switcher.
func (e *etcd) CheckHandOver(ctx context.Context) error {
	_, err := e.findSuccessor(ctx, "")
	return err
}

// findSuccessor returns the voter that should take over. It returns nil if another member leads already.
func (e *etcd) findSuccessor(ctx context.Context, to string) (*pb.Member, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	own, _, err := e.own.status(ctx)
	switch {
	case err != nil:
		return nil, err
	case own.Leader == 0: // the member has stepped down, for example after losing its quorum
		return nil, errNoSuccessor
	case !leads(own):
		return nil, nil
	}
	c, err := e.readCluster(ctx, own)
	if err != nil {
		return nil, err
	}
	return c.chooseSuccessor(e.awaitCandidates(ctx, c), to)
}

// moveLeader requests the transfer. It also returns nil if this member has just lost the leadership.
func (e *etcd) moveLeader(ctx context.Context, to *pb.Member) error {
	_, err := e.own.call(ctx, pb.Maintenance_MoveLeader_FullMethodName, &pb.MoveLeaderRequest{TargetID: to.ID}, new(pb.MoveLeaderResponse))
	failpoint.Point(failpoint.HandingOver)
	if err == nil || errors.Is(err, rpctypes.ErrNotLeader) {
		return nil
	}
	switch err = reason.Errorf("move the leader to %s: %w", reason.Named(name(to)), err); {
	case errors.Is(err, rpctypes.ErrPermissionDenied):
		return driver.NotBegun(reason.Errorf("%w", err).Advise("run etcdctl user grant-role %s root", userName(e.config)))
	case errors.Is(err, rpctypes.ErrUserEmpty), errors.Is(err, rpctypes.ErrAuthFailed), errors.Is(err, rpctypes.ErrBadLeaderTransferee):
		return driver.NotBegun(err)
	case !errors.As(err, new(rpctypes.EtcdError)):
		err = reason.Errorf("%w; this member has not confirmed the move, so check whether it or %s hangs", err, reason.Named(name(to)))
	}
	return driver.Unconfirmed(err) // a successor that hangs starts its election when it wakes up, even if this member has given up
}

// awaitCandidates gives every other voter a few seconds to catch up with this leader.
func (e *etcd) awaitCandidates(ctx context.Context, c *cluster) []candidate {
	const timeout = 3 * time.Second
	return driver.Each(c.others, func(m *pb.Member) candidate {
		err := driver.Await(ctx, timeout, func(ctx context.Context) error { return c.checkCaughtUp(m, e.askMember(ctx, m)) })
		return candidate{m, time.Now(), err}
	})
}
