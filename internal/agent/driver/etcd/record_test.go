//go:build outside

package etcd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// record repeats the status check of a server until the predicate accepts the facts, and saves the answers of that check.
func (l *lab) record(name string, d driver.Driver, holds func(driver.Facts) bool) {
	l.Helper()
	var a answers
	wait.For(l, name, func() (err error) {
		time.Sleep(100 * time.Millisecond) // this sleep only saves CPU time
		ctx, cancel := context.WithTimeout(l.Context(), 5*time.Second)
		defer cancel()
		if a, err = d.(*etcd).ask(ctx); err == nil && !holds(judge(a)) {
			err = fmt.Errorf("the facts are %+v", judge(a))
		}
		return err
	})
	a.StartID = "start-1"
	slices.SortFunc(a.Members, func(x, y *pb.Member) int { return strings.Compare(x.Name, y.Name) })
	for _, m := range a.Members {
		m.PeerURLs = nil
	}
	var replacements []string
	for i, address := range l.addresses {
		replacements = append(replacements, address, fmt.Sprintf("etcd-%d:2379", i+1))
	}
	recorded.Save(l, name, "etcd "+a.Own.GetVersion(), a, replacements...)
}

// With UPDATE=1, this test rewrites the recordings in testdata.
func TestRecordAnswers(t *testing.T) {
	t.Parallel()
	program := testenv.Program(t, "etcd", "etcd")
	t.Run("three voters and a learner", func(t *testing.T) {
		t.Parallel()
		l := start(drivertest.NewLab(t), program, 3).addLearner()
		leader, follower, third := l.open(l.Servers[0]), l.open(l.Servers[1]), l.open(l.Servers[2])
		learner := l.open(l.Servers[3], func(c *driver.Config) { c.Options = map[string]string{"voters": l.addresses[0]} })
		wait.Until(t, "etcd-1 leads", func() bool {
			current, _ := l.roles()
			if current != l.Servers[0] {
				l.Must(l.open(current).HandOver(t.Context(), nil))
			}
			return current == l.Servers[0]
		})
		unsafe := func(text string) func(driver.Facts) bool {
			return func(f driver.Facts) bool { return strings.Contains(f.UnsafeToStop(), text) }
		}
		l.record("learner", learner, free)
		l.record("learner-without-voters", l.open(l.Servers[3]), unhealthy("options.voters"))
		l.record("leader", leader, free)
		l.record("follower", follower, free)

		lift := l.Lag(l.Servers[3])
		l.Must(l.Write(t.Context(), 1))
		l.record("learner-lags", learner, unhealthy("behind"))
		lift()

		l.await(third, "it may stop", free)
		lift = l.Lag(l.Servers[2])
		l.record("cut-off", third, unhealthy("no leader"))
		l.record("leader-with-voter-cut-off", leader, unsafe("no leader"))
		lift()

		l.Servers[2].Kill()
		l.record("follower-with-voter-down", follower, unsafe("refused"))
		l.Servers[0].Kill()
		l.record("leader-down", follower, unhealthy("its leader"))
		l.record("no-quorum", follower, unhealthy("no leader"))
	})
	t.Run("one voter", func(t *testing.T) {
		t.Parallel()
		l := start(drivertest.NewLab(t), program, 1, "--quota-backend-bytes", "1000000")
		d := l.open(l.Servers[0])
		l.record("single", d, free)
		wait.Until(t, "the quota is used up", func() bool {
			_, err := l.admin.Put(t.Context(), "large", strings.Repeat("x", 1_100_000))
			return err != nil
		})
		l.record("alarm", d, unhealthy("alarm"))
	})
}
