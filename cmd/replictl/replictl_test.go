package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/internal/contexts"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/console"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/apitest"
	"github.com/replicante-io/playbooks/tests/porttest"
	"github.com/replicante-io/playbooks/tests/wait"
)

// operator runs the tool against a control plane.
type operator struct {
	*apitest.Plane
	t    *testing.T
	url  string
	file string // path of a playbook file
}

func newOperator(t *testing.T) *operator {
	t.Helper()
	for _, name := range []string{"SERVER", "CLUSTER", "CONTEXT", "TOKEN", "OUTPUT"} {
		t.Setenv("RCTL_"+name, "")
	}
	t.Setenv("RCTL_CONFIG", filepath.Join(t.TempDir(), "config.yaml"))
	plane := apitest.New(t)
	server := plane.Serve("core-1")
	plane.Elect("core-1", server.URL)
	d := &operator{Plane: plane, t: t, url: server.URL, file: filepath.Join(t.TempDir(), "restart.yaml")}
	d.write(d.file, apitest.Playbook)
	t.Setenv("RCTL_SERVER", server.URL)
	return d
}

func (d *operator) write(path, text string) {
	d.t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		d.t.Fatal(err)
	}
}

// screen is a buffer that the test can read while replictl writes to it.
type screen struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (s *screen) Write(data []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(data)
}

func (s *screen) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

type result struct {
	code     int
	out, err string
}

// run runs a command line without a terminal.
func (d *operator) run(args ...string) result {
	return d.runAt(d.t.Context(), console.Terminal{}, args...)
}

func (d *operator) runAt(ctx context.Context, at console.Terminal, args ...string) result {
	var out, err screen
	if at.In == nil {
		at.In = strings.NewReader("")
	}
	if at.Out == nil {
		at.Out = &out
	}
	if at.Err == nil {
		at.Err = &err
	}
	if at.Size == nil {
		at.Size = func() (int, int) { return 100, 30 }
	}
	code := execute(ctx, args, at)
	return result{code: code, out: out.String(), err: err.String()}
}

func (d *operator) ok(args ...string) string {
	d.t.Helper()
	s := d.run(args...)
	if s.code != 0 {
		d.t.Fatalf("%v: exit %d\n%s%s", args, s.code, s.out, s.err)
	}
	return s.out
}

func (d *operator) fails(code int, message string, args ...string) result {
	d.t.Helper()
	s := d.run(args...)
	if s.code != code || !strings.Contains(s.err, message) {
		d.t.Fatalf("%v: exit %d, wanted %d and %q\n%s%s", args, s.code, code, message, s.out, s.err)
	}
	return s
}

func read[T any](t *testing.T, text string) T {
	t.Helper()
	var value T
	if err := json.Unmarshal([]byte(text), &value); err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	return value
}

func TestApplyStoresPlaybooksThatCanBeRead(t *testing.T) {
	d := newOperator(t)
	if out := d.ok("validate", "-f", d.file); !strings.Contains(out, "valid") {
		t.Fatal(out)
	}
	if out := d.ok("apply", "-f", d.file); !strings.Contains(out, "created") {
		t.Fatal(out)
	}
	if out := d.ok("apply", "-f", filepath.Dir(d.file)); !strings.Contains(out, "unchanged") {
		t.Fatal(out)
	}
	if s := d.runAt(t.Context(), console.Terminal{In: strings.NewReader(apitest.Playbook)}, "apply", "-f", "-", "-o", "json"); s.code != 0 ||
		read[[]struct{ Revision int64 }](t, s.out)[0].Revision != 1 {
		t.Fatalf("want revision 1; got %+v", s)
	}
	if list := read[[]record.Playbook](t, d.ok("playbook", "list", "-o", "json")); len(list) != 1 || list[0].Name != "restart" {
		t.Fatalf("want only the playbook restart; got %+v", list)
	}
	if list := read[[]record.Playbook](t, d.ok("playbook", "revisions", "restart", "-o", "json")); len(list) != 1 {
		t.Fatalf("want one revision; got %+v", list)
	}
	if one := read[record.Playbook](t, d.ok("playbook", "get", "restart", "-o", "json")); one.Version != "1" {
		t.Fatalf("want version 1; got %+v", one)
	}
	if text := d.ok("playbook", "get", "restart"); text != apitest.Playbook {
		t.Fatal(text)
	}
	d.fails(exit.Error, "there is no playbook", "playbook", "get", "other")
}

