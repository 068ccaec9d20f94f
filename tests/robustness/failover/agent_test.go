//go:build integration

package failover

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestAnAgentIsLost(t *testing.T) {
	t.Parallel()
	in := start(t, cluster.Config{Replicas: 2, Agents: 4})
	cases := []struct {
		name string
		test func(in *installation)
	}{
		{"ItIsFrozenBeforeItReadsTheRequest", agentFrozenBeforeItsAction},
		{"ItIsFrozenWhileItsActionRuns", agentFrozenDuringItsAction},
		{"ItIsKilledAndItsCommandRunsOn", agentKilledWithoutItsCommand},
		{"ItsJournalIsDeleted", journalDeleted},
		{"ASecondAgentIsStartedForItsNode", secondAgent},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) { c.test(in.with(t)) })
		for _, m := range in.Agents {
			m.Thaw()
		}
	}
}

// lastAction is the latest action of a node in a run.
func (in *installation) lastAction(id, node string) record.Action {
	in.T.Helper()
	for _, n := range in.RunNodes(id) {
		if n.Node == node && len(n.Actions) > 0 {
			return n.Actions[len(n.Actions)-1]
		}
	}
	return record.Action{}
}

// startsOf counts the starts of one action.
func (in *installation) startsOf(id, action string) (times int, last time.Time) {
	for _, s := range in.starts(id) {
		if s.ActionID == action {
			times++
			last = s.At
		}
	}
	return times, last
}

// agentFrozenBeforeItsAction freezes the agent, so that the leader's request stays in the socket buffer until the step has timed
// out.
func agentFrozenBeforeItsAction(in *installation) {
	agent, node := in.Agents[0], in.Nodes[0]
	agent.Freeze()
	run := in.startRun("short-timeout", 100*time.Millisecond)
	run = in.awaitEndUnsettled(run.ID)
	action := in.lastAction(run.ID, node)
	if times, _ := in.startsOf(run.ID, action.ID); times != 0 || !action.Unsettled {
		in.T.Errorf("the action of a frozen agent is %+v and was started %d times", action, times)
	}
	agent.Thaw()
	in.awaitSettled(run.ID, action.ID)
}

// agentFrozenDuringItsAction freezes only the agent: its command continues.
func agentFrozenDuringItsAction(in *installation) {
	agent, node := in.Agents[1], in.Nodes[1]
	run := in.startRun("short-timeout", 2*time.Second)
	wait.Within(progressTimeout).Until(in.T, "the action starts", func() bool {
		return slices.ContainsFunc(in.starts(run.ID), func(s cluster.ActionStart) bool { return s.Node == node })
	})
	agent.Freeze()
	run = in.awaitEndUnsettled(run.ID)
	agent.Thaw()
	in.awaitSettled(run.ID, in.lastAction(run.ID, node).ID)
}

// awaitEndUnsettled waits until a run has ended without knowing how one action ended.
func (in *installation) awaitEndUnsettled(id string) record.Run {
	in.T.Helper()
	var run record.Run
	wait.Within(progressTimeout).Until(in.T, "the run ends", func() bool {
		run = in.Run(id)
		return run.State.Final()
	})
	if run.State != record.RunFailed || run.Unsettled != 1 || run.Counts[record.NodeUnknown] != 1 {
		in.T.Errorf("the run ended %s with %d unsettled actions and nodes %v", run.State, run.Unsettled, run.Counts)
	}
	return run
}

// awaitSettled waits until the agent has answered, and checks that the action does not start after that.
func (in *installation) awaitSettled(id, action string) {
	in.T.Helper()
	wait.Within(progressTimeout).Until(in.T, "the agent has answered", func() bool { return in.Run(id).Unsettled == 0 })
	settled := time.Now()
	wait.Within(progressTimeout).Until(in.T, "an action that was not refused would have started", func() bool { return time.Since(settled) > 1500*time.Millisecond })
	times, last := in.startsOf(id, action)
	if times > 1 || last.After(settled) {
		in.T.Errorf("it was started %d times, last at %s; it was settled at %s", times, last, settled)
	}
	in.T.Logf("the action was started %d times before it was settled", times)
}

// agentKilledWithoutItsCommand kills an agent, but leaves its command running. The restarted agent kills the command, and reports
// the action as lost.
func agentKilledWithoutItsCommand(in *installation) {
	agent, node := in.Agents[2], in.Nodes[2]
	run := in.startRun("wide", 47*time.Second)
	in.awaitStarts(run.ID, len(in.Nodes))
	action := in.lastAction(run.ID, node)
	before := in.sleeps("47.00")
	agent.Kill()
	orphaned := in.sleeps("47.00")
	in.Must(agent.Start(in.T.Context()))
	wait.Within(progressTimeout).Until(in.T, "its action is reported as lost", func() bool {
		last := in.lastAction(run.ID, node)
		return last.State == record.ActionUnknown && last.Error != nil && last.Error.Code == record.CodeLost
	})
	if now := in.sleeps("47.00"); len(before) != len(in.Nodes) || len(now) != len(before)-1 {
		in.T.Errorf("%d commands ran, %d when the agent was killed, and %d when it had started again", len(before), len(orphaned), len(now))
	}
	if _, err := in.Client.Command(in.T.Context(), run.ID, record.Command{Verb: record.VerbCancel, Kill: true}); err != nil {
		in.T.Error(err)
	}
	in.awaitEnd(run.ID)
	if times, _ := in.startsOf(run.ID, action.ID); times != 1 {
		in.T.Errorf("it was started %d times", times)
	}
}

