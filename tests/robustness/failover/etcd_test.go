//go:build integration

package failover

import (
	"context"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/replicante-io/playbooks/internal/etcd"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestEtcdOrTheStoreIsLostOrRestored(t *testing.T) {
	t.Parallel()
	in := start(t, cluster.Config{Etcds: 3, Replicas: 3, Mongods: 1, Agents: 6})
	cases := []struct {
		name string
		test func(in *installation)
	}{
		{"EtcdLosesItsQuorum", etcdLosesItsQuorum},
		{"EtcdIsCompacted", etcdCompacted},
		{"EtcdIsRestartedMemberByMember", etcdRestarted},
		{"EtcdIsRestoredFromAnOlderSnapshot", etcdRestored},
		{"EtcdIsReplacedByAnEmptyOne", etcdEmptied},
		{"TheStoreIsRestoredFromABackup", storeRestored},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) { c.test(in.with(t)) })
		in.awaitReady(in.Replicas...)
	}
}

func etcdLosesItsQuorum(in *installation) {
	old := in.leader()
	run := in.startRun("slow", 1500*time.Millisecond)
	in.awaitStarts(run.ID, 2)
	term := in.Run(run.ID).Term
	for _, m := range in.Etcds[:2] {
		m.Kill()
	}
	lost := time.Now()
	wait.Within(3*lease).Until(in.T, "no replica leads", func() bool { return !leads(old) })
	in.T.Logf("no replica leads %s after the quorum was lost", time.Since(lost).Round(time.Millisecond))
	for _, m := range in.Replicas {
		in.awaitUnready(m, "etcd: ")
		if read, err := in.ClientOf(m).Run(in.T.Context(), run.ID); err != nil || read.State != record.RunRunning {
			in.T.Errorf("%s reads %s, %v", m.Name, read.State, err)
		}
	}
	started := len(in.starts(run.ID))
	for time.Since(lost) < 20*time.Second {
		time.Sleep(100 * time.Millisecond)
		if now := len(in.starts(run.ID)); now != started {
			in.T.Fatalf("%d actions were started, and %d when no replica can lead", started, now)
		}
	}
	back := time.Now()
	for _, m := range in.Etcds[:2] {
		in.Must(m.Launch())
	}
	wait.Within(progressTimeout).Until(in.T, "the run continues", func() bool { return len(in.starts(run.ID)) > started })
	in.T.Logf("the run continues %s after the members were started", time.Since(back).Round(time.Millisecond))
	if run = in.awaitDone(run.ID); run.Term <= term {
		in.T.Errorf("the run ended in term %d", run.Term)
	}
}

func (in *installation) etcdClient() *clientv3.Client {
	in.T.Helper()
	connection, err := etcd.Dial(etcd.DialConfig{Endpoints: in.Endpoints})
	in.Must(err)
	in.T.Cleanup(func() { _ = connection.Close() })
	return connection
}

func etcdCompacted(in *installation) {
	leader := in.leader()
	run := in.startRun("slow", 300*time.Millisecond)
	in.awaitStarts(run.ID, 1)
	connection := in.etcdClient()
	ctx, cancel := context.WithTimeout(in.T.Context(), 20*time.Second)
	defer cancel()
	for range 200 {
		_, err := connection.Put(ctx, "/other", "x")
		in.Must(err)
	}
	response, err := connection.Get(ctx, "/other")
	in.Must(err)
	_, err = connection.Compact(ctx, response.Header.Revision, clientv3.WithCompactPhysical())
	in.Must(err)
	for _, m := range in.Etcds {
		_, err := connection.Defragment(ctx, m.URL)
		in.Must(err)
	}
	in.awaitDone(run.ID)
	if !leads(leader) {
		in.T.Errorf("%s no longer leads", leader.Name)
	}
	// A restarted watch receives the events that it missed.
	agent := in.Agents[0]
	in.Must(agent.Terminate(10 * time.Second))
	in.Must(agent.Start(in.T.Context()))
	in.awaitDone(in.startRun("wide", 100*time.Millisecond).ID)
}

func etcdRestarted(in *installation) {
	run := in.startRun("slow", time.Second)
	in.awaitStarts(run.ID, 1)
	for _, m := range in.Etcds {
		m.Kill()
		in.Must(m.Start(in.T.Context()))
	}
	in.awaitDone(run.ID)
}

// stopEtcd stops all members, calls do() with each member's directory, and starts the members again.
func (in *installation) stopEtcd(do func(data string)) {
	in.T.Helper()
	for _, m := range in.Etcds {
		m.Kill()
	}
	for _, m := range in.Etcds {
		do(filepath.Join(in.Dir, m.Name))
	}
	for _, m := range in.Etcds {
		in.Must(m.Launch())
	}
	for _, m := range in.Etcds {
		in.Must(m.WaitServing(in.T.Context()))
	}
}

func (in *installation) copyTo(from, to string) {
	in.T.Helper()
	in.Must(os.RemoveAll(to))
	in.Must(os.CopyFS(to, os.DirFS(from)))
}

