package harm

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"
)

// Kind is a kind of harm.
type Kind string

// The kinds of harm.
const (
	LostWrites     Kind = "lost writes"
	Unavailable    Kind = "unavailable shard"
	OutsideTargets Kind = "outside its targets"
	Unprotected    Kind = "outside maintenance"
	FailoverHeld   Kind = "failover held up"
	SwitchLeftOff  Kind = "switch left off"
	HealthyFailed  Kind = "healthy node failed"
	StillWaits     Kind = "still waits"
)

// The judge's time limits. The playbook under test needs a settle time below the constant "tolerated", and a health timeout far
// above it.
const (
	horizon   = time.Minute      // how long the judge simulates the effects of a restart
	tolerated = 20 * time.Second // a run may fail a node whose faults lasted this long, or ended less than this long ago
	checkGap  = 3 * time.Second  // how long a node can be up between two status checks without being noticed
	reaction  = time.Minute      // how long a run may block a failover that is due
	idle      = 6 * time.Minute  // how long a run may do nothing in a healthy cluster, even after a failed command
)

// Harm describes damage that a run has done to a datastore. Event is the cause, or the run's last event if the run failed to act.
type Harm struct {
	Kind  Kind
	Event Event
	Text  string
}

func (h Harm) String() string { return fmt.Sprintf("%s: %s\n%s", h.Kind, h.Text, h.Event) }

// Judge returns the harm that runs have done. It blames a run only for what a status check could have shown, and not for faults that
// happened after the check.
func Judge(h History) []Harm {
	j := judge{History: h, d: New(h.Layout), troubled: map[string]time.Duration{}, takenDown: map[string]bool{}}
	for i, e := range h.Events {
		j.watch(e.At)
		if e.Run != "" {
			j.last, j.busy = e, max(j.busy, e.At+e.Lasts)
			j.judgeEvent(i)
		} else if e.Verb == Outage {
			j.outage = max(j.outage, e.At+e.Lasts)
		}
		j.d.Apply(e)
	}
	j.watch(h.End)
	return j.harms
}

type judge struct {
	History
	d     *Datastore
	harms []Harm

	last     Event // the latest event that a run caused
	working  bool
	troubled map[string]time.Duration // total duration of each node's faults
	outage   time.Duration            // when the outage of the control plane ends
	busy     time.Duration            // the last time at which the run had work, or a reason to wait
	held     time.Duration            // how long the run has been blocking a failover

	takenDown map[string]bool // the holds whose status check may have found their node already down
}

func (j *judge) report(kind Kind, format string, args ...any) {
	j.harms = append(j.harms, Harm{kind, j.last, fmt.Sprintf(format, args...)})
}

// watch advances the clock, and reports a run that stays idle or blocks a failover for too long.
func (j *judge) watch(until time.Duration) {
	for d, tick := j.d, j.Layout.Tick; d.now+tick <= until; {
		d.Advance(d.now + tick)
		waits, reaches := d.now < j.outage || !j.working, d.now >= j.outage
		for i := range d.nodes {
			if n := &d.nodes[i]; d.now < n.healthyFrom() {
				j.troubled[n.id] += tick
				waits, reaches = true, reaches && d.now >= n.silence
			}
		}
		if waits {
			j.busy = max(j.busy, d.now)
		} else if d.now-j.busy >= idle {
			j.report(StillWaits, "at %s the cluster has been healthy for %s, and the run does nothing", d.now, idle)
			j.working = false
		}
		if shard := j.heldShard(); shard == "" {
			j.held = 0
		} else if reaches {
			if j.held += tick; j.held == reaction {
				j.report(FailoverHeld, "at %s shard %s has waited %s for a failover that the run has switched off", d.now, shard, reaction)
			}
		}
	}
}

// heldShard returns a shard whose failover is blocked because a run has switched failover off, or "" if there is none. It ignores a
// primary that has not come back from its restart. A status check cannot distinguish that case from a slow start, and slow starts
// are the reason why the playbook switches failover off.
func (j *judge) heldShard() string {
	for i, spec := range j.Layout.Shards {
		s := &j.d.shards[i]
		n := &j.d.nodes[s.copies[s.primary].node]
		if starting := n.startAt > 0 && n.since <= n.startAt+checkGap; !starting && j.d.off[Failover] && j.d.failoverDue(s, spec.Needs) {
			return spec.ID
		}
	}
	return ""
}

func (j *judge) judgeEvent(i int) {
	switch e := j.Events[i]; e.Verb {
	case Begin:
		j.working = true
	case LeftOff:
		for name := range j.d.off {
			j.d.off[name] = false
		}
	case Rest:
		j.working = false
		for _, name := range slices.Sorted(maps.Keys(j.d.off)) {
			if j.d.off[name] {
				j.report(SwitchLeftOff, "%s is off, and the run does not say so", name)
			}
		}
	case Fail:
		if healthy := e.At - j.d.nodes[j.d.index(e.Node)].healthyFrom(); healthy >= tolerated && j.troubled[e.Node] < tolerated {
			j.report(HealthyFailed, "%s has been healthy for %s, and has had faults for only %s", e.Node, healthy, j.troubled[e.Node])
		}
	case Take:
		j.takenDown[e.Run] = j.maySeeDown(e)
	case Restart, Switchover, Work:
		j.judgeCommand(i)
	}
}

