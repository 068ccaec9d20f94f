//go:build outside

package redis_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/example"
)

const (
	// shards is the number of shards in the test cluster. Server i starts as the primary of shard i, and server shards+i as its replica.
	shards = 3
	// Replication is asynchronous, so writes from this period before a crash may be lost.
	unreplicated = 2 * time.Second
)

// TestAPrimaryThatCrashesDuringARollingRestartLosesNoWrite kills a primary that has saved nothing to disk. The run must avoid two
// mistakes. Starting the primary before the failover would make the replica copy an empty database. Restarting the replica would
// prevent the failover.
func TestAPrimaryThatCrashesDuringARollingRestartLosesNoWrite(t *testing.T) {
	const victim = 1
	x := newCluster(t)
	var acknowledged sync.Map // maps each value to the time of its acknowledgement
	writer := example.StartWriter(t, func(ctx context.Context, value int) error {
		port := strconv.Itoa(x.redis[value%len(x.redis)])
		out, err := exec.CommandContext(ctx, "redis-cli", "-c", "-p", port, "SET", strconv.Itoa(value), "x").Output()
		if err != nil || !strings.HasSuffix(string(out), "OK\n") {
			return fmt.Errorf("%q, %v", out, err)
		}
		acknowledged.Store(value, time.Now())
		return nil
	})
	x.Await("writes that a crash must not lose", func() error {
		old := 0
		for _, at := range acknowledged.Range {
			if time.Since(at.(time.Time)) > unreplicated {
				old++
			}
		}
		if old < 100 {
			return fmt.Errorf("there are %d", old)
		}
		return nil
	})

	x.hold()
	x.Start("rolling-restart.yaml", "cluster-restart", nil)
	x.awaitHeld() // the replica of the first shard
	pid, err := strconv.Atoi(x.info(victim)["process_id"])
	x.Must(err)
	x.Must(syscall.Kill(pid, syscall.SIGKILL))
	killed := time.Now()
	x.release()

	x.Await("the shard to have a primary again", func() error {
		if x.info(shards + victim)["role"] != "master" && x.info(victim)["role"] != "master" {
			return fmt.Errorf("it has none; the run is %s", x.Run(x.RunID()).State)
		}
		return nil
	})
	if x.info(shards + victim)["role"] != "master" {
		t.Errorf("the run started the crashed primary %s after the kill, before its failover", time.Since(killed).Round(time.Second))
	}
	x.startIfDown(victim)
	x.Ended(record.RunDone, 1)

	values := writer.Stop(t)
	kept := x.keysOfPrimaries()
	lost := slices.DeleteFunc(values, func(value int) bool {
		at, _ := acknowledged.Load(value)
		return kept[strconv.Itoa(value)] || at.(time.Time).Sub(killed).Abs() < unreplicated
	})
	if len(lost) > 0 {
		t.Errorf("%d acknowledged writes were lost: %v", len(lost), lost)
	}
}

// newCluster starts a Redis Cluster with one replica for each shard. It needs Redis 7.
func newCluster(t *testing.T) *redisExample {
	const slots = 16384
	buses := example.Ports(t, 2*shards)
	x := newExample(t, "testdata/cluster", 2*shards, "BUS_PORTS="+buses)
	var members []member
	for i, bus := range strings.Fields(buses) {
		members = append(members, member{strconv.Itoa(x.redis[i]), bus})
	}
	for i, primary := range members[:shards] {
		primary.awaitAnswer(t, "OK", "CLUSTER", "SET-CONFIG-EPOCH", strconv.Itoa(i+1))
		primary.awaitAnswer(t, "OK", "CLUSTER", "ADDSLOTSRANGE", strconv.Itoa(i*slots/shards), strconv.Itoa((i+1)*slots/shards-1))
	}
	for i, m := range members {
		for _, other := range members[:i] {
			m.awaitAnswer(t, "OK", "CLUSTER", "MEET", "127.0.0.1", other.port, other.bus)
		}
	}
	for i, replica := range members[shards:] {
		replica.awaitAnswer(t, "OK", "CLUSTER", "REPLICATE", members[i].ask("CLUSTER", "MYID"))
		replica.awaitFacts(t, fmt.Sprintf("HEALTHY SECONDARY slot-%d:0", i*slots/shards))
	}
	for _, m := range members {
		x.Await("every server to know all replicas", func() error {
			if nodes := m.ask("CLUSTER", "NODES"); strings.Count(nodes, "slave ") != shards {
				return fmt.Errorf("one knows %s", nodes)
			}
			return nil
		})
	}
	x.AwaitNodes("redis", len(members), record.StatusHealthy)
	return x
}

// startIfDown asks the service manager to start a server. The manager reads requests only while the server does not run.
func (x *redisExample) startIfDown(server int) {
	x.T.Helper()
	requests, err := os.OpenFile(filepath.Join(x.Dir, fmt.Sprintf("redis-%d", server+1), "requests"), os.O_WRONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return
	}
	defer requests.Close()
	_, err = requests.WriteString("start\n")
	x.Must(err)
}

func (x *redisExample) keysOfPrimaries() map[string]bool {
	x.T.Helper()
	found := map[string]bool{}
	for i := range x.redis {
		if x.info(i)["role"] != "master" {
			continue
		}
		out, err := x.cli(i, "", "KEYS", "*")
		x.Must(err)
		for key := range strings.FieldsSeq(out) {
			found[key] = true
		}
	}
	return found
}
