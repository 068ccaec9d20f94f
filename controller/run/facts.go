package run

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/controller/cluster"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

// askForFacts polls the status of nodes until the engine cancels the request.
func (r *Runner) askForFacts(ctx context.Context, request policy.FactRequest) {
	round, every := r.Inventory.NewStatusCheck(r.cluster).Poll, max(request.Every, 100*time.Millisecond)
	maxAge := every // otherwise a short interval would get the same cached facts several times
	if request.Key.Purpose == policy.ForStop {
		maxAge = 0 // cached facts could miss a member that has just died
	}
	ctx = wire.WithMaxAge(ctx, maxAge)
	check := func() cluster.CheckResult { return round(ctx, request.Nodes) }
	if request.All {
		share := r.Inventory.Share(r.cluster)
		defer share.Leave()
		check = func() cluster.CheckResult { return r.pollAll(ctx, share, request.Recent, every) }
	}
	for ; ; request.Recent = false {
		seen := check()
		facts := policy.Facts{Key: request.Key, ID: request.ID, Nodes: seen.Nodes, Round: seen.Round}
		if request.Key.Purpose == policy.ForStop {
			facts.Locked = r.Capacity.OutOfService(r.cluster)
		}
		if seen.Stalled > 0 {
			r.stalls.add(seen.Stalled)
		}
		if ctx.Err() != nil || r.mailbox.Put(ctx, post{input: facts}) != nil {
			return
		}
		if !retry.Sleep(ctx, every) {
			return
		}
	}
}

// pollAll returns the status of all enabled nodes. See policy.FactRequest.Recent for the argument reuse.
func (r *Runner) pollAll(ctx context.Context, share *cluster.Share, reuse bool, maxAge time.Duration) (seen cluster.CheckResult) {
	if !reuse {
		return share.Round(ctx)
	}
	last, touched := r.recent.take()
	if time.Since(last.began) >= maxAge {
		last = fullPoll{began: time.Now(), silent: map[string]record.Node{}}
		seen = share.Round(ctx)
		last.note(seen.Nodes)
	} else {
		seen = r.Inventory.NewStatusCheck(r.cluster).Poll(ctx, touched)
		last.note(seen.Nodes)
		seen.Nodes = r.Inventory.EnabledNodes(r.cluster) // the inventory has the new answers, and any changes of etcd keys
		for i := range seen.Nodes {
			if n, silent := last.silent[seen.Nodes[i].NodeID]; silent {
				seen.Nodes[i] = n
			}
		}
	}
	if ctx.Err() == nil {
		r.recent.put(last)
	}
	return seen
}

// fullPoll holds the parts of a poll of all nodes that the inventory does not cache.
type fullPoll struct {
	began  time.Time
	silent map[string]record.Node
}

func (p fullPoll) note(answers []record.Node) {
	for i := range answers {
		delete(p.silent, answers[i].NodeID)
		if answers[i].Status == record.StatusUnreachable {
			p.silent[answers[i].NodeID] = answers[i]
		}
	}
}

// recentPoll holds the last poll of all nodes, and the nodes on which an action has started or ended since.
type recentPoll struct {
	mu      sync.Mutex // no other lock is taken while mu is held
	last    fullPoll
	touched map[string]bool // nil until the run reuses polls
}

func (r *recentPoll) touch(node string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.touched != nil {
		r.touched[node] = true
	}
}

// take removes the poll and the touched nodes. If the caller does not put the poll back, the next caller asks all nodes.
func (r *recentPoll) take() (last fullPoll, touched []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	last, touched = r.last, slices.Collect(maps.Keys(r.touched))
	r.last, r.touched = fullPoll{}, map[string]bool{}
	return last, touched
}

func (r *recentPoll) put(last fullPoll) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last = last
}
