package redis

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// callTimeout limits a call, or a series of checks, in a hand-over.
const callTimeout = 5 * time.Second

// handsOver reports whether the driver itself would hand the server's role over before a stop.
func (r *redis) handsOver(f *driver.Facts) bool {
	return f.HandOverMode == driver.CanHandOver && !r.config.CustomHandOver
}

func (r *redis) HandOver(ctx context.Context, notes driver.Notes) error {
	return r.handOver(ctx, notes, "")
}

// SwitchOver implements driver.Switcher.
func (r *redis) SwitchOver(ctx context.Context, notes driver.Notes, to string) error {
	if r.sentinel != nil {
		if err := r.refuseRepeats(ctx); err != nil {
			return driver.NotBegun(err)
		}
	}
	return r.handOver(ctx, notes, to)
}

func (r *redis) handOver(ctx context.Context, notes driver.Notes, to string) error {
	if r.sentinel != nil {
		if err := r.sentinel.awaitKnownRoles(ctx); err != nil {
			return driver.NotBegun(err)
		}
	}
	asking, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	own, err := readInfo(asking, r.own())
	if err == nil {
		err = driver.UnknownIn(own.checkValues)
	}
	switch {
	case err != nil:
		return driver.NotBegun(err)
	case own.Info.is("cluster_enabled"):
		return r.handOverInCluster(ctx, own, notes, to)
	case r.sentinel != nil:
		return r.handOverBySentinel(ctx, own, notes)
	}
	return errors.New("without Sentinel or Cluster, clients would not find the new primary")
}

// CheckHandOver implements driver.Switcher.
func (r *redis) CheckHandOver(ctx context.Context) error {
	own, err := readInfo(ctx, r.own())
	if err == nil && own.Info.is("cluster_enabled") {
		_, _, err = r.checkClusterHandOver(ctx, own, "")
	} else if err == nil && r.sentinel != nil {
		_, _, err = r.checkSentinelHandOver(ctx, own)
	}
	return err
}

// awaitCandidate waits briefly for a replica to catch up with this primary.
func (r *redis) awaitCandidate(ctx context.Context, own *server, address string) (c candidate) {
	const timeout = 2 * time.Second // short, because a hand-over pauses writes until the replica has caught up
	slots := recall(r.config).Slots
	var unfit error // waiting does not end it
	err := driver.Await(ctx, timeout, func(ctx context.Context) error {
		replica, err := readInfo(ctx, r.servers.Get(address))
		if err != nil {
			return unreachable("replica", address, err)
		}
		c, unfit = judgeCandidate(own, replica, address), slots.check(replica, address, time.Now())
		return c.err
	})
	c.err = cmp.Or(unfit, err)
	return c
}
