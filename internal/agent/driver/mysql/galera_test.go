//go:build outside

package mysql

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestAGaleraNodeStopsOnlyIfTheClusterCanSpareIt(t *testing.T) {
	t.Parallel()
	l := clustered(drivertest.NewLab(t), 3, "")
	first, second, third := l.nodes[0], l.nodes[1], l.nodes[2]
	w, other := first.watch(), second.watch()
	if shard := w.sees(healthy, "lag=0 ", spare).Shards[0]; shard.ID != "shop" || shard.MinHealthyCopies != 2 {
		t.Errorf("want two copies of shop needed; got %+v", shard)
	}

	t.Log("a node is desynced")
	second.do("SET GLOBAL wsrep_desync = ON")
	desynced := other.sees("status=UNHEALTHY", "the node was desynced")
	w.sees(healthy, "needs 2 other synced nodes, and has 1; "+second.address()+" is not synced")
	second.followAdvice(`SET GLOBAL \w+ = \w+`, desynced.OtherWork())
	other.sees(healthy)
	second.do("SET GLOBAL wsrep_reject_queries = ALL")
	other.sees("status=UNHEALTHY", "wsrep_reject_queries is ALL")
	second.do("SET GLOBAL wsrep_reject_queries = NONE")

	t.Log("a node is synced, but does not apply")
	other.sees(healthy, spare)
	release := second.hold("SET wsrep_on = OFF; LOCK TABLES shop.written READ")
	first.do("INSERT INTO shop.written VALUES (1)")
	other.sees("status=UNHEALTHY", "behind the cluster")
	if state := second.status(t.Context(), "wsrep_local_state_comment"); state != "Synced" {
		t.Errorf("want the server itself to see nothing wrong; got %s", state)
	}
	release()

	t.Log("a node has left, and joins again")
	fleet := l.Attach()
	fleet.AwaitHealthy()
	l.Must(third.Stop())
	fleet.AwaitNode(third.Server, "is down", func(n record.Node) bool { return n.Status == record.StatusUnavailable })
	w.sees(healthy, "needs 2 other synced nodes, and has 1)")
	l.Command("sh", "-c", "rm -r db-3/data/*")
	gate := l.WriteFile("gate", "")
	l.Must(third.Start())
	fleet.AwaitNode(third.Server, "joins", func(n record.Node) bool {
		return n.Status == record.StatusJoining && strings.Contains(n.UnsafeToStop, "is receiving a state transfer from db-")
	})
	donor, bystander := w, other
	if first.status(t.Context(), "wsrep_local_state_comment") == "Synced" {
		donor, bystander = other, w
	}
	donor.sees("status=UNHEALTHY", "a joining node or a backup is copying data from this node")
	bystander.sees(healthy, "and has 0", third.address()+" is joining or down")
	l.Must(os.Remove(gate))
	fleet.AwaitHealthy()
	for _, agent := range fleet.Agents {
		agent.Kill()
	}

	t.Log("the others hang")
	thawSecond, thawThird := second.Freeze(), third.Freeze()
	w.sees("status=UNHEALTHY", "lag=absent", "cannot be queried")
	thawSecond()
	thawThird()
	w.sees(healthy, spare)

	t.Log("a node is cut off")
	third.do("SET GLOBAL wsrep_provider_options = 'gmcast.isolate=1'")
	third.watch().sees("status=UNHEALTHY", "lag=absent", "unsafe=(it is not in the primary component")
	w.sees(healthy, "needs 2 other synced nodes, and has 1)")

	t.Log("the last node")
	l.Must(second.Stop())
	w.sees(healthy, "unsafe=("+lastNode)
	if err := w.Prepare(t.Context(), w); err == nil || !strings.Contains(err.Error(), "bootstrap") {
		t.Errorf("want its stop refused; got %v", err)
	}
}

// arbitrate adds an arbitrator.
func (l *lab) arbitrate() {
	l.Server(&drivertest.Server{Name: "arbitrator", Command: []string{testenv.Program(l, "galera", "garbd"), "--group", "shop", "--workdir", l.Dir,
		"--address", "gcomm://" + l.group[0], "--options", fmt.Sprintf("gmcast.listen_addr=tcp://127.0.0.1:%d", l.Port())}})
}

func TestAnArbitratorCountsForTheMajority(t *testing.T) {
	t.Parallel()
	l := clustered(drivertest.NewLab(t), 2, "wsrep_node_incoming_address=AUTO")
	w := l.nodes[0].watch()
	w.sees(healthy, "unsafe=()", "rsync blocks writes")
	if peers, err := w.Peers(t.Context()); err != nil || peers[noAddress] == nil {
		t.Errorf("want the check to ask for addresses; got %v, %v", peers, err)
	}
	l.arbitrate()
	wait.Until(t, "the arbitrator has joined", func() bool { return w.sees().Attributes["cluster_size"] == 3 })
	w.sees(healthy, "unsafe=()", "rsync blocks writes")
	l.Must(l.nodes[1].Stop())
	w.sees(healthy, "unsafe=("+lastNode)

	t.Log("a full state transfer blocks the only donor")
	l.Command("rm", "db-2/data/grastate.dat")
	gate := l.WriteFile("gate", "")
	l.Must(l.nodes[1].Start())
	wait.For(t, "the donor sends its files", func() error { return os.Remove(l.Dir + "/db-1/gated") })
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	if _, err := l.nodes[0].app.ExecContext(ctx, "INSERT INTO shop.written VALUES (1)"); err == nil {
		t.Error("want the donor to take no write")
	}
	l.Must(os.Remove(gate))
	l.awaitSynced()
}

func TestGaleraNodesThatWouldNotReturnAreRefused(t *testing.T) {
	t.Parallel()
	l := clustered(drivertest.NewLab(t), 1, "log_bin=bin\nlog_slave_updates")
	first := l.nodes[0]
	w := first.watch()
	w.sees("unsupported=(" + lastNode)

	t.Log("alone, and each start begins a cluster")
	first.do("SET GLOBAL wsrep_cluster_address = 'gcomm://'")
	first.addOptions("wsrep_cluster_address=gcomm://")
	if handOverMode := w.sees(healthy, spare).HandOverMode; handOverMode != driver.Alone {
		t.Errorf("want it alone; got the hand-over mode %d", handOverMode)
	}

	t.Log("with an asynchronous replica, and as one")
	replica := l.add("", nil)
	replica.follow(first, true, "")
	replica.watch().sees(healthy, "role=SECONDARY")
	first.follow(replica, true, "")
	w.sees("unsupported=(it is a Galera node and also an asynchronous replica")
	first.do("STOP REPLICA; RESET REPLICA ALL")

	t.Log("the first node still has the address for a bootstrap")
	l.arbitrate()
	w.sees("unsupported=(its wsrep_cluster_address names no node")
}
