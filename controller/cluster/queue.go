package cluster

import (
	"cmp"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// place is a run's entry in the queue of its cluster. It exists from just before the run is stored until the run ends.
type place struct {
	id          string
	queued      time.Time
	concurrency record.Concurrency
	admitted    bool
	run         run // nil until the runner is attached
	needs       record.WaitReason
	playbook    string
	// yields is true while the run has touched no node and waits for a window or the end of a freeze. Runs of other playbooks may
	// overtake this run.
	yields bool
	// touched is true once the run has locked nodes. If two admitted runs conflict, the first to lock nodes goes ahead.
	touched bool
	wants   []string // the nodes that this run could not lock because another run is ahead

	// See holds.go.
	request         struct{ Yields, Unbroken bool } // copied from the run's last reservation.Request
	unbroken        bool
	knows           []*record.Hold // the holds that were last reported to the run
	hold            *record.Hold   // nil if the run is not a hold
	wantsTurn, turn bool
	awaitsHold      string // the run ID of the hold that this run's rollback waits for, or ""
	blocks          string // what was last passed to run.Blocks
}

func newPlace(r *record.Run, queued time.Time) *place {
	return &place{id: r.ID, concurrency: r.Concurrency, playbook: r.Playbook.Name, queued: queued, hold: r.Hold, wantsTurn: r.Hold != nil,
		awaitsHold: awaitedHold(r)}
}

// attach gives a place a runner that has been told nothing yet.
func (p *place) attach(r run) { p.run, p.knows, p.blocks = r, nil, "" }

func yields(r *record.Run) bool {
	w := r.Waiting
	return r.State == record.RunRunning && w != nil && (w.For == record.WaitWindow || w.For == record.WaitFreeze) && !r.Touched()
}

// Before identifies the run that blocks a queued run. Needs is the blocking run's HeldUpBy.
type Before struct {
	Run   string
	Needs record.WaitReason
}

func (p *place) compare(other *place) int {
	return cmp.Or(p.queued.Compare(other.queued), cmp.Compare(p.id, other.id))
}

// conflicts reports whether two runs may not be advanced at the same time.
func (p *place) conflicts(other *place) bool {
	return p.hold == nil && other.hold == nil && (p.concurrency != record.Shared || other.concurrency != record.Shared)
}

// MaxQueued is the number of runs that may wait in the queue of one cluster.
const MaxQueued = 100

// Enter appends a new run to the queue of its cluster, and sets its QueuedTS. These timestamps always increase, even if the clock
// goes back. It refuses a run that would have to wait if ifFree is set, or if the queue is full.
//
// The queue cannot be ordered by CreatedTS or by ID. The clocks of replicas differ, and two requests can be admitted in a
// different order than they arrived. A new leader could then find the waiting run ahead of the running one, and admit both.
func (c *Capacity) Enter(r *record.Run, ifFree bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	state := c.stateOf(r.Cluster)
	p := newPlace(r, c.nextPlace())
	switch by := state.blocking(p); {
	case by == nil:
	case ifFree:
		return &record.RejectedError{Code: record.CodeClusterBusy, Data: record.Document{"cluster": r.Cluster, "run": by.id}}
	case state.queued() >= MaxQueued:
		return &record.RejectedError{Code: record.CodeQueueFull, Data: record.Document{"cluster": r.Cluster, "run": by.id, "count": int64(state.queued())}}
	}
	state.places = append(state.places, p)
	r.QueuedTS = &p.queued
	return nil
}

// queued returns the number of runs that have not been admitted.
func (state *clusterState) queued() (count int) {
	for _, p := range state.places {
		if !p.admitted {
			count++
		}
	}
	return count
}

// Admit admits a run that has entered the queue, if nothing is in its way, and reports whether it did.
func (c *Capacity) Admit(r *record.Run) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	state := c.stateOf(r.Cluster)
	p := state.place(r.ID)
	if p == nil || state.blocking(p) != nil {
		return false
	}
	p.admitted = true
	return true
}

// Reenter gives an approved or retried run the last place in the queue, and returns its QueuedTS. The run gets this position before
// the commit is stored, so no later run can overtake it.
func (c *Capacity) Reenter(r *record.Run, tell run) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	state := c.stateOf(r.Cluster)
	last := newPlace(r, c.nextPlace())
	last.run = tell
	state.places = append(slices.DeleteFunc(state.places, func(p *place) bool { return p.id == r.ID }), last)
	state.admit()
	return last.queued
}

// nextPlace returns a timestamp after all queue positions that this leader has assigned or restored. The caller holds mu.
func (c *Capacity) nextPlace() time.Time {
	next := c.clock.Now()
	if after := c.queued.Add(time.Millisecond); next.Before(after) {
		next = after
	}
	c.queued = next
	return next
}

// Restore puts a claimed run back at its previous queue position. A run that has begun stays admitted.
func (c *Capacity) Restore(r *record.Run) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.restore(r)
}