func TestProblemsOfAPlaybookArePrintedWithFileLineAndColumn(t *testing.T) {
	d := newOperator(t)
	bad := filepath.Join(t.TempDir(), "bad.yaml")
	d.write(bad, strings.Replace(apitest.Playbook, "      steps:", "      stepz:", 1))
	for _, verb := range []string{"validate", "apply"} {
		s := d.fails(exit.Error, bad+":", verb, "-f", d.file, "-f", bad)
		line, _, _ := strings.Cut(s.err, "\n")
		if !strings.HasPrefix(line, bad+":") || !strings.Contains(s.err, "stepz") || s.out != "" {
			t.Fatalf("want problems with their file, on stderr only; got %q", s.err)
		}
	}
	if _, err := d.Playbook(t.Context(), "restart", 0); !errors.Is(err, store.ErrNotFound) {
		t.Fatalf("the valid playbook was stored: %v", err)
	}
	d.fails(exit.Error, "no such file", "apply", "-f", "none.yaml")
	d.fails(exit.Usage, "-f", "apply")
}

func (d *operator) start(args ...string) record.Run {
	d.t.Helper()
	d.ok("apply", "-f", d.file)
	return read[record.Run](d.t, d.ok(append([]string{"run", "start", "restart", "--cluster", "demo", "-o", "json"}, args...)...))
}

func TestAFileThatIsTooLargeIsNamed(t *testing.T) {
	d := newOperator(t)
	huge := filepath.Join(t.TempDir(), "huge.yaml")
	d.write(huge, strings.Repeat("#", 5<<20))
	d.fails(exit.Error, huge+":1:1: the text has 5242880 bytes", "apply", "-f", huge)
}

func TestParamsAreSentAsWritten(t *testing.T) {
	d := newOperator(t)
	run := d.start("-p", "grace=007", "-p", "count=7", "-p", "other=[1]", "--reason", "why", "--if-busy", "fail")
	if run.Params["grace"] != "007" || run.Params["count"] != "7" || run.Params["other"] != "[1]" || run.Reason != "why" {
		t.Fatalf("want params and reason as written; got %+v", run)
	}
	_, starts, _ := d.Received()
	if starts[0].Revision != 1 || starts[0].IfBusy != "fail" {
		t.Fatalf("want revision 1 and if_busy fail; got %+v", starts)
	}
	d.fails(exit.Usage, "name=value", "run", "start", "restart", "--cluster", "demo", "-p", "grace")
	d.fails(exit.Usage, "PLAYBOOK is missing: the name of a playbook", "run", "start", "--cluster", "demo")
	d.fails(exit.Usage, "queue or fail", "run", "start", "restart", "--cluster", "demo", "--if-busy", "wait")
	d.fails(exit.Error, "there is no playbook", "run", "start", "other", "--cluster", "demo")
}

// during runs a command line that starts a run. While the command is running, the callback can change that run.
func (d *operator) during(at console.Terminal, do func(run record.Run), args ...string) result {
	d.t.Helper()
	done := make(chan result, 1)
	go func() { done <- d.runAt(d.t.Context(), at, args...) }()
	var run record.Run
	wait.Until(d.t, "the run is created", func() bool {
		runs, _, err := d.Runs(d.t.Context(), store.RunFilter{}, store.Page{})
		if err == nil && len(runs) > 0 {
			run = runs[0]
		}
		return run.ID != ""
	})
	do(run)
	select {
	case s := <-done:
		return s
	case <-time.After(2 * time.Minute):
		d.t.Fatalf("%v did not return", args)
		return result{}
	}
}

func (d *operator) finish(state record.RunState) func(record.Run) {
	return func(run record.Run) {
		change := apitest.Change{State: state, Event: record.EventRunFinished}
		if state == record.RunFailed {
			change.Error = &record.Error{Code: "max_failures", Message: "1 node failed, 0 may"}
			change.Nodes = []record.RunNode{{Node: "node-2", State: record.NodeFailed, Error: &record.Error{Code: "exit", Message: "status 1 of stop"}}}
		}
		d.Move(run.ID, change)
	}
}

var startAndWait = []string{"run", "start", "restart", "--cluster", "demo", "--wait"}

func TestTheExitCodeDependsOnHowTheRunEnded(t *testing.T) {
	for state, code := range map[record.RunState]int{record.RunDone: exit.Done, record.RunFailed: exit.Failed, record.RunCancelled: exit.Cancelled} {
		t.Run(string(state), func(t *testing.T) {
			d := newOperator(t)
			d.ok("apply", "-f", d.file)
			s := d.during(console.Terminal{}, d.finish(state), append(startAndWait, "-o", "json")...)
			run := read[record.Run](t, s.out)
			if s.code != code || run.State != state || run.EndTS == nil || strings.Contains(s.err, "run retry "+run.ID) != (state == record.RunFailed) {
				t.Fatalf("want the exit code and state of the case, and advice only after a failure; got %+v", s)
			}
			if again := d.run("run", "watch", run.ID); again.code != code || !strings.Contains(again.out, string(state)+" after") {
				t.Fatalf("want the same exit code from watch; got %+v", again)
			}
		})
	}
}

