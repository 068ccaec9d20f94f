package validate

import (
	"fmt"
	"slices"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"
)

// fleet builds the evidence of a campaign with one stage, "all", over the clusters a, b and c. Each event takes 10 ms.
type fleet struct {
	Evidence
	now int
}

func newFleet(stage StageSpec) *fleet {
	f := &fleet{}
	stage.Name = "all"
	f.Requests = []Request{{"why", "campaign"}}
	f.create(Run{ID: "campaign", Cluster: "*", Campaign: &struct{}{}, Stages: []Stage{{Name: "all", Total: 3}}, Playbook: Playbook{Spec: Spec{Stages: []StageSpec{stage}}}})
	for _, cluster := range []string{"a", "b", "c"} {
		f.Nodes = append(f.Nodes, Node{RunID: "campaign", Node: cluster, State: "NOT_REACHED", Stages: []NodeStage{{Name: "all", State: "NOT_REACHED"}}})
	}
	return f
}

func (f *fleet) create(r Run) {
	r.Reason, r.IdempotencyKey, r.Stamped, r.QueuedTS = "why", r.ID, true, new(at(f.now))
	f.Runs, f.Keys = append(f.Runs, r), append(f.Keys, Key{r.ID, r.ID, new(at(0))})
	f.write(Event{RunID: r.ID, Type: "run.created"}).write(Event{RunID: r.ID, Type: "run.started"})
}

func (f *fleet) run(id string) *Run {
	return &f.Runs[slices.IndexFunc(f.Runs, func(r Run) bool { return r.ID == id })]
}

func (f *fleet) record(run, node string) *Node {
	return &f.Nodes[slices.IndexFunc(f.Nodes, func(n Node) bool { return n.RunID == run && n.Node == node })]
}

func (f *fleet) write(e Event) *fleet {
	f.now += 10
	f.run(e.RunID).Seq++
	e.Seq, e.TS, e.FinishTS = f.run(e.RunID).Seq, at(f.now), new(at(0))
	f.Events = append(f.Events, e)
	return f
}

// operator adds campaign events that are attributed to an operator.
func (f *fleet) operator(kinds ...string) *fleet {
	for _, kind := range kinds {
		f.write(Event{RunID: "campaign", Type: kind, Stage: "all", Actor: "me"})
	}
	return f
}

// state records a new state of a cluster. If wave is positive, the event is also the decision to start the cluster's child.
func (f *fleet) state(cluster, state string, wave int) *fleet {
	n, e := f.record("campaign", cluster), Event{RunID: "campaign", Type: "nodes.state", Data: Data{State: state, Batch: wave, Nodes: []string{cluster}}}
	if n.State, n.Stages[0].State = state, state; wave > 0 {
		e.Stage = "all"
	}
	if !slices.Contains(openNodes, state) {
		e.Type, e.Node, e.Data.Nodes = "node.state", cluster, nil
	}
	return f.write(e)
}

// child creates a cluster's next child run: a1, a2 and so on. The run is not exclusive, so it may overlap with other runs.
func (f *fleet) child(cluster string) *fleet {
	n := f.record("campaign", cluster)
	id := fmt.Sprint(cluster, len(n.Children)+1)
	n.Children = append(n.Children, Child{id, "all", "RUNNING"})
	f.create(Run{ID: id, Cluster: cluster, Parent: &Parent{"campaign", "all"}, Playbook: Playbook{Spec: Spec{Concurrency: "shared"}}})
	f.Nodes = append(f.Nodes, Node{RunID: id, Node: "n1"})
	return f
}

func (f *fleet) start(cluster string, wave int) *fleet {
	return f.state(cluster, "RUNNING", wave).child(cluster)
}

func (f *fleet) end(id, state string) *fleet {
	f.write(Event{RunID: id, Type: "run.finished", Data: Data{State: state}})
	if f.run(id).State, f.run(id).EndTS = state, new(at(f.now)); id != "campaign" {
		f.record(id, "n1").State = state
	}
	return f
}

// ends ends a child, and records the result in the campaign.
func (f *fleet) ends(id, state string) *fleet { return f.end(id, state).state(id[:1], state, 0) }

