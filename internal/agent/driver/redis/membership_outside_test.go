//go:build integration && outside

package redis

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// forget makes all other members forget an ID of server i.
func (l *lab) forget(i int, id string) {
	for other := range l.servers {
		if other != i {
			l.do(other, "CLUSTER FORGET "+id)
		}
	}
}

// rejoin empties server i, and adds it as a replica of the first server, in place of its former ID.
func (l *lab) rejoin(i int, formerID string) {
	l.forget(i, formerID)
	l.do(i, "FLUSHALL")
	l.do(i, "CLUSTER RESET")
	l.do(i, fmt.Sprintln("CLUSTER MEET 127.0.0.1", l.ports[0], l.clients[0].ConfigGet(l.Context(), "cluster-port").Val()["cluster-port"]))
	wait.For(l, "it replicates", func() error { return l.clients[i].ClusterReplicate(l.Context(), l.nodeID(0)).Err() })
}

func TestAReplicaThatLosesItsIdentityIsBackOnlyOnceItHasJoinedAgain(t *testing.T) {
	t.Parallel()
	const keeps = "save 3600 1\ncluster-require-full-coverage no"
	l := clustered(drivertest.NewLab(t), testenv.Redis(t), keeps, keeps, keeps)
	l.do(0, "SET {b}1 1")
	l.do(0, "WAIT 1 0")
	f, s, id, next := l.attach(), l.servers[3], l.nodeID(3), l.runID(4)
	defer f.ShowIfFailed()
	s.OnStop(func() { _ = os.Remove(l.Dir + "/redis-4/nodes.conf") })
	says(f, 3, quickly+" --node redis-4 --node redis-5", "redis-4", "new ID")
	n := f.AwaitNode(s, "has left", func(n record.Node) bool { return n.Status == record.StatusNotInCluster })
	if n.InWriteShard() || n.Upkeep.Writes != nil || l.runID(4) != next {
		t.Fatalf("want no shard, no report on writes, and no further stop; got %+v, %+v", n, n.Upkeep)
	}

	l.rejoin(3, id)
	f.AwaitHealthy()
	says(f, 0, "run retry last --wait")

	t.Log("a holder replaces the member")
	says(f, 0, "node hold redis-4")
	id = l.nodeID(3)
	l.do(3, "CLUSTER RESET HARD")
	l.rejoin(3, id)
	says(f, 0, "node release redis-4 --timeout 3m")
}

func TestAMemberThatTheOthersHaveForgottenIsNotHealthy(t *testing.T) {
	t.Parallel()
	l := clustered(drivertest.NewLab(t), testenv.Redis(t), "")
	l.driver(3).Await("is healthy", func(f driver.Facts) bool { return f.Status == wire.StatusHealthy })
	l.forget(3, l.nodeID(3))
	l.driver(3).Await("is not listed", func(f driver.Facts) bool {
		return slices.ContainsFunc(f.Reasons, func(r record.NodeReason) bool { return r.Key == record.ReasonNotListed })
	})
}

func TestARunReportsAReplicaThatMovesToAnotherShard(t *testing.T) {
	t.Parallel()
	l := clustered(drivertest.NewLab(t), testenv.Redis(t), "", "", "", "")
	f := l.attach()
	defer f.ShowIfFailed()
	says(f, 0, quickly)
	if printed := f.Do("run", "get", "last"); strings.Contains(printed, "No hand-over") {
		t.Fatalf("want the run's own hand-overs to explain all changes; got:\n%s", printed)
	}
	find := func(shard, role string) int {
		return slices.IndexFunc(l.servers, func(s *drivertest.Server) bool { n := f.Node(s); return n.WriteShard() == shard && n.Role == role })
	}
	moving, target := find("slot-0", roleSecondary), find("slot-5461", record.RolePrimary)
	l.servers[1].OnStop(func() { l.clients[moving].ClusterReplicate(t.Context(), l.nodeID(target)) })
	says(f, 0, quickly+" --node redis-2", l.servers[moving].Name+" has moved to shard slot-5461")
}

func TestAfterAReshardingOnlyARestartedReplicaTakesOver(t *testing.T) {
	t.Parallel()
	l := clustered(drivertest.NewLab(t), testenv.Redis(t), "", "", "")
	own, err := readInfo(t.Context(), l.clients[0])
	l.Must(err)
	if (shardSlots{GainedAt: time.Now().Add(time.Hour)}).check(own, "", time.Now()) == nil {
		testenv.Absent(t, "redis", "this test needs a version from 7.0.13 to 7.2.3")
	}
	f := l.attach()
	defer f.ShowIfFailed()
	l.moveSlots()()
	f.AwaitNode(l.servers[1], "has got a slot", func(n record.Node) bool { return n.WriteShard() == "slot-0" && len(n.Upkeep.OtherWork) == 0 })
	const switchOver = "run start builtin.switchover -p settle=1s --yes --wait -p from="
	says(f, 3, switchOver+"redis-2", "has not restarted since a resharding")
	says(f, 0, switchOver+"redis-1")
	says(f, 0, quickly+" --node redis-5")
	says(f, 0, "node hold redis-2")
}

func TestAServerThatHangsGetsOnlyAFewConnections(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "")
	d := l.driver(0)
	d.Await("is healthy", statustest.Free)
	received := func() int64 {
		return parseFields(l.clients[0].Info(t.Context()).Val(), "\n", ":").number("total_connections_received")
	}
	before, thaw := received(), l.servers[0].Freeze()
	for range 20 {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		if _, err := d.Status(ctx); err == nil {
			t.Error("want no status from a frozen server")
		}
		cancel()
	}
	thaw()
	d.Await("is healthy again", statustest.Free)
	if got := received() - before; got > 6 {
		t.Errorf("want a few connections; got %d", got)
	}
}
