package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
	"syscall"
	"testing"
	"unicode"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/console"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/apitest"
)

const hostile = "SECONDARY\tx\x1b[31m\r\n\u009b2J\u202egnp\u200b\x00"

func TestWhatANodeSaysIsEscaped(t *testing.T) {
	d := newOperator(t)
	now := record.Now()
	if err := d.SaveNodes(t.Context(), 1, []record.Node{{ClusterID: "demo", NodeID: "node-1", Role: hostile, StoreVersion: hostile,
		Status: record.StatusHealthy, Present: true, ObservedTS: &now, Attributes: record.Document{"a": hostile},
		Shards: []record.Shard{{ID: hostile, Role: hostile}}}}); err != nil {
		t.Fatal(err)
	}
	run := d.start()
	code := 3
	d.Move(run.ID, apitest.Change{State: record.RunRunning, Event: record.EventNodeState, Nodes: []record.RunNode{{Node: "node-1",
		State: record.NodeFailed, Error: &record.Error{Code: "exit", Message: hostile}, Actions: []record.Action{{Stage: "restart",
			Step: "restart", Attempt: 1, State: record.ActionFailed, ExitCode: &code, StdoutTail: "out " + hostile, StderrTail: "err " + hostile,
			Payload: record.Document{"key": hostile}}}}}})
	for _, args := range [][]string{{"node", "list", "--cluster", "demo"}, {"node", "get", "node-1", "--cluster", "demo"},
		{"run", "get", run.ID}, {"run", "nodes", run.ID}, {"run", "logs", run.ID}, {"run", "events", run.ID}} {
		for _, format := range []string{"table", "json", "yaml"} {
			out := d.ok(append(args, "-o", format)...)
			if i := strings.IndexFunc(out, func(r rune) bool { return r != '\n' && !unicode.IsPrint(r) }); i >= 0 {
				t.Errorf("%v -o %s prints %q", args, format, out[i:min(len(out), i+10)])
			}
			if format == "json" && !json.Valid([]byte(out)) {
				t.Errorf("%v: not JSON: %s", args, out)
			}
		}
	}
	nodes := read[[]record.Node](t, d.ok("node", "list", "--cluster", "demo", "-o", "json"))
	if nodes[0].Role != hostile {
		t.Errorf("JSON changes the text: %q", nodes[0].Role)
	}
	out := d.ok("run", "logs", run.ID, "node-1")
	for _, want := range []string{"exit code 3", `out SECONDARY`, `err SECONDARY`, `\x1b[31m`, "payload:"} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
	if logs := read[[]render.ActionLog](t, d.ok("run", "logs", "last", "node-1", "-o", "json")); len(logs) != 1 || *logs[0].ExitCode != 3 {
		t.Errorf("want one action with exit code 3; got %+v", logs)
	}
	d.fails(exit.Error, "no node", "run", "logs", run.ID, "node-9")
}

// full is a writer that always fails, like a full disk.
type full struct{ reason error }

func (f full) Write([]byte) (int, error) { return 0, f.reason }

func TestOutputThatCannotBeWrittenIsAnError(t *testing.T) {
	d := newOperator(t)
	for _, args := range [][]string{{"leader"}, {"version"}, {"--help"}, {"cluster", "list"}, {"node", "list", "--cluster", "demo", "-o", "json"}} {
		var printed bytes.Buffer
		if s := d.runAt(t.Context(), console.Terminal{Out: full{syscall.ENOSPC}, Err: &printed}, args...); s.code != exit.Error || !strings.Contains(printed.String(), "no space") {
			t.Errorf("%v: exit %d, %q", args, s.code, printed.String())
		}
		printed.Reset()
		closed := full{errors.Join(errors.New("write |1"), syscall.EPIPE)}
		if s := d.runAt(t.Context(), console.Terminal{Out: closed, Err: &printed}, args...); s.code == exit.Done || printed.Len() > 0 {
			t.Errorf("%v: exit %d, %q", args, s.code, printed.String())
		}
	}
}

func TestALongErrorFitsTheTerminalOnWhichItIsPrinted(t *testing.T) {
	d := newOperator(t)
	d.Nodes("demo", "node-1")
	d.ok("apply", "-f", d.file)
	d.Fail(&record.RejectedError{Code: record.CodeUnknownAction, Data: record.Document{"cluster": "demo", "unknown": []any{
		map[string]any{"action": "x/a", "stage": "s", "step": "a", "nodes": []any{"node-1"}, "count": int64(1), "of": int64(1)}}}})
	for _, draws := range []bool{true, false} {
		s := d.runAt(t.Context(), console.Terminal{DrawsErr: draws, Size: func() (int, int) { return 60, 30 }}, "run", "start", "restart", "--cluster", "demo")
		message, _, _ := strings.Cut(strings.TrimPrefix(s.err, "restart on demo: refused\n\n"), "\n  to see the actions")
		if s.code != exit.Error || !strings.Contains(message, "No node knows") || (strings.Count(message, "\n") > 2) != draws {
			t.Errorf("exit %d:\n%s", s.code, s.err)
		}
		for line := range strings.SplitSeq(message, "\n") {
			if draws && len(line) > 60 {
				t.Errorf("a line of %d: %q", len(line), line)
			}
		}
	}
}
