// Package harm has a model of a datastore, and judges whether runs have harmed it. It knows nothing of how a run decides: a judge that
// repeats the engine's rules agrees with a wrong one. The random histories of the engine and make chaos both use it.
package harm

import (
	"maps"
	"slices"
	"time"
)

const (
	lag = 2 // writes that a copy is behind its primary
	// A node in a crash loop is dead for loopDown of each loopPeriod.
	loopPeriod, loopDown = 5 * time.Second, time.Second
)

// Layout is what a datastore consists of.
type Layout struct {
	Shards   []Shard
	Tick     time.Duration // the step of its clock; each shard takes one write per tick
	Failover time.Duration // how long a primary is away until a copy replaces it
}

// Shard has a copy on each of its nodes. The first one begins as its primary. It serves while Needs copies run.
type Shard struct {
	ID    string
	Nodes []string
	Needs int
}

// Nodes returns the nodes that hold a copy, in order.
func (l Layout) Nodes() []string {
	var nodes []string
	for _, s := range l.Shards {
		nodes = append(nodes, s.Nodes...)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// State is the state of a node's process.
type State int

// The states of a process.
const (
	Running State = iota
	Hung          // it serves nobody, and keeps its memory
	Stopped       // it has saved its writes, and is about to start again
	Dead          // it has lost the writes since its last stop
)

// Datastore replicates asynchronously, and saves only when it is stopped. A primary that starts again before its failover is still the
// primary, and its copies drop the writes that it has lost. Only a copy that has followed the primary since its own start can replace it.
type Datastore struct {
	layout Layout
	now    time.Duration
	nodes  []node
	shards []shard
	off    map[string]bool // the switches that are off: true if a run has switched it
}

type node struct {
	id     string
	state  State
	since  time.Duration // of state
	starts int
	// Each fault lasts until its time.
	crash, hang, loop, sickness, silence time.Duration
	loopFrom                             time.Duration
	stopAt, startAt                      time.Duration // of its last restart
	holder                               string        // between Take and Give
}

type shard struct {
	copies  []shardCopy
	primary int // in copies
	acked   int // writes
	lowest  int // the least that a loss has left of acked
	outage  time.Duration
}

type shardCopy struct {
	node       int // in Datastore.nodes
	has, saved int // writes
	follows    bool
}

// New returns a datastore in which all is well.
func New(layout Layout) *Datastore {
	d := &Datastore{layout: layout, off: map[string]bool{}}
	ids := layout.Nodes()
	for _, id := range ids {
		d.nodes = append(d.nodes, node{id: id})
	}
	for _, spec := range layout.Shards {
		var s shard
		for _, id := range spec.Nodes {
			s.copies = append(s.copies, shardCopy{node: slices.Index(ids, id), follows: true})
		}
		d.shards = append(d.shards, s)
	}
	return d
}

func (d *Datastore) clone() *Datastore {
	c := *d
	c.nodes, c.shards, c.off = slices.Clone(d.nodes), slices.Clone(d.shards), maps.Clone(d.off)
	for i := range c.shards {
		c.shards[i].copies = slices.Clone(c.shards[i].copies)
	}
	return &c
}

func (d *Datastore) index(id string) int {
	return slices.IndexFunc(d.nodes, func(n node) bool { return n.id == id })
}

// Apply lets the time until an event pass, and then lets it happen. A process changes its state with the next tick.
func (d *Datastore) Apply(e Event) {
	d.Advance(e.At)
	switch _, off := d.off[e.Switch]; {
	case e.Verb == SwitchOn:
		delete(d.off, e.Switch)
	case e.Verb == SwitchOff && (!off || e.Run == ""):
		d.off[e.Switch] = e.Run != ""
	}
	i := d.index(e.Node)
	if i < 0 {
		return
	}
	switch n, until := &d.nodes[i], e.At+e.Lasts; e.Verb {
	case Crash:
		n.crash = until
	case Hang:
		n.hang = until
	case CrashLoop:
		n.loopFrom, n.loop = d.now+d.layout.Tick, until
	case Sicken:
		n.sickness = until
	case Silence:
		n.silence = max(n.silence, until)
	case Restart:
		n.stopAt = d.now + d.layout.Tick + e.Delay.Truncate(d.layout.Tick)
		n.startAt = n.stopAt + e.Lasts
	case Take:
		n.holder = e.Run
	case Give:
		if n.holder == e.Run {
			n.holder = ""
		}
	case Switchover:
		if n.state == Running {
			d.handOver(i)
		}
	}
}

// Advance lets time pass.
func (d *Datastore) Advance(to time.Duration) {
	for d.now+d.layout.Tick <= to {
		d.now += d.layout.Tick
		for i := range d.nodes {
			d.advanceNode(i)
		}
		for i := range d.shards {
			d.advanceShard(&d.shards[i], d.layout.Shards[i].Needs)
		}
	}
}

func (d *Datastore) advanceNode(i int) {
	n, state := &d.nodes[i], Running
	if d.now == n.stopAt { // a restart repairs these
		n.crash, n.hang, n.sickness = min(n.crash, d.now), min(n.hang, d.now), min(n.sickness, d.now)
	}
	switch restarts := n.stopAt <= d.now && d.now < n.startAt; {
	case d.now < n.crash, d.now < n.loop && (d.now-n.loopFrom)%loopPeriod < loopDown, restarts && n.state != Running && n.state != Stopped:
		state = Dead
	case restarts:
		state = Stopped
	case d.now < n.hang:
		state = Hung
	}
	if state == n.state {
		return
	}
	if state == Stopped && !d.Off(Failover) {
		d.handOver(i)
	}
	for _, s := range d.shards {
		for j := range s.copies {
			switch c := &s.copies[j]; {
			case c.node != i:
			case state == Stopped:
				c.saved, c.follows = c.has, false
			case state == Dead:
				c.has, c.follows = c.saved, false
			}
		}
	}
	if n.state >= Stopped && state < Stopped {
		n.starts++
	}
	n.state, n.since = state, d.now
}

// handOver moves the primaries of a running node to other copies, which catch up first.
func (d *Datastore) handOver(node int) {
	for i := range d.shards {
		s := &d.shards[i]
		if next := d.successor(s); s.copies[s.primary].node == node && next >= 0 {
			s.copies[next].has, s.primary = s.copies[s.primary].has, next
		}
	}
}

// successor returns the copy that can replace the primary and has the most writes, or -1.
func (d *Datastore) successor(s *shard) int {
	best := -1
	for i, c := range s.copies {
		if i != s.primary && c.follows && d.nodes[c.node].state == Running && (best < 0 || c.has > s.copies[best].has) {
			best = i
		}
	}
	return best
}

func (d *Datastore) running(s *shard) (copies int) {
	for _, c := range s.copies {
		if d.nodes[c.node].state == Running {
			copies++
		}
	}
	return copies
}

// failoverDue reports whether a shard gets another primary now, unless failover is off.
func (d *Datastore) failoverDue(s *shard, needs int) bool {
	n := &d.nodes[s.copies[s.primary].node]
	return n.state != Running && d.now-n.since >= d.layout.Failover && d.running(s) >= needs && d.successor(s) >= 0
}

// advanceShard counts no outage for a primary that is merely restarted in place: whoever switches failover off has chosen that.
func (d *Datastore) advanceShard(s *shard, needs int) {
	if d.failoverDue(s, needs) && !d.Off(Failover) {
		s.primary = d.successor(s)
	}
	primary, enough := &s.copies[s.primary], d.running(s) >= needs
	state := d.nodes[primary.node].state
	if !enough || state == Dead || state == Hung {
		s.outage += d.layout.Tick
	}
	if state != Running {
		return
	}
	if primary.has < s.acked {
		s.acked, s.lowest = primary.has, min(s.lowest, primary.has)
		for i := range s.copies {
			s.copies[i].has, s.copies[i].saved = min(s.copies[i].has, s.acked), min(s.copies[i].saved, s.acked)
		}
	}
	if enough {
		s.acked++
		primary.has++
	}
	for i := range s.copies {
		if c := &s.copies[i]; d.nodes[c.node].state == Running {
			c.has, c.follows = max(c.has, s.acked-lag), true
		}
	}
}

// Off reports whether a switch is off.
func (d *Datastore) Off(name string) bool {
	_, off := d.off[name]
	return off
}

// Report is what a probe can find out about a node. Only a node that runs tells more than its State.
type Report struct {
	State  State
	For    time.Duration // in that state
	Sick   bool          // it serves, and says that it is not healthy
	Silent bool          // its agent does not answer
	Starts int
	Role   string // PRIMARY if it is that of any shard
	Copies []Copy
}

// Copy is a node's copy of a shard.
type Copy struct {
	Shard, Role string
	Needs       int
}

// Probe returns how a node is now.
func (d *Datastore) Probe(id string) Report {
	i := d.index(id)
	n := &d.nodes[i]
	r := Report{State: n.state, For: d.now - n.since, Sick: d.now < n.sickness, Silent: d.now < n.silence, Starts: n.starts, Role: "SECONDARY"}
	for j, spec := range d.layout.Shards {
		if s := &d.shards[j]; s.copies[s.primary].node == i {
			r.Role, r.Copies = "PRIMARY", append(r.Copies, Copy{spec.ID, "PRIMARY", spec.Needs})
		} else if slices.Contains(spec.Nodes, id) {
			r.Copies = append(r.Copies, Copy{spec.ID, "SECONDARY", spec.Needs})
		}
	}
	return r
}

// upFrom returns when the last crash, hang or restart of a node ends.
func (n *node) upFrom() time.Duration { return max(n.crash, n.hang, n.loop, n.startAt) }

// wellFrom returns when the last fault of a node ends.
func (n *node) wellFrom() time.Duration { return max(n.crash, n.hang, n.loop, n.sickness, n.silence) }