func TestAWideLogHasALineForEachEvent(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	s := d.during(console.Terminal{}, func(run record.Run) {
		d.Move(run.ID, apitest.Change{State: record.RunRunning, Event: record.EventRunStarted})
		d.finish(record.RunFailed)(run)
	}, append(slices.Clone(startAndWait), "-o", "wide")...)
	for _, want := range []string{"  run created\n", "  run started\n", "  run finished: FAILED\n", " FAILED after 0s: 1 FAILED, 2 PENDING: 1 node failed, 0 may\n"} {
		if !strings.Contains(s.out, want) {
			t.Errorf("no %q in:\n%s", want, s.out)
		}
	}
	if strings.Contains(s.out, "\x1b") || s.code != exit.Failed {
		t.Fatalf("want plain lines and the exit code of a failed run; got %+v", s)
	}
}

func TestOnATerminalTheRunIsDrawnLive(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	out := &screen{}
	s := d.during(console.Terminal{Out: out, Draws: true}, func(run record.Run) {
		wait.ForText(d.t, "RUNNING, started", out.String)
		d.Move(run.ID, apitest.Change{State: record.RunRunning, Event: record.EventBatchStarted,
			Stages: []record.RunStage{{Name: "restart", State: record.StageRunning, Batch: 1, Batches: 3}}})
		wait.ForText(d.t, "batch 1/3", out.String)
		d.finish(record.RunFailed)(run)
	}, startAndWait...)
	last := out.String()[strings.LastIndex(out.String(), "\x1b["+"7A")+1:]
	for _, want := range []string{"FAILED after", "node-2 FAILED: status 1 of stop", "error: 1 node failed, 0 may"} {
		if !strings.Contains(last, want) {
			t.Errorf("no %q in %q", want, last)
		}
	}
	if s.code != exit.Failed || !strings.HasPrefix(s.err, "  to retry the nodes that are not done: ") {
		t.Fatalf("want the exit code of a failed run, and how to retry; got %+v", s)
	}
}

func TestAWatchReportsThatTheStoreDoesNotAnswerAndContinues(t *testing.T) {
	for _, draws := range []bool{true, false} {
		d := newOperator(t)
		d.ok("apply", "-f", d.file)
		out, notes := &screen{}, &screen{}
		reported := notes
		if draws {
			reported = out
		}
		s := d.during(console.Terminal{Out: out, Err: notes, Draws: draws}, func(run record.Run) {
			wait.Until(d.t, "the watch has shown the run", func() bool {
				return strings.Contains(out.String(), run.ID) || strings.Contains(out.String(), "run created")
			})
			d.Delay("the primary store: it is away")
			wait.ForText(d.t, "waiting: the primary store: it is away", reported.String)
			d.Delay("")
			if !draws {
				wait.ForText(d.t, "run continues", notes.String)
			}
			d.finish(record.RunDone)(run)
		}, startAndWait...)
		if s.code != exit.Done {
			t.Errorf("it ended with %d", s.code)
		}
		if n := strings.Count(notes.String(), "\n"); !draws && n != 2 || draws && n != 0 {
			t.Errorf("beside its output it prints %q", notes.String())
		}
	}
}

func TestAWatchSaysThatItHasLostItsServer(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	first := d.Serve("core-2")
	t.Setenv("RCTL_SERVER", first.URL+","+d.url)
	out, notes := &screen{}, &screen{}
	s := d.during(console.Terminal{Out: out, Err: notes}, func(run record.Run) {
		wait.ForText(d.t, "run created", out.String)
		first.CloseClientConnections()
		wait.ForText(d.t, "connected again", notes.String)
		d.finish(record.RunDone)(run)
	}, startAndWait...)
	if s.code != exit.Done || !strings.Contains(notes.String(), "connection lost, connecting again: "+first.URL) {
		t.Errorf("want the run DONE, and the lost server named; got exit %d, %q", s.code, notes)
	}
}

func TestWaitReturnsWhenTheRunIsPaused(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	s := d.during(console.Terminal{}, func(run record.Run) {
		d.Move(run.ID, apitest.Change{State: record.RunPaused, Event: record.EventRunPaused})
	}, append(startAndWait, "-o", "json")...)
	if s.code != exit.NotFinished || read[record.Run](t, s.out).State != record.RunPaused || !strings.Contains(s.err, "run resume") {
		t.Fatalf("want an unfinished PAUSED run, and how to resume it; got %+v", s)
	}
}

func TestWaitReturnsWhenTheRunWaitsForAnApproval(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	s := d.during(console.Terminal{}, func(run record.Run) {
		d.Move(run.ID, apitest.Change{State: record.RunPendingApprove, Event: record.EventRunCreated})
	}, append(startAndWait, "-o", "json")...)
	id := read[record.Run](t, s.out).ID
	if s.code != exit.NotFinished || !strings.Contains(s.err, "replictl run approve "+id) || !strings.Contains(s.err, "replictl run reject "+id+" --reason WHY") {
		t.Fatalf("want an unfinished run, and how to approve or reject it; got %+v", s)
	}
	d.ok("run", "approve", "last", "--stage", "canary", "--reason", "looks good")
	d.ok("run", "reject", id)
	_, _, commands := d.Received()
	want := []record.Command{{Verb: record.VerbApprove, Stage: "canary", Reason: "looks good"}, {Verb: record.VerbReject}}
	if fmt.Sprint(commands) != fmt.Sprint(want) {
		t.Fatalf("want each command as it was given; got %+v", commands)
	}
}

