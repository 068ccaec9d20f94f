//go:build integration && outside

package redis

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestAnAtomicSlotMigrationIsAResharding(t *testing.T) {
	t.Parallel()
	for name, program := range map[string]string{"Redis": newestRedis(t), "Valkey": testenv.Program(t, "valkey", "valkey-server")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := clustered(drivertest.NewLab(t), program)
			l.do(0, "MSET {b}1 1 {b}2 1") // slot 3300
			l.do(0, "CONFIG SET rdb-key-save-delay 20000000")
			if name == "Redis" {
				l.do(1, "CLUSTER MIGRATION IMPORT 3300 3300")
			} else {
				l.do(0, "CLUSTER MIGRATESLOTS SLOTSRANGE 3300 3300 NODE "+l.nodeID(1))
			}
			wait.Until(t, "the source has forked", func() bool { return strings.Contains(l.clients[0].Info(t.Context()).Val(), "_in_progress:1") })
			for i := range 2 {
				l.driver(i).Await("sees the migration", func(f driver.Facts) bool {
					return len(f.OtherWork()) == 1 && strings.Contains(f.OtherWork()[0].Cause, "a slot migration is running")
				})
			}
			if name == "Redis" {
				l.do(1, "CLUSTER MIGRATION CANCEL ALL")
			} else {
				l.do(0, "CLUSTER CANCELSLOTMIGRATIONS")
			}
			for i := range 2 {
				l.driver(i).Await("sees its end", func(f driver.Facts) bool { return statustest.Free(f) && len(f.OtherWork()) == 0 })
			}
		})
	}
}

func TestAHandOverWaitsForAnUnannouncedReplica(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "replica-announced no\nreplica-priority 1", "").watch().tellSentinels(patient)
	ctx, d := t.Context(), l.driver(0)
	checker := d.Driver.(driver.Switcher)
	wait.For(t, "a hand-over could begin", func() error { return checker.CheckHandOver(ctx) })
	resume := l.Lag(l.servers[1])
	l.Must(l.Write(ctx, 1))
	statustest.Fails(t, checker.CheckHandOver(ctx), l.clients[1].Options().Addr, "is behind")
	resume()
	l.driver(1).Await("is healthy", statustest.Free)

	l.servers[1].Kill()
	statustest.Fails(t, checker.CheckHandOver(ctx), "unannounced", "SENTINEL RESET orders")
	l.Must(l.servers[1].Start())
	f := l.attach()
	defer f.ShowIfFailed()
	says(f, 0, quickly)
	if stored, err := l.Written(ctx); !l.leads(1) || !stored[1] {
		t.Fatalf("want the unannounced replica promoted, with the write; got %v, %v", stored, err)
	}
}

// advisedCommand returns the command that the driver's UnsafeToStop tells the operator to run in the given place.
func advisedCommand(t *testing.T, d statustest.Watcher, where string) (command string) {
	pattern := regexp.MustCompile(`run (.*?) ` + where)
	d.Await("advises a command", func(f driver.Facts) bool {
		if parts := pattern.FindStringSubmatch(f.UnsafeToStop()); parts != nil {
			command = parts[1]
		}
		return command != ""
	})
	t.Logf("following the advice %q", command)
	return command
}

func TestAHandOverWaitsForAReplicaThatOnlySentinelHasLost(t *testing.T) {
	t.Parallel()
	l, ctx := underSentinel(patient)(drivertest.NewLab(t)).(*lab), t.Context()
	checker := l.driver(0).Driver.(driver.Switcher)
	wait.For(t, "a hand-over could begin", func() error { return checker.CheckHandOver(ctx) })
	l.do(1, "CONFIG SET maxclients 1") // the driver and the test keep their connections
	l.do(1, "CLIENT KILL TYPE pubsub")
	wait.Until(t, "Sentinel flags the replica", func() bool {
		return strings.Contains(fmt.Sprint(l.sentinels[0].Do(ctx, "SENTINEL", "REPLICAS", "orders").Val()), "disconnected")
	})
	defer l.Lag(l.servers[1])()
	l.Must(l.Write(ctx, 1))
	statustest.Fails(t, checker.CheckHandOver(ctx), l.clients[1].Options().Addr, "is behind")
}

func TestAChainedReplicaIsRestartedUnderSentinel(t *testing.T) {
	t.Parallel()
	drivertest.RunDrifts(t, drivertest.Drift{Name: "control", Start: func(in *drivertest.Lab) drivertest.Copies {
		l := underSentinel(patient)(in).(*lab)
		_, sentinel, _ := strings.Cut(l.servers[2].Datastore, ", sentinel:")
		l.add(fmt.Sprint("replicaof 127.0.0.1 ", l.ports[2]), ", sentinel:"+sentinel)
		return l
	}})
}

