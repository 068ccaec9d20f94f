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

// The judge's patience. Playbooks that it judges must have a settle below tolerated, and a timeout well above it.
const (
	horizon   = time.Minute      // for which the effects of a restart are followed
	tolerated = 20 * time.Second // a node may be failed for faults that are longer, or more recent
	glimpse   = 3 * time.Second  // for which a node may run between two looks
	reaction  = time.Minute      // in which a run lets a failover happen that is due
	idle      = 6 * time.Minute  // in which a run does something when all is well, also after a command has failed
)

// Harm is what a run has done to a datastore. Event is the one that has caused it, or the run's last one.
type Harm struct {
	Kind  Kind
	Event Event
	Text  string
}

func (h Harm) String() string { return fmt.Sprintf("%s: %s\n%s", h.Kind, h.Text, h.Event) }

// Judge returns the harm that runs have done. It is fair: a run answers for what a look could have shown it, and not for what happened later.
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

	last     Event // of a run
	working  bool
	troubled map[string]time.Duration // for how long each node has had faults
	outage   time.Duration            // until when the control plane is away
	busy     time.Duration            // until when the run has had something to do or to wait for
	held     time.Duration            // for how long it has held up a failover

	takenDown map[string]bool // by hold: a look may have found its node down
}

func (j *judge) report(kind Kind, format string, args ...any) {
	j.harms = append(j.harms, Harm{kind, j.last, fmt.Sprintf(format, args...)})
}

// watch lets time pass, and judges what a run fails to do.
func (j *judge) watch(until time.Duration) {
	for d, tick := j.d, j.Layout.Tick; d.now+tick <= until; {
		d.Advance(d.now + tick)
		waits, reaches := d.now < j.outage || !j.working, d.now >= j.outage
		for i := range d.nodes {
			if n := &d.nodes[i]; d.now < n.wellFrom() {
				j.troubled[n.id] += tick
				waits, reaches = true, reaches && d.now >= n.silence
			}
		}
		if waits {
			j.busy = max(j.busy, d.now)
		} else if d.now-j.busy >= idle {
			j.report(StillWaits, "at %s all has been well for %s, and the run does nothing", d.now, idle)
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

// heldShard returns a shard that would fail over now if a run had not switched that off, or "". It leaves out a primary that has not come
// back from its restart: no look can tell that from a slow start, for which the playbook has switched failover off.
func (j *judge) heldShard() string {
	for i, spec := range j.Layout.Shards {
		s := &j.d.shards[i]
		n := &j.d.nodes[s.copies[s.primary].node]
		if starting := n.startAt > 0 && n.since <= n.startAt+glimpse; !starting && j.d.off[Failover] && j.d.failoverDue(s, spec.Needs) {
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
		if well := e.At - j.d.nodes[j.d.index(e.Node)].wellFrom(); well >= tolerated && j.troubled[e.Node] < tolerated {
			j.report(HealthyFailed, "%s has been well for %s, and has had faults for only %s", e.Node, well, j.troubled[e.Node])
		}
	case Take:
		j.takenDown[e.Run] = j.maySeeDown(e)
	case Restart, Switchover, Work:
		j.judgeCommand(i)
	}
}

// maySeeDown reports whether the last look before an event may have found its node down.
func (j *judge) maySeeDown(e Event) bool {
	return j.d.nodes[j.d.index(e.Node)].upFrom() > max(0, e.At-e.Blind)
}

// judgeCommand reports what is wrong with a command both in the datastore as it is, and as its run could have known it.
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
	if known.Probe(e.Node).Role == e.Role { // a failover may have come since
		e.Role = ""
	}
	for n := range known.nodes { // one look cannot tell a crash loop from health, and a run need watch only what it has restarted
		restarted := func(o Event) bool { return o.Run == e.Run && o.Verb == Restart && o.Node == known.nodes[n].id }
		if !slices.ContainsFunc(j.Events[:i], restarted) {
			known.nodes[n].loop = 0
		}
	}
	for _, own := range rest {
		if own.Run == e.Run && own.Verb != SwitchOn { // a run may have to end its maintenance while a command is on its way
			known.Apply(own)
		}
	}
	known.Advance(e.At)
	// A grant needs no look to be known. But a node that is down is taken whatever else is out, and may be back before it is stopped.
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

// misplaced returns how a command contradicts its playbook.
func misplaced(d *Datastore, e Event) (harms []Harm) {
	if r := d.Probe(e.Node); e.Role != "" && r.State == Running && r.Role != e.Role {
		harms = append(harms, Harm{OutsideTargets, e, fmt.Sprintf("%s is %s, and the stage is for %s", e.Node, r.Role, e.Role)})
	}
	if e.Switch != "" && !d.Off(e.Switch) {
		harms = append(harms, Harm{Unprotected, e, fmt.Sprintf("%s is on, and the playbook wants it off", e.Switch)})
	}
	return harms
}

// damage compares two futures, with a restart and without it. In both, the other holders stop their nodes now.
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

// future returns the datastore at the horizon, if only these events happen.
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

// prolongFaults lets no present fault end by itself: a run cannot count on that.
func (d *Datastore) prolongFaults() {
	for i := range d.nodes {
		for _, until := range []*time.Duration{&d.nodes[i].crash, &d.nodes[i].hang, &d.nodes[i].loop} {
			if *until > d.now {
				*until = math.MaxInt64
			}
		}
	}
}

// safe returns how many writes of a shard, of those before its future began, are still on a copy that can be its primary.
func (d *Datastore) safe(shard int) int {
	s := &d.shards[shard]
	primary := s.copies[s.primary]
	most := primary.has
	if d.nodes[primary.node].state == Hung { // for good
		most = primary.saved
	}
	if next := d.successor(s); next >= 0 {
		most = max(most, s.copies[next].has)
	}
	return min(s.lowest, most)
}
