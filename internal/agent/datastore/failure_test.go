package datastore_test

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/client"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/datastore"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
)

// scripts are the working versions of the agent's commands. The fake server consists of a few files, which the probe reads.
var scripts = map[string]string{
	"before_stop": "true",
	"hand_over":   "echo replica >role",
	"restart":     "echo $(($(cat pid) + 1)) >pid.new && mv pid.new pid",
	"after_start": "true",
	"upgrade":     "echo 2.0 >version",
	"patch":       "true",
}

// node is an agent whose datastore is a primary. Its config file replaces the built-in actions with scripts.
type node struct {
	t     *testing.T
	dir   string
	store *datastore.Datastore
	agent wire.Agent
	runID string            // of the next actions; may be empty
	meta  map[string]string // more metadata of the next actions
}

func newNode(t *testing.T, watch ...string) *node {
	n := &node{t: t, dir: t.TempDir()}
	for name, text := range map[string]string{"role": record.RolePrimary, "pid": "9000001", "version": "1.0"} {
		n.write(name, text)
	}
	actions := map[string]agent.Command{}
	for name, script := range scripts {
		n.write(name+".sh", script)
		actions[name] = agent.Command{Command: []string{"/bin/sh", "-c", "cd " + n.dir + " && echo " + name + " >>ran && . ./" + name + ".sh"}}
	}
	noSecret := func(*config.Secret) func() (string, error) { return nil }
	var err error
	n.store, err = datastore.New(datastore.Config{DataDir: n.dir, Probe: n.probe, Secret: noSecret, Log: hclog.NewNullLogger(), File: config.Datastore{
		Driver: "service", Timeout: time.Minute, Allow: []string{"restart", "upgrade", "patch", "reboot"}, WatchFiles: watch, BeforeStop: "before_stop", AfterStart: "after_start",
		Replace: config.Replace{HandOver: "hand_over", Restart: "restart", Upgrade: "upgrade", Patch: "patch", Reboot: "restart"}}})
	if err != nil {
		t.Fatal(err)
	}
	a := agent.New(agent.Config{NodeID: "n", ClusterID: "c", DataDir: n.dir, NoMachine: true, Actions: actions, Builtins: n.store.Builtins(),
		CheckStop: n.store.CheckStop})
	if err := a.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(a.Handler())
	n.agent.URL = server.URL
	t.Cleanup(func() {
		if err := a.Close(); err != nil {
			t.Error(err)
		}
		server.Close()
		n.store.Close()
	})
	return n
}

func (n *node) probe(context.Context) (agent.Info, error) {
	switch n.read("state") {
	case "down":
		return agent.Info{Status: wire.StatusUnavailable}, nil
	case "drops":
		return agent.Info{}, io.EOF
	case "hung":
		return agent.Info{}, context.DeadlineExceeded
	}
	pid, err := strconv.Atoi(n.read("pid"))
	return agent.Info{Status: cmp.Or(n.read("status"), wire.StatusHealthy), Role: n.read("role"), PID: pid, StartID: n.read("start_id"), StoreVersion: n.read("version")}, err
}

func (n *node) write(name, text string) {
	n.t.Helper()
	if err := os.WriteFile(filepath.Join(n.dir, name), []byte(text), 0o600); err != nil {
		n.t.Fatal(err)
	}
}

// read returns the words of a file, or "" if it is missing.
func (n *node) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(n.dir, name))
	return strings.Join(strings.Fields(string(text)), " ")
}

// run runs an action, and returns its state and the commands that it has run.
func (n *node) run(kind, args string) (end wire.State, ran string) {
	n.t.Helper()
	agents, id := client.New(client.Config{}), uuid.NewString()
	n.write("ran", "")
	metadata := map[string]string{wire.MetaRun: n.runID}
	maps.Copy(metadata, n.meta)
	if _, err := agents.Post(n.t.Context(), n.agent, wire.ActionRequest{ID: id, Kind: kind, Metadata: metadata,
		Args: json.RawMessage(cmp.Or(args, "{}"))}, 0); err != nil {
		n.t.Fatal(err)
	}
	action, err := agents.Get(n.t.Context(), n.agent, id, 30*time.Second)
	if err != nil || !action.State.Phase.Ended() {
		n.t.Fatalf("want the end of the action; got %+v, %v", action.State, err)
	}
	return action.State, n.read("ran")
}

// facts returns the node facts that the agent would report.
func (n *node) facts() agent.Info {
	info, _ := n.store.Probe(n.t.Context()) // an error also shows in the facts
	return info
}

