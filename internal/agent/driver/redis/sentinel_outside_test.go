//go:build integration && outside

package redis

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

const (
	hasty       = "down-after-milliseconds 6000 failover-timeout 10000"
	configAlias = "rename-command CONFIG cfg-secret"
)

// withRenamedConfig starts servers whose agents know the new name of CONFIG.
func withRenamedConfig(sentinels string) func(*drivertest.Lab) drivertest.Direct {
	return func(in *drivertest.Lab) drivertest.Direct {
		l := &lab{Lab: in, program: testenv.Redis(in), base: configAlias + "\n"}
		return l.replicate(", renamed_commands: {CONFIG: cfg-secret}", "", "replica-priority 1", "").watch().tellSentinels(sentinels)
	}
}

// promoteByHand is the advice if the Sentinels do not know the new name of CONFIG.
var promoteByHand = drivertest.Advice{Pattern: `Run SENTINEL SET orders (.*?) on each Sentinel\. Then run (.*?) and (.*?) on (\S+), under their new names`,
	Follow: func(_ *drivertest.Fleet, c drivertest.Cluster, parts []string) {
		l := c.(*lab).tellSentinels(strings.Replace(parts[0], "NEW_NAME", "cfg-secret", 1))
		for _, command := range parts[1:3] {
			l.do(l.indexOf(parts[3]), strings.Replace(command, "CONFIG", "cfg-secret", 1))
		}
	}}

// grantRight is the advice if the primary refuses a command of the hand-over.
var grantRight = drivertest.Advice{Pattern: `[Gg]ive the driver's user the right (\+[\w|]+)`,
	Follow: func(_ *drivertest.Fleet, c drivertest.Cluster, parts []string) {
		c.(*lab).do(0, "ACL SETUSER replicante "+parts[0])
	}}

func TestSentinelFaultsAreSeenAndLoseNoWrite(t *testing.T) {
	t.Parallel()
	type trial = drivertest.FaultTrial
	denied := func(right string, phase int, names ...string) drivertest.Fault {
		var advice []drivertest.Advice
		if phase == 0 {
			advice = append(advice, grantRight)
		}
		return drivertest.Fault{Name: fmt.Sprint(strings.ReplaceAll(right, "|", " "), " denied in phase ", phase), Start: underSentinel(patient), Phase: phase, Names: names,
			Advice: advice,
			Inject: func(tr *trial) func() error {
				l := tr.Cluster.(*lab)
				client, user := l.clients[0], "replicante"
				if strings.HasPrefix(right, "sentinel") {
					client, user = l.sentinels[0], "watcher"
				}
				l.Must(client.ACLSetUser(l.Context(), user, "-"+right).Err())
				if phase == 0 {
					if printed, ok := tr.Check(tr.Primary); ok || !strings.Contains(printed, "the right +"+right) {
						l.Errorf("want repliagent check to fail, and to name the right; got:\n%s", printed)
					}
					tr.AwaitNode(tr.Primary, "is refused", func(n record.Node) bool { return len(n.Upkeep.AllCaveats()) > 0 })
				}
				return func() error { return client.ACLSetUser(l.Context(), user, "+"+right).Err() }
			}}
	}
	frozen := func(server string, phase int, sentinels string, names ...string) drivertest.Fault {
		return drivertest.Fault{Name: fmt.Sprint(server, " frozen in phase ", phase), Start: underSentinel(sentinels), Phase: phase, Names: names,
			Inject: drivertest.Freezing(func(tr *trial) []*drivertest.Server { return []*drivertest.Server{tr.Server(server)} })}
	}
	drivertest.RunFaults(t,
		denied("client|pause", 0, "CLIENT PAUSE"), denied("config|rewrite", 0, "CONFIG REWRITE"), denied("sentinel|failover", 1, "NOPERM"),
		denied("config|rewrite", 1), denied("replicaof", 1), denied("client|unpause", 1),
		frozen("redis-1", 1, patient), frozen("redis-2", 1, hasty), frozen("sentinel-1", 1, hasty),
		frozen("redis-1", 2, hasty), frozen("redis-2", 2, hasty), frozen("sentinel-1", 2, patient, "shard orders"),
		agentFrozenInPause,
		drivertest.Fault{Name: "agent frozen after the request", Start: underSentinel(hasty), Phase: 2, FreezeAgent: true},
		drivertest.Fault{Name: "agent frozen until Sentinel fails over", Start: underSentinel(hasty), Phase: 1, FreezeAgent: true},
		drivertest.Fault{Name: "Sentinel lacks the name of CONFIG", Start: withRenamedConfig(patient), Names: []string{"new name of CONFIG", "can lose"},
			Inject: func(*trial) func() error { return nil }, Advice: []drivertest.Advice{promoteByHand}},
		drivertest.Fault{Name: "all know the name of CONFIG", Start: withRenamedConfig(configAlias), Control: true},
	)
}

func (l *lab) wantPaused() {
	l.Helper()
	soon, cancel := context.WithTimeout(l.Context(), 500*time.Millisecond)
	defer cancel()
	if l.WriteOn(soon, l.servers[0], 0) == nil {
		l.Fatal("want the old primary to acknowledge no write")
	}
}

