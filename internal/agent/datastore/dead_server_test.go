package datastore_test

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// startProcess starts a process that stands for a server, and logs to the file "log".
func (n *node) startProcess() (pid string, kill func()) {
	log, err := os.OpenFile(filepath.Join(n.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		n.t.Fatal(err)
	}
	defer log.Close()
	server := exec.CommandContext(n.t.Context(), "sleep", "600")
	server.Stderr = log
	if err := server.Start(); err != nil {
		n.t.Fatal(err)
	}
	kill = func() { _, _ = server.Process.Kill(), server.Wait() }
	n.t.Cleanup(kill)
	return strconv.Itoa(server.Process.Pid), kill
}

// hookDriver is a fileDriver whose Status and Finish a test can replace.
type hookDriver struct {
	fileDriver
	status func(*driver.Facts)
	finish func(driver.Notes) error
}

func (d hookDriver) Status(ctx context.Context) (driver.Facts, error) {
	f, err := d.fileDriver.Status(ctx)
	if d.status != nil {
		d.status(&f)
	}
	return f, err
}

func (d hookDriver) Finish(_ context.Context, notes driver.Notes) error {
	if d.finish == nil {
		return nil
	}
	return d.finish(notes)
}

func TestAPrimaryThatDiesBeforeItIsConfirmedFailsItsStepAsDown(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.store.RestartInPlace()
	pid, kill := n.startProcess()
	n.store.UseDriver(hookDriver{fileDriver: fileDriver{n: n}, finish: func(driver.Notes) error {
		n.write("state", "down")
		kill()
		return errors.New("connection refused")
	}})
	n.write("restart.sh", "echo "+pid+" >pid")
	end, _ := n.run(record.ActionRestart, refuse)
	if got := string(end.Error); !strings.Contains(got, record.CodeServerDown) || !strings.Contains(got, "its process has exited") || end.Details.LogCommand == "" {
		t.Errorf("want server_down with its proof and a log command; got %s", got)
	}
}

func TestARunningPrimaryThatIsNotConfirmedIsNotDown(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.store.RestartInPlace()
	n.store.UseDriver(hookDriver{fileDriver: fileDriver{n: n}, finish: func(driver.Notes) error { return errors.New("db-2 is a primary too") }})
	end, _ := n.run(record.ActionRestart, refuse)
	if got := string(end.Error); strings.Contains(got, record.CodeServerDown) || !strings.Contains(got, "only primary: db-2 is a primary too") {
		t.Errorf("want the driver's error; got %s", got)
	}
}

func TestAFailedCommandWhoseServerDoesNotAnswerNamesTheCauseInTheLog(t *testing.T) {
	for state, down := range map[string]bool{"drops": true, "hung": false} {
		t.Run(state, func(t *testing.T) {
			n := slowNode(t)
			pid, kill := n.startProcess()
			n.write("role", "replica")
			n.write("pid", pid)
			n.store.UseDriver(hookDriver{fileDriver: fileDriver{n: n}, status: func(*driver.Facts) {
				if n.read("state") != "" {
					kill()
				}
			}})
			n.write("restart.sh", "echo 'FATAL a-row: Address already in use' >>log; echo "+state+" >state; exit 3")
			end, _ := n.run(record.ActionRestart, refuse)
			got := string(end.Error)
			if end.Details != nil {
				got += end.Details.LogCommand
			}
			for _, want := range []string{"exit status 3", "an address that is already in use", "sed -n 1p"} {
				if !strings.Contains(got, want) || strings.Contains(got, "a-row") || strings.Contains(got, record.CodeServerDown) != down {
					t.Errorf("want %q, no text of the log, and server_down: %t; got %s", want, down, got)
				}
			}
		})
	}
}

func TestTheLastAnswerOfTheOldProcessIsNoStatusOfTheNewOne(t *testing.T) {
	n := slowNode(t)
	pid, kill := n.startProcess()
	n.write("role", "replica")
	n.write("pid", pid)
	n.store.UseDriver(hookDriver{fileDriver: fileDriver{n: n}, status: func(f *driver.Facts) {
		if n.read("state") == "stopping" {
			f.Degrade(wire.StatusJoining, reason.New(record.ReasonSyncing, "it is recovering"))
			kill()
			n.write("state", "down")
		}
	}})
	n.write("restart.sh", "echo stopping >state; "+untilExists("ended")+"exit 3")
	shows := n.beginRestart(refuse)
	shows("has not stopped yet")
	for n.facts().Status != wire.StatusUnavailable {
	}
	n.write("ended", "")
	if got := shows(record.CodeServerDown); strings.Contains(got, "recovering") {
		t.Errorf("want no status of the old process; got %s", got)
	}
}

func TestAServerThatIsDownIsNotPreparedForItsStop(t *testing.T) {
	n := slowNode(t)
	n.write("state", "down")
	checked := make(chan struct{})
	defer close(checked)
	n.store.UseDriver(slowJoiner{fileDriver{n: n}, checked})
	n.facts()
	n.write("slow", "yes")
	n.beginRestart(refuse)("the server is down, and the agent is checking")
}

// slowJoiner holds up the status checks of a server that is down.
type slowJoiner struct {
	fileDriver
	until <-chan struct{}
}

func (d slowJoiner) Joining(context.Context) *reason.Reason {
	if d.n.read("slow") != "" {
		<-d.until
	}
	return nil
}

func TestAWarningFromBetweenTwoActionsGoesOnlyToItsOwnRun(t *testing.T) {
	for _, same := range []bool{true, false} {
		n := newNode(t)
		n.store.UseDriver(hookDriver{fileDriver: fileDriver{n: n}, finish: func(notes driver.Notes) error {
			return driver.Warn(notes, reason.Text("a standby is away"))
		}})
		n.runID = "11111111-1111-4111-8111-111111111111"
		n.run(record.ActionRejoin, "")
		if got := n.facts().Reason; !strings.Contains(got, "a standby is away") {
			t.Fatalf("want the warning in the status; got %q", got)
		}
		if !same {
			n.runID = "22222222-2222-4222-8222-222222222222"
		}
		if end, _ := n.run(record.ActionPatch, ""); end.Phase != wire.PhaseDone || strings.Contains(end.Warning, "a standby is away") != same {
			t.Errorf("the same run: %t; got %s %s with the warning %q", same, end.Phase, end.Error, end.Warning)
		}
		if got := n.facts().Reason; strings.Contains(got, "a standby is away") {
			t.Errorf("want the warning gone from the status; got %q", got)
		}
	}
}