// recovers checks that the action succeeds, and that the node is healthy once its pending work is done.
func (n *node) recovers(kind string) {
	n.t.Helper()
	if end, _ := n.run(kind, ""); end.Phase != wire.PhaseDone {
		n.t.Fatalf("want the retry DONE; got %s", end.Error)
	}
	if pending := n.facts().Owed; pending != "" {
		n.run(pending, "")
	}
	if facts := n.facts(); facts.Status != wire.StatusHealthy {
		n.t.Errorf("want the node HEALTHY after the retry; got %s: %s", facts.Status, facts.Reason)
	}
}

func TestACommandThatFailsOrHasNoEffectEndsItsActionThere(t *testing.T) {
	// blockState is a script that makes the agent's next write to datastore.json fail.
	const blockState = "rm datastore.json && mkdir -p datastore.json/blocked"
	for name, c := range map[string]struct{ kind, command, script, wantError, wantRan string }{
		"before_stop fails": {record.ActionRestart, "before_stop", "exit 3",
			"before_stop has failed, and nothing was stopped: action before_stop: the command ended with exit status 3; " +
				"the agent undoes it with action after_start", "before_stop"},
		"the hand-over fails": {record.ActionRestart, "hand_over", "exit 3",
			"the hand-over has failed, and nothing was stopped", "before_stop hand_over"},
		"the hand-over does nothing": {record.ActionRestart, "hand_over", "true",
			"still the primary after the hand-over", "before_stop hand_over"},
		"the server hangs after the hand-over": {record.ActionRestart, "hand_over", "echo hung >state",
			"deadline exceeded", "before_stop hand_over"},
		"the restart fails": {record.ActionRestart, "restart", "exit 3",
			"action restart: the command ended with exit status 3", "before_stop hand_over restart"},
		"the restart does nothing": {record.ActionRestart, "restart", "true",
			"has not restarted", "before_stop hand_over restart"},
		"the upgrade fails": {record.ActionUpgrade, "upgrade", "exit 3",
			"action upgrade: the command ended with exit status 3", "before_stop hand_over upgrade"},
		"the patch fails": {record.ActionPatch, "patch", "exit 3",
			"action patch: the command ended with exit status 3", "patch"},
		"the hand-over cannot be noted": {record.ActionRestart, "before_stop", blockState,
			"datastore.json", "before_stop"},
		"its end cannot be noted": {record.ActionRestart, "hand_over", scripts["hand_over"] + " && " + blockState,
			"datastore.json", "before_stop hand_over"},
		"the restart cannot be noted": {record.ActionRestart, "restart", scripts["restart"] + " && " + blockState,
			"datastore.json", "before_stop hand_over restart"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newNode(t)
			n.write(c.command+".sh", c.script)
			if end, ran := n.run(c.kind, ""); end.Phase != wire.PhaseFailed || !strings.Contains(string(end.Error), c.wantError) || ran != c.wantRan {
				t.Errorf("want the error %q after %q; got %s %s after %q", c.wantError, c.wantRan, end.Phase, end.Error, ran)
			}
			n.write(c.command+".sh", scripts[c.command])
			n.write("state", "")
			if err := os.RemoveAll(filepath.Join(n.dir, "datastore.json")); err != nil {
				t.Fatal(err)
			}
			n.recovers(c.kind)
		})
	}
}

func TestARestartCommandCanAskForALaterTry(t *testing.T) {
	const current = `{"run_retries": 0}`
	for name, c := range map[string]struct{ kind, args, script, want string }{
		"nothing has stopped":    {record.ActionRestart, current, "", `"postponed"`},
		"the server restarted":   {record.ActionRestart, current, scripts["restart"], "exit status 75"},
		"the server is down":     {record.ActionRestart, current, "echo down >state", "exit status 75"},
		"packages are installed": {record.ActionUpgrade, current, "", "exit status 75"},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			n.write("restart.sh", c.script+"\necho 'process 7 is in the way' >&2; exit 75")
			end, _ := n.run(c.kind, c.args)
			postponed := c.want == `"postponed"`
			if !strings.Contains(string(end.Error), c.want) || postponed != (end.ExitCode != nil) || postponed != strings.Contains(string(end.Error), "process 7") {
				t.Errorf("want %s; got %s, and the exit code %v", c.want, end.Error, end.ExitCode)
			}
			n.write("restart.sh", scripts["restart"])
			n.write("state", "")
			n.recovers(record.ActionRestart)
		})
	}
}

