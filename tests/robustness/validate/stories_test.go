package validate

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"
)

// story builds the evidence of one run. Each event takes 10 ms.
type story struct {
	Evidence
	run     *Run
	now     int
	opened  map[place]int // number of batches opened so far
	last    map[string]string
	retries int
}

// newStory begins a run over n1, n2, n3 and n4 in the zones a, a, b and b.
func newStory(spec Spec) *story {
	s := &story{opened: map[place]int{}, last: map[string]string{}}
	s.Runs = []Run{{ID: "r", Cluster: "c", Reason: "why", IdempotencyKey: "key", Playbook: Playbook{Spec: spec}, QueuedTS: new(at(0)), StartTS: new(at(0)), Counts: map[string]int{}}}
	s.run = &s.Runs[0]
	s.Requests = []Request{{"why", "r"}}
	s.Keys = []Key{{"key", "r", new(at(0))}}
	for i, zone := range []string{"a", "a", "b", "b"} {
		node := fmt.Sprintf("n%d", i+1)
		s.Nodes = append(s.Nodes, Node{RunID: "r", Node: node, FinishTS: new(at(0))})
		s.Known = append(s.Known, KnownNode{Cluster: "c", Node: node, Attributes: map[string]any{"zone": zone}})
	}
	for _, st := range spec.Stages {
		s.run.Stages = append(s.run.Stages, Stage{Name: st.Name, Total: 4})
	}
	s.event("run.created", "", "", Data{})
	return s
}

func (s *story) event(kind, stage, node string, data Data) *story {
	s.now += 10
	s.run.Seq++
	e := Event{RunID: "r", Seq: s.run.Seq, TS: at(s.now), Type: kind, Stage: stage, Node: node, Data: data, FinishTS: new(at(0))}
	if kind == "run.pausing" || kind == "run.approved" {
		e.Actor = "me"
	}
	s.Events = append(s.Events, e)
	return s
}

func (s *story) start() *story { return s.event("run.started", "", "", Data{}) }

// batch opens a batch of a stage, in a pass such as "retry".
func (s *story) batch(stage, pass, group string, nodes ...string) *story {
	number := 0
	switch pass {
	case "":
	case "cleanup": // each retry has its own cleanup pass
		number = 1 + s.retries
	default:
		number = 1
	}
	at := placeOf(&Event{Stage: stage, Data: Data{Pass: pass, PassNumber: number}})
	if s.opened[at] == 0 {
		s.event("stage.started", stage, "", Data{Pass: pass, PassNumber: number})
	}
	s.opened[at]++
	for _, node := range nodes {
		n := s.node(node)
		n.Stages = append(n.Stages, NodeStage{Name: stage, Pass: at.pass, PassNumber: at.number, State: "DONE"})
	}
	return s.event("batch.started", stage, "", Data{Pass: pass, PassNumber: number, Batch: s.opened[at], Group: group, Nodes: nodes})
}

// say records a probe result for each of the nodes.
func (s *story) say(status string, nodes ...string) *story {
	s.now += 10
	for _, node := range nodes {
		s.ProbeResults = append(s.ProbeResults, ProbeResult{node, at(s.now), status})
	}
	return s
}

// fall takes nodes down. The control plane stores their new status shortly afterwards.
func (s *story) fall(nodes ...string) *story {
	return s.say("UNAVAILABLE", nodes...).know("UNAVAILABLE", nodes...)
}
func (s *story) recover(nodes ...string) *story {
	return s.say("HEALTHY", nodes...).know("HEALTHY", nodes...)
}

func (s *story) know(status string, nodes ...string) *story {
	s.now += 10
	for _, node := range nodes {
		s.StoredStatuses = append(s.StoredStatuses, StoredStatus{Node: node, Cluster: "c", TS: at(s.now), Status: status, Present: true})
	}
	return s
}

// wait advances the time until every new batch must respect the stored node status.
func (s *story) wait() *story {
	s.now += int(commitDelay.Milliseconds())
	return s
}

