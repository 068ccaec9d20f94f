package restartimpact

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

type answers map[string]*record.StartReport

func (a answers) AskRestarts(_ context.Context, nodes []record.Node, _ map[string]bool) map[string]*record.StartReport {
	reports := answers{}
	for _, n := range nodes {
		reports[n.NodeID] = a[n.NodeID]
	}
	return reports
}

// cluster returns the nodes p, a and b. The node p is the primary.
func cluster() []record.Node {
	var nodes []record.Node
	for _, id := range []string{"p", "a", "b"} {
		nodes = append(nodes, record.Node{NodeID: id, Present: true, Kinds: []string{record.FeatureStartCheck}})
	}
	nodes[0].Role = record.RolePrimary
	return nodes
}

// set returns the stops of some nodes by a restart that any harm refuses.
func set(ids string) map[string]Stop {
	return stopping(ids, Stop{Action: record.ActionRestart, Check: record.RefuseAll})
}

func stopping(ids string, stop Stop) map[string]Stop {
	all := map[string]Stop{}
	for id := range strings.FieldsSeq(ids) {
		all[id] = stop
	}
	return all
}

func TestEqualChangesShareARowAndSilenceIsNotChecked(t *testing.T) {
	change := record.SettingChange{Name: "size", Before: "1", After: "2", File: "/a.conf", Line: 1}
	elsewhere := change
	elsewhere.Line = 9
	nodes := append(cluster(), record.Node{NodeID: "old", Present: true})
	got := ForRun(t.Context(), answers{"a": {Changes: []record.SettingChange{change}}, "b": {Changes: []record.SettingChange{elsewhere}}, "old": {}},
		&record.Run{}, nodes, set("p a b old"))
	want := Result{Announced: map[string][]int{"a": {0}, "b": {0}, "old": nil, "p": nil}, Forecast: &record.Forecast{Nodes: 4,
		Changes: []record.ForecastChange{{SettingChange: record.SettingChange{Name: "size", Before: "1", After: "2"}, SomeNodes: record.SomeNodes{Nodes: []string{"a", "b"}, Count: 2}}},
		NotChecked: []record.ForecastGap{
			{Why: "the agent has no driver", Key: record.ReasonSettingsUnread, SomeNodes: record.SomeNodes{Nodes: []string{"old"}, Count: 1}},
			{Why: "the agent did not answer within 4s", Key: record.ReasonAgentUnreachable, SomeNodes: record.SomeNodes{Nodes: []string{"p"}, Count: 1}},
		}}}
	if got.reports = nil; !reflect.DeepEqual(got, want) {
		t.Errorf("want %+v; got %+v, refused by %v", want.Forecast, got.Forecast, got.Refusal)
	}
}

func TestANodeThatIsLeftOutIsNamedIfARestartWouldChangeIt(t *testing.T) {
	reports := answers{"p": {}, "a": {}, "b": {}}
	if got := ForRun(t.Context(), reports, &record.Run{}, cluster(), nil).Forecast; got != nil {
		t.Errorf("want no forecast; got %+v", got)
	}
	reports["b"].Changes = []record.SettingChange{{Name: "size"}}
	want := &record.Forecast{LeftOut: &record.SomeNodes{Nodes: []string{"b"}, Count: 1}}
	if got := ForRun(t.Context(), reports, &record.Run{}, cluster(), nil).Forecast; !reflect.DeepEqual(got, want) {
		t.Errorf("want only b, as left out; got %+v", got)
	}
}

func TestAHarmRefusesOrWarns(t *testing.T) {
	for name, c := range map[string]struct {
		run             record.Run
		harm            record.HarmKind
		nodes           string
		refused, warned bool
	}{
		"a run":                       {record.Run{}, record.HarmFileError, "p a b", true, false},
		"on other nodes":              {record.Run{}, record.HarmFileError, "p", false, false},
		"overridden":                  {record.Run{Override: []record.Rule{record.RuleBadStart}}, record.HarmLosesData, "a b", false, true},
		"other overrides":             {record.Run{OverrideLimit: true, Override: []record.Rule{record.RuleDataLoss}}, record.HarmLosesData, "a", true, false},
		"an operator's hold":          {record.Run{Hold: &record.Hold{}}, record.HarmFileError, "a", true, false},
		"a node's hold":               {record.Run{Hold: &record.Hold{ByNode: true}}, record.HarmFileError, "a", true, false},
		"a node's override":           {record.Run{Hold: &record.Hold{ByNode: true}, Override: []record.Rule{record.RuleBadStart}}, record.HarmFileError, "a", false, true},
		"a node's override, and loss": {record.Run{Hold: &record.Hold{ByNode: true}, Override: []record.Rule{record.RuleBadStart}}, record.HarmLosesData, "a", true, false},
	} {
		harmed := &record.StartReport{Harms: []record.Harm{{Kind: c.harm}}}
		got := ForRun(t.Context(), answers{"p": {}, "a": harmed, "b": harmed}, &c.run, cluster(), stopping(c.nodes, Stop{Check: c.run.StartCheck()}))
		if (got.Refusal != nil) != c.refused || (len(got.Warnings) == 1) != c.warned {
			t.Errorf("%s: want refused %t and warned %t; got %+v", name, c.refused, c.warned, got)
		}
	}
}