func TestWhatAnActionCouldNotCheckIsAWarning(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.write("hand_over.sh", "echo down >state")
	if end, _ := n.run(record.ActionHandOver, ""); end.Phase != wire.PhaseDone || !strings.Contains(end.Warning, "could not check that its role has moved") {
		t.Errorf("want a warning of the unchecked role; got %s %s, %q", end.Phase, end.Error, end.Warning)
	}

	n = newNode(t)
	n.write("upgrade.sh", ": >version")
	if end, _ := n.run(record.ActionUpgrade, `{"version": "3.0"}`); end.Phase != wire.PhaseDone || !strings.Contains(end.Warning, "has not checked that it runs 3.0") {
		t.Errorf("want a warning of the unchecked version; got %s %s, %q", end.Phase, end.Error, end.Warning)
	}
}

func TestAServerThatOnlyWakesUpHasNotRestarted(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.write("role", "replica")
	n.facts()
	n.write("state", "hung")
	n.write("restart.sh", "rm state")
	if end, ran := n.run(record.ActionRestart, ""); !strings.Contains(string(end.Error), "set even_unknown") || ran != "" {
		t.Errorf("want a refusal of the silent server; got %s after %q", end.Error, ran)
	}
	if end, _ := n.run(record.ActionRestart, `{"even_unknown": true}`); !strings.Contains(string(end.Error), "has not restarted") {
		t.Errorf("want a failure, since the process is the same; got %s %s", end.Phase, end.Error)
	}
}

func TestAMistypedArgumentIsRefusedWithTheValidNames(t *testing.T) {
	t.Parallel()
	end, ran := newNode(t).run(record.ActionRestart, `{"ignore_work": true}`)
	if !strings.Contains(string(end.Error), "even_unknown, from, held, ignore_other_work, in_place") || ran != "" {
		t.Errorf("want a refusal that names ignore_other_work; got %s after %q", end.Error, ran)
	}
}

func TestANodeWhoseAfterStartFailsIsNotHealthy(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.write("after_start.sh", "echo the balancer is away >&2; exit 3")
	n.run(record.ActionRestart, "")
	if end, ran := n.run(n.facts().Owed, ""); end.Phase != wire.PhaseFailed || ran != "after_start" {
		t.Fatalf("want after_start FAILED; got %s after %q", end.Phase, ran)
	}
	if facts := n.facts(); facts.Status != wire.StatusUnhealthy || !strings.Contains(facts.Reason, "the balancer is away") {
		t.Errorf("want the node UNHEALTHY, with the command's message; got %s: %s", facts.Status, facts.Reason)
	}
	n.write("after_start.sh", "true")
	n.recovers(record.ActionAfterStart)
}

func TestNothingIsStoppedWhileTheFileOfPendingWorkIsDamaged(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.write("datastore.json", `{"finish": tr`)
	for _, kind := range []string{record.ActionHandOver, record.ActionLeave, record.ActionRejoin, record.ActionRestart, record.ActionUpgrade} {
		if end, ran := n.run(kind, ""); !strings.Contains(string(end.Error), "datastore.json") || ran != "" {
			t.Errorf("%s: want a failure that names the file, before any command; got %s %s after %q", kind, end.Phase, end.Error, ran)
		}
	}
	if facts := n.facts(); facts.Status != wire.StatusUnhealthy || !strings.Contains(facts.Reason, "remove the file") {
		t.Errorf("want the node UNHEALTHY, with the cure; got %s: %s", facts.Status, facts.Reason)
	}
	if err := os.Remove(filepath.Join(n.dir, "datastore.json")); err != nil {
		t.Fatal(err)
	}
	n.recovers(record.ActionRestart)
}

func TestAnUnknownArgumentIsRefusedBeforeAnyCommand(t *testing.T) {
	t.Parallel()
	if end, ran := newNode(t).run(record.ActionUpgrade, `{"verison": "2.0"}`); !strings.Contains(string(end.Error), "verison") || ran != "" {
		t.Errorf("want a refusal that names the argument; got %s %s after %q", end.Phase, end.Error, ran)
	}
}

func TestAFailedActionSendsItsCauseAndAdviceAsFields(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.write("state", "hung")
	end, _ := n.run(record.ActionRestart, "")
	var got wire.Error
	if err := json.Unmarshal(end.Error, &got); err != nil || got.Reason.Advice != "to stop it anyway, set even_unknown" || got.Message != got.Reason.Cause+"; "+got.Reason.Advice {
		t.Errorf("want the advice as a field, and at the end of the message; got %s", end.Error)
	}
}
