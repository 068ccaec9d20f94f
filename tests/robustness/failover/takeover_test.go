//go:build integration

package failover

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/internal/etcd"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/wait"
)

const (
	takeoverNodes = 8
	takeoverSteps = 60
	takeoverTimes = 3 // takeovers per signal (SIGKILL and SIGTERM)
	takeoverTTL   = 10 * time.Second
)

// The leader is taken down several times during a run: with SIGKILL, with SIGTERM, and finally with SIGSTOP, which makes its lease
// expire. Only the frozen leader may be waited for until its lease ends. make figures measures how fast a takeover is.
func TestTheNextLeaderWaitsForALeaseOnlyIfTheOldOneMayBeAlive(t *testing.T) {
	t.Parallel()
	in := start(t, cluster.Config{Replicas: 3, Agents: takeoverNodes, LeaseTTL: takeoverTTL})
	run := in.startSteps(takeoverNodes, takeoverSteps, "")
	view := watchElection(t, in.Endpoints[0])
	// end() signals the leader. It returns two durations: until the election key is deleted, and until a new leader sends an action.
	end := func(signal syscall.Signal) (deleted, dispatched time.Duration) {
		leader := view.awaitLeader(t, len(in.Replicas))
		replica := in.Replicas[slices.IndexFunc(in.Replicas, func(m *cluster.Member) bool { return m.Name == leader.Name })]
		wait.Until(t, "the leader dispatches", func() bool { return len(in.startsAfter(leader.Term-1)) > 0 })
		begin := time.Now()
		in.Must(syscall.Kill(replica.Pid(), signal))
		wait.Until(t, "another leader dispatches", func() bool { return len(in.startsAfter(leader.Term)) > 0 })
		first := slices.MinFunc(in.startsAfter(leader.Term), func(a, b cluster.ActionStart) int { return a.At.Compare(b.At) })
		deleted = view.awaitDeleted(t, leader.Instance).Sub(begin)
		replica.Kill() // in case the signal was SIGSTOP
		in.Must(replica.Launch())
		return deleted, first.At.Sub(begin)
	}
	var killed, resigning, resigned []time.Duration
	for range takeoverTimes {
		_, dispatched := end(syscall.SIGKILL)
		killed = append(killed, dispatched)
		deleted, dispatched := end(syscall.SIGTERM)
		resigning, resigned = append(resigning, deleted), append(resigned, dispatched-deleted)
	}
	deleted, frozen := end(syscall.SIGSTOP) // as when a machine is lost: connections are neither closed nor refused
	t.Logf("from SIGKILL to the next dispatch: %v", killed)
	t.Logf("from SIGTERM to the leader's resignation: %v; from there to the next dispatch: %v", resigning, resigned)
	t.Logf("from SIGSTOP to the end of the lease: %s; to the next dispatch: %s", deleted, frozen)
	if max(median(killed), median(resigning)+median(resigned)) > takeoverTTL/2 {
		t.Errorf("want no wait for the lease of %s after a leader has ended", takeoverTTL)
	}
	if deleted < takeoverTTL/2 || frozen > 2*takeoverTTL {
		t.Errorf("a frozen leader lost its lease of %s after %s; the next dispatch came after %s", takeoverTTL, deleted, frozen)
	}
	in.AwaitState(run.ID, record.RunDone)
	in.checkSteps(run.ID, takeoverSteps)
}

// startsAfter returns the action starts whose term is higher than the given term.
func (in *installation) startsAfter(term int64) []cluster.ActionStart {
	in.T.Helper()
	starts, err := cluster.ReadStarts(in.file)
	in.Must(err)
	return slices.DeleteFunc(starts, func(s cluster.ActionStart) bool { return s.Term <= term })
}

func median(took []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(took))[len(took)/2]
}

// electionView records the changes to the election keys in etcd.
type electionView struct {
	mu      sync.Mutex
	keys    map[string]election.Leader
	deleted map[string]time.Time // keyed by instance
}

func watchElection(t *testing.T, endpoint string) *electionView {
	t.Helper()
	connection, err := etcd.Dial(etcd.DialConfig{Endpoints: []string{endpoint}})
	if err != nil {
		t.Fatal(err)
	}
	v := &electionView{keys: map[string]election.Leader{}, deleted: map[string]time.Time{}}
	follower := etcd.Follower{Client: connection, Key: "/replicante/election/controller/", Prefix: true, Log: hclog.NewNullLogger()}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = follower.Run(ctx, v.deliver)
	}()
	t.Cleanup(func() {
		cancel()
		<-done
		_ = connection.Close()
	})
	return v
}

func (v *electionView) deliver(batch etcd.Batch) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, e := range batch.Events {
		key := string(e.Kv.Key)
		if e.Type == mvccpb.Event_DELETE {
			v.deleted[v.keys[key].Instance] = time.Now()
			delete(v.keys, key)
			continue
		}
		var candidate election.Leader
		if err := json.Unmarshal(e.Kv.Value, &candidate); err != nil {
			return err
		}
		v.keys[key] = candidate
	}
	return nil
}

// awaitLeader waits until the election has n candidates and a leader, and returns the leader.
func (v *electionView) awaitLeader(t *testing.T, n int) election.Leader {
	t.Helper()
	var leader election.Leader
	wait.Until(t, "all replicas are candidates and one leads", func() bool {
		v.mu.Lock()
		defer v.mu.Unlock()
		for _, candidate := range v.keys {
			if candidate.Term > 0 {
				leader = candidate
			}
		}
		return len(v.keys) == n && leader.Term > 0
	})
	return leader
}

// awaitDeleted waits until an instance's election key is deleted, and returns the time at which the deletion was observed.
func (v *electionView) awaitDeleted(t *testing.T, instance string) time.Time {
	t.Helper()
	var at time.Time
	wait.Until(t, "its key is deleted", func() bool {
		v.mu.Lock()
		defer v.mu.Unlock()
		at = v.deleted[instance]
		return !at.IsZero()
	})
	return at
}