// pausedPrimary starts servers under Sentinel, and pauses writes. It returns once the primary's driver reports the pause.
func pausedPrimary(t *testing.T) (*lab, statustest.Watcher) {
	t.Helper()
	l := underSentinel(patient)(drivertest.NewLab(t)).(*lab)
	d := l.driver(0)
	d.Await("may hand over", mayHandOver)
	l.Must(l.clients[0].Do(t.Context(), "CLIENT", "PAUSE", time.Minute.Milliseconds(), "WRITE").Err())
	d.Await("reports the pause", func(f driver.Facts) bool { return f.Writes.Is(record.WritesDown) })
	return l, d
}

func TestAPauseThatEndsDuringASlowStatusCheckIsNotReported(t *testing.T) {
	t.Parallel()
	l, d := pausedPrimary(t)

	// The pause ends while the check waits for a Sentinel that never answers.
	s := d.Driver.(*redis).sentinel
	l.Must(s.client.Close())
	s.client = goredis.NewClient(&goredis.Options{Dialer: func(ctx context.Context, _, _ string) (net.Conn, error) {
		err := l.clients[0].Do(ctx, "CLIENT", "UNPAUSE").Err()
		<-ctx.Done()
		return nil, errors.Join(err, ctx.Err())
	}})
	if f, err := d.Status(t.Context()); err != nil || !f.Writes.Is(record.WritesUp) {
		t.Fatalf("want writes up; got %+v, %v", f.Writes, err)
	}
}

func TestAPauseIsStillReportedIfThePrimaryHangsAtTheSecondRead(t *testing.T) {
	t.Parallel()
	l, d := pausedPrimary(t)
	r := d.Driver.(*redis)
	first, err := readServer(t.Context(), r.own())
	if err != nil || !first.paused() {
		t.Fatalf("want the answers of a paused primary; got %+v, %v", first, err)
	}

	l.Must(l.clients[0].Do(t.Context(), "CLIENT", "UNPAUSE").Err()) // a successful read would now give other answers
	defer l.servers[0].Freeze()()
	began := time.Now()
	if got := r.recheckPause(t.Context(), first); got != first || time.Since(began) > 3*time.Second {
		t.Errorf("want the first answers after about a second; got %+v after %s", got, time.Since(began))
	}
}

func TestAKillBeforeTheRequestEndsThePauseAtOnce(t *testing.T) {
	t.Parallel()
	l := underSentinel(patient)(drivertest.NewLab(t)).(*lab)
	f := l.attach()
	defer f.ShowIfFailed()
	agent := f.Agents["redis-1"]
	l.Must(agent.Arm(t.Context(), failpoint.HandingOver, 1, "stop"))
	run := f.StartRun(record.RunRequest{Playbook: drivertest.Quick, Cluster: drivertest.ClusterID, Nodes: []string{"redis-1"}})
	f.Timeout.Until(t, "writes are paused", func() bool {
		return strings.Contains(l.clients[0].Info(t.Context(), "all").Val(), "cmdstat_client|pause")
	})
	l.allow(2, "-info") // so that the hand-over waits until the kill arrives
	says(f, 0, "run cancel last --kill")
	l.Must(syscall.Kill(agent.Pid(), syscall.SIGCONT))
	l.Must(l.Paused(t.Context()))
	f.AwaitState(run.ID, record.RunCancelled)
	if down := f.Run(run.ID).Writes.Down(); len(down) > 0 || strings.Contains(l.sentinelServers[0].Log(), "try-failover") {
		t.Fatalf("want no failover, and no outage at the end; got %+v", down)
	}
}

func TestAKillAfterTheRequestKeepsThePauseUntilSentinelGivesUp(t *testing.T) {
	t.Parallel()
	l := withRenamedConfig(patient)(drivertest.NewLab(t)).(*lab)
	f := l.attach()
	defer f.ShowIfFailed()
	run := f.StartRun(record.RunRequest{Playbook: drivertest.Quick, Cluster: drivertest.ClusterID, Nodes: []string{"redis-1"}})
	f.Timeout.Until(t, "Sentinel fails over", func() bool { return strings.Contains(l.sentinelServers[0].Log(), "wait-promotion") })
	says(f, 0, "run cancel last --kill")
	f.AwaitState(run.ID, record.RunCancelled)
	says(f, 0, "run get last", "new name of CONFIG")
	if strings.Contains(f.Do("run", "events", "last", "-o", "json")+f.Do("node", "list", "-o", "json"), "cfg-secret") {
		t.Error("want the new name to stay on the node")
	}
	l.wantPaused()
	l.tellSentinels("failover-timeout 1000")
	f.AwaitHealthy()
	l.Must(l.WriteOn(t.Context(), l.servers[0], 1))
}