// through starts the first child of a cluster, and ends the child in the given state.
func (f *fleet) through(cluster, state string) *fleet {
	return f.start(cluster, 1).ends(cluster+"1", state)
}

// over ends the campaign, and finishes all records.
func (f *fleet) over(state string) *fleet { return f.end("campaign", state).finish() }

func (f *fleet) finish() *fleet {
	for i := range f.Runs {
		f.Runs[i].FinishTS, f.Runs[i].Counts = new(at(f.now)), map[string]int{}
	}
	for i := range f.Nodes {
		f.Nodes[i].FinishTS = new(at(f.now))
		f.run(f.Nodes[i].RunID).Counts[f.Nodes[i].State]++
	}
	return f
}

func (f *fleet) with(change func(*fleet)) *fleet {
	change(f)
	return f
}

func oneByOne() *fleet { return newFleet(StageSpec{}) }

func allDone() *fleet {
	return oneByOne().through("a", "DONE").through("b", "DONE").through("c", "DONE").over("DONE")
}

// campaignStories are test cases that each violate the named rule. A case with an empty rule is valid.
var campaignStories = []struct {
	rule, name string
	tell       func() *fleet
}{
	{"", "one cluster after the other", allDone},
	{"", "a run in the only cluster of a campaign overlaps with it", func() *fleet {
		return allDone().with(func(f *fleet) { f.run("campaign").Cluster = "a" })
	}},
	{"", "a retry continues a child, which an operator has retried too", func() *fleet {
		f := oneByOne().through("a", "FAILED").end("campaign", "FAILED").operator("run.retried").state("a", "RUNNING", 2)
		f.write(Event{RunID: "a1", Type: "run.retried", Actor: "campaign/upgrade"}).ends("a1", "FAILED")
		f.Commands = []Command{{"a1", "retry", true}, {"campaign", "retry", true}}
		return f.write(Event{RunID: "a1", Type: "run.retried", Actor: "me"}).ends("a1", "DONE").over("CANCELLED")
	}},
	{"", "a retry with a new revision is approved, and starts again", func() *fleet {
		f := newFleet(StageSpec{MaxFailures: 1}).through("a", "FAILED").operator("run.retried", "run.approved", "run.started")
		return f.start("a", 2).ends("a2", "DONE").over("CANCELLED")
	}},
	{"events", "a campaign starts again without an approval", func() *fleet {
		return oneByOne().operator("run.retried", "run.started").over("CANCELLED")
	}},

	{"children", "no record has the child", func() *fleet {
		return oneByOne().through("a", "FAILED").over("FAILED").with(func(f *fleet) { f.record("campaign", "a").Children = nil })
	}},
	{"children", "two records have the child", func() *fleet {
		return oneByOne().through("a", "FAILED").over("FAILED").with(func(f *fleet) { f.record("campaign", "b").Children = f.record("campaign", "a").Children })
	}},
	{"children", "the child does not know its campaign", func() *fleet {
		return allDone().with(func(f *fleet) {
			f.run("a1").Parent, f.run("a1").Reason, f.Requests = nil, "own", append(f.Requests, Request{"own", "a1"})
		})
	}},
	{"children", "the child was created before its record", func() *fleet {
		return oneByOne().child("a").state("a", "RUNNING", 1).ends("a1", "DONE").over("CANCELLED")
	}},
	{"children", "one turn made two children", func() *fleet {
		return oneByOne().start("a", 1).end("a1", "FAILED").child("a").ends("a2", "DONE").over("CANCELLED")
	}},

	{"one child at a time", "the first child was still running", func() *fleet {
		return oneByOne().start("a", 1).start("a", 1).end("a1", "CANCELLED").ends("a2", "DONE").over("CANCELLED")
	}},

	{"", "the next cluster starts when any one has ended", func() *fleet {
		f := newFleet(StageSpec{AtOnce: 2}).start("a", 1).through("b", "DONE").through("c", "DONE")
		return f.ends("a1", "DONE").over("DONE")
	}},
	{"", "a paused child has no slot", func() *fleet {
		f := newFleet(StageSpec{MaxFailures: 1}).start("a", 1).write(Event{RunID: "a1", Type: "run.paused"})
		return f.through("b", "DONE").ends("a1", "CANCELLED").over("CANCELLED")
	}},
	{"at_once", "two clusters instead of one", func() *fleet {
		return oneByOne().start("a", 1).through("b", "DONE").ends("a1", "DONE").over("CANCELLED")
	}},
	{"at_once", "the campaign took a child for ended that was not", func() *fleet {
		return oneByOne().start("a", 1).state("a", "DONE", 0).through("b", "DONE").end("a1", "DONE").over("CANCELLED")
	}},
	{"at_once", "a retry did not begin with the first size", func() *fleet {
		f := newFleet(StageSpec{AtOnce: bson.A{1, 2}}).through("a", "FAILED").operator("run.retried")
		return f.start("b", 2).start("c", 2).ends("b1", "DONE").ends("c1", "DONE").over("FAILED")
	}},

	{"", "as many clusters fail as may", func() *fleet {
		return newFleet(StageSpec{MaxFailures: 1}).through("a", "FAILED").through("b", "FAILED").over("FAILED")
	}},
	{"", "an operator accepts a failure", func() *fleet {
		f := oneByOne().through("a", "FAILED").write(Event{RunID: "campaign", Type: "run.pausing", Data: Data{Code: "clusters_failed"}})
		return f.operator("run.paused", "run.resumed").through("b", "DONE").over("FAILED")
	}},
	{"failed clusters", "a cluster starts after one failure too many", func() *fleet {
		return newFleet(StageSpec{MaxFailures: 1}).through("a", "FAILED").through("b", "FAILED").through("c", "DONE").over("FAILED")
	}},

	{"", "a child that was decided before a pause is created after it", func() *fleet {
		return oneByOne().state("a", "RUNNING", 1).operator("run.pausing").child("a").ends("a1", "DONE").operator("run.paused").over("CANCELLED")
	}},
	{"", "a stage begins after its approval", func() *fleet {
		return newFleet(StageSpec{Approval: "required"}).operator("stage.approved").through("a", "DONE").over("CANCELLED")
	}},
	{"held campaigns", "a cluster is taken during a pause", func() *fleet {
		return oneByOne().operator("run.pausing").through("a", "DONE").over("CANCELLED")
	}},
	{"held campaigns", "a child is created while its campaign is PAUSED", func() *fleet {
		return oneByOne().state("a", "RUNNING", 1).operator("run.pausing", "run.paused").child("a").operator("run.resumed").ends("a1", "DONE").over("CANCELLED")
	}},
	{"held campaigns", "a cluster is taken before its stage is approved", func() *fleet {
		return newFleet(StageSpec{Approval: "required"}).through("a", "DONE").operator("stage.approved").over("CANCELLED")
	}},

	{"", "an operator resolves a cluster after the end", func() *fleet {
		f := oneByOne().through("a", "FAILED").end("campaign", "CANCELLED")
		return f.write(Event{RunID: "campaign", Type: "node.resolved", Node: "a", Actor: "me"}).state("a", "DONE", 0).finish()
	}},
	{"done clusters", "its child has failed", func() *fleet {
		return oneByOne().start("a", 1).end("a1", "FAILED").state("a", "DONE", 0).over("CANCELLED")
	}},
	{"done clusters", "it has no child", func() *fleet { return oneByOne().state("a", "DONE", 0).over("CANCELLED") }},

	{"kept children", "a child finished when it ended", func() *fleet {
		return allDone().with(func(f *fleet) { f.run("a1").FinishTS = f.run("a1").EndTS })
	}},
	{"kept children", "a child is gone", func() *fleet {
		return oneByOne().state("a", "RUNNING", 1).state("a", "FAILED", 0).over("FAILED").with(func(f *fleet) {
			f.record("campaign", "a").Children = []Child{{"a1", "all", "FAILED"}}
		})
	}},
}

func TestStoriesOfCampaignsViolateTheirRuleOrNone(t *testing.T) {
	for _, story := range campaignStories {
		t.Run(story.rule+"/"+story.name, func(t *testing.T) {
			found := Validate(story.tell().Evidence)
			if len(found) == 0 && story.rule != "" {
				t.Error("no violation was reported")
			}
			for _, v := range found {
				if v.Rule != story.rule {
					t.Errorf("found %s", v)
				}
			}
		})
	}
}
