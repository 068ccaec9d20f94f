package recap

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/api/limit"
	"github.com/replicante-io/playbooks/record"
)

const (
	maxDigests   = 16   // the number of runs whose digests are cached
	eventsAtOnce = 2000 // the number of events that one store query reads
	// A digest keeps only the latest commands, the longest waits, and the longest periods without events.
	maxCommands = 200
	maxWaits    = 200
	maxLulls    = 32
)

// digest is a running summary of a run's events. Its size grows with the number of nodes, but not with the number of events.
type digest struct {
	seq  int64
	last time.Time // the time of the last event

	nodes  []*effort // sorted by ID, followed by the nodes that joined later
	byName map[string]*effort

	commands     []record.Event
	commandCount int
	waits        []wait        // the waits that have ended
	waiting      *record.Event // the event that began the current wait, if any
	ended        bool
	lulls        []lull
}

// effort tracks how long the run has worked on a node.
type effort struct {
	name       string
	state      record.NodeState
	first      time.Time     // when work on the node first began; valid only if `begun` is true
	since      time.Time     // when the node entered its current state
	busy       time.Duration // the working time before the current state
	begun      bool
	hadFailure bool // true if the node or one of its attempts has failed
}

func (e *effort) took(now time.Time) time.Duration {
	if e.state == record.NodeRunning {
		return e.busy + max(0, now.Sub(e.since))
	}
	return e.busy
}

// period is a time interval.
type period struct{ from, to time.Time }

func (p period) length() time.Duration { return p.to.Sub(p.from) }

// wait is a period in which the run waited, with the event that began it.
type wait struct {
	period
	event record.Event
}

// lull is a period without events. The field idle is true if the run was waiting or had ended.
type lull struct {
	period
	idle bool
}

func longestFirst[T interface{ length() time.Duration }](a, b T) int {
	return cmp.Compare(b.length(), a.length())
}

// keepLongest appends an item. Once the list has 2*keep items, it drops the half with the shortest durations.
func keepLongest[T interface{ length() time.Duration }](items []T, item T, keep int) []T {
	items = append(items, item)
	if len(items) < 2*keep {
		return items
	}
	slices.SortFunc(items, longestFirst)
	return items[:keep]
}

func (d *digest) node(name string) *effort {
	if d.byName[name] == nil {
		if d.byName == nil {
			d.byName = map[string]*effort{}
		}
		d.byName[name] = &effort{name: name, state: record.NodePending}
		d.nodes = append(d.nodes, d.byName[name])
	}
	return d.byName[name]
}

// lullUntil returns the period from the last event to the given time.
func (d *digest) lullUntil(to time.Time) lull {
	return lull{period{d.last, to}, d.waiting != nil || d.ended}
}

// add updates the digest with the next event.
func (d *digest) add(e record.Event) {
	if d.seq > 0 && e.TS.Sub(d.last) >= minIdleCut {
		d.lulls = keepLongest(d.lulls, d.lullUntil(e.TS), maxLulls)
	}
	d.seq, d.last = e.Seq, e.TS
	if e.Actor != "" {
		d.commandCount++
		d.commands = append(d.commands, e)
		if len(d.commands) > maxCommands {
			d.commands = slices.Delete(d.commands, 0, 1)
		}
	}
	state, _ := e.Data["state"].(string)
	switch e.Type {
	case record.EventRunWaiting, record.EventRunFinished:
		if d.waiting != nil {
			d.waits = keepLongest(d.waits, wait{period{d.waiting.TS, e.TS}, *d.waiting}, maxWaits)
		}
		d.waiting, d.ended = nil, d.ended || e.Type == record.EventRunFinished
		if e.Data["for"] != nil {
			d.waiting = &e
		}
	case record.EventRunRetried:
		d.ended = false
	case record.EventNodeState, record.EventNodeResolved:
		d.node(e.Node).become(record.NodeState(state), e.TS)
	case record.EventNodesState:
		names, _ := e.Data["nodes"].([]any)
		for _, name := range names {
			d.node(fmt.Sprint(name)).become(record.NodeState(state), e.TS)
		}
	case record.EventNodeAdded:
		d.node(e.Node)
	case record.EventActionRetry, record.EventActionFailed, record.EventActionUnknown:
		d.node(e.Node).hadFailure = true
	}
}

func (e *effort) become(state record.NodeState, at time.Time) {
	e.busy, e.state, e.since, e.hadFailure = e.took(at), state, at, e.hadFailure || state.Failed()
	if state == record.NodeRunning && !e.begun {
		e.begun, e.first = true, at
	}
}

// digests is an LRU cache of run digests.
type digests struct {
	mu     sync.Mutex
	recent []*keptDigest // least recently used first
}

type keptDigest struct {
	key    string
	turn   limit.Slots // a cancellable lock that guards digest
	digest *digest     // nil until the nodes have been read
}

func (all *digests) of(run *record.Run) *keptDigest {
	// The key includes the restore time, because event numbers are reused after the store is restored from a backup.
	key := fmt.Sprint(run.ID, run.RestoredTS)
	all.mu.Lock()
	defer all.mu.Unlock()
	kept := &keptDigest{key: key, turn: make(limit.Slots, 1)}
	if at := slices.IndexFunc(all.recent, func(d *keptDigest) bool { return d.key == key }); at >= 0 {
		kept = all.recent[at]
		all.recent = slices.Delete(all.recent, at, at+1)
	} else if len(all.recent) == maxDigests {
		all.recent = slices.Delete(all.recent, 0, 1)
	}
	all.recent = append(all.recent, kept)
	return kept
}

// withDigest brings the digest of a run up to date and calls use() with it. The callback must not retain the digest. If ctx expires
// first, the next call continues from the last event that was read.
func (r *Reader) withDigest(ctx context.Context, run *record.Run, use func(*digest)) error {
	kept := r.digests.of(run)
	if !kept.turn.Take(ctx) {
		return ctx.Err()
	}
	defer kept.turn.Leave()
	if kept.digest == nil {
		heads, err := r.Store.RunNodeHeads(ctx, run.ID)
		if err != nil {
			return fmt.Errorf("read the nodes of run %s: %w", run.ID, err)
		}
		slices.SortFunc(heads, func(a, b record.RunNode) int { return record.CompareIDs(a.Node, b.Node) })
		kept.digest = &digest{}
		for i := range heads {
			if e := kept.digest.node(heads[i].Node); heads[i].State.Final() { // a node that is left out at the start has no event
				e.state = heads[i].State
			}
		}
	}
	for d := kept.digest; d.seq < run.Seq; {
		events, err := r.Store.Events(ctx, run.ID, d.seq, eventsAtOnce)
		if err != nil {
			return fmt.Errorf("read the events of run %s: %w", run.ID, err)
		}
		if len(events) == 0 {
			break
		}
		for _, e := range events {
			d.add(e)
		}
	}
	use(kept.digest)
	return nil
}
