package cluster

import (
	"cmp"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// place is a run's place in the queue of its cluster, from before it is created until it has ended.
type place struct {
	id          string
	queued      time.Time
	concurrency record.Concurrency
	admitted    bool
	run         run // nil until it is attached
	needs       record.WaitReason
	playbook    string
	// yields is true while the run has touched nothing and waits for the calendar. Runs of other playbooks pass it.
	yields bool
	// touched is true once it has locked nodes. Of two admitted runs that conflict, the first to do so goes ahead.
	touched bool
	wants   []string // nodes that it could not lock because another run is ahead

	// See holds.go.
	request         struct{ Yields, Unbroken bool } // of its last reservation.Request
	unbroken        bool
	knows           []*record.Hold // what its run was last told
	hold            *record.Hold   // nil if it is none
	wantsTurn, turn bool
}

func newPlace(r *record.Run, queued time.Time) *place {
	return &place{id: r.ID, concurrency: r.Concurrency, playbook: r.Playbook.Name, queued: queued, hold: r.Hold, wantsTurn: r.Hold != nil}
}

func yields(r *record.Run) bool {
	w := r.Waiting
	return r.State == record.RunRunning && w != nil && (w.For == record.WaitWindow || w.For == record.WaitFreeze) && !r.Touched()
}

// Before is the run that keeps another one in the queue. Needs is what it waits for if an operator has to act on it: record.WaitPause or
// record.WaitApproval; else "".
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

// Enter gives a new run the last place in the queue of its cluster and sets its QueuedTS. Places are in the order of this leader's own
// sequence, whatever its clock does. With ifFree the run is refused, and the run that is in the way returned, if it would
// have to wait.
//
// CreatedTS or ids would not do: the clocks of replicas differ, and two requests can be admitted in another order than they arrived. A new
// leader that sorted by them could find the waiting run ahead of the running one, and admit both.
func (c *Capacity) Enter(r *record.Run, ifFree bool) (inTheWay string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	one := c.of(r.Cluster)
	p := newPlace(r, c.nextPlace())
	one.places = append(one.places, p)
	if by := one.blocking(p); by != nil && ifFree {
		one.places = one.places[:len(one.places)-1]
		return by.id
	}
	r.QueuedTS = &p.queued
	return ""
}

// Admit admits a run that has entered the queue, if nothing is in its way, and reports whether it did.
func (c *Capacity) Admit(r *record.Run) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	one := c.of(r.Cluster)
	p := one.place(r.ID)
	if p == nil || one.blocking(p) != nil {
		return false
	}
	p.admitted = true
	return true
}

// Reenter gives an approved or retried run the last place in the queue, and returns its QueuedTS. The run holds the place while the commit
// that records it is under way, so no later run can pass it.
func (c *Capacity) Reenter(r *record.Run, tell run) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	one := c.of(r.Cluster)
	last := newPlace(r, c.nextPlace())
	last.run = tell
	one.places = append(slices.DeleteFunc(one.places, func(p *place) bool { return p.id == r.ID }), last)
	one.admit()
	return last.queued
}

// nextPlace returns a place after all that this leader has given or restored. The caller holds mu.
func (c *Capacity) nextPlace() time.Time {
	next := c.clock.Now()
	if after := c.queued.Add(time.Millisecond); next.Before(after) {
		next = after
	}
	c.queued = next
	return next
}

// Restore gives a claimed run the place that it had. A run that has begun keeps what it was granted.
func (c *Capacity) Restore(r *record.Run) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.restore(r)
}

// restore is Restore. The caller holds mu.
func (c *Capacity) restore(r *record.Run) {
	one := c.of(r.Cluster)
	p := newPlace(r, r.CreatedTS)
	p.admitted, p.needs, p.yields, p.touched = r.State != record.RunPending, r.NeedsOperator(), yields(r), r.Touched()
	p.unbroken = p.admitted && p.hold == nil // until its runner says otherwise
	if r.QueuedTS != nil {
		p.queued = *r.QueuedTS
	}
	if p.queued.After(c.queued) {
		c.queued = p.queued
	}
	at, _ := slices.BinarySearchFunc(one.places, p, (*place).compare)
	one.places = slices.Insert(one.places, at, p)
}