// This test tries every combination of values, nodes and order. It checks each result by simulating the restarts one by one.
func TestARunIsRefusedExactlyIfAStandbyWouldFallBelowItsPrimary(t *testing.T) {
	for values := range 3 * 3 * 3 * 3 * 3 * 3 {
		reports, digits := answers{}, int64(values)
		for _, id := range []string{"p", "a", "b"} {
			reports[id] = &record.StartReport{Limits: []record.ReplicaLimit{{Name: "max", Before: digits % 3, After: digits / 3 % 3}}}
			digits /= 9
		}
		for _, order := range []string{"a b p", "a p", "a b", "a", "p", "p a", "p a b"} {
			running := map[string]int64{}
			for id, report := range reports {
				running[id] = report.Limits[0].Before
			}
			broken := func() bool { return min(running["a"], running["b"]) < running["p"] }
			if broken() {
				continue
			}
			harmed := false
			for id := range strings.FieldsSeq(order) {
				running[id] = reports[id].Limits[0].After
				harmed = harmed || broken()
			}
			run := record.Run{Params: record.Document{record.ParamPrimaryFirst: order[0] == 'p'}}
			if got := ForRun(t.Context(), reports, &run, cluster(), set(order)).Refusal; (got != nil) != harmed {
				t.Fatalf("%v %v %v in the order %s: want refused %t; got %v", reports["p"], reports["a"], reports["b"], order, harmed, got)
			}
		}
	}
}

func TestARefusalOfLimitsSaysWhatToDo(t *testing.T) {
	lower, raise := record.ReplicaLimit{Name: "x", Before: 2, After: 1}, record.ReplicaLimit{Name: "y", Before: 1, After: 2}
	for _, c := range []struct {
		limits       []record.ReplicaLimit
		primaryFirst bool
		want         string
	}{
		{[]record.ReplicaLimit{lower}, false, "-p primary_first=true"},
		{[]record.ReplicaLimit{raise}, true, "without primary_first"},
		{[]record.ReplicaLimit{lower, raise}, true, "a second run"},
		{[]record.ReplicaLimit{lower, raise}, false, "a second run"},
		{[]record.ReplicaLimit{raise}, false, "<nil>"},
	} {
		report := &record.StartReport{Limits: c.limits, Harms: []record.Harm{{Kind: record.HarmReplicaLimit, Advice: "The driver does not know the order."}}}
		run := record.Run{Params: record.Document{record.ParamPrimaryFirst: c.primaryFirst}}
		got := ForRun(t.Context(), answers{"p": report, "a": report, "b": report}, &run, cluster(), set("p a b")).Refusal
		advice := "<nil>"
		if got != nil {
			advice = fmt.Sprint(got.Data["advice"])
		}
		if !strings.Contains(advice, c.want) {
			t.Errorf("%+v: want the advice %q; got %q", c.limits, c.want, advice)
		}
	}
}

func TestALimitThatOnlyThePrimaryLowersRefusesItsHandOver(t *testing.T) {
	standby := &record.StartReport{Limits: []record.ReplicaLimit{{Name: "max", Before: 2, After: 2}}}
	primary := &record.StartReport{Limits: []record.ReplicaLimit{{Name: "max", Before: 2, After: 1}}, Harms: []record.Harm{{Kind: record.HarmReplicaLimit, Setting: "max"}}}
	for _, first := range []bool{false, true} {
		run := record.Run{Params: record.Document{record.ParamPrimaryFirst: first}}
		if got := ForRun(t.Context(), answers{"p": primary, "a": standby, "b": standby}, &run, cluster(), set("p a b")).Refusal; (got == nil) != first {
			t.Errorf("with primary_first %t: got the refusal %v", first, got)
		}
	}
}

func TestAnUncheckedStandbyThatRestartsFirstCausesNoRefusal(t *testing.T) {
	primary := &record.StartReport{Limits: []record.ReplicaLimit{{Name: "max", Before: 1, After: 2}}, Harms: []record.Harm{{Kind: record.HarmReplicaLimit}}}
	for nodes, refused := range map[string]bool{"a b p": false, "p": true} {
		if got := ForRun(t.Context(), answers{"p": primary}, &record.Run{}, cluster(), set(nodes)).Refusal; (got != nil) != refused {
			t.Errorf("a run on %s: want refused %t; got %v", nodes, refused, got)
		}
	}
}

