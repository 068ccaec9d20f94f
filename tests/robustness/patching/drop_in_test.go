//go:build lab

package patching

import (
	"context"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/lab"
	"github.com/replicante-io/playbooks/tests/wait"
)

// outcome describes the result of running apt-daily-upgrade.service once.
type outcome struct {
	Failed, Patched bool
	Holds           int // number of new holds
}

// day runs apt-daily-upgrade as its timer would, with extra apt settings. It checks the outcome and the unit's log, and that the
// machine did not reboot.
func (s *site) day(t *testing.T, m *lab.Machine, settings string, want outcome, says string) {
	t.Helper()
	before, boot := len(s.runs(t, record.HoldPlaybook)), run(t, m, bootID)
	configure(t, m, settings)
	_, err := m.Run(t.Context(), "systemctl reset-failed; systemctl start apt-daily-upgrade")
	got := outcome{err != nil, s.patched(t, m), len(s.runs(t, record.HoldPlaybook)) - before}
	log := run(t, m, "journalctl --sync; journalctl -o cat -u apt-daily-upgrade | tac | sed '/^Starting apt-daily/q' | tac")
	if got != want || !strings.Contains(log, says) || run(t, m, bootID) != boot {
		t.Fatalf("with %q: want %+v and %q; got %+v and\n%s", settings, want, says, got, log)
	}
}

func configure(t *testing.T, m *lab.Machine, settings string) {
	t.Helper()
	must(t, m.Write("/etc/apt/apt.conf.d/99test", settings+"\n", 0o644))
}

// All parts of this test use the same machine, and each part depends on the state that the previous part leaves.
func TestTheDropInInstallsAndRebootsOnlyInsideAHold(t *testing.T) {
	s := theSite(t)
	m, other := s.nodes[1], s.nodes[2]
	const (
		nothing  = "No packages found"
		notToday = "starts no unattended upgrade"
		noReboot = `Unattended-Upgrade::Automatic-Reboot "false";`
	)
	part := func(name string, f func(*testing.T)) {
		if !t.Run(name, f) {
			t.FailNow()
		}
	}
	part("a day without updates makes no run", func(t *testing.T) {
		s.day(t, m, "", outcome{Patched: true}, nothing)
	})
	part("nor do updates that unattended-upgrades would leave", func(t *testing.T) {
		s.publish(t, "")
		s.day(t, m, `Unattended-Upgrade::Package-Blacklist { "tool"; };`, outcome{}, nothing)
		s.day(t, m, `#clear Unattended-Upgrade::Origins-Pattern;`, outcome{}, nothing)
		s.day(t, m, `Unattended-Upgrade::Update-Days { "never"; };`, outcome{}, "Skipping")
		s.day(t, m, `APT::Periodic::Enable "0";`, outcome{}, notToday)
		s.day(t, m, `APT::Periodic::Unattended-Upgrade "7";`, outcome{}, notToday)
		run(t, m, "apt-mark hold tool")
		s.day(t, m, "", outcome{}, nothing)
		run(t, m, "apt-mark unhold tool")
	})
	part("the unit fails if it cannot tell, or is refused", func(t *testing.T) {
		s.day(t, m, `#clear Unattended-Upgrade::Origins-Pattern; Unattended-Upgrade::Origins-Pattern { "colour=red"; };`, outcome{Failed: true}, "cannot tell")
		s.allowHolds(t, "orders", false)
		s.day(t, m, "", outcome{Failed: true}, "nodes_may_hold")
		s.allowHolds(t, "orders", true)
	})
	part("it waits without a lock of apt's, and fails at its timeout", func(t *testing.T) {
		run(t, other, "repliagent hold")
		s.day(t, m, `Replicante::Hold-Timeout "5s";`, outcome{Failed: true, Holds: 1}, "status=124")
		configure(t, m, "")
		run(t, m, "systemctl start --no-block apt-daily-upgrade")
		wait.Until(t, "a hold that waits", func() bool {
			newest := s.runs(t, record.HoldPlaybook)[0]
			return isOpen(newest) && newest.Hold.Node == m.Name
		})
		run(t, m, "flock -n /var/lib/apt/daily_lock apt-get update && apt-get install -y --download-only tool && apt-get check")
		run(t, m, "systemctl stop apt-daily-upgrade")
		run(t, other, "repliagent release")
	})
	part("the next day gets the hold of a crashed one, although nothing is due", func(t *testing.T) {
		s.publish(t, "systemctl kill --kill-whom=main -s KILL apt-daily-upgrade")
		configure(t, m, "")
		run(t, m, "! systemctl start apt-daily-upgrade")
		wait.ForText(t, "stays held", func() string { return run(t, m, "journalctl -u apt-daily-upgrade") })
		if hold := s.runs(t, record.HoldPlaybook)[0].Hold; !hold.Is(record.HoldGranted) {
			t.Fatalf("want the node still held; got %+v", hold)
		}
		s.day(t, m, noReboot, outcome{Patched: true}, "is released")
		s.awaitEnd(t, record.HoldPlaybook)
	})
	part("without Automatic-Reboot, a due reboot is left", func(t *testing.T) {
		s.day(t, m, noReboot, outcome{Patched: true}, nothing)
	})
	part("a refused reboot does not happen, also if the agent itself may not reboot", func(t *testing.T) {
		s.publish(t, "")
		run(t, m, "systemctl disable redis-server")
		s.day(t, m, "", outcome{Failed: true, Patched: true, Holds: 1}, "systemctl enable redis-server")
		s.day(t, m, "", outcome{Failed: true, Patched: true}, "systemctl enable redis-server")
		run(t, m, "systemctl enable redis-server && systemd-run --unit second -p Type=notify redis-server --port 6380 --save '' --supervised systemd")
		s.day(t, m, "", outcome{Failed: true, Patched: true}, "another instance")
		run(t, m, "systemctl stop second")
		s.awaitEnd(t, record.HoldPlaybook)
	})
	part("InstallOnShutdown installs inside the hold, and a reboot with a time has its own", func(t *testing.T) {
		s.publish(t, "")
		s.day(t, m, `Unattended-Upgrade::InstallOnShutdown "true"; Unattended-Upgrade::Automatic-Reboot-Time "+600";`,
			outcome{Patched: true, Holds: 1}, "replicante-reboot.timer")
		run(t, m, "! grep rebooting /var/log/unattended-upgrades/unattended-upgrades.log && systemctl show -p ExecStart unattended-upgrades | grep -e --stop-only")
		s.publish(t, "")
		run(t, m, "systemctl start --no-block replicante-reboot")
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		defer cancel()
		must(t, m.AwaitReboot(ctx))
		if last := s.awaitEnd(t, record.HoldPlaybook)[0]; last.State != record.RunDone || last.Hold.Holder != "unattended-upgrades reboot" || s.patched(t, m) {
			t.Fatalf("want a reboot inside its own hold, and no upgrade at the shutdown; got %s, %+v, patched: %t", last.State, last.Hold, s.patched(t, m))
		}
		configure(t, m, "")
	})
	part("removing the package removes the drop-in", func(t *testing.T) {
		spare := s.Cores[0]
		run(t, spare, "apt-get install -y replicante-agent && "+documented(t, " enable"))
		if unit := run(t, spare, "apt-get remove -y replicante-agent >/dev/null && systemctl cat apt-daily-upgrade unattended-upgrades"); strings.Contains(unit, "replicante") {
			t.Fatalf("want Debian's own units; got\n%s", unit)
		}
	})
}