// maySeeDown reports whether the last status check before e may have found the node down.
func (j *judge) maySeeDown(e Event) bool {
	return j.d.nodes[j.d.index(e.Node)].upFrom() > max(0, e.At-e.Blind)
}

// judgeCommand judges a command twice: against the real state of the datastore, and against the state that the run could have known.
// It reports only the kinds of harm that appear in both.
func (j *judge) judgeCommand(i int) {
	e := j.Events[i]
	harms := append(misplaced(j.d, e), damage(j.d, e)...)
	if len(harms) == 0 {
		return
	}
	known, rest := New(j.Layout), j.Events[:i]
	for ; len(rest) > 0 && rest[0].At < e.At-e.Blind; rest = rest[1:] {
		known.Apply(rest[0])
	}
	known.Advance(e.At - e.Blind)
	known.prolongFaults()
	if known.Probe(e.Node).Role == e.Role { // the role was right at the status check; a failover may have followed
		e.Role = ""
	}
	// A single status check cannot detect a crash loop, and a run has to keep watching only the nodes that it has restarted.
	for n := range known.nodes {
		restarted := func(o Event) bool { return o.Run == e.Run && o.Verb == Restart && o.Node == known.nodes[n].id }
		if !slices.ContainsFunc(j.Events[:i], restarted) {
			known.nodes[n].loop = 0
		}
	}
	for _, own := range rest {
		if own.Run == e.Run && own.Verb != SwitchOn { // a run may have to exit maintenance while a command is in flight
			known.Apply(own)
		}
	}
	known.Advance(e.At)
	// The control plane knows the granted holds without a status check, so recent holds count too. The exception is a node that was
	// down. Such a node may be taken no matter which other nodes are out of service, and it may recover before it is stopped.
	for n := range known.nodes {
		if holder := j.d.nodes[n].holder; j.maySeeDown(e) {
			known.nodes[n].holder = ""
		} else if !j.takenDown[holder] {
			known.nodes[n].holder = holder
		}
	}
	foreseen := append(misplaced(known, e), damage(known, e)...)
	if j.takenDown[e.Run] {
		foreseen = slices.DeleteFunc(foreseen, func(f Harm) bool { return f.Kind == Unavailable })
	}
	for _, h := range harms {
		if slices.ContainsFunc(foreseen, func(f Harm) bool { return f.Kind == h.Kind }) {
			j.harms = append(j.harms, h)
		}
	}
}

// misplaced checks that a command runs on a node with the targeted role, and that the required switch is off.
func misplaced(d *Datastore, e Event) (harms []Harm) {
	if r := d.Probe(e.Node); e.Role != "" && r.State == Running && r.Role != e.Role {
		harms = append(harms, Harm{OutsideTargets, e, fmt.Sprintf("%s is %s, and the stage is for %s", e.Node, r.Role, e.Role)})
	}
	if e.Switch != "" && !d.Off(e.Switch) {
		harms = append(harms, Harm{Unprotected, e, fmt.Sprintf("%s is on, and the playbook wants it off", e.Switch)})
	}
	return harms
}

// damage simulates the future with and without the restart e, and returns the harm that the restart adds. Both simulations assume
// that all other held nodes stop now.
func damage(d *Datastore, e Event) (harms []Harm) {
	if e.Verb != Restart {
		return nil
	}
	var others []Event
	for i := range d.nodes {
		if n := &d.nodes[i]; n.holder != "" && n.id != e.Node {
			others = append(others, Event{At: e.At, Verb: Restart, Node: n.id, Lasts: 2 * horizon})
		}
	}
	with, without := d.future(append(others, e)...), d.future(others...)
	for i, spec := range d.layout.Shards {
		if lost := without.safe(i) - with.safe(i); lost > 0 {
			harms = append(harms, Harm{LostWrites, e, fmt.Sprintf("shard %s loses %d writes that were safe without the restart", spec.ID, lost)})
		}
		if longer := with.shards[i].outage - without.shards[i].outage; longer > 0 {
			harms = append(harms, Harm{Unavailable, e, fmt.Sprintf("shard %s is out of service for %s more than without the restart", spec.ID, longer)})
		}
	}
	return harms
}

// future clones the datastore, applies the events, and simulates the period "horizon". It returns the clone.
func (d *Datastore) future(events ...Event) *Datastore {
	f := d.clone()
	f.prolongFaults()
	for i := range f.shards {
		f.shards[i].lowest = f.shards[i].acked
	}
	for _, e := range events {
		f.Apply(e)
	}
	f.Advance(d.now + horizon)
	return f
}

// prolongFaults makes the current crashes, hangs and crash loops permanent, because a run must not rely on a fault ending by itself.
func (d *Datastore) prolongFaults() {
	for i := range d.nodes {
		for _, until := range []*time.Duration{&d.nodes[i].crash, &d.nodes[i].hang, &d.nodes[i].loop} {
			if *until > d.now {
				*until = math.MaxInt64
			}
		}
	}
}

// safe returns how many of a shard's writes survive on a copy that can be the primary. Call it on the result of future(). It counts
// only writes from before the simulation.
func (d *Datastore) safe(shard int) int {
	s := &d.shards[shard]
	primary := s.copies[s.primary]
	most := primary.has
	if d.nodes[primary.node].state == Hung { // the hang is permanent, so unsaved writes are lost
		most = primary.saved
	}
	if next := d.successor(s); next >= 0 {
		most = max(most, s.copies[next].has)
	}
	return min(s.lowest, most)
}
