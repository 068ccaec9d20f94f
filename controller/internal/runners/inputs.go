package runners

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/run"
	"github.com/replicante-io/playbooks/internal/condition"
	"github.com/replicante-io/playbooks/internal/outage"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// handoverPause is the delay before an input is retried if the run's runner is being replaced.
const handoverPause = 20 * time.Millisecond

// Tell gives an input to the run's runner, and returns the run once the result is committed.
func (p *Pool) Tell(ctx context.Context, runID string, input policy.Input) (record.Run, error) {
	for {
		answer, err := p.tryTell(ctx, runID, input)
		if !errors.Is(err, run.ErrClosed) {
			return answer, err
		}
		if !retry.Sleep(ctx, handoverPause) {
			return record.Run{}, ErrNotLeading
		}
	}
}

// tryTell makes one try to deliver an input. If the run has ended and has no runner, tryTell creates one.
func (p *Pool) tryTell(ctx context.Context, runID string, input policy.Input) (record.Run, error) {
	r, err := p.Get(runID)
	if err != nil {
		return record.Run{}, err
	}
	if r != nil {
		return r.Post(ctx, input)(ctx)
	}
	wait, err := p.revive(ctx, runID, input)
	if err != nil {
		return record.Run{}, err
	}
	return wait(ctx)
}

// revive creates a runner for an ended run, and returns a function that waits for the result of input. The input is posted before
// the runner starts, because a runner with nothing to do exits.
func (p *Pool) revive(ctx context.Context, runID string, input policy.Input) (wait func(ctx context.Context) (record.Run, error), err error) {
	select {
	case p.reviving <- struct{}{}:
		defer func() { <-p.reviving }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if r, err := p.Get(runID); r != nil || err != nil {
		return func(ctx context.Context) (record.Run, error) { return r.Post(ctx, input)(ctx) }, err
	}
	ended, err := p.shared.Store.Run(ctx, runID)
	if err != nil {
		return nil, fmt.Errorf("read run %s: %w", runID, err)
	}
	if ended.FinishTS == nil && !ended.Rests() { // the run has a runner, or is about to get one
		return nil, fmt.Errorf("run %s is being taken over: %w", runID, store.ErrUnavailable)
	}
	c, err := p.claim(ctx, runID)
	if err != nil {
		return nil, err
	}
	r := p.newRunner(c, policy.Refused{})
	wait = r.Post(ctx, input)
	if !p.own(r) {
		r.Close() // the term is over
	}
	return wait, nil
}

// WriteOff tells a run that a node has been forgotten. If the runner is being replaced, WriteOff waits for the new runner.
func (p *Pool) WriteOff(ctx context.Context, actor string, node record.NodeKey, r *run.Runner) error {
	for r != nil && r.Cluster() == node.Cluster && !r.IsCampaign() {
		err := r.Forget(ctx, node.Node, actor)
		if !errors.Is(err, run.ErrClosed) {
			return err
		}
		if !retry.Sleep(ctx, handoverPause) {
			return ErrNotLeading
		}
		r, _ = p.Get(r.ID())
	}
	return nil
}

// Members tells the runs of a cluster which of its nodes have a live key.
func (p *Pool) Members(cluster string, complete bool, present []record.Node, gone []string) {
	for _, r := range p.All() {
		if r.Cluster() == cluster && !r.IsCampaign() {
			r.Members(complete, present, gone)
		}
	}
}

// HasRun reports whether a cluster has an open run.
func (p *Pool) HasRun(cluster string) bool {
	return slices.ContainsFunc(p.All(), func(r *run.Runner) bool { return r.Cluster() == cluster })
}

// WritesChanged tells the runs of a cluster whether its shards accept writes.
func (p *Pool) WritesChanged(cluster string, shards map[string]outage.Shard) {
	for _, r := range p.All() {
		if r.Cluster() == cluster && !r.IsCampaign() {
			r.WritesChanged(shards)
		}
	}
}

// Disconnected tells the runs of a cluster which agents have lost the tunnel to their replica.
func (p *Pool) Disconnected(cluster string, reasons map[string]string) {
	for _, r := range p.All() {
		if r.Cluster() == cluster && !r.IsCampaign() {
			r.Disconnected(reasons)
		}
	}
}

// Work returns what runs and holds are doing, for each cluster that has any.
func (p *Pool) Work() map[string]*condition.Work {
	all := map[string]*condition.Work{}
	for _, r := range p.All() {
		if r.IsCampaign() {
			continue
		}
		if all[r.Cluster()] == nil {
			out, busy := p.shared.Capacity.TakenOut(r.Cluster())
			all[r.Cluster()] = &condition.Work{Out: out, Busy: busy, Runs: map[string]string{}}
			for node := range out {
				all[r.Cluster()].Runs[node], _ = p.shared.Capacity.WorkOn(record.NodeKey{Cluster: r.Cluster(), Node: node})
			}
		}
		r.AddWork(all[r.Cluster()])
	}
	return all
}

// RulesChanged sends each open run the current rules of its cluster.
func (p *Pool) RulesChanged() {
	for _, r := range p.All() {
		r.Rules(p.config.Rules.For(r.Cluster()))
	}
}

// ChildCommitted tells a campaign that one of its children has changed.
func (p *Pool) ChildCommitted(child record.Run) {
	if parent, _ := p.Get(child.Parent.RunID); parent != nil {
		child.Playbook.Spec = nil
		if child.Waiting == nil { // only the stages tell whether a wait holds up the whole run
			child.Stages = nil
		}
		parent.Child(child)
	}
}

// WakeCampaigns makes all campaigns check their clusters again.
func (p *Pool) WakeCampaigns() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id := range p.campaigns {
		p.runners[id].Wake()
	}
}
