package runners

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/run"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// maxClaims limits the concurrent claims. Claims run in parallel so that a slow claim does not delay the others.
const maxClaims = 16

// TakeOver claims and continues the open runs. It then calls ready() with those runs, and with the number of runners started.
//
// No run continues until all are claimed, because an action in flight must keep other runs off its node. The runs also wait until
// the inventory knows which nodes have a live key.
func (p *Pool) TakeOver(ctx context.Context, ready func(open []record.Run, continued int)) error {
	restored, err := p.config.Restores.check(ctx, p.shared.Store, p.shared.Clock.Now())
	if err != nil {
		return err
	}
	if restored {
		p.config.Log.Warn("the primary store lacks a commit that an earlier leader made, so it has been restored; open runs pause: see docs/operations/backup.md")
	}
	var open []record.Run
	err = store.RetryUnavailable(ctx, func() (err error) {
		open, err = p.shared.Store.OpenRuns(ctx)
		return err
	})
	if err != nil {
		return fmt.Errorf("list the open runs: %w", err)
	}
	p.reportClock(open)
	runners := make([]*run.Runner, len(open))
	claims, claimsCtx := errgroup.WithContext(ctx)
	claims.SetLimit(maxClaims)
	for i := range open {
		claims.Go(func() (err error) {
			runners[i], err = p.takeOverRun(claimsCtx, &open[i])
			return err
		})
	}
	if err := claims.Wait(); err != nil {
		return err
	}
	runners = slices.DeleteFunc(runners, func(r *run.Runner) bool { return r == nil })
	failpoint.Point(failpoint.Claimed)
	select {
	case <-p.shared.Inventory.Ready():
	case <-ctx.Done():
		return nil
	}
	for _, campaigns := range []bool{false, true} { // campaigns start last, because they query the runners of their children
		for _, r := range runners {
			if r.IsCampaign() == campaigns {
				p.own(r)
			}
		}
	}
	ready(open, len(runners))
	return nil
}

// takeOverRun claims an open run and returns its runner. It returns nil if the run has expired, needs no runner, or cannot be
// advanced by this leader.
func (p *Pool) takeOverRun(ctx context.Context, head *record.Run) (*run.Runner, error) {
	if head.Rests() {
		return nil, nil
	}
	left, err := p.giveUpIfUnsupported(ctx, head.ID)
	if left || errors.Is(err, store.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	c, readable, err := p.claimOrGiveUp(ctx, head.ID)
	if errors.Is(err, store.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if readable {
		head = &c.run
	}
	// An ended run gets no place in the queue, although its unsettled actions keep their nodes locked.
	if !head.State.Final() && head.State != record.RunPendingApprove && head.Campaign == nil {
		p.shared.Capacity.Restore(head)
	}
	if !readable {
		return nil, nil
	}
	return p.newRunner(c, policy.Refused{}), nil
}

// reportedSkew is the smallest clock skew between two leaders that is logged.
const reportedSkew = time.Second

// reportClock warns if the timestamps of open runs show that this replica's clock is behind the previous leader's. It cannot
// detect a clock that is ahead, because that looks the same as a period without a leader.
func (p *Pool) reportClock(open []record.Run) {
	now := p.shared.Clock.Now()
	var behind time.Duration
	var by string
	for i := range open {
		if ahead := open[i].UpdateTS.Sub(now); ahead > behind {
			behind, by = ahead, open[i].ID
		}
	}
	if behind >= reportedSkew {
		p.config.Log.Warn("the clock of this replicore process is behind the previous leader's clock; runs continue from the previous leader's timestamps; "+
			"check that time is synchronised on both machines", "behind", behind.Round(time.Millisecond).String(), "run", by)
	}
}
