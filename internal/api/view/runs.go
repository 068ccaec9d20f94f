// Package view reads runs and clusters for the API.
package view

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/limit"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// While the primary store is unavailable, the leader serves its unfinished runs from memory, as of their last commit.

// DegradedAfter is how long the leader waits for the store before it serves a read from memory. If the store is already known to be
// unavailable, the leader does not wait at all.
const DegradedAfter = 3 * time.Second

// Memory gives access to the unfinished runs that the leader holds in memory.
type Memory interface {
	// CommittedRun returns an unfinished run as of its last commit. The result delayed is true while the next commit is waiting for
	// the store, and run.Waiting then reports that wait.
	CommittedRun(runID string) (run record.Run, delayed, ok bool)
	// CommittedNodes returns the records of a run's nodes, sorted by name.
	CommittedNodes(runID string) ([]record.RunNode, bool)
	// CommittedRuns returns all unfinished runs, newest first, without their playbooks' specs.
	CommittedRuns() []record.Run
}

// Runs reads runs and the records of their nodes.
type Runs struct {
	Store store.Store
	// Memory returns nil while this replica does not lead.
	Memory func() Memory
	// StoreUnavailable returns the time at which the store became unavailable, or the zero time. See api.Config.
	StoreUnavailable func() (since time.Time, reason error)

	targets runTargets
}

// StoreFailed reports whether err means that the store did not answer.
func StoreFailed(err error) bool {
	return errors.Is(err, store.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded)
}

// StoreWait returns a record.Wait that describes the current store outage, or nil if no outage is known.
func (r *Runs) StoreWait() *record.Wait {
	if r.StoreUnavailable == nil {
		return nil
	}
	since, reason := r.StoreUnavailable()
	if since.IsZero() {
		return nil
	}
	wait := &record.Wait{For: record.WaitStore, Since: since}
	if reason != nil {
		wait.Data = record.Document{"error": reason.Error()}
	}
	return wait
}

// committed is an unfinished run that this replica holds in memory.
type committed struct {
	Memory
	run     record.Run
	delayed bool // true if the run's next commit is waiting for the store
}

// committedRun returns nil if this replica does not have the run in memory.
func (r *Runs) committedRun(id string) *committed {
	c := r.Memory()
	if c == nil {
		return nil
	}
	run, delayed, found := c.CommittedRun(id)
	if !found {
		return nil
	}
	if !delayed && !run.State.Final() {
		run.Waiting = r.StoreWait()
		if run.Waiting == nil {
			run.Waiting = &record.Wait{For: record.WaitStore, Since: record.Now()}
		}
	}
	return &committed{Memory: c, run: run, delayed: delayed}
}

// read calls fromStore, and reports whether the caller must fall back to memory because the store did not respond in time. The
// fallback is possible only if inMemory is true. In that case, a store that is known to be unavailable is not tried at all.
func (r *Runs) read(ctx context.Context, inMemory, unavailable bool, fromStore func(ctx context.Context) error) (degraded bool, err error) {
	if !inMemory {
		return false, fromStore(ctx)
	}
	if unavailable {
		return true, nil
	}
	asking, cancel := context.WithTimeout(ctx, DegradedAfter)
	defer cancel()
	err = fromStore(asking)
	if StoreFailed(err) && ctx.Err() == nil {
		return true, nil
	}
	return false, err
}

// Run reads a run.
func (r *Runs) Run(ctx context.Context, id string) (run record.Run, err error) {
	memory := r.committedRun(id)
	degraded, err := r.read(ctx, memory != nil, memory != nil && memory.delayed, func(ctx context.Context) (err error) {
		run, err = r.Store.Run(ctx, id)
		return err
	})
	if degraded {
		return memory.run, nil
	}
	return run, err
}

// memoryCursor is the cursor prefix for pages that are served from memory. It cannot clash with a store's cursors, which have no
// colon.
const memoryCursor = "memory:"

// Nodes reads a page of a run's node records. All pages of a list come from the same source, either memory or the store.
func (r *Runs) Nodes(ctx context.Context, id string, states []record.NodeState, page store.Page) (items []record.RunNode, next string, err error) {
	memory := r.committedRun(id)
	after, continued := strings.CutPrefix(page.Cursor, memoryCursor)
	if continued && memory == nil {
		return nil, "", problem.New(http.StatusServiceUnavailable, problem.CodeStoreUnavailable,
			"the leader changed while this list was being read: read it again from its beginning")
	}
	inMemory := memory != nil && (continued || page.Cursor == "")
	degraded, err := r.read(ctx, inMemory, inMemory && (memory.delayed || continued), func(ctx context.Context) (err error) {
		items, next, err = ReadPage(page, nil, func(page store.Page) ([]record.RunNode, string, error) {
			return r.Store.RunNodes(ctx, id, states, page)
		})
		return err
	})
	if !degraded {
		return items, next, err
	}
	nodes, found := memory.CommittedNodes(id)
	if !found {
		return nil, "", fmt.Errorf("list the nodes of run %s: %w", id, store.ErrUnavailable)
	}
	items = nil
	for _, n := range nodes {
		switch {
		case continued && n.Node <= after, len(states) > 0 && !slices.Contains(states, n.State):
		case len(items) == page.Limit:
			return items, memoryCursor + items[len(items)-1].Node, nil
		default:
			items = append(items, n)
		}
	}
	return items, "", nil
}