// sleeps returns the running sleep processes that have the given argument.
func (in *installation) sleeps(seconds string) []string {
	in.T.Helper()
	files, err := filepath.Glob("/proc/[0-9]*/cmdline")
	in.Must(err)
	return slices.DeleteFunc(files, func(file string) bool {
		text, err := os.ReadFile(file)
		return err != nil || string(text) != "sleep\x00"+seconds+"\x00"
	})
}

// journalDeleted deletes the journal of an agent while its action runs.
func journalDeleted(in *installation) {
	agent, node := in.Agents[3], in.Nodes[3]
	run := in.startRun("wide", 4*time.Second)
	in.awaitStarts(run.ID, len(in.Nodes))
	action := in.lastAction(run.ID, node)
	agent.Kill()
	in.Must(os.RemoveAll(filepath.Join(in.Dir, "agent-"+node)))
	in.Must(agent.Start(in.T.Context()))
	wait.Within(progressTimeout).Until(in.T, "the run has ended", func() bool { run = in.Run(run.ID); return run.EndTS != nil })
	last := in.lastAction(run.ID, node)
	if last.ID != action.ID || last.State != record.ActionUnknown || run.State != record.RunFailed {
		in.T.Errorf("the run ended %s, the action is %+v", run.State, last)
	}
	if last.Error == nil || last.Error.Code != record.CodeForgotten && last.Error.Code != record.CodeJournalChanged {
		in.T.Errorf("it is UNKNOWN because of %+v", last.Error)
	}
	if times, _ := in.startsOf(run.ID, action.ID); times != 1 {
		in.T.Errorf("it was started %d times", times)
	}
	if run.Unsettled != 1 {
		// The action must stay unsettled, because the only proof that it has ended was in the deleted journal.
		in.T.Errorf("%d actions are unsettled", run.Unsettled)
	}
	resolved, err := in.Client.Command(in.T.Context(), run.ID, record.Command{Verb: record.VerbResolve, Node: node, State: record.NodeDone, Reason: "checked"})
	if err != nil || resolved.Unsettled != 0 || resolved.Counts[record.NodeDone] != len(in.Nodes) {
		in.T.Errorf("after resolve its nodes are %v with %d unsettled, %v", resolved.Counts, resolved.Unsettled, err)
	}
	in.awaitEnd(run.ID)
	// The agent cannot register its new journal until the etcd lease of the killed agent has expired.
	wait.Within(progressTimeout).Until(in.T, "the new journal is known", func() bool {
		known, err := in.Client.Node(in.T.Context(), in.Cluster, node)
		return err == nil && known.Present && known.JournalID != action.JournalID
	})
	in.awaitDone(in.startRun("wide", 100*time.Millisecond).ID)
}

// secondAgent starts a second agent for one node, with a journal of its own.
func secondAgent(in *installation) {
	node := in.Nodes[0]
	before, err := in.Client.Node(in.T.Context(), in.Cluster, node)
	in.Must(err)
	port, err := cluster.FreePort()
	in.Must(err)
	text, err := os.ReadFile(filepath.Join(in.Dir, "agent-"+node+".yaml"))
	in.Must(err)
	address := strings.TrimPrefix(in.Agents[0].URL, "http://")
	yaml := strings.NewReplacer(address, fmt.Sprintf("127.0.0.1:%d", port),
		"data_dir: "+filepath.Join(in.Dir, "agent-"+node), "data_dir: "+filepath.Join(in.Dir, "second")).Replace(string(text))
	config := filepath.Join(in.Dir, "second.yaml")
	in.Must(os.WriteFile(config, []byte(yaml), 0o600))
	second, err := cluster.StartProcess(filepath.Join(in.Dir, "second.log"), nil, filepath.Join(in.Programs, "repliagent"), "--config", config)
	in.Must(err)
	in.T.Cleanup(second.Kill)
	wait.Within(progressTimeout).Until(in.T, "the second agent reports the first one", func() bool {
		return strings.Contains(second.LogTail(), "this node is registered by an agent with another journal")
	})
	in.awaitDone(in.startRun("wide", 100*time.Millisecond).ID)
	after, err := in.Client.Node(in.T.Context(), in.Cluster, node)
	if err != nil || after.AgentURL != before.AgentURL {
		in.T.Errorf("the agent is %s, and was %s, %v", after.AgentURL, before.AgentURL, err)
	}
	// The second agent registers the node once the first agent is gone.
	in.Must(in.Agents[0].Terminate(10 * time.Second))
	wait.Within(progressTimeout).Until(in.T, "the second agent has registered the node", func() bool {
		node, err := in.Client.Node(in.T.Context(), in.Cluster, node)
		return err == nil && node.AgentURL == fmt.Sprintf("http://127.0.0.1:%d", port)
	})
	in.awaitDone(in.startRun("wide", 100*time.Millisecond).ID)
	if status, _ := get(in.leader(), "/readyz"); status != http.StatusOK {
		in.T.Errorf("/readyz answers %d", status)
	}
}