func TestAHandOverWaitsForASuccessorThatWouldRefuseWrites(t *testing.T) {
	t.Parallel()
	l := underSentinel(patient)(drivertest.NewLab(t)).(*lab)
	l.outgrow()
	l.do(1, "CONFIG SET maxmemory 4mb")
	f := l.attach()
	defer f.ShowIfFailed()
	f.Apply(once("hand_over"))
	run := f.StartRun(record.RunRequest{Playbook: "once", Cluster: drivertest.ClusterID, Nodes: []string{"redis-1"}})
	f.Follow(drivertest.Advice{Pattern: `replica (\S+) holds more than its maxmemory.*? [Rr]aise (\w+) there with (CONFIG SET)`,
		Follow: func(_ *drivertest.Fleet, _ drivertest.Cluster, parts []string) {
			l.do(slices.IndexFunc(l.servers, func(s *drivertest.Server) bool { return s.Name == parts[0] }), parts[2]+" "+parts[1]+" 200mb")
		}}, l, "run", "get", "last")
	f.AwaitDone(run.ID)
	l.Must(l.WriteOn(t.Context(), l.servers[1], 1))
}

// wantGoneLater checks that a dead member needs no operator yet, but would need one after another hour.
func wantGoneLater(t *testing.T, d statustest.Watcher, pattern string) {
	t.Helper()
	r := d.Driver.(*redis)
	var later driver.Facts
	wait.Until(t, "the member would count as gone", func() bool {
		a, err := r.ask(t.Context())
		if err != nil {
			return false
		}
		recorded.Lasting(t, judge(r.config, a), "")
		a.Own.Info["server_time_usec"] = fmt.Sprint(a.Own.Info.number("server_time_usec") + time.Hour.Microseconds())
		if a.Sentinel != nil && a.Sentinel.Group != nil {
			for _, entry := range slices.Concat(a.Sentinel.Group.Replicas, a.Sentinel.Group.Sentinels) {
				if entry["s-down-time"] != "" {
					entry["s-down-time"] = fmt.Sprint(time.Hour.Milliseconds())
				}
			}
		}
		later = judge(r.config, a)
		return len(later.Lasting) > 0
	})
	recorded.Lasting(t, later, pattern)
}

func TestTheAdviceRemovesARetiredReplica(t *testing.T) {
	t.Parallel()
	t.Run("Sentinel", func(t *testing.T) {
		t.Parallel()
		l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "", "").watch()
		l.servers[2].Kill()
		d := l.driver(1)
		d.AwaitUnsafe(l.clients[2].Options().Addr, "SENTINEL RESET orders")
		wantGoneLater(t, d, l.clients[2].Options().Addr+"…SENTINEL RESET orders")
		l.Must(l.sentinels[1].Do(t.Context(), arguments(advisedCommand(t, d, "on each Sentinel"))...).Err())
		d.Await("may stop", statustest.Free)
	})
	t.Run("Cluster", func(t *testing.T) {
		t.Parallel()
		l := clustered(drivertest.NewLab(t), testenv.Redis(t), "", "", "", "")
		d, forget := l.driver(3), "CLUSTER FORGET "+l.nodeID(6)
		l.servers[6].Kill()
		d.AwaitUnsafe(l.clients[6].Options().Addr, forget)
		advised := advisedCommand(t, d, "on all members")
		wantGoneLater(t, d, l.clients[6].Options().Addr+"…"+advised)
		for i := range 6 {
			l.do(i, advised)
		}
		d.Await("may stop", statustest.Free)

		t.Log("a primary waits for its only replica")
		forget = "CLUSTER FORGET " + l.nodeID(3)
		l.servers[3].Kill()
		wantGoneLater(t, l.driver(0), forget)
	})
}

func TestARunWaitsIfAllReplicasGetPriorityZero(t *testing.T) {
	t.Parallel()
	l := clustered(drivertest.NewLab(t), testenv.Redis(t), "")
	f := l.attach()
	defer f.ShowIfFailed()
	f.Apply(strings.Replace(once("hand_over"), "health: none", "health: none, approval: required", 1))
	run := f.StartRun(record.RunRequest{Playbook: "once", Cluster: drivertest.ClusterID, Nodes: []string{"redis-1"}})
	f.AwaitRun(run.ID, "waits for its approval", func(r record.Run) bool { return r.Waiting != nil && r.Waiting.For == record.WaitApproval })
	l.do(3, "CONFIG SET replica-priority 0")
	says(f, 0, "run approve last --stage s --yes")
	f.AwaitRun(run.ID, "waits", func(r record.Run) bool {
		return r.Waiting != nil && r.Waiting.Data["code"] == record.CauseHandOverBlocked
	})
	says(f, 0, "run get last", "replica-priority 0")
	l.do(3, "CONFIG SET replica-priority 1")
	f.AwaitDone(run.ID)
}

