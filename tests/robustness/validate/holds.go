package validate

import (
	"slices"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/replicante-io/playbooks/tests/robustness/harm"
)

// grantDelay is the longest allowed time between a hold's status check and its grant.
const grantDelay = 3 * time.Second

// grant is a hold that was granted. Several commits can have the same timestamp, so the exact time of the grant is unknown. The
// field "granted" is the earliest possible time, and the field "sure" is the latest.
type grant struct {
	run           *Run
	node          string
	granted, sure time.Time
	released      *Event // nil if the hold was never released
}

// grants returns the granted holds in a cluster.
func (h *history) grants(cluster string) (all []grant) {
	for i := range h.Runs {
		if r := &h.Runs[i]; r.Cluster == cluster {
			if g, found := h.grantOf(r.ID); found {
				all = append(all, g)
			}
		}
	}
	return all
}

func (h *history) grantOf(run string) (g grant, found bool) {
	granted := h.firstEvent(run, "hold.granted")
	if granted == nil || h.runs[run] == nil {
		return grant{}, false
	}
	return grant{h.runs[run], granted.Node, granted.TS, h.latest(run, granted.TS), h.firstEvent(run, "hold.released")}, true
}

func (h *history) firstEvent(run, kind string) *Event {
	if at := slices.IndexFunc(h.eventsOf[run], func(e *Event) bool { return e.Type == kind }); at >= 0 {
		return h.eventsOf[run][at]
	}
	return nil
}

// heldNodes checks that a held node executes no command of another run, and has no second holder.
func (h *history) heldNodes() {
	for i := range h.Runs {
		g, found := h.grantOf(h.Runs[i].ID)
		if !found {
			continue
		}
		for j := range h.Executions {
			x := &h.Executions[j]
			reaches := x.Start.After(g.sure) || x.End != nil && x.End.After(g.sure.Add(time.Millisecond))
			if run := h.runOf(x.Action); x.Node == g.node && run != g.run.ID && reaches && (g.released == nil || x.Start.Before(g.released.TS)) {
				h.report(Violation{Run: run, Node: x.Node, Action: x.Action}, "%s, and run %s held the node from %s", describe([]*Execution{x}), g.run.ID, clock(g.sure))
			}
		}
		for _, other := range h.grants(g.run.Cluster) {
			if other.node == g.node && other.granted.After(g.sure) && (g.released == nil || other.sure.Before(g.released.TS)) {
				h.report(Violation{Run: other.run.ID, Node: g.node}, "it was granted at %s, and run %s held the node from %s", clock(other.sure), g.run.ID, clock(g.sure))
			}
		}
	}
}

// unbrokenRuns checks that no hold overlaps with a run's maintenance in the same cluster, or with stages that must run together.
func (h *history) unbrokenRuns() {
	for i := range h.Runs {
		r := &h.Runs[i]
		for _, l := range h.unbroken(r) {
			for _, g := range h.grants(r.Cluster) {
				held := period{start: g.sure}
				if g.released != nil {
					held.end = &g.released.TS
				}
				if l.overlaps(held) {
					h.report(Violation{Run: g.run.ID, Node: g.node}, "it was granted from %s to %s; run %s was in maintenance, or in stages that run together, from %s to %s",
						clock(held.start), clockOf(held.end), r.ID, clock(l.start), clockOf(l.end))
				}
			}
		}
	}
}

// unbroken returns the periods in which a run was certainly in maintenance, or in stages that run together.
func (h *history) unbroken(r *Run) (all []period) {
	collect := func(begins, ends func(*Event) bool) {
		open := false
		for _, e := range h.eventsOf[r.ID] {
			switch {
			case !open && begins(e):
				all, open = append(all, period{start: h.latest(r.ID, e.TS)}), true
			case open && (ends(e) || e.Type == "run.finished"):
				all[len(all)-1].end, open = &e.TS, false
			}
		}
	}
	collect(func(e *Event) bool { return e.Type == "maintenance.entered" },
		func(e *Event) bool { return e.Type == "maintenance.exited" || e.Type == "maintenance.left_on" })
	lists, _ := r.Playbook.Spec.Together.(bson.A)
	for _, list := range lists {
		names := texts(list)
		collect(func(e *Event) bool { return e.Type == "batch.started" && slices.Contains(names, e.Stage) },
			func(e *Event) bool {
				return e.Type == "stage.finished" && slices.Index(names, e.Stage) == len(names)-1 || e.Type == "run.cancelling"
			})
	}
	return all
}

// releases checks that a holder works only between the grant and the release. It also checks that someone released each granted hold
// before its run ended.
func (h *history) releases() {
	for i := range h.Runs {
		if g, found := h.grantOf(h.Runs[i].ID); found && (g.released == nil || g.released.Actor == "") {
			h.report(Violation{Run: g.run.ID, Node: g.node}, "it was granted at %s and is %s, and nobody has released it", clock(g.granted), g.run.State)
		}
	}
	for _, datastore := range h.Datastores {
		for i, take := range datastore.Events {
			if take.Verb != harm.Take {
				continue
			}
			from, until := h.DatastoresSince.Add(take.At), h.DatastoresSince.Add(datastore.End)
			if at := slices.IndexFunc(datastore.Events[i:], func(e harm.Event) bool { return e.Verb == harm.Give && e.Run == take.Run }); at >= 0 {
				until = h.DatastoresSince.Add(datastore.Events[i+at].At)
			}
			switch g, found := h.grantOf(take.Run); {
			case !found || g.node != take.Node || from.Before(g.granted):
				h.report(Violation{Run: take.Run, Node: take.Node}, "its holder began to work at %s, without a grant", clock(from))
			case g.released != nil && until.After(h.latest(take.Run, g.released.TS).Add(time.Millisecond)):
				h.report(Violation{Run: take.Run, Node: take.Node}, "it was released at %s, and its holder worked until %s", clock(g.released.TS), clock(until))
			}
		}
	}
}

// heldSpans returns the periods in which a cluster's batches had to count a held node as out of service. If the node may have been
// down, the period starts later, because such a hold can be granted while a batch is about to open.
func (h *history) heldSpans(cluster string) (all []span) {
	for _, g := range h.grants(cluster) {
		s := span{action: &action{node: &Node{Node: g.node}}, start: g.sure}
		if h.mayBeOut(g.node, g.sure) {
			s.start = s.start.Add(commitDelay)
		}
		if g.run.EndTS != nil {
			s.end = *g.run.EndTS
			if back := h.firstEvent(g.run.ID, "batch.finished"); back != nil && back.Data.State == "DONE" { // changes of the leader can delay the run's end
				s.end = back.TS
			}
			all = append(all, s)
		}
	}
	return all
}

// mayBeHeld returns the nodes of a cluster that were possibly locked by a hold at the given time.
func (h *history) mayBeHeld(cluster string, at time.Time) (nodes []string) {
	for i := range h.Runs {
		r := &h.Runs[i]
		if r.Hold != nil && r.Cluster == cluster && r.StartTS != nil && r.StartTS.Before(at.Add(commitDelay)) && (r.EndTS == nil || r.EndTS.Add(recoveryDelay).After(at)) {
			nodes = append(nodes, r.Hold.Node)
		}
	}
	return nodes
}
