//go:build outside

package systemd

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/figures"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

// installed has the files from make install. The tests run one after another, and the first one fills it.
var installed string

// machine returns the root directory of a machine with our files and the tests' scripts. The variant is an argument of tools/machine.
func machine(t *testing.T, variant ...string) string {
	t.Helper()
	root := testenv.Machine(t, "../../tools/machine", variant...)
	if installed == "" {
		dir := testenv.SharedDir(t, "installed-")
		run(t, "make", "-C", "../..", "-s", "install", "DESTDIR="+dir, "PREFIX=/usr")
		installed = dir
	}
	run(t, "cp", "-a", installed+"/usr", installed+"/etc", "testdata/.", root)
	return root
}

// TestInstalledUnitsWorkUnderSystemd boots a machine that contains the files from `make install`.
func TestInstalledUnitsWorkUnderSystemd(t *testing.T) {
	root := machine(t)
	want := strings.TrimSpace(`
files_of_a_refused_command=0
store_initialized=yes
files_of_root=0
units=active active active
files_of_root_later=0
bootstrapped_beside_the_replica=yes
restarted=DONE
redis_was_restarted=yes
payload=DONE
payload_user="user":"redis"
upgraded=DONE 2
upgrade_found=/dev/disk-of-root /usr/lib/modules/1/own.ko /usr/lib/modules/2/own.ko /usr/lib/modules/running/disk.ko
killed=DONE
killed_starts=1
hung=DONE
hung_starts=2
escape=FAILED
escaped=no
agent_killed=active
agent_killed_escaped=no
cgroups_left=0
complete=yes`)
	if got, all := testenv.Boot(t, root); got != want {
		t.Errorf("got:\n%s\nwant:\n%s\nall:\n%s", got, want, all)
	}
}

// This test compares the kernel's initramfs with an initramfs that root builds outside the agent's unit.
func TestAKernelThatTheAgentInstallsCanBoot(t *testing.T) {
	root := machine(t, "kernel")
	run(t, "mv", root+"/root/kernel.sh", root+"/root/inside.sh")
	want := "installed=yes\nhas_disk_driver=yes\ndifferences=0\ncomplete=yes"
	if got, all := testenv.Boot(t, root); got != want {
		t.Errorf("got:\n%s\nwant:\n%s\nall:\n%s", got, want, all)
	}
}

// This test uses Debian's Redis. It simulates newer versions by republishing the same package with a higher version number.
func TestBuiltInPlaybooksUpgradePatchAndRebootAMachine(t *testing.T) {
	root := machine(t)
	run(t, "mv", root+"/root/builtin.sh", root+"/root/inside.sh")
	want := strings.TrimSpace(`
packaged_settings_unchanged=yes
unreadable_file_refused=yes
check=yes
empty_unit_refused=yes
service_driver=HEALTHY
empty_service_refused=yes
quorum_warned=yes restart=0
not_allowed=yes
service_restarted=DONE yes
file_changed=DONE restarted, then DONE kept
restarted_by_hand=DONE kept
init_script_crashed=exited DONE running
readings_restarted=DONE yes
readings_need_the_unit=yes
stays_down_refused=yes
other_instance_refused=yes
other_node_refused=yes
nothing_to_upgrade=DONE starts=0
phase_respected=DONE yes starts=0
other_series_left=DONE starts=0
series_refused=yes
hold_respected=FAILED yes
removal_refused=FAILED yes
unknown_version_refused=FAILED yes
refusals_stopped_nothing=0
library_patched=DONE starts=1 rebooted=no
patch_kept=redis agent held configuration
phased_package=1
upgraded=DONE starts=1 runs_next=yes key=kept
sibling_upgraded=yes
downgrade_refused=FAILED yes
apt_outside_the_sandbox=replicante-apt.service
apt_survived_the_agent=yes
inhibitor_awaited=yes secrets=0
patched_and_rebooted=DONE tool=3 key=kept
reboot_changed_a_setting=yes
balancer=out in out in out in
nothing_due=DONE rebooted=no
complete=yes`)
	if got, all := testenv.Boot(t, root); got != want {
		t.Errorf("got:\n%s\nwant:\n%s\nall:\n%s", got, want, all)
	}
}

func TestAServerInAContainerIsFoundAndLeavesServiceBeforeItsRuntimeIsUpdated(t *testing.T) {
	root := machine(t, "docker")
	run(t, "mv", root+"/root/docker.sh", root+"/root/inside.sh")
	want := "server_found=yes\npatched=DONE order=tool out runtime in starts=2 key=kept\nsecond_server_refused=yes\ncomplete=yes"
	if got, all := testenv.Boot(t, root); got != want {
		t.Errorf("got:\n%s\nwant:\n%s\nall:\n%s", got, want, all)
	}
}

func TestATarballAndAContainerAreUpgradedByTheUsersOwnScripts(t *testing.T) {
	root := machine(t, "podman")
	run(t, "cp", "-a", "../../examples/upgrades/.", "testdata/root/pull-image", root+"/usr/local/sbin")
	run(t, "cp", "../../docs/tasks/tarballs.md", root+"/root")
	run(t, "mv", root+"/root/recipes.sh", root+"/root/inside.sh")
	const each = "NAME: broken=FAILED other_series=yes untouched=yes\nNAME: upgraded=DONE version=7.0.92 key=NAME\n"
	want := strings.ReplaceAll(each, "NAME", "tarball") + strings.ReplaceAll(each, "NAME", "container") + "complete=yes"
	if got, all := testenv.Boot(t, root); got != want {
		t.Errorf("got:\n%s\nwant:\n%s\nall:\n%s", got, want, all)
	}
}

