//go:build outside

package patroni

import (
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

// The tests in this file put real servers into the states that judge_test.go needs, and check that the driver judges each state as
// that file expects. With UPDATE=1 they also rewrite the recordings in testdata.

// record waits until the member's driver reports the facts in states[name], and saves the answers. In the recording, PostgreSQL has
// the ports 7001, 7002 and so on, and Patroni has 8001, 8002 and so on.
func (n *node) record(name string) {
	l := n.lab
	l.Helper()
	replacements := []string{l.Dir, "/lab"}
	for i, other := range l.members {
		_, port, _ := net.SplitHostPort(other.api)
		replacements = slices.Concat(replacements, recorded.Port(strconv.Itoa(other.port), 7001+i), recorded.Port(port, 8001+i))
	}
	var a *answers
	wait.For(l, "the state "+name, func() (err error) {
		time.Sleep(200 * time.Millisecond) // this sleep only saves CPU time
		// Use a new driver for each try, because a recording does not include the vanished members that a driver remembers.
		if a, err = n.driver().Driver.(*patroni).ask(l.Context()); err != nil {
			return err
		}
		return states[name].Compare(judge(a))
	})
	r := recording{answers: *a, Statuses: map[string]*status{}, Errors: map[string]string{}}
	if c := a.Cluster; c != nil {
		r.Self, r.Settings = c.self.Name, c.settings
		for _, m := range c.Members {
			if m.err != nil {
				r.Errors[m.Name] = m.err.Error()
			} else if m != c.self {
				r.Statuses[m.Name] = m.status
			}
		}
	}
	recorded.Save(l, name, "Patroni "+a.Own.Patroni.Version, r, replacements...)
}

// awaitStreams waits until this many replicas stream from the member.
func (n *node) awaitStreams(count int) {
	wait.Until(n.lab, "the replicas stream", func() bool {
		return n.sql("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'") == strconv.Itoa(count)
	})
}

func TestRecordAnAsynchronousClusterOfPatroni4(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), 4, "", "", "", "failover_priority: 2")
	leader, replica, other := l.members[0], l.members[1], l.members[2]
	leader.awaitStreams(2)
	replica.record("replica")
	leader.record("leader")

	resume, resumeOther := l.Lag(replica.Server), l.Lag(other.Server)
	leader.sql("INSERT INTO written VALUES (1)")
	replica.record("replica-behind")
	leader.record("leader-replicas-behind")
	resume()
	resumeOther()

	leader.command(http.MethodPost, "/switchover", `{"leader": "pg-1", "scheduled_at": "2999-01-01T00:00:00+00:00"}`)
	leader.record("leader-scheduled")
	leader.command(http.MethodDelete, "/switchover", "")

	other.Kill()
	replica.record("last-replica")
	leader.Kill()
	replica.record("replica-leader-dead")
	l.store.Kill()
	replica.record("store-dead")
}

func TestRecordAStrictClusterOfPatroni3(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), 3, ", synchronous_mode: true, synchronous_mode_strict: true", "", "")
	leader, replica := l.members[0], l.members[1]
	replica.awaitAPI("/sync")
	replica.record("strict-only-replica")
	other := l.add("")
	other.awaitAPI("/replica")
	replica.record("strict-replica")
	leader.record("strict-leader")

	other.Kill()
	replica.record("strict-last-replica")
	leader.configure(`{"pause": true}`)
	leader.record("leader-paused")
	replica.driver().Await("is paused", func(f driver.Facts) bool { return f.Attributes["paused"] == true })
	wait.Until(t, "Patroni leaves the server stopped", func() bool { // even a paused Patroni may start a server that stops in mid-cycle
		if pid := replica.postmaster(); pid != 0 {
			_ = syscall.Kill(pid, syscall.SIGINT) // the server may have just ended
		}
		return strings.Contains(replica.Log(), "PAUSE: postgres is not running")
	})
	replica.record("stopped-and-paused")
}
