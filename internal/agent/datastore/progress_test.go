package datastore_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/replicante-io/playbooks/agent/client"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

// slowDriver is a fileDriver whose server can be slow to stop and to load, and can die during a start check.
type slowDriver struct{ fileDriver }

func (d slowDriver) Stopping(context.Context, int) *reason.Reason {
	return reason.Errorf("%s", reason.Named(d.n.read("whom")))
}

func (d slowDriver) Status(ctx context.Context) (driver.Facts, error) {
	f, err := d.fileDriver.Status(ctx)
	if d.n.read("loading") != "" && d.n.read("state") == "" {
		f.PID, _ = strconv.Atoi(d.n.read("loading"))
		f.Degrade(wire.StatusJoining, reason.New(record.ReasonStarting, "it is loading"))
	}
	return f, err
}

func (d slowDriver) Snapshot(ctx context.Context) (driver.Snapshot, error) {
	if d.n.read("loading") != "" {
		d.n.write("asked", "while loading")
		return driver.Snapshot{}, driver.ErrLoading
	}
	return d.fileDriver.Snapshot(ctx)
}

func (d slowDriver) Predict(ctx context.Context, restart driver.Restart) (driver.Prediction, error) {
	if delay, err := time.ParseDuration(d.n.read("dies")); err == nil {
		d.n.write("state", "down")
		time.Sleep(delay)
	}
	return d.fileDriver.Predict(ctx, restart)
}

func slowNode(t *testing.T) *node {
	t.Parallel()
	n := newNode(t)
	n.store.UseDriver(slowDriver{fileDriver{n: n}})
	return n
}

// beginRestart starts a restart. The returned function waits until the action's phase, progress line, error or named members contain a text,
// and returns them.
func (n *node) beginRestart(args string) (shows func(string) string) {
	agents, id := client.New(client.Config{}), uuid.NewString()
	if _, err := agents.Post(n.t.Context(), n.agent, wire.ActionRequest{ID: id, Kind: record.ActionRestart, Args: json.RawMessage(args)}, 0); err != nil {
		n.t.Fatal(err)
	}
	return func(text string) (shown string) {
		n.t.Helper()
		wait.ForText(n.t, text, func() string {
			action, _ := agents.Get(n.t.Context(), n.agent, id, 0)
			named := cmp.Or(action.State.Details, &wire.Details{}).Members
			shown = fmt.Sprintf("%s %s %q %s", action.State.Phase, action.State.Waiting, named, action.State.Error)
			return shown
		})
		return shown
	}
}

func untilExists(file string) string { return "until [ -e " + file + " ]; do sleep 0.02; done; " }

func TestASlowRestartSaysWhatItSees(t *testing.T) {
	n := slowNode(t)
	n.write("hand_over.sh", untilExists("moved")+scripts["hand_over"])
	n.write("restart.sh", untilExists("stopped")+"rm whom; echo down >state; ("+untilExists("ended")+") &")
	shows := n.beginRestart(refuse)
	shows("handing its role over")
	n.write("moved", "")
	shows("has not stopped yet")
	n.write("whom", "db-2:6379")
	shows(`waiting for db-2:6379 ["db-2:6379"]`)
	n.write("stopped", "")
	shows("processes that it started are still running")
	n.write("ended", "")
	shows("down, or still starting")
	n.write("pid", "9000002")
	n.write("loading", "9000002")
	n.write("state", "")
	shows("the server is starting; it is loading")
	n.write("loading", "")
	shows("DONE")
}

func TestAServerThatExitsWhileLoadingFailsItsStep(t *testing.T) {
	for name, snapshot := range map[string]string{"with a baseline": "", "without a baseline": "denied"} {
		t.Run(name, func(t *testing.T) {
			n, server := slowNode(t), exec.CommandContext(t.Context(), "sleep", "600")
			if err := server.Start(); err != nil {
				t.Fatal(err)
			}
			n.write("snapshot", snapshot)
			n.write("restart.sh", "echo "+strconv.Itoa(server.Process.Pid)+" >loading")
			shows := n.beginRestart(refuse)
			wait.ForText(t, "while loading", func() string { return n.read("asked") })
			n.write("state", "down")
			_, _ = server.Process.Kill(), server.Wait()
			shows("its process has exited")
			shows(record.CodeServerDown)
		})
	}
}

func TestAFailedCommandMeansServerDownOnlyIfTheServerIsDown(t *testing.T) {
	n := slowNode(t)
	for _, state := range []string{"", "down"} {
		n.write("restart.sh", "echo "+state+" >state; exit 3")
		end, _ := n.run(record.ActionRestart, refuse)
		if got := string(end.Error); strings.Contains(got, record.CodeServerDown) != (state == "down") || !strings.Contains(got, "exit status 3") {
			t.Errorf("state %q: want the command's error, with server_down only if the server is down; got %s", state, got)
		}
	}
	n.write("restart.sh", "rm state; "+scripts["restart"])
	n.recovers(record.ActionRestart)
}

func TestTheLogOfAServerThatIsDownChangesOnlyTexts(t *testing.T) {
	n := slowNode(t)
	log, err := os.Create(filepath.Join(n.dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	server := exec.CommandContext(t.Context(), "sleep", "600")
	server.Stderr = log
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = server.Process.Kill(), server.Wait() }()
	n.write("pid", strconv.Itoa(server.Process.Pid))
	n.facts()
	n.write("log", "a-secret: No space left on device\n")
	n.write("state", "down")
	wait.ForText(t, "its log reports a full disk", func() string { return n.facts().Reason })
	if got := n.facts(); got.Status != wire.StatusUnavailable || !got.Upkeep.Explained || strings.Contains(got.Reason, "a-secret") {
		t.Errorf("want the same status, marked as explained, and no text of the log; got %+v", got)
	}
}

func TestAServerThatRejectsTheDriverAfterARebootIsNotCompared(t *testing.T) {
	n := slowNode(t)
	n.write("restart.sh", "echo refused >pid") // the probe fails with this word
	n.run(record.ActionReboot, refuse)
	if end, _ := n.run(record.ActionCheckStart, refuse); end.Phase != wire.PhaseDone || !strings.Contains(string(end.StartReport), "refused") {
		t.Errorf("want the reason why nothing was checked; got %s %s %s", end.Phase, end.Error, end.StartReport)
	}
}

func TestAPrimaryThatDiesDuringTheLastStartCheckIsLeftToTheRun(t *testing.T) {
	for name, check := range map[string]time.Duration{"a quick check": 0, "a slow check": wire.MaxFactAge} {
		t.Run(name, func(t *testing.T) {
			n := slowNode(t)
			n.write("next", "lower")
			n.write("before_stop.sh", "echo "+check.String()+" >dies")
			n.meta = map[string]string{wire.MetaSeenUp: "true"}
			if end, ran := n.run(record.ActionRestart, `{"start_check": "refuse", "in_place": true}`); ran != "before_stop" || !strings.Contains(string(end.Error), record.CodePostponed) {
				t.Errorf("want the step postponed before the restart; got %s after %q", end.Error, ran)
			}
			if safe := n.facts().Upkeep.CrashSafe; safe == nil || *safe {
				t.Errorf("want the start reported as unsafe; got %v", safe)
			}
			n.meta = nil // the run has decided
			n.write("restart.sh", "rm state dies; "+scripts["restart"])
			if end, ran := n.run(record.ActionRestart, refuse); !strings.HasSuffix(ran, "restart") {
				t.Errorf("want the server started; got %s after %q", end.Error, ran)
			}
		})
	}
}