// restore inserts a run into the queue by its QueuedTS. The caller holds mu.
func (c *Capacity) restore(r *record.Run) {
	state := c.stateOf(r.Cluster)
	p := newPlace(r, r.CreatedTS)
	p.admitted, p.needs, p.yields, p.touched = r.State != record.RunPending, r.HeldUpBy(), yields(r), r.Touched()
	// Assume that an admitted run must not overlap with a hold, until its runner reports otherwise.
	p.unbroken = p.admitted && p.hold == nil
	if r.QueuedTS != nil {
		p.queued = *r.QueuedTS
	}
	if p.queued.After(c.queued) {
		c.queued = p.queued
	}
	at, _ := slices.BinarySearchFunc(state.places, p, (*place).compare)
	state.places = slices.Insert(state.places, at, p)
}

// Enqueue inserts a run by its QueuedTS, unless it is already queued. It then tells the run whether it may begin.
func (c *Capacity) Enqueue(r *record.Run, tell run) {
	c.mu.Lock()
	defer c.mu.Unlock()
	state := c.stateOf(r.Cluster)
	if state.place(r.ID) == nil {
		c.restore(r)
	}
	state.place(r.ID).attach(tell)
	state.admit()
}

// InTheWay returns the ID of a run that r would have to wait for now, or "".
func (c *Capacity) InTheWay(r *record.Run) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.dropIfEmpty(r.Cluster)
	if by := c.stateOf(r.Cluster).blocking(newPlace(r, time.Time{})); by != nil {
		return by.id
	}
	return ""
}

// blocking returns the place of a conflicting run that keeps p from beginning, or nil. An admitted run blocks p from anywhere in
// the queue. A waiting run blocks p if it is ahead, so that shared runs cannot starve an exclusive run.
func (state *clusterState) blocking(p *place) (by *place) {
	before := true
	for _, other := range state.places {
		switch {
		case other == p:
			before = false
		case !p.conflicts(other), other.playbook != p.playbook && state.yielding(other):
		case other.admitted:
			return other
		case before && by == nil:
			by = other
		}
	}
	return by
}

// yielding reports whether a run lets other runs overtake it, or is queued behind such a run with the same playbook.
func (state *clusterState) yielding(p *place) bool {
	return p.yields || !p.admitted && slices.ContainsFunc(state.places, func(other *place) bool { return other.yields && other.playbook == p.playbook })
}

// place returns the place of a run, or nil.
func (state *clusterState) place(id string) *place {
	if at := slices.IndexFunc(state.places, func(p *place) bool { return p.id == id }); at >= 0 {
		return state.places[at]
	}
	return nil
}

// ahead returns the run that the admitted run p must wait for before its next batch. That run has either overtaken p and locked
// nodes first, or has priority by the rules for holds. The result is nil if there is no such run, or if p is nil.
func (state *clusterState) ahead(p *place) *place {
	for _, other := range state.places {
		if p != nil && (!p.touched && other.touched && p.conflicts(other) || state.precedes(other, p)) {
			return other
		}
	}
	return nil
}

// Attach registers the receiver of a run's notifications, and tells it whether the run may begin.
func (c *Capacity) Attach(cluster, id string, r run) {
	c.mu.Lock()
	defer c.mu.Unlock()
	state := c.stateOf(cluster)
	for _, p := range state.places {
		if p.id == id {
			p.attach(r)
		}
	}
	state.admit()
	c.dropIfEmpty(cluster)
}

// Leave removes a run from the queue.
func (c *Capacity) Leave(cluster, id string) {
	if c.Left != nil {
		defer c.Left(cluster)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	state := c.stateOf(cluster)
	state.places = slices.DeleteFunc(state.places, func(p *place) bool { return p.id == id })
	state.admit()
	c.dropIfEmpty(cluster)
}

// admit admits the runs that may begin, and tells the others which run they wait for. The caller holds mu.
func (state *clusterState) admit() {
	for _, p := range state.places {
		if p.run == nil {
			continue
		}
		behind := Before{}
		if !p.admitted {
			if by := state.blocking(p); by != nil {
				behind = Before{Run: by.id, Needs: by.needs}
			}
		}
		p.admitted = behind.Run == ""
		p.run.Queued(behind)
	}
	state.wake()
}

// Committed updates the queue after a commit of r. It tells the runs behind r whether r waits for an operator, and admits the runs
// that may now overtake r.
func (c *Capacity) Committed(r *record.Run) {
	if c.committed(r) && c.Left != nil {
		c.Left(r.Cluster)
	}
}

// committed reports whether the run has just begun to let other runs overtake it.
func (c *Capacity) committed(r *record.Run) (yielded bool) {
	needs, yields := r.HeldUpBy(), yields(r)
	c.mu.Lock()
	defer c.mu.Unlock()
	state := c.clusters[r.Cluster]
	if state == nil {
		return false
	}
	p := state.place(r.ID)
	if p != nil && p.awaitsHold != awaitedHold(r) {
		p.awaitsHold = awaitedHold(r)
		state.wake()
	}
	if p != nil && p.hold != nil {
		p.hold, p.wantsTurn = r.Hold, wantsTurn(r)
		state.wake()
	} else if p != nil && (p.needs != needs || p.yields != (yields && !p.touched)) {
		yielded, p.needs, p.yields = yields && !p.touched && !p.yields, needs, yields && !p.touched
		state.admit()
		wakeWaiters(state.waiters, state.lockedBy(r.ID)) // their waits show the state of this run
	}
	return yielded
}