func TestWritesResumeEvenIfThePauseMakesTheSentinelsTryAgainInVain(t *testing.T) {
	t.Parallel()
	l := withRenamedConfig(hasty)(drivertest.NewLab(t)).(*lab)
	f := l.attach()
	defer f.ShowIfFailed()
	run := f.StartRun(record.RunRequest{Playbook: drivertest.Quick, Cluster: drivertest.ClusterID, Nodes: []string{"redis-1"}})
	f.AwaitState(run.ID, record.RunFailed)
	says(f, 0, "run get last", "new name of CONFIG")
	l.Must(l.WriteOn(t.Context(), l.servers[0], 1))
	t.Logf("the longest pause: %+v", f.Run(run.ID).Writes.LongestPause)
}

func TestThePauseIsRenewedWhileAFrozenProcessHoldsTheRequest(t *testing.T) {
	t.Parallel()
	for reason, pick := range map[string]func(*lab) *drivertest.Server{
		"may still promote":   func(l *lab) *drivertest.Server { return l.sentinelServers[0] },
		"may still carry out": func(l *lab) *drivertest.Server { return l.servers[1] },
	} {
		t.Run(reason, func(t *testing.T) {
			t.Parallel()
			l, ctx := underSentinel("down-after-milliseconds 30000 failover-timeout 3000")(drivertest.NewLab(t)).(*lab), t.Context()
			r, notes := l.driver(0).Driver.(*redis), statustest.Notes{}
			own, err := readInfo(ctx, r.own())
			l.Must(err)
			p, err := r.preparePause(ctx, own, notes)
			l.Must(err)
			l.Must(r.own().Do(ctx, "CLIENT", "PAUSE", 1, "WRITE").Err()) // only a renewal makes this pause last
			thaw := pick(l).Freeze()
			l.Must(r.requestFailover(ctx, p, notes))
			wait.Until(t, "the driver names the frozen process", func() bool {
				err := r.Finish(ctx, notes)
				statustest.Fails(t, err, "writes are paused")
				return strings.Contains(err.Error(), reason)
			})
			l.wantPaused()
			thaw()
			l.Must(driver.Await(ctx, 90*time.Second, func(ctx context.Context) error { return r.Finish(ctx, notes) }))
			notes.Warned(t)
			if err := l.Paused(ctx); err != nil || len(l.Primaries(ctx)) != 1 {
				t.Fatalf("want one primary, and no pause; got %v", err)
			}
		})
	}
}

func TestAnOldPrimaryWhoseFileLacksItsSuccessorStopsOnlyAfterAnOverride(t *testing.T) {
	t.Parallel()
	for _, playbook := range []string{drivertest.Quick, "once"} {
		t.Run(playbook, func(t *testing.T) {
			t.Parallel()
			l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "appendonly yes", "").watch().tellSentinels(patient)
			l.allow(0, "-config -acl") // nothing warns of the failed rewrite, and the driver has no copy of the file
			f, before := l.attach(), l.runID(0)
			defer f.ShowIfFailed()
			f.Apply(once("restart"))
			run := f.StartRun(record.RunRequest{Playbook: playbook, Cluster: drivertest.ClusterID, Nodes: []string{"redis-1"}})
			f.AwaitRun(run.ID, "is held", func(r record.Run) bool { return r.Waiting != nil && r.Waiting.Data["code"] == record.CodeDataLoss })
			says(f, 0, "run get last", "second primary", fmt.Sprint("replicaof 127.0.0.1 ", l.ports[1]), "second_primary]")
			if l.runID(0) != before {
				t.Fatal("want no restart before the override")
			}
			says(f, 0, "run resume last --override data_loss --reason test")
			f.AwaitDone(run.ID)
			if log := l.servers[0].Log(); l.runID(0) == before || !strings.Contains(log[strings.LastIndex(log, "Ready to accept"):], "user=replicante") {
				t.Fatal("want the server restarted, and demoted by the driver")
			}
		})
	}
}

func TestAnOldPrimaryStopsOnceItsFileHasTheAdvisedLine(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "").watch().tellSentinels(patient)
	l.allow(0, "-config -acl")
	f := l.attach()
	defer f.ShowIfFailed()
	run := f.StartRun(record.RunRequest{Playbook: drivertest.Quick, Cluster: drivertest.ClusterID, Nodes: []string{"redis-1"}})
	f.Follow(drivertest.Advice{Pattern: `[Aa]dd (replicaof \S+ \d+) to (/\S+\.conf)`, Follow: func(f *drivertest.Fleet, _ drivertest.Cluster, parts []string) {
		f.EditFile(parts[1], func(lines []string) []string { return append(lines, parts[0]) })
	}}, l, "run", "get", "last")
	f.AwaitDone(run.ID)
}

func TestAPrimaryWithoutAFileMayHandOverButNotStop(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "")
	s := l.servers[0]
	l.Must(s.Stop())
	s.Command = []string{l.program, "--include", s.Command[1]}
	l.Must(s.Start())
	f := l.watch().attach()
	defer f.ShowIfFailed()
	f.Refuses("may start as a second primary", "cannot see its arguments", "--override data_loss")
	f.Apply(once("hand_over"))
	says(f, 0, "run start once --node redis-1 --yes --wait")
}