func TestASplitIsSeenAndRepaired(t *testing.T) {
	t.Parallel()
	promote := func(l *lab) {
		l.do(2, "REPLICAOF NO ONE")
		l.do(2, "CONFIG REWRITE")
	}
	judgeSplit := func(l *lab, f *drivertest.Fleet) {
		f.JudgeSplit(l.servers[2], func() {
			l.do(2, fmt.Sprint("REPLICAOF 127.0.0.1 ", l.ports[0]))
			l.do(2, "ACL SETUSER default +@all")
			l.do(2, "CONFIG REWRITE")
		}, "REPLICAOF")
	}
	t.Run("after Redis and the agent have forgotten", func(t *testing.T) {
		t.Parallel()
		l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "", "enable-debug-command yes")
		f := l.attach()
		promote(l)
		l.do(2, "DEBUG CHANGE-REPL-ID") // as after repl-backlog-ttl
		f.StartAgentOf(l.servers[2])
		judgeSplit(l, f)
	})
	t.Run("if Sentinel may not demote the stray", func(t *testing.T) {
		t.Parallel()
		l := underSentinel(patient)(drivertest.NewLab(t)).(*lab)
		f := l.attach()
		l.do(2, "ACL SETUSER default -slaveof")
		promote(l)
		judgeSplit(l, f)
	})
	t.Run("in a Cluster", func(t *testing.T) {
		t.Parallel()
		l := clustered(drivertest.NewLab(t), testenv.Redis(t), "save 3600 1", "", "", "")
		f := l.attach()
		for _, i := range []int{0, 1, 2, 4, 5, 6} {
			l.do(i, "CLUSTER FORGET "+l.nodeID(3))
		}
		l.do(3, "CLUSTER RESET HARD")
		l.do(3, "CLUSTER ADDSLOTSRANGE 0 16383")
		f.JudgeSplit(l.servers[3], func() {
			l.do(3, "FLUSHALL")
			l.do(3, "CLUSTER RESET")
			l.do(3, fmt.Sprintln("CLUSTER MEET 127.0.0.1", l.ports[0], l.clients[0].ConfigGet(t.Context(), "cluster-port").Val()["cluster-port"]))
			wait.For(t, "it replicates", func() error { return l.clients[3].ClusterReplicate(t.Context(), l.nodeID(0)).Err() })
		}, "CLUSTER MEET")
	})
}

func TestAReplicaThatStartsWithoutItsSourceIsAPrimaryOnlyOnceItTakesWrites(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "appendonly yes", "")
	middle, last := l.driver(1), l.driver(2)
	l.Must(l.Write(t.Context(), 1))
	earlier := middle.Await("is healthy", statustest.Free)

	t.Log("the middle of a chain cannot log in, while the primary is idle")
	l.do(2, fmt.Sprint("REPLICAOF 127.0.0.1 ", l.ports[1]))
	last.Await("is healthy", statustest.Free)
	l.do(1, "CONFIG SET masterauth wrong")
	l.do(1, "CLIENT KILL TYPE master")
	last.AwaitStatus("UNHEALTHY", "is not connected to its own source")

	t.Log("it starts without replicaof, and has a new agent")
	l.Must(l.servers[1].Stop())
	file, err := os.ReadFile(l.servers[1].Command[1])
	l.Must(err)
	l.WriteFile("redis-2/redis.conf", strings.Replace(string(file), "\nreplicaof", "\n#", 1))
	l.Must(l.servers[1].Start())
	d := statustest.Open(t, Kind, driver.Config{TLS: l.ClientTLS(), Memory: func() string { return earlier.Memory },
		Login: driver.Login{Address: middle.Address, User: "replicante", Password: drivertest.Password}})
	if f := d.AwaitStatus("UNHEALTHY", "it was a replica of"); f.Role == record.RolePrimary || f.Side == nil {
		t.Errorf("want no primary, but a side of a split; got %+v", f)
	}
	l.Must(l.WriteOn(t.Context(), l.servers[1], 2))
	d.Await("is a primary", func(f driver.Facts) bool { return f.Role == record.RolePrimary && f.Side != nil })
}
