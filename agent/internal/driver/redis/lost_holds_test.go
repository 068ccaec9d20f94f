//go:build integration

package redis

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// balanced is a primary with two replicas. The agent of redis-2 takes its node out of a load balancer, and puts it back.
type balanced struct {
	*drivertest.Fleet
	server *drivertest.Server
	log    string // has a line for each call of the balancer
	stall  string // while this file exists, before_stop does not end
}

func startBalanced(t *testing.T) balanced {
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "", "")
	b := balanced{server: l.servers[1], log: filepath.Join(l.Dir, "balancer"), stall: filepath.Join(l.Dir, "stall")}
	b.server.Datastore += ", before_stop: out, after_start: in"
	b.server.Actions = fmt.Sprintf(", out: {command: [sh, -c, 'echo out >>%s; while [ -e %s ]; do sleep 0.1; done']}, in: {command: [sh, -c, 'echo in >>%[1]s']}", b.log, b.stall)
	b.Fleet = l.attach()
	return b
}

func (b balanced) calls() string {
	text, _ := os.ReadFile(b.log)
	return strings.Join(strings.Fields(string(text)), " ")
}

func (b balanced) wantCalls(want string) {
	b.T.Helper()
	if got := b.calls(); got != want {
		b.T.Fatalf("want the balancer told %q; got %q", want, got)
	}
}

// loseData starts the agent of redis-2 again with an empty data_dir.
func (b balanced) loseData() {
	b.T.Helper()
	before, agent := b.Node(b.server).JournalID, b.Agents[b.server.Name]
	agent.Kill()
	b.Must(os.RemoveAll(filepath.Join(b.Dir, agent.Name)))
	b.Must(agent.Start(b.T.Context()))
	b.AwaitNode(b.server, "has a new journal", func(n record.Node) bool { return n.Present && n.JournalID != before })
}

func TestAfterStartFollowsAHoldAlthoughTheAgentHasLostItsData(t *testing.T) {
	t.Parallel()
	b := startBalanced(t)
	says(b.Fleet, 0, "node hold redis-2", "is held")
	b.loseData()
	says(b.Fleet, 0, "node release redis-2", "is healthy")
	b.wantCalls("out in")

	says(b.Fleet, 0, "node hold redis-2", "is held")
	b.Must(b.server.Stop())
	var released record.HoldStatus
	b.Read(&released, "node", "release", "redis-2", "--no-wait")
	b.AwaitRun(released.RunID, "waits for the datastore", func(r record.Run) bool { return r.Waiting != nil && r.Waiting.For == record.WaitGate })
	b.loseData()
	b.Must(b.server.Start())
	b.AwaitDone(released.RunID)
	b.wantCalls("out in out in")
}