func TestAnApprovalWithoutAStageNamesTheOneThatWaits(t *testing.T) {
	d := newOperator(t)
	run := d.start()
	wait := func() {
		d.Move(run.ID, apitest.Change{State: record.RunRunning, Event: record.EventRunWaiting, Waiting: &record.Wait{For: record.WaitApproval, Stage: "wipe",
			Data: record.Document{"message": "wipe all of them?"}}})
	}
	wait()
	at := func(answer string) console.Terminal {
		return console.Terminal{In: strings.NewReader(answer), Asks: true}
	}
	s := d.runAt(t.Context(), at("\n"), "run", "approve", run.ID)
	if _, _, commands := d.Received(); s.code != exit.Error || len(commands) > 0 || !strings.Contains(s.err, "stage wipe") || !strings.Contains(s.err, "wipe all of them?") {
		t.Fatalf("%+v, sent %+v", s, commands)
	}
	d.runAt(t.Context(), at("y\n"), "run", "approve", run.ID)
	wait()
	d.run("run", "approve", run.ID) // without a terminal nobody is asked
	_, _, commands := d.Received()
	want := []record.Command{{Verb: record.VerbApprove, Stage: "wipe"}, {Verb: record.VerbApprove, Stage: "wipe"}}
	if fmt.Sprint(commands) != fmt.Sprint(want) {
		t.Fatalf("want each command as it was given; got %+v", commands)
	}
}

func TestAWatchAsksForAConfirmationOnlyOnATerminal(t *testing.T) {
	d := newOperator(t)
	run := d.start()
	d.Move(run.ID, apitest.Change{State: record.RunPendingApprove, Event: record.EventRunWaiting,
		Waiting: &record.Wait{For: record.WaitApproval, Data: record.Document{"message": "is it drained?", "confirmation": true}}})
	for _, terminal := range []console.Terminal{{In: strings.NewReader("y\n")}, {In: strings.NewReader("\n"), Asks: true}} {
		s := d.runAt(t.Context(), terminal, "run", "watch", run.ID)
		if _, _, commands := d.Received(); s.code != exit.NotFinished || len(commands) > 0 || !strings.Contains(s.err, "run confirm "+run.ID) {
			t.Fatalf("want the run left waiting, and the command that confirms it; got %+v, sent %+v", s, commands)
		}
	}
	s := d.runAt(t.Context(), console.Terminal{In: strings.NewReader("y\n"), Asks: true}, "run", "watch", run.ID)
	if _, _, commands := d.Received(); s.code != 0 || len(commands) != 1 || commands[0].Verb != record.VerbConfirm || !strings.Contains(s.err, "is it drained?") {
		t.Fatalf("want the question, one confirmation, and the run followed to its end; got %+v, sent %+v", s, commands)
	}
}

func TestWaitReturnsAfterWaitTimeout(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	s := d.run(append(startAndWait, "-o", "json", "--wait-timeout", "300ms")...)
	if s.code != exit.NotFinished || read[record.Run](t, s.out).State != record.RunRunning || !strings.Contains(s.err, "continues") {
		t.Fatalf("want an unfinished RUNNING run that continues; got %+v", s)
	}
}

func TestAnInterruptDoesNotChangeTheRun(t *testing.T) {
	d := newOperator(t)
	run := d.start()
	ctx, interrupt := context.WithCancel(t.Context())
	out := &screen{}
	done := make(chan result, 1)
	go func() { done <- d.runAt(ctx, console.Terminal{Out: out}, "run", "watch", run.ID) }()
	wait.ForText(d.t, "run created", out.String)
	interrupt()
	if s := <-done; s.code != exit.Interrupted || !strings.Contains(s.err, "continues") {
		t.Fatalf("want an interrupt, and that the run continues; got %+v", s)
	}
	if now, err := d.Run(t.Context(), run.ID); err != nil || now.State != record.RunRunning {
		t.Fatalf("want the run still RUNNING; got %+v %v", now, err)
	}
}

