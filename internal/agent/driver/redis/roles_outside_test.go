//go:build integration && outside

package redis

import (
	"fmt"
	"slices"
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

// composed starts three servers as a Compose file does: without files, and with --replicaof of the first on the others. The second
// will take over. If host is not empty, the servers and the Sentinels know each other by that name.
func composed(t *testing.T, host string) *lab {
	l := &lab{Lab: drivertest.NewLab(t), program: testenv.Redis(t), noFile: true, host: host, base: "appendonly yes\nset-proc-title no\n"}
	if host != "" {
		l.base += "replica-announce-ip " + host + "\n"
	}
	return l.replicate("", "", "replica-priority 1", "").watch().tellSentinels(patient)
}

// failOver makes the second server the primary, and waits until the Sentinels are done.
func (l *lab) failOver() {
	wait.For(l, "Sentinel fails over", func() error { return l.sentinels[0].Do(l.Context(), "SENTINEL", "FAILOVER", "orders").Err() })
	for _, s := range l.sentinelServers {
		wait.ForText(l, "+switch-master", s.Log)
	}
	l.awaitFollows(0, 1)
	for _, sentinel := range l.sentinels { // one that has missed the demotion would demote the server at its next start, without its usual delay
		wait.Until(l, "the Sentinels have seen the demotion", func() bool {
			replicas, err := sentinel.Do(l.Context(), "SENTINEL", "REPLICAS", "orders").Result()
			return err == nil && !strings.Contains(strings.ReplaceAll(fmt.Sprint(replicas), ":", " "), "role-reported master")
		})
	}
}

func (l *lab) follows(replica, primary int) bool {
	own, err := readInfo(l.Context(), l.clients[replica])
	return err == nil && own.streams() && own.Info.number("master_port") == int64(l.ports[primary])
}

func (l *lab) awaitFollows(replica, primary int) {
	l.Helper()
	wait.Until(l, fmt.Sprint(l.servers[replica].Name, " follows ", l.servers[primary].Name), func() bool { return l.follows(replica, primary) })
}

// wantSetByDriver checks that the first change of a server's role since its start was the driver's, and not Sentinel's.
func (l *lab) wantSetByDriver(i int) {
	l.Helper()
	log := l.servers[i].Log()
	_, request, _ := strings.Cut(log[strings.LastIndex(log, "Server initialized"):], "enabled (user request")
	if request, _, _ = strings.Cut(request, "\n"); !strings.Contains(request, "user=replicante") {
		l.Errorf("want the role of %s set by the driver; got %q", l.servers[i].Name, request)
	}
}

// crash kills a server, and starts it again.
func (l *lab) crash(i int) {
	l.servers[i].Kill()
	l.Must(l.servers[i].Start())
	wait.For(l, "the server has loaded its data", func() error { return l.clients[i].DBSize(l.Context()).Err() })
}

func TestASetWithoutFilesIsRestartedTwiceWithoutALossOrAnOverride(t *testing.T) {
	t.Parallel()
	for name, host := range map[string]string{"addresses": "", "names": "localhost"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := composed(t, host)
			f := l.attach()
			defer f.ShowIfFailed()
			f.Refuses("would start as a second primary", "accept: [", "second_primary]")
			l.servers[0].Accept = ",second_primary"
			f.StartAgentOf(l.servers[0])
			f.AwaitNode(l.servers[0], "has no caveat", func(n record.Node) bool { return n.Status == record.StatusHealthy && len(n.Upkeep.AllCaveats()) == 0 })
			writer := drivertest.StartWriter(l, 10*time.Millisecond)
			for range 2 {
				f.AwaitHealthy()
				f.AwaitDone(f.StartRun(record.RunRequest{Playbook: drivertest.Quick, Cluster: drivertest.ClusterID}).ID)
				l.wantSetByDriver(0)
				if printed := f.Do("run", "get", "last"); strings.Contains(printed, "replicaof") {
					t.Errorf("want no word of a changed role; got\n%s", printed)
				}
			}
			if lost := f.Lost(writer, l.Written); len(lost) > 0 {
				t.Errorf("want no lost write; got %v", lost)
			}
			sees(f, "doctor", "(?i)no problem")
		})
	}
}

