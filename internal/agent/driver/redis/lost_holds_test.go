//go:build integration

package redis

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	programs "github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// balanced is a primary with two replicas. The agent of redis-2 takes its node out of a load balancer, and puts it back.
type balanced struct {
	*drivertest.Fleet
	server *drivertest.Server
	log    string // a file with one line for each call to the load balancer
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

// holder runs repliagent hold on redis-2, with a command that lasts until the file "work" is removed.
func (b balanced) holder() (holder *programs.Process, work string) {
	b.T.Helper()
	b.Apply("{apiVersion: replicante.io/v1, kind: Cluster, metadata: {name: test}, spec: {nodes_may_hold: true}}")
	work = b.Lab.WriteFile("work", "")
	holder, err := programs.StartProcess(filepath.Join(b.T.TempDir(), "holder.log"), []string{"REPLIAGENT_REPLICAS=" + b.Servers()[0]},
		filepath.Join(b.Programs, "repliagent"), "hold", "--config", filepath.Join(b.Dir, b.Agents[b.server.Name].Name+".yaml"), "--",
		"sh", "-c", `echo working; while [ -e "$0" ]; do sleep 0.1; done`, work)
	b.Must(err)
	b.T.Cleanup(holder.Kill)
	return holder, work
}

var printedCure = regexp.MustCompile(`run: replictl (node release \S+ -c test|run resolve \S+ \S+ FAILED --reason WHY)`)

// advisedFix waits until three programs suggest the same recovery command, and returns the command's arguments. The programs are the
// holder, "replictl doctor", and a caller that wants to hold another node.
func (b balanced) advisedFix(holder *programs.Process) (fix string) {
	b.T.Helper()
	replictl := func(args ...string) string {
		printed := b.Try("", nil, args...)
		return printed.Stdout + printed.Stderr
	}
	b.Timeout.For(b.T, "everybody prints the same command", func() error {
		fix = ""
		for _, ask := range []func() string{
			holder.LogTail,
			func() string { return replictl("doctor") },
			func() string { return replictl("node", "hold", "redis-3", "--no-wait") },
		} {
			printed := ask()
			found := printedCure.FindStringSubmatch(strings.Join(strings.Fields(printed), " "))
			if found == nil || fix != "" && found[1] != fix {
				return fmt.Errorf("after %q comes: %s", fix, printed)
			}
			fix = found[1]
		}
		return nil
	})
	return fix
}

// awaitReturn waits until no hold is open any more, and checks that redis-2 is back in the balancer and that another node may leave.
func (b balanced) awaitReturn(calls string) {
	b.T.Helper()
	b.AwaitNode(b.server, "is back", func(n record.Node) bool {
		return n.Status == record.StatusHealthy && n.Hold == nil && strings.HasSuffix(b.calls(), "in")
	})
	b.wantCalls(calls)
	says(b.Fleet, 0, "node hold redis-3", "is held")
	says(b.Fleet, 0, "node release redis-3", "is healthy")
	b.Must(os.Remove(b.log))
}

func (b balanced) awaitPrinted(p *programs.Process, words string) {
	b.T.Helper()
	b.Timeout.For(b.T, "the holder says "+words, func() error { return p.Printed(words) })
}

func TestAHoldThatALostJournalStrandsEndsByThePrintedCommand(t *testing.T) {
	t.Parallel()
	b := startBalanced(t)
	defer b.ShowIfFailed()
	for _, givesUp := range []bool{false, true} {
		b.Must(os.WriteFile(b.stall, nil, 0o600))
		holder, work := b.holder()
		b.Timeout.Until(t, "before_stop runs", func() bool { return b.calls() == "out" })
		b.loseData()
		b.Must(os.Remove(b.stall))
		b.Must(os.Remove(work))
		fix, calls := b.advisedFix(holder), "out out in" // the holder continues, and before_stop runs again
		if givesUp {
			b.Must(holder.Cmd.Process.Signal(syscall.SIGINT))
			b.awaitPrinted(holder, "interrupted")
			says(b.Fleet, 1, "node release redis-2", fix)
			fix, calls = b.advisedFix(holder), "out in"
		}
		says(b.Fleet, 0, fix)
		b.awaitReturn(calls)
	}
}

func TestAHoldThatTheStoreHasLostEndsByThePrintedCommand(t *testing.T) {
	t.Parallel()
	b := startBalanced(t)
	defer b.ShowIfFailed()
	replica := b.Replicas[0]
	stopped := func(script string) {
		t.Helper()
		b.Must(replica.Terminate(time.Minute))
		sh := exec.Command("sh", "-ec", script, "sh", replica.Program, filepath.Join(b.Dir, replica.Name+".yaml"))
		sh.Dir = b.Dir
		if printed, err := sh.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", script, err, printed)
		}
		b.Must(replica.Start(t.Context()))
		b.AwaitLeader()
		b.AwaitNodes(drivertest.ClusterID, 3)
	}
	b.AwaitHealthy()
	stopped("mkdir backup; cp core.db* backup")
	const restore = "rm core.db*; cp backup/* ."
	for _, lose := range []func(){
		func() { stopped(restore) },
		func() { b.loseData(); stopped(restore) }, // only the holder remembers the hold
		func() { stopped(`rm core.db*; "$1" store init --config "$2"; "$1" store adopt-etcd --config "$2"`) },
	} {
		holder, work := b.holder()
		b.awaitPrinted(holder, "working")
		lose()
		fix := b.advisedFix(holder)
		b.Must(os.Remove(work))
		b.awaitPrinted(holder, "may still be held")
		says(b.Fleet, 1, "node release redis-2 --holder another", fix)
		b.wantCalls("out")
		says(b.Fleet, 0, fix, "is healthy")
		b.awaitReturn("out in")
	}
}
