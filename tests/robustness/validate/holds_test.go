package validate

import (
	"slices"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/robustness/harm"
)

// held adds a hold on a node, with the given times of grant and release. The holder restarts the node, and the hold's run ends 10 ms
// after the release.
func (s *story) held(node string, from, to int) *story {
	id := "hold of " + node + " at " + clock(at(from))
	one := newStory(Spec{Stages: []StageSpec{{Name: "hold", Steps: act}}})
	one.Nodes, one.run.Hold, one.now = []Node{*one.node(node)}, &Hold{Node: node}, from-40
	one.start().batch("hold", "", "", node).event("hold.granted", "", node, Data{})
	one.now = to - 10
	one.event("hold.released", "", node, Data{})
	one.Events[len(one.Events)-1].Actor = "me"
	one.finish("DONE", "", "DONE")
	one.run.ID, one.run.IdempotencyKey, one.Nodes[0].RunID = id, id, id
	for i := range one.Events {
		one.Events[i].RunID = id
	}
	s.Runs, s.Nodes, s.Events, s.Keys = append(s.Runs, *one.run), append(s.Nodes, one.Nodes...), append(s.Events, one.Events...), append(s.Keys, Key{id, id, new(at(0))})
	work := s.Datastores["c"]
	work.Layout = harm.Layout{Shards: []harm.Shard{{ID: "1", Nodes: []string{"n1", "n2"}, Needs: 1}, {ID: "2", Nodes: []string{"n3", "n4"}, Needs: 1}}, Tick: 10 * time.Millisecond}
	work.End = time.Minute
	for verb, ms := range map[harm.Verb]int{harm.Take: from + 1, harm.Restart: from + 2, harm.Give: to - 1} {
		work.Events = append(work.Events, harm.Event{At: time.Duration(ms) * time.Millisecond, Verb: verb, Node: node, Run: id, Lasts: 20 * time.Millisecond})
	}
	slices.SortFunc(work.Events, func(a, b harm.Event) int { return int(a.At - b.At) })
	s.DatastoresSince, s.Datastores = at(0), map[string]harm.History{"c": work}
	return s
}

// slowly runs the first stage on one node after the other: on n1 at 1 s, on n2 at 2 s, and so on.
func slowly(spec Spec) *story {
	s := simple(spec)
	for i, node := range []string{"n1", "n2", "n3", "n4"} {
		s.now = 1000 * (i + 1)
		s.batch("one", "", "", node).act("", node)
	}
	return s.finish("DONE", "", "DONE")
}

// holdStory is a test scenario for holds, with the rules that it is expected to violate.
type holdStory struct {
	*story
	rules []string
}

func holdStories() map[string]holdStory {
	const later = 9000
	alone := func(change func(*story)) *story {
		s := slowly(plain).held("n1", later, later+100)
		change(s)
		return s
	}
	release := func(s *story) *Event { return &s.Events[len(s.Events)-2] }
	maintained := func() *story {
		s := inMaintenance().event("maintenance.entered", "", "", Data{})
		s.now = 1000
		return failInMaintenance(s).flip("exit", "n4").event("maintenance.exited", "", "", Data{}).fail()
	}
	together := func() *story {
		s := simple(paired).batch("one", "", "", "n1", "n2", "n3", "n4").act("", "n1", "n2", "n3", "n4")
		s.now = 1000
		return s.batch("two", "", "", "n1", "n2", "n3", "n4").act("", "n1", "n2", "n3", "n4").finish("DONE", "", "DONE")
	}
	return map[string]holdStory{
		"between the batches of an exclusive run": {slowly(oneAtATime).held("n3", 1500, 1800), nil},
		"beside a run that has no limit":          {slowly(plain).held("n4", 1500, 2500), nil},
		"beside a batch":                          {slowly(oneAtATime).held("n4", 1500, 2500), []string{"down nodes"}},
		"beside a hold":                           {slowly(plain).held("n1", later, later+500).held("n3", later+100, later+200), []string{"down nodes"}},
		"beside a hold on the other copy":         {slowly(plain).held("n1", later, later+500).held("n2", later+100, later+200), []string{"down nodes", "no harm"}},
		"an action on a held node":                {slowly(plain).held("n2", 1500, 2500), []string{"held nodes"}},
		"two holders of a node":                   {slowly(plain).held("n1", later, later+500).held("n1", later+100, later+200), []string{"held nodes"}},
		"during maintenance":                      {maintained().held("n2", 500, 600), []string{"unbroken runs"}},
		"after maintenance":                       {maintained().held("n2", later, later+100), nil},
		"between stages that run together":        {together().held("n2", 500, 600), []string{"unbroken runs"}},
		"it ends without a release":               {alone(func(s *story) { release(s).Type = "run.waiting" }), []string{"releases"}},
		"it releases itself":                      {alone(func(s *story) { release(s).Actor = "" }), []string{"releases"}},
		"it is released during the work":          {alone(func(s *story) { release(s).TS = at(later + 50) }), []string{"releases"}},
		"the work begins before the grant":        {alone(func(s *story) { s.Events[len(s.Events)-3].TS = at(later + 50) }), []string{"releases"}},
	}
}

func TestHoldsViolateTheirRulesOrNone(t *testing.T) {
	for name, test := range holdStories() {
		var rules []string
		found := Validate(test.Evidence)
		for _, v := range found {
			rules = append(rules, v.Rule)
		}
		if !slices.Equal(slices.Compact(rules), test.rules) {
			t.Errorf("%s: want violations of %q; got %v", name, test.rules, found)
		}
	}
}