func TestAnAgentRestoresTheRoleOfAServerThatHasCrashed(t *testing.T) {
	t.Parallel()
	l := composed(t, "")
	l.failOver()
	f := l.attach()
	defer f.ShowIfFailed()
	f.Refuses("redis-1", "would start as a second primary") // although this agent has not seen it as the primary
	for _, i := range []int{0, 2} {
		l.crash(i)
		l.awaitFollows(i, 1)
		l.wantSetByDriver(i)
	}
	f.AwaitHealthy()

	t.Log("somebody restarts the former primary during a hold")
	says(f, 0, "node hold redis-1 --override data_loss --reason test")
	l.crash(0)
	l.awaitFollows(0, 1)
	l.wantSetByDriver(0)
	says(f, 0, "node release redis-1")
	f.AwaitHealthy()
	for _, s := range l.servers[1:] {
		if printed, code := l.InspectServer(s); code != 0 {
			t.Errorf("want no problem with the stale --replicaof of %s; got\n%s", s.Name, printed)
		}
	}

	t.Log("a primary must not stop in place with --replicaof")
	predicted, err := l.driverOfAgent(1).Predict(t.Context(), driver.Restart{})
	if err != nil || !slices.ContainsFunc(predicted.Harms, func(h record.Harm) bool { return h.Kind == record.HarmLosesData && h.Setting == "replicaof" }) {
		t.Errorf("want a loss of data predicted; got %+v, %v", predicted.Harms, err)
	}
}

func (l *lab) driverOfAgent(i int) *redis {
	r := l.driver(i).Driver.(*redis)
	r.config.DataDir = l.TempDir()
	return r
}

func TestAServerThatTheDriverHasDemotedStartsAsAReplicaTheNextTime(t *testing.T) {
	t.Parallel()
	l := underSentinel(patient)(drivertest.NewLab(t)).(*lab)
	original := l.file(0)
	l.failOver()
	f := l.attach()
	defer f.ShowIfFailed()
	l.servers[0].Kill()
	l.WriteFile("redis-1/redis.conf", original)
	l.crash(0)
	l.awaitFollows(0, 1)
	l.wantSetByDriver(0)
	f.AwaitHealthy()
	if want := fmt.Sprintf("%sreplicaof 127.0.0.1 %d\n", original, l.ports[1]); l.file(0) != want {
		t.Errorf("want the file\n%s\ngot\n%s", want, l.file(0))
	}
}

func TestNoRoleIsChangedWhileAnythingIsInDoubt(t *testing.T) {
	t.Parallel()
	l := composed(t, "")
	l.failOver()
	wantDemoted := func(want bool, when string) {
		t.Helper()
		l.Must(l.driverOfAgent(0).Finish(t.Context(), statustest.Notes{}))
		if got := !slices.Contains(l.Primaries(t.Context()), l.servers[0]); got != want {
			t.Fatalf("%s: want the server demoted to be %t", when, want)
		}
	}
	start := func() {
		l.crash(0)
		l.do(0, "ACL SETUSER default -slaveof -multi") // so that Sentinel cannot demote it
	}
	start()
	l.do(0, "REPLICAOF NO ONE")
	wantDemoted(false, "after a promotion")

	start()
	thaw := l.servers[1].Freeze()
	wantDemoted(false, "while the successor hangs")
	thaw()
	thawSecond, thawThird := l.sentinelServers[1].Freeze(), l.sentinelServers[2].Freeze()
	wantDemoted(false, "without a majority of the Sentinels")
	thawSecond()
	defer thawThird()
	wantDemoted(true, "with two of three Sentinels")

	t.Log("an agent's file names the Sentinel of another set")
	stranger := l.add("", "")
	l.sentinels = append(l.sentinels, l.sentinels[0])
	l.Must(l.driverOfAgent(3).Finish(t.Context(), statustest.Notes{}))
	if !slices.Contains(l.Primaries(t.Context()), stranger) {
		t.Error("want a server that Sentinel does not list left alone")
	}
}
