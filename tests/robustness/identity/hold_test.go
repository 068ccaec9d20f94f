//go:build integration

package identity

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/wait"
)

const mayHold = "{apiVersion: replicante.io/v1, kind: Cluster, metadata: {name: test}, spec: {nodes_may_hold: true}}"

// onNode is a repliagent command that a user runs on a node.
type onNode struct {
	*exec.Cmd
	t   *testing.T
	log string
}

func configOf(agent *cluster.Member) string { return agent.Args[len(agent.Args)-1] }

func (in installation) on(node int, verb string, args ...string) onNode {
	in.T.Helper()
	agent := in.Agents[node]
	p := onNode{exec.Command(agent.Program, append([]string{verb, "--config", configOf(agent)}, args...)...), in.T, filepath.Join(in.T.TempDir(), "log")}
	log, err := os.Create(p.log)
	in.Must(err)
	p.Stdout, p.Stderr, p.SysProcAttr = log, log, &syscall.SysProcAttr{Setpgid: true}
	in.Must(errors.Join(p.Start(), log.Close()))
	in.T.Cleanup(func() { _ = syscall.Kill(-p.Process.Pid, syscall.SIGKILL) })
	return p
}

func (p onNode) printed() string {
	text, _ := os.ReadFile(p.log)
	return string(text)
}

func (p onNode) says(words string) onNode {
	p.t.Helper()
	wait.For(p.t, "repliagent says "+words, func() error {
		if !strings.Contains(p.printed(), words) {
			return errors.New(p.printed())
		}
		return nil
	})
	return p
}

// exits waits for the process, and checks its exit code and output. The command inside the hold prints "TOUCHED". That command must
// not have run, unless "TOUCHED" is the expected output.
func (p onNode) exits(code int, words string) {
	p.t.Helper()
	_ = p.Wait() // the exit code is checked below
	if got := p.printed(); p.ProcessState.ExitCode() != code || !strings.Contains(got, words) || strings.Contains(got, "TOUCHED") && words != "TOUCHED" {
		p.t.Fatalf("%v: want exit code %d and %q; got %d:\n%s", p.Args[1:], code, words, p.ProcessState.ExitCode(), got)
	}
}

func (in installation) openRuns() (open []record.Run) {
	in.T.Helper()
	var runs []record.Run
	in.Read(&runs, "run", "list", "-c", in.Cluster)
	return slices.DeleteFunc(runs, func(r record.Run) bool { return r.State.Final() })
}

func TestACommandOnANodeRunsOnlyWhileTheNodeIsHeld(t *testing.T) {
	t.Parallel()
	in := start(t, cluster.Config{Agents: 3, TLS: true, Relayed: []string{"test"}})
	touch := []string{"--", "echo", "TOUCHED"}
	in.on(0, "hold", touch...).exits(125, "nodes_may_hold: true")
	in.Apply(mayHold)
	in.on(0, "hold", "--", "no-such-program").exits(127, "not found")
	in.on(0, "hold", append([]string{"--reboot"}, touch...)...).exits(125, "is not alone on its machine")

	done := filepath.Join(t.TempDir(), "done")
	first := in.on(0, "hold", "--reason", "new kernel", "--", "sh", "-c",
		`env -u REPLICANTE_RUN_ID "$0" hold --no-wait -- echo nested; until [ -e "$1" ]; do sleep 0.1; done; exit 7`, in.Agents[0].Program, done).says("nested")
	in.on(1, "hold", append([]string{"--no-wait"}, touch...)...).exits(75, `is held by sh of `)
	in.on(0, "hold", append([]string{"--timeout", "2s"}, touch...)...).exits(124, `"new kernel"`)
	interrupted := in.on(1, "hold", touch...).says("waiting: ")
	in.Must(interrupted.Process.Signal(syscall.SIGINT))
	interrupted.exits(130, "interrupted")
	if open := in.openRuns(); len(open) != 1 {
		t.Errorf("want only the granted hold open; got %+v", open)
	}
	in.on(0, "release").exits(125, "only the holder")
	in.wantOnlyItself(in.Agents[1], in.Nodes[0])

	second := in.on(1, "hold", touch...).says("replictl node release " + in.Nodes[0])
	in.AwaitLeader().Kill()
	in.Must(os.WriteFile(done, nil, 0o600))
	first.exits(7, "is released")
	second.exits(0, "TOUCHED")
	wait.Until(t, "nothing is left held", func() bool { return len(in.openRuns()) == 0 })
	if audit := in.Do("audit"); !strings.Contains(audit, "hold-node") || !strings.Contains(audit, "release-node") || !strings.Contains(audit, "test/"+in.Nodes[1]) {
		t.Errorf("want the holds in the audit; got\n%s", audit)
	}
	for _, replica := range in.Replicas {
		replica.Kill()
	}
	in.on(2, "hold", append([]string{"--no-wait"}, touch...)...).exits(69, "no server")
}

func TestTwoScriptsOfOneUserGetTheirNodeOneAfterTheOther(t *testing.T) {
	t.Parallel()
	in := start(t, cluster.Config{Agents: 2, TLS: true, Relayed: []string{"test"}})
	in.Apply(mayHold)
	in.on(1, "hold").exits(0, "is held")
	first, second := in.on(0, "hold").says("waiting: "), in.on(0, "hold").says("waiting: ")
	in.on(1, "release").exits(0, "is healthy")
	const granted = "is held (run"
	wait.Until(t, "one of them is granted", func() bool { return strings.Contains(first.printed()+second.printed(), granted) })
	if !strings.Contains(first.printed(), granted) {
		first, second = second, first
	}
	first.exits(0, granted)
	second.says("node " + in.Nodes[0] + " is held by")
	in.on(0, "release").exits(0, "is healthy")
	second.exits(0, granted)
	if open := in.openRuns(); len(open) != 1 || !open[0].Hold.Is(record.HoldGranted) {
		t.Errorf("want the second script to keep the node after the release of the first; got %+v", open)
	}
}

