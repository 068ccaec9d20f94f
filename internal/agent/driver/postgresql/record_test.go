//go:build outside

package postgresql

import (
	"net"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

// The tests in this file put real servers into the states that judge_test.go needs, and check that the driver judges each state as
// that file expects. With UPDATE=1 they also rewrite the recordings in testdata.

// record waits until the member's driver reports the facts in states[name], and saves the answers. In the recording, the servers
// have the ports 7001, 7002 and so on.
func (m *member) record(name string) {
	l := m.lab
	l.Helper()
	replacements := []string{l.Dir, "/lab", " password=" + adminPassword, "", " password='" + adminPassword + "'", ""}
	for n, other := range l.members {
		_, port, _ := net.SplitHostPort(other.address)
		replacements = append(replacements, recorded.Port(port, 7001+n)...)
	}
	p := m.driver().Driver.(*postgresql)
	var a *answers
	wait.For(l, "the state "+name, func() (err error) {
		if a, err = p.ask(l.Context()); err != nil {
			return err
		}
		return states[name].Compare(judge(p.config, a, rememberFor))
	})
	version := strings.Fields(l.Command(l.program("postgres", "--version")...))[2]
	recorded.Save(l, name, "PostgreSQL "+version, a, replacements...)
}

func TestRecordStreamingReplication(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), debian(t), "")
	primary := l.members[0]
	primary.record("alone")
	standby, other := l.standby(primary.address, false, ""), l.standby(primary.address, true, "")
	primary.awaitSQL("SELECT count(replay_lsn) FROM pg_stat_replication WHERE state = 'streaming'", "2")
	primary.record("primary")
	standby.record("standby")

	resume := l.Lag(standby.Server)
	primary.write()
	primary.write()
	standby.record("standby-paused")
	resume()

	other.stop()
	standby.record("last-standby")
	other.startAgain()

	primary.set("synchronous_standby_names", `2 ("pg-2", "pg-3")`)
	standby.record("synchronous-all-needed")
	primary.set("synchronous_standby_names", `ANY 1 ("pg-2", "pg-3")`)
	standby.record("synchronous")
	thaw := other.Freeze()
	primary.write()
	standby.record("synchronous-other-hung")
	primary.record("primary-standby-hung")
	thaw()
	other.stop()
	standby.record("synchronous-other-down")
	standby.stop()
	primary.record("primary-commits-wait")

	standby.startAgain()
	primary.Kill()
	standby.record("standby-primary-dead")
}

func TestRecordSpecialStandbys(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), debian(t), "")
	primary := l.members[0]
	middle := l.standby(primary.address, false, "")
	last := l.standby(middle.address, false, "")
	last.record("cascaded")

	last.set("recovery_min_apply_delay", "1h")
	last.awaitSQL("SHOW recovery_min_apply_delay", "1h")
	primary.write()
	last.awaitSQL("SELECT wait_event FROM pg_stat_activity WHERE backend_type = 'startup'", waitsForDelay)
	last.record("delayed")

	last.set("hot_standby", "off")
	last.stop()
	l.Must(last.Start())
	last.record("no-hot-standby")

	defer middle.Freeze()() // the shutdown waits for this standby
	primary.write()
	l.Command(l.program("pg_ctl", "stop", "-W", "-D", primary.data)...)
	primary.record("shutting-down")
}
