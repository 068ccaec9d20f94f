//go:build integration

package failover

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestAReplicaIsStoppedOrCutOff(t *testing.T) {
	t.Parallel()
	in := start(t, cluster.Config{Etcds: 3, Replicas: 3, Agents: 8})
	cases := []struct {
		name string
		test func(in *installation)
	}{
		{"TheLeaderIsTerminated", leaderTerminated},
		{"TheLeaderIsFrozenBeforeACommit", func(in *installation) { leaderFrozen(in, failpoint.Decided) }},
		{"TheLeaderIsFrozenAfterACommit", func(in *installation) { leaderFrozen(in, failpoint.Committed) }},
		{"TheLeaderIsFrozenBeforeItSendsAnAction", func(in *installation) { leaderFrozen(in, failpoint.Sending) }},
		{"TheLeaderIsFrozenWithTheAnswerOfAnAgent", func(in *installation) { leaderFrozen(in, failpoint.Answered) }},
		{"TheLeaderIsFrozenBeforeItCreatesARun", func(in *installation) { leaderFrozenInARequest(in, failpoint.Creating) }},
		{"TheLeaderIsFrozenAfterItCreatedARun", func(in *installation) { leaderFrozenInARequest(in, failpoint.Created) }},
		{"TheLeaderIsFrozenBeforeItAdmitsARun", func(in *installation) { leaderFrozenInARequest(in, failpoint.Decided) }},
		{"TheLeaderIsCutOffFromEtcd", leaderWithoutEtcd},
		{"TheLeaderIsCutOffFromTheStore", leaderWithoutStore},
		{"TheLeaderIsCutOffFromTheAgents", leaderWithoutAgents},
		{"AFollowerIsCutOffFromTheStore", followerWithoutStore},
		{"AFollowerIsCutOffFromTheLeader", followerWithoutLeader},
	}
	for _, c := range cases {
		if !t.Run(c.name, func(t *testing.T) { c.test(in.with(t)) }) {
			for _, m := range in.Replicas {
				for _, peer := range []string{failpoint.Etcd, failpoint.Store, failpoint.Agents, failpoint.Replica} {
					_ = m.Reconnect(context.Background(), peer)
				}
			}
		}
		for _, m := range in.Replicas {
			m.Thaw()
			if !m.Running() {
				in.Must(m.Launch())
			}
		}
		in.awaitReady(in.Replicas...)
	}
}

func leaderTerminated(in *installation) {
	run := in.startRun("slow", 100*time.Millisecond)
	in.awaitStarts(run.ID, 2)
	leader := in.leader()
	term := in.Run(run.ID).Term
	in.Must(leader.Terminate(10 * time.Second))
	in.leader(leader)
	in.Must(leader.Start(in.T.Context()))
	if run = in.awaitDone(run.ID); run.Term <= term {
		in.T.Errorf("the run ended in term %d, that of the leader that stopped is %d", run.Term, term)
	}
}

// leaderFrozen freezes the leader at a failpoint during a run, and thaws it once another replica leads.
func leaderFrozen(in *installation, point string) {
	old := in.leader()
	in.Must(old.Arm(in.T.Context(), point, 4, "stop"))
	logged := len(in.log(old))
	run := in.startRun("slow", 300*time.Millisecond)
	term := run.Term
	wait.Until(in.T, "the leader is frozen", old.Frozen)
	started := len(in.starts(run.ID))
	frozen := record.Now()
	in.leader(old)
	wait.Within(progressTimeout).Until(in.T, "the next leader continues the run", func() bool {
		return len(in.starts(run.ID)) > started && in.Run(run.ID).Term > term
	})
	old.Thaw()
	in.awaitLog(old, logged, "leadership lost")
	run = in.awaitDone(run.ID)
	in.awaitFollower(old)
	for _, n := range in.RunNodes(run.ID) {
		for _, a := range n.Actions {
			if a.Term <= term && a.StartTS.After(frozen) {
				in.T.Errorf("the action on %s was saved at %s in term %d, whose leader was frozen at %s", n.Node, a.StartTS, a.Term, frozen)
			}
		}
	}
}

// awaitFollower waits until the old leader has become a follower.
func (in *installation) awaitFollower(old *cluster.Member) {
	in.T.Helper()
	in.awaitReady(old)
	wait.Within(progressTimeout).Until(in.T, old.Name+" follows", func() bool { return !leads(old) })
	if leader, err := in.ClientOf(old).Leader(in.T.Context()); err != nil || leader.Name == old.Name {
		in.T.Errorf("%s reports the leader %+v, %v", old.Name, leader, err)
	}
}

// leaderFrozenInARequest freezes the leader while it handles a start request, and thaws it once another replica has answered the
// request.
func leaderFrozenInARequest(in *installation, point string) {
	old := in.leader()
	logged := len(in.log(old))
	in.Must(old.Arm(in.T.Context(), point, 1, "stop"))
	reason := in.T.Name()
	begin := time.Now()
	run, err := in.ClientOf(append(in.others(old), old)...).Start(in.T.Context(), record.RunRequest{
		Playbook: "wide", Cluster: in.Cluster, Reason: reason, Params: map[string]any{"seconds": "0.2"}})
	in.Must(err)
	in.T.Logf("it was answered after %s", time.Since(begin).Round(time.Millisecond))
	wait.Until(in.T, "the leader is frozen", old.Frozen)
	next := in.leader(old)
	in.awaitStarts(run.ID, 1)
	old.Thaw()
	in.awaitLog(old, logged, "leadership lost")
	in.awaitDone(run.ID)
	in.awaitFollower(old)
	runs, err := in.ClientOf(next).Runs(in.T.Context(), client.RunFilter{})
	in.Must(err)
	n := 0
	for _, r := range runs {
		if r.Reason == reason {
			n++
		}
	}
	if n != 1 {
		in.T.Errorf("there are %d runs instead of 1", n)
	}
	if took := time.Since(begin); point != failpoint.Decided && took > progressTimeout {
		in.T.Errorf("the run ended %s after the request", took)
	}
}

