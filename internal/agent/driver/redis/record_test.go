//go:build outside

package redis

import (
	"fmt"
	"maps"
	"net"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// The tests in this file put real servers into the states that judge_test.go needs, and check that the driver judges each state as
// that file expects. With UPDATE=1 they also rewrite the recordings in testdata.

// keptFields matches the fields that a recording keeps. INFO alone has about 200 fields, and most of them are statistics.
var keptFields = regexp.MustCompile(`^((redis|valkey|server)_(version|mode)|run_id|tcp_port|config_file|loading|role|used_memory|` +
	`aof_(enabled|rewrite_in_progress|rewrite_scheduled|last_write_status)|rdb_last_bgsave_status|repl_backlog_active|` +
	`master_(host|port|link_status|sync_in_progress|failover_state|replid2?|repl_offset)|slave(\d+|_priority|_repl_offset)|` +
	`cluster_(enabled|state|slots_assigned)|name|ip|port|runid|flags|quorum|num-slaves|slave-priority|appendonly|replicaof(_in)?)$`)

func trim(a *answers) {
	all := []fields{a.Own.Info, a.File}
	if a.Primary != nil {
		all = append(all, a.Primary.Info)
	}
	if a.Cluster != nil {
		all = append(all, a.Cluster.Info)
	}
	if a.Sentinel != nil && a.Sentinel.Group != nil {
		all = slices.Concat(all, a.Sentinel.Group.entries(), a.Sentinel.Group.Sentinels)
	}
	for _, f := range all {
		maps.DeleteFunc(f, func(name, _ string) bool { return !keptFields.MatchString(name) })
	}
}

// record waits until the driver of server i reports the facts in states[name], and saves the answers. In the recording, the servers
// have the ports 7001, 7002 and so on, and the Sentinels have 8001, 8002 and so on.
func (l *lab) record(name string, i int) {
	l.Helper()
	replacements := []string{l.Dir, "/lab"}
	for n, port := range l.ports {
		replacements = append(replacements, recorded.Port(strconv.Itoa(port), 7001+n)...)
	}
	for n, sentinel := range l.sentinels {
		_, port, _ := net.SplitHostPort(sentinel.Options().Addr)
		replacements = append(replacements, recorded.Port(port, 8001+n)...)
	}
	r := l.driver(i).Driver.(*redis)
	var a *answers
	wait.For(l, "the state "+name, func() (err error) {
		if a, err = r.ask(l.Context()); err != nil {
			return err
		}
		return states[name].Compare(judge(r.config, a))
	})
	facts := judge(r.config, a)
	trim(a)
	if trimmed := judge(r.config, a); !reflect.DeepEqual(trimmed, facts) {
		l.Fatalf("keptFields lacks a field: want %+v; got %+v", facts, trimmed)
	}
	recorded.Save(l, name, strings.Fields(facts.Product)[0]+" "+facts.StoreVersion, a, replacements...)
}

func TestRecordPlainReplication(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "", "")
	l.record("primary", 0)
	l.record("replica", 1)

	resume := l.Lag(l.servers[1])
	l.Must(l.Write(t.Context(), 1))
	l.record("replica-behind", 1)
	resume()

	l.Must(l.clients[0].ConfigSet(t.Context(), "rdb-key-save-delay", "600000000").Err()) // slows down the full sync
	l.add(fmt.Sprintf("replicaof 127.0.0.1 %d", l.ports[0]), "")
	l.record("replica-syncing", 3)
	l.record("primary-syncing", 0)

	l.allow(0, "-config|get -pubsub|numsub")
	l.servers[3].Kill()
	l.record("primary-without-rights", 0)

	l.servers[0].Kill()
	l.record("replica-primary-dead", 1)
}

func TestRecordValkey(t *testing.T) {
	t.Parallel()
	replicated(drivertest.NewLab(t), testenv.Program(t, "valkey", "valkey-server"), "", `save ""`).record("valkey-alone", 0)
}

func TestRecordSentinel(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "", "").watch()
	l.record("sentinel-primary", 0)
	l.record("sentinel-replica", 1)
	l.servers[2].Kill()
	l.record("sentinel-last-replica", 1)
	l.sentinelServers[2].Kill()
	l.record("sentinel-one-down", 0)
	l.sentinelServers[1].Kill()
	l.record("sentinel-no-quorum", 0)

	l.Must(l.sentinelServers[1].Start())
	l.Must(l.clients[1].Do(t.Context(), "REPLICAOF", "NO", "ONE").Err())
	l.record("sentinel-second-primary", 1)
	l.sentinelServers[0].Kill()
	l.record("sentinel-unreachable", 0)
}

func TestRecordCluster(t *testing.T) {
	t.Parallel()
	l, ctx := clustered(drivertest.NewLab(t), testenv.Redis(t), "", "", "replica-priority 0", ""), t.Context()
	l.record("cluster-replica", 3)
	l.record("cluster-primary", 0)
	l.record("cluster-priority-0", 2)

	l.Must(l.clients[0].Do(ctx, "CLUSTER", "SETSLOT", 1, "MIGRATING", l.clients[1].ClusterMyID(ctx).Val()).Err())
	l.record("cluster-moving-slot", 0)
	l.Must(l.clients[0].Do(ctx, "CLUSTER", "SETSLOT", 1, "STABLE").Err())

	l.servers[6].Kill()
	l.record("cluster-last-replica", 3)
	l.servers[4].Kill()
	l.record("cluster-no-replica-up", 1)
	l.servers[1].Kill()
	l.record("cluster-shard-dead", 0)

	l.add(fmt.Sprintf("cluster-enabled yes\ntls-cluster yes\ncluster-port %d", l.Port()), "")
	l.record("cluster-new-server", 7)
}
