//go:build outside

package redis

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// startCLI starts redis-cli as the administrator, and returns a function that waits for its end.
func (l *lab) startCLI(args ...string) func() error {
	var printed strings.Builder
	cli := exec.CommandContext(l.Context(), "redis-cli", append([]string{"--tls", "--cacert", l.TLS.CAFile, "--cert", l.TLS.CertFile, "--key", l.TLS.KeyFile}, args...)...)
	cli.Env, cli.Stdout, cli.Stderr = []string{"REDISCLI_AUTH=" + adminPassword}, &printed, &printed
	l.Must(cli.Start())
	return func() error {
		if err := cli.Wait(); err != nil {
			return fmt.Errorf("%w: %s", err, printed.String()[max(0, printed.Len()-500):])
		}
		return nil
	}
}

func (l *lab) do(i int, command string) {
	l.Must(l.clients[i].Do(l.Context(), arguments(command)...).Err())
}

// indexOf returns the index of the server with an address.
func (l *lab) indexOf(address string) int {
	return slices.IndexFunc(l.servers, func(s *drivertest.Server) bool { return l.client(s).Options().Addr == address })
}

func (l *lab) nodeID(i int) string { return l.clients[i].ClusterMyID(l.Context()).Val() }

func TestClusterFaultsAreSeenAndLoseNothing(t *testing.T) {
	t.Parallel()
	type fault = drivertest.Fault
	const primary, successor = 0, 3
	startWith := func(in *drivertest.Lab, program string, replicas ...string) drivertest.Direct {
		l := clustered(in, program, replicas...)
		l.keyTag = "{b}" // slot 3300, so that the clients measure the pauses of the first shard
		return l
	}
	start := func(replicas ...string) func(*drivertest.Lab) drivertest.Direct {
		return func(in *drivertest.Lab) drivertest.Direct { return startWith(in, testenv.Redis(in), replicas...) }
	}
	// Debian's Redis can lose a slot that it has just received, in any failover (see docs/datastores/redis.md).
	startValkey := func(in *drivertest.Lab) drivertest.Direct {
		return startWith(in, testenv.Program(in, "valkey", "valkey-server"), "")
	}
	inject := func(do func(*lab) func() error) func(*drivertest.FaultTrial) func() error {
		return func(tr *drivertest.FaultTrial) func() error { return do(tr.Cluster.(*lab)) }
	}
	freezing := func(from, to int) func(*drivertest.FaultTrial) func() error {
		return drivertest.Freezing(func(tr *drivertest.FaultTrial) []*drivertest.Server { return tr.Cluster.(*lab).servers[from : to+1] })
	}
	drivertest.RunFaults(t,
		fault{Name: "control with saves and a waiting reader", Start: start("", "", ""), Control: true, Inject: inject(func(l *lab) func() error {
			for _, client := range l.clients[:3] {
				l.Must(client.ConfigSet(l.Context(), "save", "1 1").Err())
				l.Must(client.ConfigRewrite(l.Context()).Err())
			}
			reader := l.startCLI("-p", strconv.Itoa(l.ports[primary]), "BLPOP", "{b}queue", "0")
			return func() error {
				_ = reader() // the hand-over has ended the call
				return nil
			}
		})},
		fault{Name: "failover denied", Start: start(""), Phase: 1, Names: []string{"cluster|failover"}, Inject: inject(func(l *lab) func() error {
			l.allow(successor, "-cluster|failover")
			return func() error {
				l.allow(successor, "")
				return nil
			}
		})},
		fault{Name: "successor frozen before the request", Start: start(""), Phase: 1, Inject: freezing(successor, successor)},
		fault{Name: "voters frozen before the request", Start: start(""), Phase: 1, Names: []string{"CLUSTERDOWN"}, Inject: func(tr *drivertest.FaultTrial) func() error {
			thaw := freezing(1, 2)(tr)
			return func() error {
				// The thawed voters grant the stale request. For two node timeouts they then refuse another vote, and no command shows that.
				defer time.Sleep(10 * time.Second)
				return thaw()
			}
		}},
		fault{Name: "primary frozen after the request", Start: start(""), Phase: 2, Inject: freezing(primary, primary)},
		fault{Name: "agent frozen after the request", Start: start(""), Phase: 2, FreezeAgent: true},
		fault{Name: "resharding begins before the request", Start: startValkey, Phase: 1, Work: record.WorkResharding, Inject: inject(func(l *lab) func() error {
			end := l.startCLI("--cluster", "reshard", l.clients[1].Options().Addr, "--cluster-from", l.nodeID(1), "--cluster-to", l.nodeID(primary),
				"--cluster-slots", "1000", "--cluster-yes")
			wait.Until(l, "a slot has moved", func() bool { return !strings.Contains(l.clients[primary].ClusterNodes(l.Context()).Val(), " 0-5460") })
			return end
		})},
		fault{Name: "slot open between other primaries", Start: start(""), Work: record.WorkResharding, Names: []string{"slot 6000"}, Inject: inject(func(l *lab) func() error {
			l.do(2, "CLUSTER SETSLOT 6000 IMPORTING "+l.nodeID(1))
			l.do(1, "CLUSTER SETSLOT 6000 MIGRATING "+l.nodeID(2))
			return func() (err error) {
				for _, i := range []int{2, 1, primary} {
					err = errors.Join(err, l.clients[i].Do(l.Context(), "CLUSTER", "SETSLOT", 6000, "NODE", l.nodeID(2)).Err())
				}
				return err
			}
		})},
		fault{Name: "dump from the successor", Start: start(""), Work: record.WorkBackup, Names: []string{"downloading a dump"}, Inject: inject(func(l *lab) func() error {
			l.do(successor, "CONFIG SET repl-diskless-sync-delay 600")
			end := l.startCLI("-p", strconv.Itoa(l.ports[successor]), "--rdb", filepath.Join(l.Dir, "backup.rdb"))
			wait.Until(l, "the dump has begun", func() bool { return strings.Contains(l.clients[successor].Info(l.Context()).Val(), "wait_bgsave") })
			return func() error {
				l.do(successor, "CONFIG SET repl-diskless-sync-delay 0")
				return end()
			}
		})},
	)
}

