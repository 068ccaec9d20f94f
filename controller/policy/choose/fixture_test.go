package choose_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

// fixture is the ledger of a running run over four HEALTHY nodes: a and b in zone x, c and d in zone y. Node a is the primary. The
// fixture has no engine.
type fixture struct {
	*ledger.Ledger
	view  *choose.View
	try   choose.Try
	polls int
}

// newFixture returns a run whose first stage has these keys, and is not open yet.
func newFixture(t *testing.T, keys string, laterStages ...string) *fixture {
	t.Helper()
	text := "apiVersion: replicante.io/v1\nkind: Playbook\nmetadata: {name: test}\nspec:\n  timeout: 10h\n  stages:\n"
	for i, keys := range append([]string{keys}, laterStages...) {
		text += fmt.Sprintf("    - {name: s%d, steps: [{name: do, action: x/restart}], %s}\n", i, keys)
	}
	playbooks, err := playbook.Parse("test.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	var nodes []record.RunNode
	var known []record.Node
	for i, id := range []string{"a", "b", "c", "d"} {
		nodes = append(nodes, record.RunNode{Node: id, State: record.NodePending})
		known = append(known, record.Node{NodeID: id, Status: record.StatusHealthy, Role: "SECONDARY", StartID: "1", Attributes: record.Document{"zone": "xxyy"[i : i+1]}})
	}
	known[0].Role = "PRIMARY"
	spec := playbooks[0].Spec
	run := record.Run{ID: "run", CreatedTS: noon, Stages: ledger.MainPass(spec).NewRecords(), Counts: map[record.NodeState]int{record.NodePending: 4}}
	l, err := ledger.Load(run, spec, nodes, known)
	if err != nil {
		t.Fatal(err)
	}
	l.Start()
	l.KeepTime()
	f := &fixture{Ledger: l, view: choose.NewView(&l.Records), try: choose.Try{Wanted: 4}}
	f.view.Grace = 30 * time.Second
	return f
}

// change is something that has happened before a decision.
type change func(*fixture)

// row is one test case: the stage's YAML keys, the preceding events, and the expected decision as text.
type row struct {
	name, keys string
	given      []change
	want       string
}

func given(changes ...change) []change { return changes }

// table checks a decision against each row. It also checks that the decision changes no record.
func table(t *testing.T, rows []row, decide func(*fixture) string, first ...change) {
	t.Helper()
	for _, r := range rows {
		t.Run(r.name, func(t *testing.T) {
			f := newFixture(t, r.keys)
			for _, c := range slices.Concat(first, r.given) {
				c(f)
			}
			f.Commit()
			if got := decide(f); got != r.want || f.Changed() {
				t.Errorf("got %q, want %q; records changed: %t", got, r.want, f.Changed())
			}
		})
	}
}

// words describes the parts of a verdict that are set.
func words(parts ...any) string {
	var out []string
	for _, part := range parts {
		switch p := part.(type) {
		case choose.Outcome:
			out = append(out, [...]string{"open", "wait", "ask", "fail"}[p])
		case []*ledger.Node:
			out = append(out, strings.Join(ledger.IDs(p), ""))
		case []choose.Failure:
			for _, f := range p {
				out = append(out, f.Node.ID()+":"+f.Err.Code)
			}
		case *record.Error:
			out = append(out, cmp.Or(p, &record.Error{}).Code)
		case *record.Wait:
			if p != nil {
				code, _ := p.Data["code"].(string)
				out = append(out, cmp.Or(code, string(p.For)), p.Node)
			}
		default:
			out = append(out, fmt.Sprint(p))
		}
	}
	return strings.Join(strings.Fields(strings.Join(out, " ")), " ")
}

func (f *fixture) nodes(ids string) []*ledger.Node { return f.Named(strings.Split(ids, "")) }

func (f *fixture) facts() *choose.Facts {
	var facts []record.Node
	for _, n := range f.Nodes {
		facts = append(facts, n.Fact)
	}
	f.polls++
	return choose.NewFacts(f.polls, facts)
}

func opened(f *fixture) {
	t := choose.Targets(f.view, f.facts())
	f.OpenStage(len(t.Targets), t.Targets, t.Groups)
}

// asked simulates an answer from all agents.
func asked(f *fixture) { f.try.Seen, f.view.LookedAfter = f.facts(), f.BatchesOpened() }

func after(d time.Duration) change {
	return func(f *fixture) {
		f.SetNow(f.Now.Add(d))
		f.view.TimeChanged()
	}
}

func reports(ids string, edit func(*record.Node)) change {
	return func(f *fixture) {
		for _, n := range f.nodes(ids) {
			edit(&n.Fact)
			f.TrackHealth(n)
		}
		f.view.StatusChanged()
	}
}

// status sets the status of nodes, and clears their role.
func status(ids string, s record.Status) change {
	return reports(ids, func(n *record.Node) { n.Status, n.Role = s, "" })
}

// inBatch opens a batch, and starts the action of its nodes.
func inBatch(ids string) change {
	return func(f *fixture) {
		g := f.PendingIn(f.nodes(ids)[0])
		for f.OpenBatch(g, strings.Split(ids, "")); len(g.Chosen) > 0; {
			n := f.NextChosen(g)
			f.EnterBatch(g, n, nil, choose.StartID(&f.Records, &n.Fact))
			action, _ := f.NextAction(n, nil, nil)
			f.SaveAction(n, action)
			f.view.Locked[n] = true
		}
	}
}

func actionsDone(f *fixture) {
	for _, n := range f.Filter((*ledger.Node).Acts) {
		f.EndAction(n, ledger.ActionEnd{State: record.ActionDone}, "")
		f.PassStep(n)
	}
}

// ended takes nodes through a whole batch.
func ended(ids string, state record.NodeState) change {
	return func(f *fixture) {
		g := f.PendingIn(f.nodes(ids)[0])
		inBatch(ids)(f)
		actionsDone(f)
		for _, n := range f.nodes(ids) {
			if delete(f.view.Locked, n); state == record.NodeFailed {
				f.SetEntry(n, n.LastEntry(), record.NodeStageFailed, nil)
			} else {
				f.PassStage(n, true)
			}
			f.SetNode(n, state, nil)
		}
		pause := choose.PauseAfter(&f.Records, g)
		f.CloseBatch(g)
		f.SetGroupWait(g, pause)
	}
}

func done(ids string) change { return ended(ids, record.NodeDone) }

func failed(ids string) change { return ended(ids, record.NodeFailed) }

func frozen(f *fixture) {
	f.view.SetFreezes(choose.Freezes{choose.NewFreeze(record.Freeze{Name: "always", Spec: record.FreezeSpec{From: &noon}})})
}