// beside adds another run to the evidence.
func (s *story) beside(other *story) *story {
	e := &other.Evidence
	e.Runs[0].ID, e.Runs[0].Reason, e.Runs[0].IdempotencyKey = "other", "other", "other"
	e.Requests[0], e.Keys[0].Key, e.Keys[0].RunID = Request{"other", "other"}, "other", "other"
	for i := range e.Nodes {
		e.Nodes[i].RunID = "other"
		for j := range e.Nodes[i].Actions {
			e.Nodes[i].Actions[j].ID += "-other"
		}
	}
	for i := range e.Events {
		e.Events[i].RunID = "other"
	}
	for i := range e.Executions {
		e.Executions[i].Action += "-other"
	}
	s.Runs, s.Nodes, s.Events = append(s.Runs, e.Runs...), append(s.Nodes, e.Nodes...), append(s.Events, e.Events...)
	s.Requests, s.Keys, s.Executions = append(s.Requests, e.Requests...), append(s.Keys, e.Keys...), append(s.Executions, e.Executions...)
	return s
}

// age advances the time until the existing probe results are too old for the next decision.
func (s *story) age() *story {
	s.now += int(maxFactsAge.Milliseconds())
	return s
}

func (s *story) node(name string) *Node {
	return &s.Nodes[slices.IndexFunc(s.Nodes, func(n Node) bool { return n.Node == name })]
}

// act runs the action "act" concurrently on nodes of the last batch. The argument "failed" names the nodes on which it fails.
func (s *story) act(failed string, nodes ...string) *story {
	e := s.Events[len(s.Events)-1]
	for i := len(s.Events) - 1; e.Type != "batch.started"; i-- {
		e = s.Events[i]
	}
	where := placeOf(&e)
	s.now += 10
	for _, node := range nodes {
		n := s.node(node)
		attempt := 1
		for _, a := range n.Actions {
			if a.Stage == where.stage && (a.Pass == "rollback") == (where.pass == "rollback") {
				attempt++
			}
		}
		a := newAction(fmt.Sprintf("%s-%s-%s-%d", node, where.stage, where.pass, attempt), where.stage, attempt, 0, "DONE", "", s.now, s.now+10)
		a.Pass, a.PassNumber = where.pass, where.number
		x := Execution{Action: a.ID, Node: node, Start: at(s.now + 2), End: new(at(s.now + 8))}
		if failed == node {
			a.State, a.Error, x.Code = "FAILED", &Error{Code: "exit"}, 1
			n.Stages[len(n.Stages)-1].State = "FAILED"
		}
		n.Actions = append(n.Actions, a)
		s.Executions = append(s.Executions, x)
	}
	s.now += 10
	if failed != "" {
		s.state("FAILED", failed)
	}
	return s
}

func (s *story) state(state string, nodes ...string) *story {
	for _, node := range nodes {
		s.event("node.state", "", node, Data{State: state})
		s.last[node] = state
	}
	return s
}

// finish ends the run. Nodes that have no state yet get the state in the argument "others".
func (s *story) finish(state, code, others string) *story {
	s.event("run.finished", "", "", Data{State: state, Code: code})
	s.run.State, s.run.EndTS, s.run.FinishTS, s.run.Stamped = state, new(at(s.now)), new(at(s.now)), true
	if s.run.Error = nil; code != "" {
		s.run.Error = &Error{Code: code}
	}
	s.run.Counts = map[string]int{}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.State = s.last[n.Node]; n.State == "" {
			n.State = others
		}
		s.run.Counts[n.State]++
	}
	return s
}

func (s *story) retry() *story {
	s.retries++
	maps.DeleteFunc(s.last, func(_, state string) bool { return state != "DONE" })
	return s.event("run.retried", "", "", Data{Pass: "retry", PassNumber: 1}).start()
}

