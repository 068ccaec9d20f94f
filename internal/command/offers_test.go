package command_test

import (
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/command"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

func TestARunOffersTheCommandsThatItTakes(t *testing.T) {
	begun := time.Now()
	stages := func(state record.StageState, failed int) []record.RunStage {
		return []record.RunStage{{Name: "work", State: state, Total: 9, Counts: map[record.NodeState]int{record.NodeFailed: failed}}}
	}
	counts := map[record.NodeState]int{record.NodeDone: 4, record.NodeRunning: 2, record.NodePending: 3, record.NodeFailed: 1}
	down := &record.Wait{For: record.WaitNode, Until: &begun, Data: record.Document{"code": record.CauseMaxUnavailable, "default": true}}
	tooLong := &record.Error{Code: record.CodeLimitTimeout, Data: record.Document{"why": map[string]any{"code": record.CauseMaxUnavailable, "data": map[string]any(down.Data)}}}
	for _, c := range []struct {
		name string
		run  record.Run
		want string
	}{
		{"waits for its approval", record.Run{State: record.RunPendingApprove}, "approve reject cancel"},
		{"is queued", record.Run{State: record.RunPending}, "cancel"},
		{"works", record.Run{State: record.RunRunning, Counts: counts}, "pause cancel cancel!"},
		{"waits for the approval of a stage", record.Run{State: record.RunRunning, Stages: []record.RunStage{{Name: "work", Waiting: &record.Wait{For: record.WaitApproval}}}}, "approve reject pause cancel"},
		{"waits because nodes are down", record.Run{State: record.RunRunning, Waiting: down}, "resume+ resume[limit] pause cancel"},
		{"has paused because nodes are down", record.Run{State: record.RunPaused, Error: tooLong, Waiting: &record.Wait{For: record.WaitPause}}, "resume resume+ resume[limit] cancel"},
		{"has failed because nodes are down", record.Run{State: record.RunFailed, Error: tooLong, StartTS: &begun, Counts: counts}, "retry retry+ retry[limit]"},
		{"waits for a failover", record.Run{State: record.RunRunning, Waiting: &record.Wait{For: record.WaitNode, Until: &begun,
			Data: record.Document{"code": record.CauseFailover}}}, "resume[failover] pause cancel"},
		{"waits for a window of its cluster", record.Run{State: record.RunRunning, Waiting: &record.Wait{For: record.WaitWindow, Data: record.Document{"cluster_rule": true}}},
			"resume+ resume[window] pause cancel"},
		{"waits for another batch", record.Run{State: record.RunRunning, Waiting: &record.Wait{For: record.WaitNode, Data: down.Data}}, "pause cancel"},
		{"waits for a limit of its playbook", record.Run{State: record.RunRunning, Waiting: &record.Wait{For: record.WaitNode, Until: &begun,
			Data: record.Document{"code": record.CauseMaxUnavailable}}}, "pause cancel"},
		{"comes to its end", record.Run{State: record.RunRunning, Outcome: record.RunFailed, Counts: counts}, "cancel cancel!"},
		{"pauses", record.Run{State: record.RunPausing, Counts: counts}, "resume cancel cancel!"},
		{"is paused", record.Run{State: record.RunPaused, Stages: stages(record.StageRunning, 0)}, "resume cancel"},
		{"is paused after a failure", record.Run{State: record.RunPaused, StartTS: &begun, Counts: map[record.NodeState]int{record.NodeFailed: 1},
			Stages: stages(record.StageRunning, 1)}, "retry resume cancel"},
		{"is cancelled", record.Run{State: record.RunCancelling, Outcome: record.RunCancelled, Counts: counts}, "cancel!"},
		{"is cancelled, and its actions are stopped", record.Run{State: record.RunCancelling, Outcome: record.RunCancelled, Kill: true, Counts: counts}, ""},
		{"is rolled back", record.Run{State: record.RunRollingBack, Outcome: record.RunFailed, Pass: record.PassRollback}, "cancel!"},
		{"has failed", record.Run{State: record.RunFailed, StartTS: &begun, Counts: counts}, "retry"},
		{"is done", record.Run{State: record.RunDone, StartTS: &begun, Counts: map[record.NodeState]int{record.NodeDone: 9}}, ""},
		{"has left maintenance on", record.Run{State: record.RunFailed, StartTS: &begun, Maintenance: &record.Maintenance{State: record.MaintenanceLeftOn}}, "retry"},
		{"was rejected", record.Run{State: record.RunCancelled, Counts: map[record.NodeState]int{record.NodeNotReached: 9}}, ""},
	} {
		t.Run("a run that "+c.name, func(t *testing.T) {
			var got []string
			for _, o := range command.With(&c.run).Offers() {
				verb := string(o.Verb)
				if o.Kill {
					verb += "!"
				}
				if o.OverrideLimit {
					verb += "+"
				}
				for _, rule := range o.Override {
					verb += "[" + string(rule) + "]"
				}
				got = append(got, verb)
				if _, sentence := text.Consequence(command.With(&c.run), o); sentence == "" {
					t.Errorf("it is not said what %s does", verb)
				}
			}
			if strings.Join(got, " ") != c.want {
				t.Errorf("it offers %q, not %q", got, c.want)
			}
		})
	}
}

func TestARetryWarnsOfStepsThatMayHaveRun(t *testing.T) {
	run := command.With(&record.Run{State: record.RunFailed, StartTS: new(time.Now()), Unsettled: 1,
		Counts: map[record.NodeState]int{record.NodeFailed: 1, record.NodeUnknown: 2, record.NodeNotReached: 5}})
	offers := run.Offers()
	for _, o := range offers {
		if _, sentence := text.Consequence(run, o); !strings.Contains(sentence, "On 1 node a step has ended in an unknown way") {
			t.Errorf("want a warning of one node; got %+v", o)
		}
	}
	if len(offers) != 2 {
		t.Errorf("want two offers; got %+v", offers)
	}
}

func TestANodeOffersTheCommandsThatItTakes(t *testing.T) {
	begun := time.Now()
	ended, open := record.Run{State: record.RunFailed, StartTS: &begun}, record.Run{State: record.RunRunning, StartTS: &begun}
	unsettled := []record.Action{{State: record.ActionUnknown, Unsettled: true}}
	for _, c := range []struct {
		run  record.Run
		node record.RunNode
		want record.Verb
	}{
		{ended, record.RunNode{State: record.NodeFailed}, record.VerbRetry},
		{ended, record.RunNode{State: record.NodeDone}, ""},
		{ended, record.RunNode{State: record.NodeUnknown}, record.VerbResolve},
		{ended, record.RunNode{State: record.NodeFailed, Actions: unsettled}, record.VerbResolve},
		{open, record.RunNode{State: record.NodeFailed}, record.VerbResolve},
		{open, record.RunNode{State: record.NodeRunning, Actions: unsettled}, record.VerbResolve},
	} {
		got := record.Verb("")
		if offers := command.With(&c.run, c.node).OffersFor(""); len(offers) > 0 {
			got = offers[0].Verb
		}
		if got != c.want {
			t.Errorf("a node %s of a run %s offers %q, not %q", c.node.State, c.run.State, got, c.want)
		}
	}
}

func TestEachRuleHasAnOverrideThatSaysWhatItLifts(t *testing.T) {
	said := map[string]bool{}
	for _, rule := range record.Rules {
		_, sentence := text.Consequence(command.With(&record.Run{}), record.Command{Verb: record.VerbResume, Override: []record.Rule{rule}})
		if text.Override(rule) == "" || said[sentence] {
			t.Errorf("the override of %s is called %q, and says: %s", rule, text.Override(rule), sentence)
		}
		said[sentence] = true
	}
}

func TestTheEndOfARunIsDescribedAsTheRulesHaveIt(t *testing.T) {
	begun, counts := new(time.Now()), map[record.NodeState]int{record.NodePending: 3}
	for name, run := range map[string]record.Run{"a run that has begun": {StartTS: begun}, "a queued run": {}, "a hold": {StartTS: begun, Hold: &record.Hold{}}} {
		run.State, run.Counts = record.RunRunning, counts
		ended := run
		ended.State, ended.Counts = record.RunCancelled, map[record.NodeState]int{record.NodeNotReached: 3}
		continues := command.With(&ended).Takes(record.Command{Verb: record.VerbRetry})
		for _, c := range []record.Command{{Verb: record.VerbCancel}, {Verb: record.VerbCancel, Kill: true}, {Verb: record.VerbReject, Stage: "second"}} {
			_, sentence := text.Consequence(command.With(&run), c)
			if strings.Contains(sentence, "A retry can continue") != continues || c.Verb == record.VerbReject && strings.Contains(sentence, "3 nodes") {
				t.Errorf("%s, whose retry is accepted (%v): %s says %q", name, continues, c.Verb, sentence)
			}
		}
	}
}

func TestTheRetryOfANodeOffersALaterRevisionOrSaysThatItKeepsItsOwn(t *testing.T) {
	stage := record.RunStage{Name: "all", State: record.StageRunning}
	for state, want := range map[record.RunState]bool{record.RunFailed: true, record.RunPaused: false} {
		run := command.With(&record.Run{State: state, StartTS: new(time.Now()), Stages: []record.RunStage{stage}},
			record.RunNode{Node: "a", State: record.NodeFailed, Stages: []record.NodeStage{{Name: "all"}}})
		run.Outdated, run.Playbook.Revision = true, 4
		offers := run.OffersFor("a")
		if _, sentence := text.Consequence(run, offers[0]); !strings.Contains(sentence, "keeps revision 4") || offers[1].Latest != want {
			t.Errorf("%s: want the kept revision named, and the latest one offered (%v); got %q and %+v", state, want, sentence, offers)
		}
	}
}
