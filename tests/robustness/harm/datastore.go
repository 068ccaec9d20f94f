// Package harm models a datastore, and judges whether runs have harmed it. The judge deliberately knows nothing about the engine's
// rules, because a judge that repeated them would also repeat their mistakes. Both the engine's property tests and make chaos use
// it.
package harm

import (
	"maps"
	"slices"
	"time"
)

const (
	lag = 2 // how many writes a secondary lags behind its primary
	// A node in a crash loop dies once per loopPeriod, and stays dead for loopDown.
	loopPeriod, loopDown = 5 * time.Second, time.Second
)

// Layout describes the shards and the timing of a datastore.
type Layout struct {
	Shards   []Shard
	Tick     time.Duration // one step of the simulated clock; each shard accepts one write per tick
	Failover time.Duration // how long a primary must be down before a secondary replaces it
}

// Shard describes a shard with one copy on each listed node. The first node starts as the primary. The field Needs is the number
// of copies that must be running for the shard to be available.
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
	Hung          // does not respond, but keeps its data in memory
	Stopped       // has saved its writes, and is about to start again
	Dead          // has lost all writes since its last clean stop
)

// Datastore models a database that replicates asynchronously, and saves to disk only on a clean stop. A crashed primary that returns
// before the failover remains the primary, and its secondaries then drop the writes that it lost. A secondary can be promoted only
// if it has replicated from the primary since the secondary last started.
type Datastore struct {
	layout Layout
	now    time.Duration
	nodes  []node
	shards []shard
	off    map[string]bool // the switches that are off; the value is true if a run turned the switch off
}

type node struct {
	id     string
	state  State
	since  time.Duration // when the node entered the state
	starts int
	// The time at which each kind of fault ends.
	crash, hang, loop, sickness, silence time.Duration
	loopFrom                             time.Duration
	stopAt, startAt                      time.Duration // when the node's last restart begins and ends
	holder                               string        // the hold on this node, between the events Take and Give
}

type shard struct {
	copies  []shardCopy
	primary int // index into copies
	acked   int // number of acknowledged writes
	lowest  int // the lowest value that the field acked has dropped to after writes were lost
	outage  time.Duration
}

type shardCopy struct {
	node       int // index into Datastore.nodes
	has, saved int // number of writes in memory, and on disk
	follows    bool
}

// New returns a healthy datastore.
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

// Apply advances the clock to the time of e, and then applies e. The affected process changes its state on the next tick.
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
	if d.now == n.stopAt { // a restart ends any crash, hang or sickness of the node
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

// handOver promotes a secondary in each shard whose primary is the given running node. The secondary catches up first.
func (d *Datastore) handOver(node int) {
	for i := range d.shards {
		s := &d.shards[i]
		if next := d.successor(s); s.copies[s.primary].node == node && next >= 0 {
			s.copies[next].has, s.primary = s.copies[s.primary].has, next
		}
	}
}

// successor returns the index of the most up-to-date copy that can be promoted, or -1 if there is none.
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

// failoverDue reports whether the shard would fail over now, assuming that failover is switched on.
func (d *Datastore) failoverDue(s *shard, needs int) bool {
	n := &d.nodes[s.copies[s.primary].node]
	return n.state != Running && d.now-n.since >= d.layout.Failover && d.running(s) >= needs && d.successor(s) >= 0
}

// advanceShard simulates one tick of a shard. A clean restart of the primary does not count as an outage, because an operator who
// switches failover off has accepted that downtime.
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

// Report is what a probe can find out about a node. If the node is not running, a probe sees only State.
type Report struct {
	State  State
	For    time.Duration // how long the node has been in State
	Sick   bool          // true if the node serves requests, but reports that it is unhealthy
	Silent bool          // true if the node's agent does not respond
	Starts int
	Role   string // PRIMARY if the node is the primary of any shard
	Copies []Copy
}

// Copy is a node's copy of a shard.
type Copy struct {
	Shard, Role string
	Needs       int
}

// Probe returns the current status of a node.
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

// upFrom returns the time at which a node's last crash, hang or restart ends.
func (n *node) upFrom() time.Duration { return max(n.crash, n.hang, n.loop, n.startAt) }

// healthyFrom returns the time at which a node's last fault ends.
func (n *node) healthyFrom() time.Duration {
	return max(n.crash, n.hang, n.loop, n.sickness, n.silence)
}