// Node reads the record of one node of a run.
func (r *Runs) Node(ctx context.Context, id, name string) (node record.RunNode, err error) {
	memory := r.committedRun(id)
	degraded, err := r.read(ctx, memory != nil, memory != nil && memory.delayed, func(ctx context.Context) (err error) {
		node, err = r.Store.RunNode(ctx, id, name)
		return err
	})
	if !degraded {
		return node, err
	}
	nodes, found := memory.CommittedNodes(id)
	if !found {
		return node, fmt.Errorf("read the record of node %s: %w", name, store.ErrUnavailable)
	}
	at, found := slices.BinarySearchFunc(nodes, name, func(n record.RunNode, name string) int { return cmp.Compare(n.Node, name) })
	if !found {
		return node, store.ErrNotFound
	}
	return nodes[at], nil
}

// searchReads is the maximum number of store queries for one page of a text search.
const searchReads = 3

// List reads a page of runs, filtered by keep(). If the result partial is true, the page comes from memory and contains only
// unfinished runs.
func (r *Runs) List(ctx context.Context, filter store.RunFilter, keep func(*record.Run) bool, page store.Page) (items []record.Run, next string, partial bool, err error) {
	reads := 0
	c := r.Memory()
	degraded, err := r.read(ctx, c != nil && page.Cursor == "", r.StoreWait() != nil, func(ctx context.Context) (err error) {
		items, next, err = ReadPage(page, keep, func(page store.Page) ([]record.Run, string, error) {
			reads++
			if filter.Scan > 0 && reads > searchReads {
				return nil, page.Cursor, nil // ends the page
			}
			return r.Store.Runs(ctx, filter, page)
		})
		return err
	})
	if !degraded {
		return items, next, false, err
	}
	items = slices.DeleteFunc(c.CommittedRuns(), func(run record.Run) bool {
		return !keep(&run) || !filter.Matches(&run)
	})
	return items[:min(len(items), page.Limit)], "", true, nil
}

// Wait returns a record.Wait if a store outage is delaying the updates of a run, and nil otherwise.
func (r *Runs) Wait(id string) *record.Wait {
	if memory := r.committedRun(id); memory != nil && memory.delayed && !memory.run.State.Final() {
		return memory.run.Waiting
	}
	return r.StoreWait()
}

// Heads reads a run and a short form of its node records (see store.Store.RunNodeHeads). The leader serves an unfinished run from
// memory. Heads takes no read slot, because the calling request already holds one.
func (r *Runs) Heads(ctx context.Context, id string) (run record.Run, nodes []record.RunNode, after int64, err error) {
	if c := r.Memory(); c != nil {
		run, delayed, known := c.CommittedRun(id)
		// The nodes may come from a later commit than the run. The caller then applies that commit's events again, which is
		// harmless.
		if nodes, found := c.CommittedNodes(id); known && found {
			if wait := r.StoreWait(); wait != nil && !delayed && !run.State.Final() {
				run.Waiting = wait
			}
			return run, nodes, run.Seq, nil
		}
	}
	ctx, cancel := context.WithTimeout(ctx, limit.ReadTimeout)
	defer cancel()
	if run, err = r.Store.Run(ctx, id); err != nil {
		return run, nil, 0, err
	}
	after = run.Seq
	nodes, err = r.Store.RunNodeHeads(ctx, id)
	if err == nil {
		run, err = r.Store.Run(ctx, id)
	}
	return run, nodes, after, err
}

// runTargets caches the cluster and the playbook of runs, which never change.
type runTargets struct {
	mu     sync.Mutex
	known  map[string]access.Target
	oldest []string
}

// maxRunTargets is the size of the runTargets cache.
const maxRunTargets = 10000

func (t *runTargets) put(id string, target access.Target) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.known == nil {
		t.known = map[string]access.Target{}
	}
	if _, known := t.known[id]; known {
		return
	}
	if len(t.oldest) == maxRunTargets {
		delete(t.known, t.oldest[0])
		t.oldest = slices.Delete(t.oldest, 0, 1)
	}
	t.known[id], t.oldest = target, append(t.oldest, id)
}

// Target returns the cluster and the playbook of a run.
func (r *Runs) Target(ctx context.Context, id string) (access.Target, error) {
	r.targets.mu.Lock()
	target, known := r.targets.known[id]
	r.targets.mu.Unlock()
	if known {
		return target, nil
	}
	run, err := r.Run(ctx, id)
	if err != nil {
		return access.Target{}, err
	}
	target = TargetOf(&run)
	r.targets.put(id, target)
	return target, nil
}

// TargetOf returns the cluster and playbook that a run's permissions are checked against.
func TargetOf(run *record.Run) access.Target {
	return access.Target{Cluster: run.Cluster, Playbook: run.Playbook.Name}
}