func TestOnATerminalAStartHasToBeConfirmed(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	ask := func(answer string, args ...string) result {
		at := console.Terminal{In: strings.NewReader(answer), Asks: true}
		return d.runAt(t.Context(), at, append([]string{"run", "start", "restart", "--cluster", "demo"}, args...)...)
	}
	started := func() []record.Request {
		requests, _, _ := d.Received()
		return slices.DeleteFunc(requests, func(r record.Request) bool { return !strings.HasSuffix(r.Call, "/runs") })
	}
	stage := record.PlanStage{Name: "restart", Total: 3, Steps: []record.PlanStep{{Name: "first", Action: record.ActionHandOver}}, Batches: []record.PlanBatch{
		{Nodes: []record.PlanNode{{Node: "node-2", Steps: []record.PlanNodeStep{{Step: "first", Skipped: true}}}, {Node: "node-3"}}},
		{Nodes: []record.PlanNode{{Node: "node-1", Role: record.RolePrimary, Steps: []record.PlanNodeStep{{Step: "first"}}}}}}}
	d.Planned(record.Plan{Cluster: "demo", Playbook: record.PlanPlaybook{Name: "restart"}, Stages: []record.PlanStage{stage}, Warnings: []record.Error{{Code: record.CodePrimaryDown}}})
	s := ask("\n")
	for _, want := range []string{d.url, "demo", "stage restart: 3 nodes", "  node-2, node-3\n", "  node-1 (hands over)\n",
		"revision 1", "warning: a primary is down", "Start it?", "not started"} {
		if !strings.Contains(s.err, want) {
			t.Errorf("no %q in %q", want, s.err)
		}
	}
	if starts := started(); s.code != exit.Error || len(starts) != 0 {
		t.Fatalf("want an error and no start; got %+v %+v", s, starts)
	}
	stage.Steps = append(stage.Steps, record.PlanStep{Name: "second", Effect: record.EffectRestart})
	stage.Batches[1].Nodes[0] = record.PlanNode{Node: "node-1", Role: record.RolePrimary, InPlace: true, Steps: []record.PlanNodeStep{{Step: "first"}, {Step: "second"}}}
	d.Planned(record.Plan{Cluster: "demo", Playbook: record.PlanPlaybook{Name: "restart"}, Stages: []record.PlanStage{stage}})
	if s := ask("\n"); strings.Contains(s.err, "hands over") || !strings.Contains(s.err, "node-1 (stops without a hand-over)") {
		t.Errorf("want no hand-over promised for a primary that stops in place; got %q", s.err)
	}
	if s := ask("y\n"); s.code != 0 {
		t.Fatalf("want a start after yes; got %+v", s)
	}
	if s := ask("", "--yes"); s.code != 0 || strings.TrimSpace(s.err) != strings.TrimSpace(d.ok("plan", "restart", "-c", "demo")) {
		t.Fatalf("want a start with its plan, and without a question; got %+v", s)
	}
	if starts := started(); len(starts) != 2 {
		t.Fatalf("want two starts; got %+v", starts)
	}
}

func TestRunsAreReadAndGetCommands(t *testing.T) {
	d := newOperator(t)
	d.Nodes("demo", "node-3", "node-10")
	run := d.start()
	d.Move(run.ID, apitest.Change{State: record.RunRunning, Event: record.EventNodeState, Nodes: []record.RunNode{
		{Node: "node-10", State: record.NodeUnknown, Error: &record.Error{Code: "lost", Message: "its agent was restarted"}},
		{Node: "node-3", State: record.NodeUnknown, Error: &record.Error{Code: "lost", Message: "its agent was restarted"}}}})
	if list := read[[]record.Run](t, d.ok("run", "list", "-o", "json", "--state", "RUNNING,PAUSED")); len(list) != 1 || list[0].ID != run.ID {
		t.Fatalf("want only this run; got %+v", list)
	}
	for _, kind := range []string{"run", "node"} {
		d.fails(exit.Error, `there are no known nodes in cluster "none"`, kind, "list", "--cluster", "none")
	}
	if out := d.ok("run", "get", run.ID); !strings.Contains(out, "node-3 UNKNOWN: its agent was restarted\n  node-10 UNKNOWN") {
		t.Fatal(out)
	}
	if one := read[record.Run](t, d.ok("run", "get", run.ID, "-o", "json")); one.Counts[record.NodeUnknown] != 2 {
		t.Fatalf("want two UNKNOWN nodes; got %+v", one)
	}
	if nodes := read[[]record.RunNode](t, d.ok("run", "nodes", run.ID, "-o", "json", "--state", "UNKNOWN")); len(nodes) != 2 || nodes[0].Node != "node-3" {
		t.Fatalf("want two nodes from node-3; got %+v", nodes)
	}
	for _, state := range record.NodeStates {
		d.ok("run", "nodes", run.ID, "--state", string(state))
	}
	if events := read[[]record.Event](t, d.ok("run", "events", run.ID, "-o", "json", "--after", "1")); len(events) != 1 || events[0].Seq != 2 {
		t.Fatalf("want only event 2; got %+v", events)
	}
	d.ok("run", "pause", run.ID, "--reason", "lunch")
	d.ok("run", "resume", run.ID)
	if out := d.ok("run", "resolve", run.ID, "node-3", "done", "--reason", "I looked"); !strings.Contains(out, "\nnode node-3: ") {
		t.Fatal(out)
	}
	d.ok("run", "cancel", run.ID, "--kill")
	_, _, commands := d.Received()
	want := []record.Command{{Verb: "pause", Reason: "lunch"}, {Verb: "resume"},
		{Verb: "resolve", Node: "node-3", State: "DONE", Reason: "I looked"}, {Verb: "cancel", Kill: true}}
	if fmt.Sprint(commands) != fmt.Sprint(want) {
		t.Fatalf("want each command as it was given; got %+v", commands)
	}
	d.fails(exit.Usage, "DONE or FAILED", "run", "resolve", run.ID, "node-3", "MAYBE", "--reason", "x")
	d.fails(exit.Usage, "--reason", "run", "resolve", run.ID, "node-3", "DONE")
	d.fails(exit.Error, "there is no run", "run", "get", "none")
	d.fails(exit.Error, "there is no run", "run", "watch", "none")
}

