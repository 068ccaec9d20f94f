//go:build lab

package patching

import (
	"context"
	"crypto/rand"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

// addEtcd gives each machine a second node, in the cluster "dcs", until the test ends.
func (s *site) addEtcd(t *testing.T) {
	script, err := os.ReadFile("testdata/etcd.sh")
	must(t, err)
	for _, m := range s.nodes {
		must(t, m.Write("/root/etcd.sh", string(script), 0o755))
		run(t, m, "./etcd.sh "+s.Shared()+" "+m.Address)
	}
	join := regexp.MustCompile(`(?m)^\S+ repliagent join .*`).FindString(s.admin(t, "replictl node invite -c dcs"))
	for _, m := range s.nodes {
		run(t, m, "systemctl start etcd && "+join+" --allow restart")
		t.Cleanup(func() {
			_, err := m.Run(context.Background(), strings.ReplaceAll("systemctl disable --now repliagent@NAME etcd && "+
				"rm -r /etc/replicante/nodes/NAME /var/lib/replicante-nodes/NAME && repliagent pair", "NAME", "dcs-"+m.Name))
			must(t, err)
			wait.For(t, "the node is forgotten", func() error {
				_, err := s.Admin(context.Background(), "replictl node forget -c dcs "+m.Name)
				return err
			})
		})
	}
	wait.Until(t, "three healthy members", func() bool { return strings.Count(s.admin(t, "replictl node list -c dcs"), " HEALTHY") == 3 })
	wait.Until(t, "the running agents have noticed their neighbours", func() bool {
		nodes, err := s.api.Nodes(t.Context(), "orders")
		return err == nil && !slices.ContainsFunc(nodes, func(n record.Node) bool { return len(n.Neighbours()) == 0 })
	})
}

func TestMachinesWithTwoNodesTakeTurnsAndHoldBoth(t *testing.T) {
	s := theSite(t)
	s.allowHolds(t, "dcs", false)
	s.addEtcd(t)
	s.publish(t, "date -u +%FT%T.%NZ >/var/patched")
	s.day(t, s.nodes[0], "", outcome{Failed: true}, "cluster dcs")
	s.allowHolds(t, "dcs", true)

	begun, earlier, earlierOfEtcd := time.Now(), len(s.events(t)), len(s.lines(t, "etcd-events"))
	w := writer{set: rand.Text()}
	var writing, rebooting sync.WaitGroup
	ctx, stop := context.WithTimeout(t.Context(), waitTimeout)
	writing.Go(func() { w.write(ctx, s.nodes) })
	defer writing.Wait()
	defer rebooting.Wait()
	defer stop()
	var ended atomic.Int32
	for _, m := range s.nodes {
		rebooting.Go(func() {
			defer ended.Add(1)
			_, err := m.Run(ctx, "systemctl start --no-block apt-daily-upgrade")
			if err == nil {
				err = m.AwaitReboot(ctx)
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	wait.Within(2*waitTimeout).Until(t, "all machines have rebooted", func() bool {
		for _, r := range s.runs(t, record.HoldPlaybook) {
			if r.State == record.RunFailed && r.CreatedTS.After(begun) && ctx.Err() == nil {
				t.Error(s.admin(t, "replictl run show "+r.ID+" || true"))
				stop()
			}
		}
		return int(ended.Load()) == len(s.nodes) || !retry.Sleep(t.Context(), time.Second)
	})
	rebooting.Wait()
	if t.Failed() {
		t.Fatal(s.admin(t, "replictl run list; replictl node list"))
	}
	holds := s.awaitEnd(t, record.HoldPlaybook)
	stop()
	writing.Wait()

	if redis, etcd := judge(t, s.events(t)[earlier:]), judge(t, s.lines(t, "etcd-events")[earlierOfEtcd:]); redis != 3 || etcd != 3 {
		t.Errorf("want one stop of each server; got %d of Redis, and %d of etcd", redis, etcd)
	}
	for _, m := range s.nodes {
		patched, err := time.Parse(time.RFC3339Nano, run(t, m, "cat /var/patched"))
		must(t, err)
		for _, cluster := range []string{"orders", "dcs"} {
			if !slices.ContainsFunc(holds, func(r record.Run) bool {
				h := r.Hold
				return h.Cluster == cluster && h.Node == m.Name && r.State == record.RunDone && h.GrantedTS != nil && h.GrantedTS.Before(patched) && r.EndTS.After(patched)
			}) {
				t.Errorf("want %s held in %s when it was patched, at %s; got\n%s", m.Name, cluster, patched, s.admin(t, "replictl run list"))
			}
		}
	}
	w.wantStored(t, s.nodes)
	t.Logf("%d acknowledged writes, at most %s between two", len(w.acknowledged), w.longestGap.Round(time.Millisecond))
}
