//go:build outside

package containers

import (
	"slices"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// slowRedis needs longer for its save than the 10 s for which an engine waits by default.
const slowRedis = "slow_save 13; STOP_TIMEOUT= POLICY=unless-stopped; start; write"

func TestAUsersRestartCommandIsRefusedLikeTheBuiltInOne(t *testing.T) {
	onEach(t, []kind{docker, podman}, func(m machine) {
		m.do("from_file; start")
		c := m.joinAlone("--allow restart --restart-command \"/usr/bin/$engine restart -t 600 $container\"")
		m.wantVerdict(c, passes)
		m.do(badLine)
		m.wantVerdict(c, refuses)
	})
}

func TestACrashLoopFailsTheRunQuickly(t *testing.T) {
	onEach(t, []kind{compose, quadlet, podman}, func(m machine) {
		m.do("from_file; start")
		c := m.joinAlone(allowAll)
		m.do(badLine)
		began := time.Now()
		run := c.start("builtin.restart --override bad_start --reason test")
		c.await(run, failed)
		if took := time.Since(began); took > 90*time.Second {
			m.t.Errorf("want the run to fail long before the step's timeout; it took %s", took)
		}
		if !slices.ContainsFunc(c.nodes(run)[0].Actions, func(a record.Action) bool { return a.Error != nil && a.Error.Code == record.CodeServerDown }) {
			m.t.Errorf("want an action that has failed with %s", record.CodeServerDown)
		}
	})
}

func TestASlowSaveSurvivesARestartAKilledAgentAndAReboot(t *testing.T) {
	onEach(t, []kind{compose, podman}, func(m machine) {
		m.do(slowRedis)
		c := m.joinAlone(allowAll)
		m.wantVerdict(c, passes)

		// The agent dies while the server saves, and stays away until the server has exited.
		m.do("write")
		pid := m.do("$engine inspect -f '{{.State.Pid}}' $container")
		run := c.start("builtin.restart")
		m.do(`within 120 eval '[[ $($engine logs $container | grep -c "Saving the final RDB") == 2 ]]'
			systemctl kill -s KILL --kill-who main repliagent; systemctl stop repliagent
			within 120 test ! -e /proc/` + pid + `; systemctl start repliagent`)
		c.await(run, done)
		m.want("outcome", "kept")

		// An engine does not start a container with unless-stopped that somebody has stopped.
		m.do("write")
		run = c.start("builtin.reboot")
		m.awaitReboot()
		c.await(run, done)
		m.want("outcome", "kept")
	})
}