func TestAnswersNameFlagsAsTheyAreTyped(t *testing.T) {
	d := newOperator(t)
	d.start()
	d.fails(exit.Error, `--state: there is no state "FAIL"; the states are`, "run", "list", "--state", "FAIL")
	d.fails(exit.Error, `--state: there is no state "FAIL"; the states are`, "run", "nodes", "last", "--state", "fail")
	if runs := read[[]record.Run](t, d.ok("run", "list", "--state", "running", "-o", "json")); len(runs) != 1 {
		t.Errorf("%d runs", len(runs))
	}
	if got := flagWords("cluster c is busy with run r; without if_busy: fail, the run waits in its queue"); !strings.Contains(got, "without --if-busy fail,") {
		t.Error(got)
	}
}

func TestAServerThatIsNoControlPlaneIsCalledThat(t *testing.T) {
	d := newOperator(t)
	agent := httptest.NewServer(http.NotFoundHandler())
	defer agent.Close()
	s := d.fails(exit.Error, "404 Not Found, which is not a response from a control plane", "run", "get", "last", "--server", agent.URL)
	if !strings.Contains(s.err, "--server") || strings.Contains(s.err, "to see the runs") {
		t.Error(s.err)
	}
}

func TestAStartForPeopleAsksTheLeaderWhatTheRunWaitsFor(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	follower := d.Serve("core-2").URL
	for format, placed := range map[string]bool{"table": true, "json": false} {
		d.ok("run", "start", "restart", "--cluster", "demo", "--server", follower, "-o", format)
		if requests, _, _ := d.Received(); requests[len(requests)-1].Placed != placed {
			t.Errorf("%s: %+v", format, requests[len(requests)-1])
		}
	}
}

func TestNodesClustersAndTheLeaderAreShown(t *testing.T) {
	d := newOperator(t)
	if out := d.ok("cluster", "list"); !strings.Contains(out, "demo     3      3        no findings, settings not checked, writes unknown  -          -\n") {
		t.Fatal(out)
	}
	if nodes := read[[]record.Node](t, d.ok("node", "list", "--cluster", "demo", "-o", "json")); len(nodes) != 3 {
		t.Fatalf("want three nodes; got %+v", nodes)
	}
	t.Setenv("RCTL_CLUSTER", "demo")
	if out := d.ok("node", "get", "node-1"); !strings.Contains(out, "HEALTHY") {
		t.Fatal(out)
	}
	if err := d.SaveNodes(t.Context(), 1, []record.Node{{ClusterID: "demo", NodeID: "node-2", Status: record.StatusUnhealthy,
		StatusReason: "replication\nis broken", Present: true}}); err != nil {
		t.Fatal(err)
	}
	if out := d.ok("node", "list"); !strings.Contains(out, "  REASON  ") || !strings.Contains(out, "  replication is broken  not healthy\n") {
		t.Error(out)
	}
	if out := d.ok("node", "get", "node-2"); !strings.HasPrefix(out, "node-2 of demo: UNHEALTHY\n") || strings.Count(out, "replication is broken") != 1 {
		t.Error(out)
	}
	if gone := read[struct{ Forgotten bool }](t, d.ok("node", "forget", "node-1", "-o", "json")); !gone.Forgotten {
		t.Fatal("the node was not forgotten")
	}
	d.fails(exit.Error, "no known node", "node", "get", "node-1")
	if out := d.ok("leader"); !strings.HasPrefix(out, "core-1 leads in term 1") {
		t.Fatal(out)
	}
	if out := d.ok("replica", "list"); !strings.Contains(out, "core-1   -        -       1     "+d.url+"\ncore-9   1.2.0    2       -     http://core-9\n") {
		t.Error(out)
	}
	if out := d.ok("leader", "-o", "yaml"); !strings.HasPrefix(out, "name: core-1\nadvertise: "+d.url) {
		t.Fatal(out)
	}
}

