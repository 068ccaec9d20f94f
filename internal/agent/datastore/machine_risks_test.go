package datastore

import (
	"errors"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestAUnitsTimeoutIsARiskOnlyIfTheServerMayExceedIt(t *testing.T) {
	limit := supervisor.Limit{After: 90 * time.Second, Advice: "raise it"}
	for _, c := range []struct {
		limits supervisor.Limits
		bytes  int64
		want   string
	}{
		{supervisor.Limits{Start: limit, Stop: limit, LastStart: 10 * time.Second}, 1 << 30, ""},
		{supervisor.Limits{Start: limit, LastStart: time.Minute}, 0, "its last start"},
		{supervisor.Limits{Start: limit}, 5 << 30, "loading its data"},
		{supervisor.Limits{LastStart: time.Hour}, 1 << 40, ""},
		{supervisor.Limits{Stop: limit}, 5 << 30, "raise it"},
	} {
		got := timeoutRisk(c.limits, &driver.Facts{LoadBytes: c.bytes, SaveBytes: c.bytes}).Error()
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("want %+v; got %q", c, got)
		}
	}
}

func TestASaveThatSystemdWouldKillLosesDataOnlyWithoutASuccessor(t *testing.T) {
	const large = 5 << 30
	check := machineCheck{file: &config.Datastore{Unit: "db"}}
	for name, c := range map[string]struct {
		facts driver.Facts
		want  record.ObstacleKind
	}{
		"alone":                {driver.Facts{HandOverMode: driver.Alone, SaveBytes: large, SaveIsOnlyCopy: true}, record.ObstacleDataLoss},
		"in place":             {driver.Facts{HandOverMode: driver.CannotHandOver, SaveBytes: large, SaveIsOnlyCopy: true}, record.ObstacleDataLoss},
		"on a slow disk":       {driver.Facts{HandOverMode: driver.Alone, SaveBytes: 1, SaveIsOnlyCopy: true, LastSave: time.Hour}, record.ObstacleDataLoss},
		"grown since its save": {driver.Facts{HandOverMode: driver.Alone, SaveBytes: large, SaveIsOnlyCopy: true, LastSave: time.Second}, record.ObstacleDataLoss},
		"on a fast disk":       {driver.Facts{HandOverMode: driver.Alone, SaveBytes: large, SaveIsOnlyCopy: true, LastSave: time.Second, LastSaveIsCurrent: true}, ""},
		"small":                {driver.Facts{HandOverMode: driver.Alone, SaveBytes: 1 << 30, SaveIsOnlyCopy: true}, ""},
		"with a log":           {driver.Facts{HandOverMode: driver.Alone, SaveBytes: large}, record.ObstacleRisk},
		"with a successor":     {driver.Facts{HandOverMode: driver.CanHandOver, SaveBytes: large, SaveIsOnlyCopy: true}, record.ObstacleRisk},
		"a replica":            {driver.Facts{SaveBytes: large, SaveIsOnlyCopy: true}, record.ObstacleRisk},
	} {
		var got record.ObstacleKind
		for _, caveat := range check.timeouts(supervisor.Limits{Stop: supervisor.Limit{After: 90 * time.Second}}, &serverStatus{Facts: c.facts}) {
			got += caveat.Obstacle
		}
		if got != c.want {
			t.Errorf("%s: want %q; got %q", name, c.want, got)
		}
	}
}

func TestTheMongodOfTheControlPlaneIsNoOtherInstanceButSharesItsProgram(t *testing.T) {
	program := filepath.Join(t.TempDir(), "mongod-of-a-test")
	if printed, err := exec.Command("cp", "/bin/cat", program).CombinedOutput(); err != nil {
		t.Fatal(err, string(printed))
	}
	start := func(args ...string) int {
		cmd := exec.CommandContext(t.Context(), program, append([]string{"-"}, args...)...)
		input, _ := cmd.StdinPipe()
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _, _ = input.Close(), cmd.Wait() })
		wait.For(t, "the command line", func() error {
			if args, _ := machine.CommandLine(cmd.Process.Pid); len(args) < 2 {
				return errors.New("it is empty")
			}
			return nil
		})
		return cmd.Process.Pid
	}
	var status serverStatus
	status.PID = start()
	if sharesProgramWithControlPlane(status.PID) {
		t.Error("want no warning without a control plane")
	}
	start("/etc/replicante/mongodb/replicore-mongod.conf")
	if others := otherInstances(&status, machine.Listener); len(others) > 0 || !sharesProgramWithControlPlane(status.PID) {
		t.Errorf("want only a warning; got %v", others)
	}
	if start(); len(otherInstances(&status, machine.Listener)) == 0 {
		t.Error("want another server of the user named")
	}
}