// The script also times the clients' longest wait, beside the outage in PostgreSQL's log.
func TestPostgreSQLRestartsBehindPgBouncerWithoutAFailedTransaction(t *testing.T) {
	root := machine(t, "pgbouncer")
	run(t, "cp", "../../docs/tasks/pgbouncer.md", root+"/root")
	run(t, "mv", root+"/root/pgbouncer.sh", root+"/root/inside.sh")
	run(t, "sh", "-c", fmt.Sprintf("echo %d >%s/root/pairs", figures.Pairs, root))
	want := strings.Repeat("restart=DONE errors=0\n", figures.Pairs) + fmt.Sprintf("pauses=%d\n", figures.Pairs) + strings.TrimSpace(`
in_the_way: named=yes later_without_a_pause=yes pauses=`+fmt.Sprint(figures.Pairs+1)+` running=yes
after_the_transaction=DONE committed=1 errors=0 text=0
foreign_pause: named=yes paused=1 running=yes
after_the_foreign_pause=DONE
whole_pause=75 somebody else has paused PgBouncer /var/run/postgresql:6432
no_database=1 PgBouncer /var/run/postgresql:6432 has no database odrers; nothing was stopped
pause_refused=FAILED named=yes paused=0 running=yes
session_pooling=FAILED named=yes paused=0 running=yes
shared_port=1 PgBouncer 127.0.0.1:6433 has so_reuseport running=yes
idle_wildcard=0 running=
two_poolers=DONE errors=0
agent_killed=DONE errors=0 restarted_once=yes later_pause_kept=1
script_hangs: paused=0
scripts_named: upgrade=yes restart=
slow_start: resumed_before_the_start=yes DONE
failed_start=FAILED paused=0
complete=yes`)
	got, all := testenv.Boot(t, root)
	if got != want {
		t.Fatalf("got:\n%s\nwant:\n%s\nall:\n%s", got, want, all)
	}
	t.Log(all)
	var waits, outages []float64
	for line := range strings.Lines(all) {
		var wait, outage float64
		if _, err := fmt.Sscanf(line, "# figures %g %g", &wait, &outage); err == nil {
			waits, outages = append(waits, wait), append(outages, outage)
		}
	}
	if figures.Measuring() {
		figures.Add(t, figures.Compared("PostgreSQL behind PgBouncer: longest transaction, beside the server's outage", "s", waits, outages))
	}
}

func TestOneFileInspectsDebiansServers(t *testing.T) {
	root := testenv.Machine(t, "../../tools/machine", "lab")
	run(t, "cp", testenv.Programs(t)+"/repliagent", root+"/opt/repliagent-linux")
	run(t, "cp", "testdata/root/runs.sh", root+"/root")
	run(t, "cp", "testdata/root/inspect.sh", root+"/root/inside.sh")
	want := strings.TrimSpace(`
untouched=0 yes
unprivileged=3 yes
hung=3 yes
config_set=1 yes
loses_data=2 yes
as_json=2 yes
several=2 yes
one_hung=3 yes
login_for_one=3 yes
no_login=0 yes
postgresql=0 yes
alter_system=1 yes
files_written=0
still_not_reloaded=4MB
refused_by_primary=0 yes
primary_down=2 yes
typo=2 yes
redis_refused=0 yes
boot_checked_or_not=1
primary_full=2 yes
checked_or_unseen=1
down=2 yes
complete=yes`)
	got, all := testenv.Boot(t, root)
	if got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
	t.Log(all)
}

// Debian runs PostgreSQL as an instance of a template unit. An empty umbrella unit starts that instance at boot.
func TestDebiansPostgreSQLIsRestartedAndRebootedByItsOwnUnit(t *testing.T) {
	root := machine(t, "lab")
	run(t, "mv", root+"/root/postgresql.sh", root+"/root/inside.sh")
	want := "empty_unit_refused=yes\nstays_down_refused=yes\nstarts_through_the_empty_unit=yes\nrestarted=DONE max_connections=42\nrebooted=DONE\ncomplete=yes"
	if got, all := testenv.Boot(t, root); got != want {
		t.Errorf("got:\n%s\nwant:\n%s\nall:\n%s", got, want, all)
	}
}

// The shutdown kills the command that has requested the reboot.
func TestAMachineIsRebootedWhileItsDatastoreStaysStopped(t *testing.T) {
	root := machine(t)
	run(t, "mv", root+"/root/stopped.sh", root+"/root/inside.sh")
	want := "run=DONE\nsteps=reboot inactive\nsettled_by_the_boot=yes\ncomplete=yes"
	if got, all := testenv.Boot(t, root); got != want {
		t.Errorf("got:\n%s\nwant:\n%s\nall:\n%s", got, want, all)
	}
}

func TestAUnitThatDoesNotStartFailsItsStepAndASlowUnitDoesNot(t *testing.T) {
	root := machine(t)
	run(t, "mv", root+"/root/failed_start.sh", root+"/root/inside.sh")
	want := strings.TrimSpace(`
failed_unit=FAILED code=yes cause=yes command=yes lines=no
with_show_log=FAILED lines=yes earlier_lines=no
crash_loop=FAILED yes
late_exit=FAILED yes
slow_start_after_the_repair=yes DONE
slow_stop=yes DONE
slow_load_warned=no, then yes
slow_load_killed=timeout
complete=yes`)
	if got, all := testenv.Boot(t, root); got != want {
		t.Errorf("got:\n%s\nwant:\n%s\nall:\n%s", got, want, all)
	}
}

func run(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
}
