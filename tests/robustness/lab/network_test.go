//go:build lab

package lab

import (
	"context"
	"testing"
	"time"
)

func TestARunContinuesWhenTheNetworkOfTheLeaderIsCut(t *testing.T) {
	underLoad(t, func(ctx context.Context, s *Site, runs *Runs) error {
		for name, ways := range map[string][]Cut{"cut off": {In, Out}, "deaf": {In}, "mute": {Out}} {
			leader, err := s.leader(ctx)
			if err != nil {
				return err
			}
			cut := time.Now()
			if err := leader.Lose(ctx, 100, ways...); err != nil {
				return err
			}
			next, err := runs.NextStart(ctx, cut.Add(time.Second))
			if err != nil {
				return err
			}
			t.Logf("%s was %s; the next action started after %s", leader.Name, name, next.Sub(cut).Round(time.Millisecond))
			if err := leader.Restore(ctx); err != nil {
				return err
			}
		}
		return nil
	})
}

func TestNodesWhoseNetworkIsCutStartNothingTwice(t *testing.T) {
	underLoad(t, func(ctx context.Context, s *Site, runs *Runs) error {
		cut := []*Machine{s.Nodes[0], s.Nodes[3], s.Nodes[4]}
		for i, ways := range [][]Cut{{In}, {Out}, {In, Out}} {
			if i < 2 { // the third node shares a cluster with the second, and that cluster's run is already blocked
				if err := s.awaitAction(ctx, cut[i]); err != nil {
					return err
				}
			}
			if err := cut[i].Lose(ctx, 100, ways...); err != nil {
				return err
			}
		}
		// The first node's run moves on to another node once both the action and its cancellation have timed out.
		if _, err := runs.NextStart(ctx, time.Now()); err != nil {
			return err
		}
		for _, m := range cut {
			if err := m.Restore(ctx); err != nil {
				return err
			}
		}
		return nil
	})
}

func TestRunsGoOnOverASlowNetworkThatLosesPackets(t *testing.T) {
	underLoad(t, func(ctx context.Context, s *Site, runs *Runs) error {
		leader, err := s.leader(ctx)
		if err != nil {
			return err
		}
		slow, err := leader.Delay(ctx, 40*time.Millisecond, 20*time.Millisecond)
		if err != nil {
			return err
		}
		lossy := append([]*Machine{leader}, s.Nodes...)
		for _, m := range lossy {
			if err := m.Lose(ctx, 3, In, Out); err != nil {
				return err
			}
		}
		for begin := time.Now(); time.Since(begin) < 10*time.Second; {
			if _, err := runs.NextStart(ctx, time.Now()); err != nil {
				return err
			}
		}
		for _, m := range lossy {
			if err := m.Restore(ctx); err != nil {
				return err
			}
		}
		return slow(ctx)
	})
}