// The playbooks for the test scenarios. All steps are called "act".
var (
	act   = []StepSpec{{Name: "act"}}
	plain = Spec{Stages: []StageSpec{{Name: "one", Batch: "50%", Steps: act}}}
	undo  = Spec{Stages: []StageSpec{
		{Name: "one", Batch: 2, Steps: act, OnFailure: "rollback", Rollback: act},
		{Name: "last", Batch: 4, Steps: act, Always: true},
	}}
	grouped  = Spec{Stages: []StageSpec{{Name: "one", Batch: 2, Steps: act, Groups: &Groups{By: "node.attributes.zone"}}}}
	ordered  = Spec{Stages: []StageSpec{{Name: "one", Batch: 2, Steps: act, MaxFailures: 1, OrderBy: "node.attributes.zone"}}}
	tolerant = Spec{Stages: []StageSpec{{Name: "one", Batch: 4, Steps: act, MaxFailures: 1}, {Name: "two", Batch: 4, Steps: act}}}
	guarded  = Spec{Stages: []StageSpec{{Name: "one", Batch: 2, Steps: act, Guard: bson.D{{Key: "timeout", Value: "1m"}, {Key: "check", Value: bson.D{
		{Key: "quorum", Value: `nodes.filter(n, n.status == "HEALTHY").size() >= 3`}}}}}}}
	pick       = Spec{Stages: []StageSpec{{Name: "one", Batch: 2, Steps: act, Pick: 1, MaxFailures: 1}}}
	limited    = Spec{Stages: []StageSpec{{Name: "one", Batch: 2, Steps: act, MaxUnavailable: "50%"}}}
	oneAtATime = Spec{Stages: []StageSpec{{Name: "one", Steps: act}}}
	asked      = Spec{Approval: "required", Stages: []StageSpec{{Name: "one", Batch: 4, Steps: act, Approval: "required"}}}
	paired     = Spec{Together: bson.A{bson.A{"one", "two"}}, Stages: []StageSpec{{Name: "one", Batch: 4, Steps: act}, {Name: "two", Batch: 4, Steps: act}}}
)

// failedInTwo returns a run that fails in its second batch. The run uses the playbook "undo".
func failedInTwo() *story {
	return newStory(undo).start().batch("one", "", "", "n1", "n2").act("", "n1", "n2").batch("one", "", "", "n3", "n4").act("n3", "n3", "n4")
}

// n1RolledBackFirst returns the run of failedInTwo, followed by a rollback that begins with n1. That node has the given status, and shares a
// shard with the other nodes.
func n1RolledBackFirst(status string, others ...string) *story {
	s := failedInTwo().say(status, "n1").know(status, "n1")
	for _, node := range append(others, "n1") {
		s.Copies = append(s.Copies, Copy{node, "a", 1})
	}
	return cleanedUp(s.event("run.rolling_back", "one", "", Data{Stages: []string{"one"}}).
		batch("one", "rollback", "", "n1").act("", "n1").state("ROLLED_BACK", "n1").
		batch("one", "rollback", "", "n3", "n4").act("", "n3", "n4").state("ROLLED_BACK", "n3", "n4").
		batch("one", "rollback", "", "n2").act("", "n2").state("ROLLED_BACK", "n2")).finish("FAILED", "max_failures", "")
}

// rolledBack returns the run of failedInTwo, followed by its rollback.
func rolledBack() *story {
	return failedInTwo().event("run.rolling_back", "one", "", Data{Stages: []string{"one"}}).
		batch("one", "rollback", "", "n3", "n4").act("", "n3", "n4").state("ROLLED_BACK", "n3", "n4").
		batch("one", "rollback", "", "n1", "n2").act("", "n1", "n2").state("ROLLED_BACK", "n1", "n2")
}

func cleanedUp(s *story) *story {
	return s.batch("last", "cleanup", "", "n1", "n2", "n3", "n4").act("", "n1", "n2", "n3", "n4")
}

func simple(spec Spec) *story { return newStory(spec).start() }