func leaderWithoutEtcd(in *installation) {
	old := in.leader()
	run := in.startRun("slow", 300*time.Millisecond)
	in.awaitStarts(run.ID, 2)
	logged, term := len(in.log(old)), in.Run(run.ID).Term
	in.Must(old.Disconnect(in.T.Context(), failpoint.Etcd))
	cut := time.Now()
	wait.Within(3*lease).Until(in.T, "it leads no longer", func() bool { return !leads(old) })
	in.leader(old)
	in.T.Logf("another replica leads %s after the cut", time.Since(cut).Round(time.Millisecond))
	in.awaitLog(old, logged, "could not be renewed in time")
	in.awaitUnready(old, "etcd: ")
	if read, err := in.ClientOf(old).Run(in.T.Context(), run.ID); err != nil || read.Term < term {
		in.T.Errorf("it answers %+v, %v", read, err)
	}
	run = in.awaitDone(run.ID)
	if run.Term <= term {
		in.T.Errorf("the run ended in term %d", run.Term)
	}
	in.Must(old.Reconnect(in.T.Context(), failpoint.Etcd))
	in.awaitFollower(old)
}

// storeTimeout is how long runs may be stalled if only the leader has lost its connection to the store.
// It is twice the promised time.
const storeTimeout = 40 * time.Second

func leaderWithoutStore(in *installation) {
	old := in.leader()
	run := in.startRun("slow", 300*time.Millisecond)
	in.awaitStarts(run.ID, 2)
	logged := len(in.log(old))
	in.Must(old.Disconnect(in.T.Context(), failpoint.Store))
	cut := time.Now()
	in.leader(old)
	took := time.Since(cut)
	in.T.Logf("another replica leads %s after the cut", took.Round(time.Millisecond))
	if took > storeTimeout {
		in.T.Errorf("the runs waited %s for a leader that reaches the store", took)
	}
	in.awaitLog(old, logged, "store_elsewhere")
	in.awaitUnready(old, "the primary store: ")
	in.awaitDone(run.ID)
	in.Must(old.Reconnect(in.T.Context(), failpoint.Store))
	in.awaitFollower(old)
}

func leaderWithoutAgents(in *installation) {
	old := in.leader()
	run := in.startRun("slow", 300*time.Millisecond)
	in.awaitStarts(run.ID, 2)
	in.Must(old.Disconnect(in.T.Context(), failpoint.Agents))
	wait.Within(progressTimeout).Until(in.T, "the run waits for an agent", func() bool {
		return waitsForNode(in.Run(run.ID))
	})
	in.T.Logf("the run waits for: %+v", in.Run(run.ID).Waiting)
	in.Must(old.Reconnect(in.T.Context(), failpoint.Agents))
	in.awaitDone(run.ID)
	if !leads(old) {
		in.T.Errorf("%s no longer leads", old.Name)
	}
}

func followerWithoutStore(in *installation) {
	leader := in.leader()
	follower := in.others(leader)[0]
	run := in.startRun("slow", time.Second)
	in.awaitStarts(run.ID, 1)
	in.Must(follower.Disconnect(in.T.Context(), failpoint.Store))
	if _, err := in.ClientOf(follower).Command(in.T.Context(), run.ID, record.Command{Verb: record.VerbPause}); err != nil {
		in.T.Errorf("a command through the follower: %v", err)
	}
	in.awaitUnready(follower, "the primary store: ")
	wait.Within(progressTimeout).Until(in.T, "the follower cannot read it", func() bool {
		status, body := get(follower, "/api/v1/runs/"+run.ID)
		return status == http.StatusServiceUnavailable && strings.Contains(body, "store_unavailable")
	})
	// A client that is configured with several servers fails over to the next server.
	begin := time.Now()
	if _, err := in.ClientOf(follower, leader).Run(in.T.Context(), run.ID); err != nil {
		in.T.Error(err)
	}
	in.T.Logf("a client of two servers reads it after %s", time.Since(begin).Round(time.Millisecond))
	if _, err := in.ClientOf(follower).Command(in.T.Context(), run.ID, record.Command{Verb: record.VerbResume}); err != nil {
		in.T.Error(err)
	}
	in.awaitDone(run.ID)
	in.Must(follower.Reconnect(in.T.Context(), failpoint.Store))
	in.awaitReady(follower)
	if !leads(leader) {
		in.T.Errorf("%s no longer leads", leader.Name)
	}
}

func followerWithoutLeader(in *installation) {
	leader := in.leader()
	follower := in.others(leader)[0]
	in.Must(follower.Disconnect(in.T.Context(), failpoint.Replica))
	begin := time.Now()
	run, err := in.ClientOf(follower, in.others(leader)[1]).Start(in.T.Context(), record.RunRequest{Playbook: "wide", Cluster: in.Cluster})
	in.Must(err)
	in.T.Logf("a run is started through another follower after %s", time.Since(begin).Round(time.Millisecond))
	if read, err := in.ClientOf(follower).Run(in.T.Context(), run.ID); err != nil || read.ID != run.ID {
		in.T.Errorf("it answers %+v, %v", read, err)
	}
	in.awaitDone(run.ID)
	in.Must(follower.Reconnect(in.T.Context(), failpoint.Replica))
}

func waitsForNode(run record.Run) bool { return run.Waiting != nil && run.Waiting.Node != "" }
