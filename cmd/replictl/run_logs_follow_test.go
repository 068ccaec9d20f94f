package main

import (
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	agentclient "github.com/replicante-io/playbooks/agent/client"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/console"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/apitest"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestLogsFollowANodeThroughAttemptsAndBrokenConnections(t *testing.T) {
	d := newOperator(t)
	gate := filepath.Join(t.TempDir(), "gate")
	a := agent.New(agent.Config{NodeID: "node-1", ClusterID: "demo", DataDir: t.TempDir(), Actions: map[string]agent.Command{
		"first":  {Command: []string{"sh", "-c", `printf 'a\tb\r\nhalf'; until [ -e ` + gate + ` ]; do sleep 0.01; done; printf ' a line\n\033[2J' ; exit 3`}},
		"second": {Command: []string{"sh", "-c", "echo again >&2"}}}})
	if err := a.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	node := httptest.NewServer(a.Handler())
	t.Cleanup(node.Close)
	t.Cleanup(func() { _ = a.Close() })
	agents := agentclient.New(agentclient.Config{})
	withAgents := func(c *api.Config) { c.Agents = agents }
	first, second := d.Serve("core-2", withAgents), d.Serve("core-3", withAgents)
	d.ok("apply", "-f", d.file)
	run := read[record.Run](t, d.ok("run", "start", "restart", "--cluster", "demo", "-o", "json")).ID

	var actions []record.Action
	save := func(state record.NodeState) {
		d.Move(run, apitest.Change{State: record.RunRunning, Event: record.EventNodeState, Nodes: []record.RunNode{{Node: "node-1", State: state, Actions: actions}}})
	}
	act := func(command string) {
		id := record.ActionID(run, "node-1", "restart", record.PassMain, "restart", len(actions)+1)
		actions = append(actions, record.Action{ID: id, Stage: "restart", Step: "restart", Attempt: len(actions) + 1, AgentURL: node.URL, State: record.ActionSaved})
		save(record.NodeRunning)
		if _, err := agents.Post(t.Context(), wire.Agent{URL: node.URL}, wire.ActionRequest{ID: id, Kind: wire.KindExternalPrefix + command}, 0); err != nil {
			t.Fatal(err)
		}
	}

	var out, beside screen
	done := make(chan result)
	go func() {
		done <- d.runAt(t.Context(), console.Terminal{Out: &out, Err: &beside}, "run", "logs", run, "node-1", "-f", "--server", first.URL+","+second.URL)
	}()
	wait.ForText(t, "waiting for the first", beside.String)
	act("first")
	wait.ForText(t, "half", out.String)
	_ = first.Listener.Close()
	first.CloseClientConnections()
	node.CloseClientConnections()
	wait.ForText(t, "connecting again", beside.String)
	d.write(gate, "")
	wait.ForText(t, "a line", out.String)
	actions[0].State, actions[0].Error = record.ActionFailed, &record.Error{Code: record.CodeExit, Data: record.Document{"exit_code": int64(3)}}
	agents.Close() // drop the idle connections, which are now broken
	act("second")
	wait.ForText(t, "again", out.String)
	actions[1].State = record.ActionDone
	save(record.NodeDone)

	const want = "a\tb\nhalf a line\n\\x1b[2J\nagain\n"
	if got := <-done; got.code != 0 || out.String() != want {
		t.Errorf("exit %d: %q", got.code, out.String())
	}
	for _, line := range []string{"==> restart/restart  attempt 1\n", "attempt 1  FAILED: exit code 3", "attempt 2  DONE\n"} {
		if strings.Count(beside.String(), line) != 1 {
			t.Errorf("%q is not once in:\n%s", line, &beside)
		}
	}
	if full := d.ok("run", "logs", run, "node-1", "--full", "--server", second.URL); full != want {
		t.Errorf("want the whole output; got %q", full)
	}
	line, _, _ := strings.Cut(d.ok("run", "logs", run, "node-1", "--full", "--server", second.URL, "-o", "json"), "\n")
	if m := read[record.Output](t, line); m.Type != record.OutputBegin || m.Action != actions[0].ID {
		t.Error(line)
	}
}

func TestLogsSayWhenOnlyTheStoredEndIsThere(t *testing.T) {
	d := newOperator(t)
	old := httptest.NewServer(http.NewServeMux())
	t.Cleanup(old.Close)
	replica := d.Serve("core-2", func(c *api.Config) { c.Agents = agentclient.New(agentclient.Config{}) })
	d.ok("apply", "-f", d.file)
	run := read[record.Run](t, d.ok("run", "start", "restart", "--cluster", "demo", "-o", "json")).ID
	d.Move(run, apitest.Change{State: record.RunDone, Event: record.EventRunFinished, Nodes: []record.RunNode{{Node: "node-1", State: record.NodeDone,
		Actions: []record.Action{{ID: run, AgentURL: old.URL, State: record.ActionDone, StdoutTail: "out", StderrTail: "err\n"}}}}})
	if got := d.run("run", "logs", run, "node-1", "--follow", "--server", replica.URL); got.code != 0 || got.out != "out\nerr\n" ||
		!strings.Contains(got.err, "of a third party") || !strings.Contains(got.err, "the last 4 KiB") {
		t.Errorf("want the stored end of the output, and why there is no more; got %+v", got)
	}
	d.fails(exit.Usage, "for one node", "run", "logs", run, "--follow")
	d.fails(exit.Error, "node-9", "run", "logs", run, "node-9", "--follow")
}