// stories are test cases that each violate the named rule. A case with an empty rule is valid.
var stories = []struct {
	rule, name string
	tell       func() *story
}{
	{"", "maintenance ends for a pause, and begins again", func() *story {
		return failInMaintenance(inMaintenance().flip("exit", "n4").pause().flip("enter", "n4")).flip("exit", "n3").fail()
	}},
	{"", "a run says that it has left maintenance on", func() *story {
		return failInMaintenance(inMaintenance()).event("maintenance.left_on", "", "", Data{}).fail()
	}},
	{"nothing is left switched off", "a run ends in maintenance", func() *story { return failInMaintenance(inMaintenance()).fail() }},
	{"nothing is left switched off", "a run pauses in maintenance", func() *story {
		return failInMaintenance(inMaintenance().pause()).flip("exit", "n4").fail()
	}},
	{"nothing is left switched off", "a run says too early that maintenance has ended", func() *story {
		return failInMaintenance(inMaintenance()).event("maintenance.exited", "", "", Data{}).flip("exit", "n4").fail()
	}},
	{"nothing is left switched off", "a late command switches off after the end", enteredLate},
	{"", "a run reports a late command after its end", func() *story { return enteredLate().event("maintenance.left_on", "", "", Data{}) }},
	{"", "a rollback and a cleanup", func() *story { return cleanedUp(rolledBack()).finish("FAILED", "max_failures", "") }},
	{"", "a retry repeats only the cleanup", func() *story {
		s := simple(undo).batch("one", "", "", "n1", "n2").act("", "n1", "n2").batch("one", "", "", "n3", "n4").act("", "n3", "n4").
			batch("last", "cleanup", "", "n1", "n2", "n3", "n4").act("n3", "n1", "n2", "n3", "n4").finish("FAILED", "nodes_failed", "DONE")
		return cleanedUp(s.retry()).finish("DONE", "", "DONE")
	}},
	{"rollbacks", "a stage fails and is not rolled back", func() *story {
		return cleanedUp(failedInTwo()).state("INCOMPLETE", "n1", "n2", "n4").finish("FAILED", "max_failures", "")
	}},
	{"rollbacks", "the oldest batch is rolled back first", func() *story {
		return cleanedUp(failedInTwo().event("run.rolling_back", "one", "", Data{Stages: []string{"one"}}).
			batch("one", "rollback", "", "n1", "n2").act("", "n1", "n2").state("ROLLED_BACK", "n1", "n2").
			batch("one", "rollback", "", "n3", "n4").act("", "n3", "n4").state("ROLLED_BACK", "n3", "n4")).finish("FAILED", "max_failures", "")
	}},
	{"", "an old node is rolled back first, as it is down and its shard has no copy to spare", func() *story { return n1RolledBackFirst("UNAVAILABLE", "n3") }},
	{"rollbacks", "an old node that is down is rolled back first, though its shard has a copy to spare", func() *story {
		return n1RolledBackFirst("UNAVAILABLE", "n3", "n4")
	}},
	{"rollbacks", "an old node that is unhealthy but up is rolled back first", func() *story { return n1RolledBackFirst("UNHEALTHY", "n3") }},
	{"rollbacks", "two batches are rolled back as one", func() *story {
		return cleanedUp(failedInTwo().event("run.rolling_back", "one", "", Data{Stages: []string{"one"}}).
			batch("one", "rollback", "", "n1", "n2", "n3", "n4").act("", "n1", "n2", "n3", "n4").state("ROLLED_BACK", "n1", "n2", "n3", "n4")).
			finish("FAILED", "max_failures", "")
	}},
	{"rollbacks", "a node is left out", func() *story {
		return cleanedUp(failedInTwo().event("run.rolling_back", "one", "", Data{Stages: []string{"one"}}).
			batch("one", "rollback", "", "n3", "n4").act("", "n3", "n4").state("ROLLED_BACK", "n3", "n4").
			batch("one", "rollback", "", "n1").act("", "n1").state("ROLLED_BACK", "n1")).state("INCOMPLETE", "n2").finish("FAILED", "max_failures", "")
	}},
	{"rollbacks", "a node is ROLLED_BACK without its step", func() *story {
		return cleanedUp(failedInTwo().event("run.rolling_back", "one", "", Data{Stages: []string{"one"}}).
			batch("one", "rollback", "", "n3", "n4").act("", "n3", "n4").state("ROLLED_BACK", "n3", "n4").
			batch("one", "rollback", "", "n1", "n2").act("", "n1").state("ROLLED_BACK", "n1", "n2")).finish("FAILED", "max_failures", "")
	}},
	{"cleanups", "a stage that always runs does not", func() *story { return rolledBack().finish("FAILED", "max_failures", "") }},
	{"cleanups", "it is not for a node", func() *story {
		return rolledBack().batch("last", "cleanup", "", "n1", "n2", "n3").act("", "n1", "n2", "n3").finish("FAILED", "max_failures", "")
	}},
	{"", "a retry after a rollback", func() *story {
		return cleanedUp(cleanedUp(rolledBack()).finish("FAILED", "max_failures", "").retry().batch("one", "retry", "", "n1", "n2").act("", "n1", "n2").
			batch("one", "retry", "", "n3", "n4").act("", "n3", "n4")).finish("DONE", "", "DONE")
	}},
	{"", "a retry of the nodes that are not done", func() *story {
		return simple(plain).batch("one", "", "", "n1", "n2").act("n2", "n1", "n2").state("NOT_REACHED", "n3", "n4").finish("FAILED", "max_failures", "DONE").
			retry().batch("one", "retry", "", "n2", "n3").act("", "n2", "n3").batch("one", "retry", "", "n4").act("", "n4").finish("DONE", "", "DONE")
	}},
	{"", "a node fails in one stage and, after a retry, in the next", func() *story {
		return simple(tolerant).batch("one", "", "", "n1", "n2", "n3", "n4").act("n1", "n1", "n2", "n3", "n4").
			batch("two", "", "", "n2", "n3", "n4").act("", "n2", "n3", "n4").finish("FAILED", "nodes_failed", "DONE").
			retry().batch("one", "retry", "", "n1").act("", "n1").batch("two", "retry", "", "n1").act("n1", "n1").finish("FAILED", "max_failures", "DONE")
	}},
	{"success once", "a retry of a node that is done", func() *story {
		return simple(plain).batch("one", "", "", "n1", "n2").act("n2", "n1", "n2").state("NOT_REACHED", "n3", "n4").finish("FAILED", "max_failures", "DONE").
			retry().batch("one", "retry", "", "n1", "n2").act("", "n1", "n2").batch("one", "retry", "", "n3", "n4").act("", "n3", "n4").finish("DONE", "", "DONE")
	}},
	{"", "one group after the other", func() *story {
		return simple(grouped).batch("one", "", "a", "n1", "n2").act("", "n1", "n2").batch("one", "", "b", "n3", "n4").act("", "n3", "n4").finish("DONE", "", "DONE")
	}},
	{"groups", "a batch spans two groups", func() *story {
		return simple(grouped).batch("one", "", "a", "n1", "n3").act("", "n1", "n3").batch("one", "", "b", "n2", "n4").act("", "n2", "n4").finish("DONE", "", "DONE")
	}},
	{"groups", "two groups at once", func() *story {
		unlimited := with(grouped, func(spec *Spec) { spec.Stages[0].MaxUnavailable = "100%" })
		s := simple(unlimited).batch("one", "", "a", "n1", "n2").act("", "n1", "n2").batch("one", "", "b", "n3", "n4").act("", "n3", "n4").finish("DONE", "", "DONE")
		s.Executions[0].End = new(s.Executions[2].Start.Add(1))
		return s
	}},
	{"", "by the order of the stage", func() *story {
		return simple(ordered).batch("one", "", "", "n2", "n1").act("", "n1", "n2").batch("one", "", "", "n3", "n4").act("", "n3", "n4").finish("DONE", "", "DONE")
	}},
	{"", "a node that is put back by the retry of a paused run", func() *story {
		return simple(ordered).batch("one", "", "", "n1", "n2").act("n1", "n1", "n2").batch("one", "", "", "n3").act("", "n3").
			event("run.pausing", "", "", Data{}).event("run.paused", "", "", Data{}).event("run.retried", "", "", Data{}).
			batch("one", "", "", "n1", "n4").act("", "n1", "n4").state("DONE", "n1").finish("DONE", "", "DONE")
	}},
	{"order", "a later node first", func() *story {
		return simple(ordered).batch("one", "", "", "n1", "n3").act("", "n1", "n3").batch("one", "", "", "n2", "n4").act("", "n2", "n4").finish("DONE", "", "DONE")
	}},
	{"", "a later node first, as the other copy of the earlier one is down", func() *story {
		s := simple(oneAtATime).say("UNAVAILABLE", "n4")
		s.Copies = []Copy{{"n1", "a", 1}, {"n4", "a", 1}}
		return restOf(s, "n2", "n1", "n3", "n4")
	}},
	{"", "a later node first, as the agent of the earlier one was killed", func() *story {
		s := simple(ordered).batch("one", "", "", "n1", "n3").act("", "n1", "n3").batch("one", "", "", "n2", "n4").act("", "n2", "n4").finish("DONE", "", "DONE")
		s.Faults = []AgentFault{{"n2", at(0), at(15)}}
		return s
	}},
	{"", "a guard is false in the middle, and then true", func() *story {
		return simple(guarded).say("HEALTHY", "n1", "n2", "n3", "n4").batch("one", "", "", "n1", "n2").act("", "n1", "n2").say("HEALTHY", "n1", "n2").
			say("UNHEALTHY", "n3", "n4").say("HEALTHY", "n1", "n2", "n3").batch("one", "", "", "n3", "n4").act("", "n3", "n4").finish("DONE", "", "DONE")
	}},
	{"guards", "it is false in the middle", func() *story {
		return simple(guarded).say("HEALTHY", "n1", "n2", "n3", "n4").age().batch("one", "", "", "n1", "n2").act("", "n1", "n2").say("HEALTHY", "n1", "n2").
			say("UNHEALTHY", "n3", "n4").batch("one", "", "", "n3", "n4").act("", "n3", "n4").finish("DONE", "", "DONE")
	}},
	{"guards", "it is decided on what was said before the last batch ended", func() *story {
		return simple(guarded).say("HEALTHY", "n1", "n2", "n3", "n4").batch("one", "", "", "n1", "n2").say("HEALTHY", "n1", "n2", "n3", "n4").act("", "n1", "n2").
			age().event("batch.finished", "one", "", Data{}).batch("one", "", "", "n3", "n4").act("", "n3", "n4").finish("DONE", "", "DONE")
	}},
	{"guards", "it is one that the rule cannot read", func() *story {
		spec := Spec{Stages: slices.Clone(guarded.Stages)}
		spec.Stages[0].Guard = "true"
		return simple(spec).batch("one", "", "", "n1", "n2").act("", "n1", "n2").batch("one", "", "", "n3", "n4").act("", "n3", "n4").finish("DONE", "", "DONE")
	}},
	{"", "a pick that fails is replaced", func() *story {
		return simple(pick).batch("one", "", "", "n1").act("n1", "n1").batch("one", "", "", "n2").act("", "n2").finish("DONE", "", "SKIPPED")
	}},
	{"picks", "too many", func() *story {
		return simple(pick).batch("one", "", "", "n1", "n2").act("", "n1", "n2").finish("DONE", "", "SKIPPED")
	}},
	{"picks", "too few", func() *story {
		return simple(pick).batch("one", "", "", "n1").act("n1", "n1").finish("DONE", "", "SKIPPED")
	}},
	{"", "half of the cluster is out", func() *story {
		return simple(limited).batch("one", "", "", "n1", "n2").act("", "n1", "n2").batch("one", "", "", "n3", "n4").act("", "n3", "n4").finish("DONE", "", "DONE")
	}},
	{"max_unavailable", "half of the cluster is out and a quarter may be", func() *story {
		spec := Spec{Stages: slices.Clone(limited.Stages)}
		spec.Stages[0].MaxUnavailable = "25%"
		return simple(spec).batch("one", "", "", "n1", "n2").act("", "n1", "n2").batch("one", "", "", "n3", "n4").act("", "n3", "n4").finish("DONE", "", "DONE")
	}},
	{"", "a node that died is waited for", func() *story {
		return restOf(simple(oneAtATime).batch("one", "", "", "n1").act("", "n1").fall("n1").wait().recover("n1"), "n2", "n3", "n4")
	}},
	{"down nodes", "a node that died is not waited for", func() *story {
		return restOf(simple(oneAtATime).batch("one", "", "", "n1").act("", "n1").fall("n1").wait(), "n2", "n3", "n4")
	}},
	{"", "a node that died is not waited for, as nobody knew it yet", func() *story {
		s := simple(oneAtATime).batch("one", "", "", "n1").act("", "n1").fall("n1").batch("one", "", "", "n2").act("", "n2").wait().recover("n1")
		return restOf(s, "n3", "n4")
	}},
	{"", "a node that died is taken itself", func() *story {
		return restOf(simple(oneAtATime).fall("n1").wait().batch("one", "", "", "n1").act("", "n1").recover("n1"), "n2", "n3", "n4")
	}},
	{"", "a disabled node is down", func() *story {
		s := restOf(simple(oneAtATime).batch("one", "", "", "n1").act("", "n1").fall("n1").wait(), "n2", "n3", "n4")
		s.StoredStatuses[0].Out = true
		return s
	}},
	{"", "a node is down and may be, as another one may fail", func() *story {
		return restOf(simple(with(oneAtATime, func(spec *Spec) { spec.Stages[0].MaxFailures = 1 })).fall("n4").wait(), "n1", "n2", "n3", "n4")
	}},
	{"down nodes", "two are down and one may be, as another one may fail", func() *story {
		return restOf(simple(with(oneAtATime, func(spec *Spec) { spec.Stages[0].MaxFailures = 1 })).fall("n3", "n4").wait(), "n1", "n2", "n3", "n4")
	}},
	{"down nodes", "a node is down, and max_unavailable says one", func() *story {
		return restOf(simple(with(oneAtATime, func(spec *Spec) { spec.Stages[0].MaxUnavailable = 1 })).fall("n4").wait(), "n1", "n2", "n3", "n4")
	}},
	{"", "a node is down, and max_unavailable allows all", func() *story {
		return restOf(simple(with(oneAtATime, func(spec *Spec) { spec.Stages[0].MaxUnavailable = "100%" })).fall("n4").wait(), "n1", "n2", "n3", "n4")
	}},
	{"", "a node of another group is down", func() *story {
		s := simple(with(grouped, twoAtOnce)).fall("n4").wait()
		return s.batch("one", "", "a", "n1").act("", "n1").batch("one", "", "a", "n2").act("", "n2").
			batch("one", "", "b", "n4").act("", "n4").recover("n4").batch("one", "", "b", "n3").act("", "n3").finish("DONE", "", "DONE")
	}},
	{"down nodes", "a node of the same group is down", func() *story {
		s := simple(with(grouped, twoAtOnce)).fall("n2").wait()
		return s.batch("one", "", "a", "n1").act("", "n1").batch("one", "", "a", "n2").act("", "n2").
			batch("one", "", "b", "n3").act("", "n3").batch("one", "", "b", "n4").act("", "n4").finish("DONE", "", "DONE")
	}},
	{"down nodes", "another run works on a node", func() *story { return twoRuns(oneAtATime) }},
	{"", "another run makes a dump", func() *story {
		return twoRuns(with(oneAtATime, func(spec *Spec) { spec.Stages[0].Health = "none" }))
	}},
	{"", "every shard keeps a copy", func() *story { return sharded(nil, "n1", "n3") }},
	{"copies", "a shard has no copy left", func() *story { return sharded(nil, "n1", "n2") }},
	{"copies", "a shard has fewer copies left than the stage says", func() *story {
		return sharded(func(spec *Spec) { spec.Stages[0].MinHealthy = 3 }, "n1", "n3")
	}},
	{"", "a run and its stage are approved", func() *story {
		return newStory(asked).event("run.approved", "", "", Data{}).start().event("stage.approved", "one", "", Data{}).
			batch("one", "", "", "n1", "n2", "n3", "n4").act("", "n1", "n2", "n3", "n4").finish("DONE", "", "DONE")
	}},
	{"approvals", "the run is not approved", func() *story {
		return newStory(asked).start().event("stage.approved", "one", "", Data{}).
			batch("one", "", "", "n1", "n2", "n3", "n4").act("", "n1", "n2", "n3", "n4").finish("DONE", "", "DONE")
	}},
	{"approvals", "the stage is not approved", func() *story {
		return newStory(asked).event("run.approved", "", "", Data{}).start().
			batch("one", "", "", "n1", "n2", "n3", "n4").act("", "n1", "n2", "n3", "n4").finish("DONE", "", "DONE")
	}},
	{"", "a pause after stages that run together", func() *story {
		return simple(paired).batch("one", "", "", "n1", "n2", "n3", "n4").event("run.pausing", "", "", Data{}).act("", "n1", "n2", "n3", "n4").
			batch("two", "", "", "n1", "n2", "n3", "n4").act("", "n1", "n2", "n3", "n4").event("stage.finished", "two", "", Data{}).
			event("run.paused", "", "", Data{}).event("run.resumed", "", "", Data{}).finish("DONE", "", "DONE")
	}},
	{"together", "a pause between them", func() *story {
		return simple(paired).batch("one", "", "", "n1", "n2", "n3", "n4").event("run.pausing", "", "", Data{}).act("", "n1", "n2", "n3", "n4").
			event("run.paused", "", "", Data{}).event("run.resumed", "", "", Data{}).
			batch("two", "", "", "n1", "n2", "n3", "n4").act("", "n1", "n2", "n3", "n4").event("stage.finished", "two", "", Data{}).finish("DONE", "", "DONE")
	}},
	{"", "a schedule started it", func() *story { return scheduled("STARTED", "r") }},
	{"schedules", "its due time is recorded as skipped", func() *story { return scheduled("SKIPPED", "") }},
	{"schedules", "its due time has another run", func() *story { return scheduled("STARTED", "x") }},
}

