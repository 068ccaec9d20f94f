//go:build lab

package lab

import (
	"context"
	"testing"
	"time"
)

func TestRunsGoOnWhileTheDisksOfAReplicaAndANodeAreFull(t *testing.T) {
	underLoad(t, func(ctx context.Context, s *Site, runs *Runs) error {
		leader, err := s.leader(ctx)
		if err != nil {
			return err
		}
		full := []*Machine{leader, s.Nodes[2]}
		for _, m := range full {
			if err := m.FillDisk(); err != nil {
				return err
			}
		}
		for begin := time.Now(); time.Since(begin) < 10*time.Second; {
			if _, err := runs.NextStart(ctx, time.Now()); err != nil {
				return err
			}
		}
		for _, m := range full {
			if err := m.EmptyDisk(ctx); err != nil {
				return err
			}
		}
		// The etcd member on the leader's machine exits when it cannot write. It must come back.
		return eventually(ctx, leader.Run, "systemctl is-active etcd", "active")
	})
}
