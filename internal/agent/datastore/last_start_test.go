package datastore_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

// restartWithProcess restarts a node whose new server is a real process. The returned function lets that process die.
func restartWithProcess(t *testing.T) (n *node, dies func()) {
	n, server := slowNode(t), exec.CommandContext(t.Context(), "sleep", "600")
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	n.write("restart.sh", "rm -f state; echo "+strconv.Itoa(server.Process.Pid)+" >pid")
	if end, _ := n.run(record.ActionRestart, refuse); end.Phase != wire.PhaseDone {
		t.Fatalf("want the restart DONE; got %s", end.Error)
	}
	return n, func() {
		n.write("state", "down")
		_, _ = server.Process.Kill(), server.Wait()
	}
}

func TestAServerThatDiesAfterItsRestartIsReportedUntilItIsBack(t *testing.T) {
	n, dies := restartWithProcess(t)
	if u := n.facts().Upkeep; u.FailedStart != nil || !strings.Contains(u.LeftBehind, "before_stop") {
		t.Fatalf("want no failed start, and before_stop not undone yet; got %+v", u)
	}
	dies()
	wait.Until(t, "the agent has proof", func() bool { return n.facts().Upkeep.FailedStart != nil })
	if u := n.facts().Upkeep; !strings.Contains(u.FailedStart.Proof, "its process has exited") || u.ReturnsAsPrimary {
		t.Errorf("want the exit of a former primary that has handed its role over; got %+v", u)
	}
	n.write("state", "")
	if failed := n.facts().Upkeep.FailedStart; failed != nil {
		t.Errorf("want no failed start once the server answers; got %+v", failed)
	}
}

func TestAServerThatItsHolderStopsIsNoFailedStart(t *testing.T) {
	n, dies := restartWithProcess(t)
	dies()
	wait.Until(t, "the agent has proof", func() bool { return n.facts().Upkeep.FailedStart != nil })
	for _, kind := range []string{record.ActionLeave, record.ActionRejoin} {
		if end, _ := n.run(kind, ""); end.Phase != wire.PhaseDone || n.facts().Upkeep.FailedStart != nil {
			t.Errorf("want no failed start after %s; got %s and %+v", kind, end.Error, n.facts().Upkeep.FailedStart)
		}
	}
}

func TestAServerThatItsHolderStartsIsNotLeftDown(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	name := fmt.Sprint("slow", os.Getpid())
	n.store.UsePrograms(name)
	starts := func() bool {
		return slices.ContainsFunc(n.facts().AllReasons(), func(r record.NodeReason) bool { return r.Key == record.ReasonStarting })
	}
	n.write("role", "SECONDARY")
	n.run(record.ActionLeave, "")
	n.write("state", "down")
	if starts() {
		t.Error("want a server without a process not to be starting")
	}
	sleep, err := exec.LookPath("sleep")
	server := exec.CommandContext(t.Context(), filepath.Join(n.dir, name), "600")
	if err := errors.Join(err, os.Symlink(sleep, server.Path), server.Start()); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the held server is being started", starts)
	if n.run(record.ActionRejoin, ""); !starts() {
		t.Error("want it to be starting after the release too")
	}
	_, _ = server.Process.Kill(), server.Wait() // it ends by the signal
	if starts() {
		t.Error("want a server that has died not to be starting")
	}
}

func TestAPrimaryThatIsDownReturnsAsOneUnlessItHasHandedOver(t *testing.T) {
	n := slowNode(t)
	n.facts()
	n.write("state", "down")
	if !n.facts().Upkeep.ReturnsAsPrimary {
		t.Error("want a crashed primary to return as one")
	}
	n.write("state", "")
	n.write("hand_over.sh", "echo down >state")
	if end, _ := n.run(record.ActionHandOver, ""); end.Phase != wire.PhaseDone || n.facts().Upkeep.ReturnsAsPrimary {
		t.Errorf("want a primary that its hand-over has stopped to return as a replica; got %s", end.Error)
	}
}