// with returns a modified copy of a single-stage playbook.
func with(spec Spec, change func(*Spec)) Spec {
	spec.Stages = slices.Clone(spec.Stages)
	change(&spec)
	return spec
}

// restOf processes the nodes one at a time, and ends the run.
func restOf(s *story, nodes ...string) *story {
	for _, node := range nodes {
		s.batch("one", "", "", node).act("", node)
	}
	return s.finish("DONE", "", "DONE")
}

func twoAtOnce(spec *Spec) {
	spec.Stages[0].Batch = 1
	spec.Stages[0].Groups = &Groups{By: spec.Stages[0].Groups.By, AtOnce: 2}
}

// twoRuns returns two overlapping runs. The first restarts n2 while the second works on n1. The argument "other" is the second
// run's playbook.
func twoRuns(other Spec) *story {
	shared := func(spec *Spec) { spec.Concurrency = "shared" }
	s := restOf(simple(with(oneAtATime, shared)), "n1", "n2", "n3", "n4")
	late := simple(with(other, shared))
	late.now = int(s.Executions[1].Start.Sub(at(0)).Milliseconds()) - 17 // its batch opens 3 ms later
	late.batch("one", "", "", "n1")
	late.now += 1000
	return s.beside(restOf(late.act("", "n1"), "n2", "n3", "n4"))
}