func TestAMistakeInTheCommandLineIsAUsageError(t *testing.T) {
	d := newOperator(t)
	for _, args := range [][]string{{"jump"}, {"run", "jump"}, {"leader", "--jump"}, {"leader", "more"}, {"leader", "-o", "xml"},
		{"leader", "--log-level", "loud"}, {"leader", "--log-format", "xml"}, {"leader", "--server", "ftp://x"}, {"leader", "--context", "none"},
		{"run", "list", "--limit", "-1"}, {"run", "nodes", "last", "--limit", "-1"}} {
		if s := d.run(args...); s.code != exit.Usage || s.err == "" || s.out != "" {
			t.Errorf("%v: %+v", args, s)
		}
	}
	for want, args := range map[string][]string{
		"RUN is missing: a run id, a prefix of an id, or \"last\"": {"run", "get"},
		"NODE is missing: the name of a node":                      {"run", "resolve", "last"},
		"DONE|FAILED is missing: how the node ended":               {"run", "resolve", "last", "node-1"},
		`"b" is one argument too many: replictl run get takes RUN`: {"run", "get", "a", "b"},
		`replictl run has no command "strat"; did you mean start?`: {"run", "strat"},
		`replictl has no command "rum"; did you mean run?`:         {"rum"},
		`replictl has no command "nodes"; did you mean node?`:      {"nodes", "list", "--cluster", "c"},
		"--where has an empty value":                               {"run", "start", "restart", "--cluster", "c", "--where", ""},
		"--node has an empty value":                                {"plan", "restart", "--cluster", "c", "--node", ""},
		"--clusters has an empty value":                            {"auth", "bind", "operator", "--user", "alice", "--clusters", ""},
	} {
		d.fails(exit.Usage, want, args...)
	}
	for _, args := range [][]string{{}, {"--help"}, {"run"}, {"--version"}, {"version"}, {"completion", "bash"}, {"run", "start", "--help"}} {
		if s := d.run(args...); s.code != 0 || s.out == "" {
			t.Errorf("%v: %+v", args, s)
		}
	}
}

func TestNoServerHasItsOwnExitCode(t *testing.T) {
	d := newOperator(t)
	closed := "http://" + porttest.Unused(t)
	d.fails(exit.NoServer, closed, "leader", "--server", closed)
	// With several servers the next one answers.
	d.ok("leader", "--server", closed+","+d.url)
}

func TestAServerThatAnswersThatItIsNotReadyIsNotCalledMissing(t *testing.T) {
	var printed bytes.Buffer
	tool := newTool(console.Terminal{Err: &printed}, nil)
	tool.settings.Servers = []string{"core-1"}
	unable := fmt.Errorf("%w: core-1: %w", client.ErrNoServer, &client.Error{Status: 503, Message: "the primary store cannot be reached"})
	if code := tool.conclude(t.Context(), &cobra.Command{}, unable); code != exit.NoServer {
		t.Errorf("exit code %d", code)
	}
	if text := printed.String(); !strings.Contains(text, "/readyz") || strings.Contains(text, "running at") {
		t.Errorf("it prints %q", text)
	}
}