// Enqueue gives a run the place that its QueuedTS says, unless it has it, and tells it about it.
func (c *Capacity) Enqueue(r *record.Run, tell run) {
	c.mu.Lock()
	defer c.mu.Unlock()
	one := c.of(r.Cluster)
	if one.place(r.ID) == nil {
		c.restore(r)
	}
	one.place(r.ID).run, one.place(r.ID).knows = tell, nil
	one.admit()
}

// InTheWay is a run that a new run would have to wait for now; "" if there is none.
func (c *Capacity) InTheWay(r *record.Run) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.tidy(r.Cluster)
	if by := c.of(r.Cluster).blocking(newPlace(r, time.Time{})); by != nil {
		return by.id
	}
	return ""
}

// blocking is the place of a run that keeps the one at p from beginning; nil when none does. Whatever was admitted does, wherever it is in the queue;
// else whatever is before it, so that shared runs cannot starve an exclusive one.
func (one *capacity) blocking(p *place) (by *place) {
	before := true
	for _, other := range one.places {
		switch {
		case other == p:
			before = false
		case !p.conflicts(other), other.playbook != p.playbook && one.yielding(other):
		case other.admitted:
			return other
		case before && by == nil:
			by = other
		}
	}
	return by
}

// yielding reports whether a run yields, or is queued behind one of its own playbook that does.
func (one *capacity) yielding(p *place) bool {
	return p.yields || !p.admitted && slices.ContainsFunc(one.places, func(other *place) bool { return other.yields && other.playbook == p.playbook })
}

// place returns the place of a run, or nil.
func (one *capacity) place(id string) *place {
	if at := slices.IndexFunc(one.places, func(p *place) bool { return p.id == id }); at >= 0 {
		return one.places[at]
	}
	return nil
}

// ahead returns the run that goes before the next batch of an admitted one, which may be nil: it has passed that one and has the cluster now, or
// precedes it. It returns nil if none does.
func (one *capacity) ahead(p *place) *place {
	for _, other := range one.places {
		if p != nil && (!p.touched && other.touched && p.conflicts(other) || one.precedes(other, p)) {
			return other
		}
	}
	return nil
}

// Attach says whom to tell about the place of a run, and tells it.
func (c *Capacity) Attach(cluster, id string, r run) {
	c.mu.Lock()
	defer c.mu.Unlock()
	one := c.of(cluster)
	for _, p := range one.places {
		if p.id == id {
			p.run, p.knows = r, nil
		}
	}
	one.admit()
	c.tidy(cluster)
}

// Leave gives the place of a run up.
func (c *Capacity) Leave(cluster, id string) {
	if c.Left != nil {
		defer c.Left(cluster)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	one := c.of(cluster)
	one.places = slices.DeleteFunc(one.places, func(p *place) bool { return p.id == id })
	one.admit()
	c.tidy(cluster)
}

// admit admits the runs that may begin, and tells the others which run they wait for. The caller holds mu.
func (one *capacity) admit() {
	for _, p := range one.places {
		if p.run == nil {
			continue
		}
		behind := Before{}
		if !p.admitted {
			if by := one.blocking(p); by != nil {
				behind = Before{Run: by.id, Needs: by.needs}
			}
		}
		p.admitted = behind.Run == ""
		p.run.Queued(behind)
	}
	one.wake()
}

// Committed takes note of how a run is now. It tells those that wait for it if an operator has to act on it or has done so, and admits
// those that may pass it.
func (c *Capacity) Committed(r *record.Run) {
	if c.committed(r) && c.Left != nil {
		c.Left(r.Cluster)
	}
}

// committed reports whether the run has just begun to yield.
func (c *Capacity) committed(r *record.Run) (yielded bool) {
	needs, yields := r.NeedsOperator(), yields(r)
	c.mu.Lock()
	defer c.mu.Unlock()
	one := c.clusters[r.Cluster]
	if one == nil {
		return false
	}
	if p := one.place(r.ID); p != nil && p.hold != nil {
		p.hold, p.wantsTurn = r.Hold, wantsTurn(r)
		one.wake()
	} else if p != nil && (p.needs != needs || p.yields != (yields && !p.touched)) {
		yielded, p.needs, p.yields = yields && !p.touched && !p.yields, needs, yields && !p.touched
		one.admit()
	}
	return yielded
}