// sharded returns a run whose first batch has the two given nodes. The nodes form a ring, in which each node shares a shard with
// each neighbour. One more shard is on all nodes.
func sharded(change func(*Spec), first ...string) *story {
	s := simple(with(oneAtATime, func(spec *Spec) {
		spec.Stages[0].Batch = 2
		if change != nil {
			change(spec)
		}
	}))
	for i, shard := range []string{"a", "b", "c", "d"} {
		s.Copies = append(s.Copies, Copy{fmt.Sprintf("n%d", i+1), shard, 1}, Copy{fmt.Sprintf("n%d", (i+1)%4+1), shard, 1}, Copy{fmt.Sprintf("n%d", i+1), "all", 2})
	}
	s.batch("one", "", "", first...).act("", first...)
	rest := slices.DeleteFunc([]string{"n1", "n2", "n3", "n4"}, func(node string) bool { return slices.Contains(first, node) })
	return restOf(s, rest...)
}

func scheduled(state, run string) *story {
	s := simple(plain).batch("one", "", "", "n1", "n2").act("", "n1", "n2").batch("one", "", "", "n3", "n4").act("", "n3", "n4").finish("DONE", "", "DONE")
	due := at(0).Truncate(1e9)
	s.run.Reason, s.run.RequestedBy, s.Requests = "", "schedule/s", nil
	s.run.IdempotencyKey = "schedule/s/" + due.UTC().Format("2006-01-02T15:04:05Z")
	s.Keys[0].Key = s.run.IdempotencyKey
	s.Schedules = []Schedule{{"s", []ScheduleResult{{due, state, run}}}}
	return s
}

func TestStoriesViolateTheirRuleOrNone(t *testing.T) {
	for _, story := range stories {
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