func TestSimilarHarmsNeitherMergeNorHideAWorseHarm(t *testing.T) {
	var found []finding
	for i := range 40 {
		found = append(found, finding{fmt.Sprint("db-", i), record.Harm{Kind: record.HarmReplicaLimit, Cause: fmt.Sprint("cause ", i/2)}})
	}
	var r Result
	r.addHarms(append(found, finding{"last", record.Harm{Kind: record.HarmForeignSource}}), nil)
	if w := r.Warnings; len(w) != 10 || w[0].Data["node"] != "last" || w[1].Data["count"] != int64(2) || w[2].Data["cause"] != "cause 1" {
		t.Errorf("want the loss of data, and then nine causes with two nodes each; got %+v", w)
	}
}

func TestAPlanUsesTheNeedsOfThisMoment(t *testing.T) {
	stale, fresh, other := record.Caveat{Key: record.ReasonNoStartAtBoot}, record.Caveat{Key: record.ReasonUnmetNeed}, record.Caveat{Key: record.ReasonProbe}
	nodes, shared := cluster(), &record.Upkeep{Caveats: []record.Caveat{stale, other}}
	for i := range nodes {
		nodes[i].Upkeep = shared
	}
	r := Result{reports: answers{"p": {Caveats: []record.Caveat{fresh}}, "a": {NotCheckedKey: record.ReasonAgentUnreachable}}}
	got := r.WithCaveats(nodes)
	for i, want := range [][]record.Caveat{{other, fresh}, {stale, other}, {stale, other}} {
		if !reflect.DeepEqual(got[i].Upkeep.Caveats, want) {
			t.Errorf("%s: want %v; got %v", got[i].NodeID, want, got[i].Upkeep.Caveats)
		}
	}
}

func TestAnotherSeriesRefusesEveryStopButItsUpgrade(t *testing.T) {
	next := &record.StartReport{Caveats: []record.Caveat{{Code: record.CodeRisk, Key: record.ReasonOtherSeries, Message: "its next start would run 7.4"}}}
	for _, action := range append(slices.Clone(record.StopActions), record.CommandPrefix+"restart") {
		got := ForRun(t.Context(), answers{"a": next}, &record.Run{}, cluster(), stopping("a", Stop{Action: action, Check: record.RefuseAll}))
		if refused := got.Refusal != nil && got.Refusal.Data["harm"] == string(record.HarmOtherSeries); refused == (action == record.ActionUpgradeSeries) {
			t.Errorf("%s: got the refusal %v", action, got.Refusal)
		}
	}
}

func TestASwitchoverSaysIfItsPrimaryHasNotAnswered(t *testing.T) {
	got := ForSwitchover(t.Context(), answers{}, &record.Run{}, cluster()[0], "")
	if got.Forecast == nil || len(got.Forecast.NotChecked) != 1 || got.Forecast.NotChecked[0].Key != record.ReasonAgentUnreachable {
		t.Errorf("want the silence as a gap; got %+v", got.Forecast)
	}
	if got := ForSwitchover(t.Context(), answers{"p": {NotChecked: "its files"}}, &record.Run{}, cluster()[0], ""); got.Forecast != nil {
		t.Errorf("want no gap for the files of a server that does not restart; got %+v", got.Forecast)
	}
}

func TestASwitchoverWarnsOfWhatARestartWouldWaitFor(t *testing.T) {
	got := ForSwitchover(t.Context(), answers{"p": {NotChecked: "a is held", NotCheckedKey: record.ReasonNoHandOver}}, &record.Run{}, cluster()[0], "")
	if len(got.Warnings) != 1 || got.Warnings[0].Code != record.CodeMayFail || got.Refusal != nil {
		t.Errorf("want only a warning that the run may fail; got %+v", got)
	}
}

func TestAChangeThatAllNodesHaveCannotBeMadeNodeByNode(t *testing.T) {
	changed := &record.StartReport{Harms: []record.Harm{{Kind: record.HarmAgainstData, Setting: "layout", Cause: "It has changed."}}}
	for onAll, given := range map[bool]answers{true: {"p": changed, "a": changed, "b": changed}, false: {"p": changed, "a": changed, "b": {}}} {
		if got := ForRun(t.Context(), given, &record.Run{}, cluster(), set("p a b")).Refusal; got == nil || (got.Data["on_all"] == true) != onAll {
			t.Errorf("want a refusal, with on_all %t; got %+v", onAll, got)
		}
	}
}

func TestTwoNodesMayNotGetOneUniqueValue(t *testing.T) {
	to := func(id string) *record.StartReport {
		return &record.StartReport{Changes: []record.SettingChange{{Name: "server_id", After: id, Unique: true}, {Name: "port", After: "1"}}}
	}
	for clashes, given := range map[bool]answers{true: {"p": to("9"), "a": to("9"), "b": to("8")}, false: {"p": to("9"), "a": to("7"), "b": to("8")}} {
		if got := ForRun(t.Context(), given, &record.Run{}, cluster(), set("p a b")).Refusal; (got != nil) != clashes || clashes && got.Data["count"] != int64(2) {
			t.Errorf("want a refusal of two nodes only for a clash (%t); got %+v", clashes, got)
		}
	}
}