func etcdRestored(in *installation) {
	in.stopEtcd(func(data string) { in.copyTo(data, data+".old") })
	in.awaitReady(in.Replicas...)
	// Leaders and agents change, and the revision of etcd grows.
	old := in.leader()
	old.Kill()
	in.Must(old.Start(in.T.Context()))
	for _, m := range in.Agents[:2] {
		in.Must(m.Terminate(10 * time.Second))
		in.Must(m.Start(in.T.Context()))
	}
	run := in.startRun("slow", 500*time.Millisecond)
	in.awaitStarts(run.ID, 1)
	wait.Within(progressTimeout).Until(in.T, "a leader has claimed the run", func() bool { return in.Run(run.ID).Term > 0 })
	term := in.Run(run.ID).Term
	in.stopEtcd(func(data string) { in.copyTo(data+".old", data) })
	run = in.awaitDone(run.ID)
	if run.Term < term {
		in.T.Errorf("the run ended in term %d, after %d", run.Term, term)
	}
	wait.Within(progressTimeout).Until(in.T, "all nodes are present", func() bool {
		nodes, err := in.Client.Nodes(in.T.Context(), in.Cluster)
		for _, n := range nodes {
			if !n.Present {
				return false
			}
		}
		return err == nil && len(nodes) == len(in.Nodes)
	})
	next := in.awaitDone(in.startRun("wide", 100*time.Millisecond).ID)
	if next.Term < run.Term {
		in.T.Errorf("a later run has term %d, after %d", next.Term, run.Term)
	}
}

func etcdEmptied(in *installation) {
	run := in.startRun("slow", 500*time.Millisecond)
	in.awaitStarts(run.ID, 2)
	term := in.Run(run.ID).Term
	in.stopEtcd(func(data string) { in.Must(os.RemoveAll(data)) })
	wait.Within(progressTimeout).Until(in.T, "a replica reports what to do", func() bool {
		for _, m := range in.Replicas {
			if status, body := get(m, "/readyz"); status == http.StatusServiceUnavailable && strings.Contains(body, "replicore store adopt-etcd") {
				return true
			}
		}
		return false
	})
	time.Sleep(time.Second) // requests in flight may still get a response
	started := len(in.starts(run.ID))
	for at := time.Now(); time.Since(at) < 3*time.Second; time.Sleep(100 * time.Millisecond) {
		if now := len(in.starts(run.ID)); now != started {
			in.T.Fatalf("%d actions were started, and %d with an etcd that was not adopted", started, now)
		}
	}
	adopt := exec.CommandContext(in.T.Context(), filepath.Join(in.Programs, "replicore"), "store", "adopt-etcd",
		"--config", filepath.Join(in.Dir, in.Replicas[0].Name+".yaml"))
	out, err := adopt.CombinedOutput()
	if err != nil {
		in.T.Fatalf("%v: %s", err, out)
	}
	in.T.Logf("adopt-etcd prints: %s", out)
	adopted := time.Now()
	if run = in.awaitDone(run.ID); run.Term <= term {
		in.T.Errorf("the run ended in term %d, after %d", run.Term, term)
	}
	in.T.Logf("the run is done %s after that", time.Since(adopted).Round(time.Millisecond))
}

// restartReplicas kills all replicas, calls do(), and starts the replicas again.
func (in *installation) restartReplicas(do func()) {
	in.T.Helper()
	for _, m := range in.Replicas {
		m.Kill()
	}
	do()
	for _, m := range in.Replicas {
		in.Must(m.Launch())
	}
	in.awaitReady(in.Replicas...)
}

// storeRestored backs up the store during a run, and restores the backup after the run has continued under later leaders. The agents
// then know a higher term than the store.
func storeRestored(in *installation) {
	mongod := in.ReplicaSet.Members[0]
	data := filepath.Join(in.Dir, "mongo", "0", "db")
	// Use no health check. If a node seemed down long after its action, the health check would watch all other nodes for just as
	// long.
	run := in.startRun("unchecked", time.Second)
	in.awaitStarts(run.ID, 2)
	in.restartReplicas(func() {
		mongod.Kill()
		in.copyTo(data, data+".old")
		in.Must(mongod.Start())
	})
	started := len(in.starts(run.ID))
	in.awaitStarts(run.ID, started+1)
	for range 2 {
		in.leader().Kill()
		for _, m := range in.Replicas {
			if !m.Running() {
				in.Must(m.Launch())
			}
		}
		in.awaitStarts(run.ID, min(len(in.starts(run.ID))+1, len(in.Nodes)))
	}
	in.awaitDone(run.ID)
	ended := in.awaitDone(in.startRun("wide", 10*time.Millisecond).ID) // all agents now know this run's term
	var logged []int
	for _, m := range in.Replicas {
		logged = append(logged, len(in.log(m)))
	}
	in.restartReplicas(func() {
		mongod.Kill()
		in.copyTo(data+".old", data)
		in.Must(mongod.Start())
	})
	if paused := in.AwaitState(run.ID, record.RunPaused); paused.Error.Code != record.CodeRestored {
		in.T.Errorf("want the run paused because of the restore; got %+v", paused.Error)
	}
	if resumed := in.Try("", nil, "run", "resume", run.ID); resumed.Exit != 0 {
		in.T.Fatalf("want the run resumed; got %s", resumed.Stderr)
	}
	again := in.awaitDone(run.ID) // each action was started once
	if again.Term <= ended.Term {
		in.T.Errorf("it ended in term %d, and agents know term %d", again.Term, ended.Term)
	}
	if !slices.ContainsFunc(in.Replicas, func(m *cluster.Member) bool {
		return strings.Contains(in.log(m)[logged[slices.Index(in.Replicas, m)]:], `"reason":"agent_term"`)
	}) {
		in.T.Error("no leader stepped down because agents know a later term")
	}
}