func TestAPrimaryThatMissesTheResultOfItsFailoverStaysPaused(t *testing.T) {
	t.Parallel()
	l, ctx, notes := clustered(drivertest.NewLab(t), testenv.Redis(t), ""), t.Context(), statustest.Notes{}
	l.keyTag = "{b}"
	for i := range l.servers {
		l.do(i, "CONFIG SET cluster-node-timeout 120000")
	}
	d := l.driver(0)
	l.driver(3).Await("is healthy", statustest.Free)
	// The successor asks for votes, and hangs before it gets them. From outside, it looks like a successor that has won the election.
	thawVoters := []func(){l.servers[1].Freeze(), l.servers[2].Freeze()}
	ended := make(chan error, 1)
	go func() { ended <- d.HandOver(ctx, notes) }()
	wait.Until(t, "the election has begun", func() bool { return strings.Contains(l.servers[0].Log(), "Failover auth granted") })
	thaw := l.servers[3].Freeze()
	for _, thaw := range thawVoters {
		thaw()
	}
	statustest.Fails(t, <-ended, "may have won")
	statustest.Fails(t, d.Finish(ctx, notes), "may have won")
	soon, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if l.WriteOn(soon, l.servers[0], 1) == nil {
		t.Error("want the old primary to acknowledge no write")
	}
	thaw()
	wait.For(t, "the result is known", func() error { return d.Finish(ctx, notes) })
	l.Must(l.Paused(ctx))
}

func TestTheDriverNamesWhyAServerRefusesWrites(t *testing.T) {
	t.Parallel()
	for _, program := range []string{testenv.Redis(t), testenv.Program(t, "valkey", "valkey-server")} {
		l := replicated(drivertest.NewLab(t), program, "", "", "")
		d := l.driver(0)
		expect := func(cause, fix string) {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			wrote := make(chan error, 1)
			go func() { wrote <- l.Write(ctx, 1) }()
			d.Await("names "+cause, func(f driver.Facts) bool {
				return f.Writes.Is(record.WritesDown) && strings.Contains(f.Writes.Cause, cause)
			})
			if <-wrote == nil {
				t.Errorf("want no write with the cause %s", cause)
			}
			l.do(0, fix)
			d.Await("takes writes", func(f driver.Facts) bool { return f.Writes.Is(record.WritesUp) })
			l.Must(l.Write(t.Context(), 1))
		}
		l.do(0, "CONFIG SET maxmemory 1")
		expect("OOM", "CONFIG SET maxmemory 0")
		l.do(0, "CONFIG SET min-replicas-to-write 2")
		expect("NOREPLICAS", "CONFIG SET min-replicas-to-write 0")
		l.do(0, "CLIENT PAUSE 600000 WRITE")
		expect("paused", "CLIENT UNPAUSE")

		l.Must(os.Mkdir(filepath.Join(l.Dir, "redis-1", "dump.rdb"), 0o700))
		l.do(0, "CONFIG SET rdb-key-save-delay 2000000")
		l.do(0, "BGSAVE")
		d.Await("sees the BGSAVE", func(f driver.Facts) bool { return strings.Contains(firstWork(f.OtherWork()), "BGSAVE") })
		d.Await("names the failed save", func(f driver.Facts) bool { return strings.Contains(f.Reason, "rdb_last_bgsave_status") })
		expect("MISCONF", "CONFIG SET stop-writes-on-bgsave-error no")

		l.do(1, "CONFIG SET masterauth wrong-secret")
		l.do(1, "CLIENT KILL TYPE master")
		l.driver(1).Await("names the refused login, but not the password", func(f driver.Facts) bool {
			return strings.Contains(f.Reason, "masterauth") && !strings.Contains(fmt.Sprint(f), "wrong-secret")
		})
	}
}

func TestASlowStopNamesTheReplicaThatItWaitsFor(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "shutdown-timeout 600", "")
	watcher, thaw := l.driver(0), l.servers[1].Freeze()
	l.Must(l.Write(t.Context(), 1))
	stopped := l.startCLI("-p", strconv.Itoa(l.ports[0]), "SHUTDOWN")
	wait.Until(t, "the replica is named", func() bool {
		whom := watcher.Stopping(t.Context(), 0)
		return !whom.Empty() && slices.Equal(whom.Value().Members, []record.NamedMember{{Name: l.clients[1].Options().Addr, State: record.MemberUnfit}})
	})
	thaw()
	_ = stopped() // the server closes the connection without an answer
}
