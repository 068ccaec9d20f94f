package datastore_test

import (
	"os/exec"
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