func TestTheContextOfReplicoreDevIsUsedWhereNothingElseIsChosen(t *testing.T) {
	d := newOperator(t)
	file, root := os.Getenv("RCTL_CONFIG"), filepath.Join(t.TempDir(), "ca.crt")
	_, issuing, err := ca.New("dev", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	d.write(root, string(ca.EncodeCertificates(issuing.Root())))
	if err := contexts.WriteDev(file, contexts.Context{Server: d.url, Cluster: "demo", CAFile: root}); err != nil {
		t.Fatal(err)
	}
	own := strings.TrimPrefix(d.url, "http://")
	for _, server := range []string{"", d.url, own, "https://" + strings.Replace(own, "127.0.0.1", "localhost", 1) + "/"} {
		t.Setenv("RCTL_SERVER", server)
		d.ok("node", "list")
	}
	d.fails(exit.Usage, "the cluster is missing", "node", "list", "--server", "http://core-1.invalid")
	t.Setenv("RCTL_SERVER", "")
	if out := d.ok("context", "list"); !strings.Contains(out, "*        replicore-dev") {
		t.Error(out)
	}
	d.fails(exit.Error, "belongs to replicore dev", "context", "set", "replicore-dev", "--server", "http://core-1.invalid")

	d.ok("context", "set", "prod", "--server", "http://core-1.invalid") // the first context becomes current
	if out := d.ok("context", "list"); !strings.Contains(out, "*        prod") {
		t.Error(out)
	}
	d.ok("node", "list", "--context", "replicore-dev")
	d.ok("node", "list", "--server", own)
	d.ok("context", "use", "replicore-dev")
	d.ok("node", "list")
	if text, err := os.ReadFile(file); err != nil || strings.Contains(string(text), d.url) {
		t.Errorf("the context of dev was copied: %s, %v", text, err)
	}
	d.ok("context", "delete", "replicore-dev")
	d.fails(exit.Error, "there is no context", "context", "delete", "replicore-dev")
	d.fails(exit.Usage, "the cluster is missing", "node", "list")
}

func TestWhereSeveralReplicoreDevsRunTheOneThatIsUsedIsNamed(t *testing.T) {
	first, second := newOperator(t), newOperator(t)
	file, root := os.Getenv("RCTL_CONFIG"), filepath.Join(t.TempDir(), "ca.crt")
	_, issuing, err := ca.New("dev", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	first.write(root, string(ca.EncodeCertificates(issuing.Root())))
	t.Setenv("RCTL_SERVER", "")
	ofFirst, ofSecond := contexts.Context{Server: first.url, Cluster: "demo", CAFile: root}, contexts.Context{Server: second.url, Cluster: "demo", CAFile: root}
	for _, dev := range []contexts.Context{ofFirst, ofSecond} {
		if err := contexts.WriteDev(file, dev); err != nil {
			t.Fatal(err)
		}
	}
	name := "replicore-dev" + first.url[strings.LastIndex(first.url, ":"):]
	name = strings.Replace(name, ":", "-", 1)
	if s := second.run("node", "list"); s.code != 0 || !strings.Contains(s.err, second.url) || !strings.Contains(s.err, "--context "+name) {
		t.Errorf("exit %d: %s", s.code, s.err)
	}
	for _, args := range [][]string{{"--context", name}, {"--server", first.url}} {
		if s := second.run(append(args, "node", "list")...); s.code != 0 || s.err != "" {
			t.Errorf("%v: exit %d: %s", args, s.code, s.err)
		}
	}
	if err := contexts.DeleteDev(file, ofSecond); err != nil {
		t.Fatal(err)
	}
	if s := second.run("context", "list", "-o", "json"); !strings.Contains(s.out, first.url) || strings.Contains(s.out, second.url) || strings.Contains(s.out, name) {
		t.Errorf("after the end of the second the contexts are %s", s.out)
	}
	if s := second.run("node", "list"); s.code != 0 || s.err != "" {
		t.Errorf("with the first alone: exit %d: %s", s.code, s.err)
	}
}

func TestAFlagWinsOverTheEnvironmentAndThatOverTheContext(t *testing.T) {
	d := newOperator(t)
	d.Nodes("second", "a")
	d.ok("context", "set", "one", "--server", "http://core-1.invalid", "--cluster", "demo")
	d.ok("context", "set", "Two.B", "--server", d.url, "--cluster", "second")
	names := func(args ...string) string {
		t.Helper()
		text := ""
		for _, node := range read[[]record.Node](t, d.ok(append([]string{"node", "list", "-o", "json"}, args...)...)) {
			text += node.NodeID + " "
		}
		return text
	}
	if got := names(); got != "node-1 node-2 node-3 " { // the server comes from the environment, the cluster from context "one"
		t.Fatal(got)
	}
	d.ok("context", "use", "Two.B")
	t.Setenv("RCTL_SERVER", "")
	if got := names(); got != "a " {
		t.Fatal(got)
	}
	t.Setenv("RCTL_CLUSTER", "demo")
	if got := names(); got != "node-1 node-2 node-3 " {
		t.Fatal(got)
	}
	if got := names("--cluster", "second"); got != "a " {
		t.Fatal(got)
	}
	if out := d.ok("context", "list"); !strings.Contains(out, "*        Two.B") {
		t.Fatal(out)
	}
	d.ok("context", "delete", "Two.B")
	d.fails(exit.Error, "there is no context", "context", "use", "Two.B")
	d.write(os.Getenv("RCTL_CONFIG"), "contexts: {one: {servr: x}}\n")
	s := d.fails(exit.Usage, "servr", "context", "list")
	if !strings.Contains(s.err, os.Getenv("RCTL_CONFIG")) {
		t.Fatal(s.err)
	}
}

func TestACancelledRunNamesTheNodeThatItHasLeftDown(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	run := d.start()
	nodes := []record.RunNode{{RunID: run.ID, Node: "node-1", State: record.NodeCancelled}, {RunID: run.ID, Node: "node-2", State: record.NodeCancelled}}
	d.Move(run.ID, apitest.Change{State: record.RunCancelled, Event: record.EventRunFinished, Nodes: nodes})
	d.Know(record.Node{ClusterID: "demo", NodeID: "node-2", Present: true, Status: record.StatusUnavailable, StatusReason: "connection refused"})
	_, last, _ := strings.Cut(d.run("run", "get", run.ID).out, "node-1 CANCELLED")
	if healthy, down, _ := strings.Cut(last, "node-2 CANCELLED"); strings.Contains(healthy, " now") || !strings.Contains(down, "it is UNAVAILABLE now: connection refused") {
		t.Errorf("want both nodes named, and only node-2 as down; got %q", last)
	}
}

func TestAnEmptySuccessorIsRefused(t *testing.T) {
	d := newOperator(t)
	for _, args := range [][]string{{"builtin.switchover", "-p", "to="}, {"builtin.switchover", "-p", "to= "}} {
		if s := d.run(append([]string{"plan", "--cluster", "demo"}, args...)...); s.code != exit.Usage || !strings.Contains(s.err, "is empty") {
			t.Errorf("%q: want a usage error; got %+v", args, s)
		}
	}
}