// The holder writes its messages to a full pipe, which blocks it like Ctrl-S in a terminal.
func TestAHolderThatWasSuspendedAfterItsGrantAsksAgain(t *testing.T) {
	t.Parallel()
	in := start(t, cluster.Config{Agents: 2, TLS: true, Relayed: []string{"test"}})
	in.Apply(mayHold)
	screen, terminal, err := os.Pipe()
	in.Must(err)
	defer screen.Close()
	size, err := unix.FcntlInt(terminal.Fd(), unix.F_GETPIPE_SZ, 0)
	in.Must(err)
	_, err = terminal.Write(make([]byte, size))
	in.Must(err)
	agent := in.Agents[0]
	suspended := exec.CommandContext(t.Context(), agent.Program, "hold", "--config", configOf(agent), "--no-wait", "--", "echo", "TOUCHED")
	suspended.Stdout, suspended.Stderr = terminal, terminal
	in.Must(errors.Join(suspended.Start(), terminal.Close()))
	wait.Until(t, "the hold is granted", func() bool {
		return slices.ContainsFunc(in.openRuns(), func(r record.Run) bool { return r.Hold.Is(record.HoldGranted) })
	})
	in.Do("node", "release", in.Nodes[0], "-c", "test", "--force", "--reason", "no command runs")
	in.Do("node", "hold", in.Nodes[1], "-c", "test")

	printed, err := io.ReadAll(screen)
	in.Must(err)
	_ = suspended.Wait() // the exit code is checked below
	if got := string(printed[size:]); suspended.ProcessState.ExitCode() != 75 || !strings.Contains(got, "asking again") || strings.Contains(got, "TOUCHED") {
		t.Fatalf("want no command while another node is held, and exit code 75; got %d:\n%s", suspended.ProcessState.ExitCode(), got)
	}
}

// wantOnlyItself checks that an agent's certificate cannot be used to hold or release another node, or to override a check.
func (in installation) wantOnlyItself(agent *cluster.Member, other string) {
	in.T.Helper()
	own := in.Nodes[slices.Index(in.Agents, agent)]
	certificate, key := in.Peers.Pair(in.Cluster + "/" + own)
	tls, err := transport.NewCredentials(transport.TLSFiles{CertFile: certificate, KeyFile: key, CAFile: in.Peers.Roots()}, nil)
	in.Must(err)
	c, err := client.New(client.Config{Servers: in.Servers(), TLS: tls})
	in.Must(err)
	_, holds := c.Hold(in.T.Context(), in.Cluster, other, record.HoldRequest{})
	_, releases := c.Release(in.T.Context(), in.Cluster, other, record.ReleaseRequest{Force: true, Reason: "x"})
	_, overrides := c.Hold(in.T.Context(), in.Cluster, own, record.HoldRequest{Override: []record.Rule{record.RuleLimit}, Reason: "x"})
	for _, err := range []error{holds, releases, overrides} {
		if refusal := new(client.Error); !errors.As(err, &refusal) || refusal.Status != 403 {
			in.T.Errorf("want a node to be refused; got %v", err)
		}
	}
}

func TestAPersonHoldsANodeAndAnActionNeedsNoHold(t *testing.T) {
	t.Parallel()
	in := start(t, cluster.Config{Agents: 2, TLS: true, Relayed: []string{"test"}})
	in.Apply(mayHold)
	node := in.Nodes[1]
	for range 2 {
		if printed := in.Do("node", "hold", node, "-c", "test", "--for", "2h", "--reason", "new disk"); !strings.Contains(printed, "is held") {
			t.Fatalf("want the node held; got %s", printed)
		}
	}
	if got := in.Try("", nil, "node", "hold", in.Nodes[0], "-c", "test", "--no-wait"); got.Exit != 75 || !strings.Contains(got.Stderr, "new disk") {
		t.Errorf("want exit code 75, and the reason of the holder; got %+v", got)
	}
	if list, one := in.Do("node", "list", "-c", "test"), in.Do("node", "get", node, "-c", "test"); !strings.Contains(list, "held by") || !strings.Contains(one, "new disk") {
		t.Errorf("want the hold shown with its node; got\n%s%s", list, one)
	}
	in.Do("node", "hold", node, "-c", "test", "--for", "1s")
	wait.Until(t, "doctor names the overdue hold", func() bool { return strings.Contains(in.Try("", nil, "doctor").Stdout, "replictl node release "+node) })
	in.on(1, "release", "--force", "--reason", "mine").exits(125, "only the holder")
	run := in.begin("0.1")
	in.AwaitRun(run.ID, "waits for the hold", func(r record.Run) bool { return r.Waiting != nil && strings.Contains(r.Waiting.Message, "new disk") })
	in.Do("node", "release", node, "-c", "test")
	in.done(run.ID)
	in.Do("node", "release", node, "-c", "test")

	run = in.begin("30")
	in.AwaitRun(run.ID, "acts", func(r record.Run) bool { return r.Counts[record.NodeRunning] > 0 })
	inside := exec.Command(in.Agents[0].Program, "hold", "--config", configOf(in.Agents[0]), "--no-wait", "true")
	inside.Env = []string{"REPLICANTE_RUN_ID=" + run.ID, "PATH=" + os.Getenv("PATH")}
	if printed, err := inside.CombinedOutput(); err != nil || len(printed) > 0 {
		t.Errorf("want the command of an action just run; got %v, %s", err, printed)
	}
	in.on(0, "hold", "--no-wait").exits(75, "locked for a batch")
}
