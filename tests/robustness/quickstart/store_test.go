//go:build lab

package quickstart

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/tests/robustness/lab"
)

// install follows the manual on three machines, and joins another as the only node.
func (c *control) install(node int) {
	c.t.Helper()
	c.follow(available, "1.")
	c.dryRun(2, "replicore apply machines.yaml --dry-run", "would write /etc/replicante/mongodb/key", "would start the service replicore-mongodb")
	c.follow(available, "2.")
	c.countCommands()
	c.await(1, survives)
	for n := 2; n <= 3; n++ {
		c.run(n, "replicore init && sync")
	}
	c.run(node, "./script node && ./script ticks && "+strings.TrimSpace(c.run(1, "replictl node invite -c orders 2>/dev/null"))+" --driver none && sync")
	c.run(1, "./script ticks-playbook && sync")
}

// dryRun expects a command to print some lines, and to change nothing.
func (c *control) dryRun(n int, command string, want ...string) {
	c.t.Helper()
	before := c.run(n, state)
	printed := c.run(n, command)
	if slices.ContainsFunc(want, func(line string) bool { return !strings.Contains(printed, line) }) {
		c.t.Errorf("want %q from %s; got\n%s", want, command, printed)
	}
	c.same("the state after "+command, before, c.run(n, state))
}

// startTicks starts a run that keeps its node busy for minutes.
func (c *control) startTicks(on, node int) string {
	c.t.Helper()
	c.await(on, "replictl node list -c orders | grep -w HEALTHY")
	c.run(node, "rm -f /srv/ticks")
	id := strings.TrimSpace(c.run(on, "replictl run start ticks -c orders --yes -o name 2>/dev/null"))
	c.awaitTicks(node)
	return id
}

func (c *control) awaitTicks(node int) {
	c.t.Helper()
	before := strings.TrimSpace(c.run(node, "cat /srv/ticks 2>/dev/null | wc -l"))
	c.await(node, "test $(wc -l </srv/ticks) -gt $(("+before+" + 5))")
}

func (c *control) cancel(on int, run string) {
	c.t.Helper()
	c.await(on, "replictl run cancel "+run+"; replictl run get "+run+" -o json | grep '^  \"state\": \"CANCELLED'")
}

// longestPause returns the longest time without a tick.
func (c *control) longestPause(node int) (longest time.Duration) {
	c.t.Helper()
	var last float64
	for _, line := range strings.Fields(c.run(node, "cat /srv/ticks")) {
		tick, err := strconv.ParseFloat(line, 64)
		must(c.t, err)
		if last > 0 {
			longest = max(longest, time.Duration((tick-last)*float64(time.Second)))
		}
		last = tick
	}
	return longest.Round(100 * time.Millisecond)
}

// primary returns the machine whose MongoDB has last become the primary.
func (c *control) primary() (primary int) {
	c.t.Helper()
	latest := ""
	for n := 1; n <= 3; n++ {
		if at := c.run(n, "journalctl -u replicore-mongodb -o short-unix | grep 'Transition to primary complete' | tail -1 | cut -d' ' -f1"); at > latest {
			primary, latest = n, at
		}
	}
	return primary
}

func (c *control) elections() (all string) {
	c.t.Helper()
	for n := 1; n <= 3; n++ {
		all += c.run(n, "./script elections")
	}
	return all
}

// gatherOn makes a machine the leader, and the one to which the agent is connected.
func (c *control) gatherOn(n, node int) {
	c.t.Helper()
	for _, verb := range []string{"stop", "start"} {
		c.run(n%3+1, "systemctl "+verb+" replicore")
		c.run((n+1)%3+1, "systemctl "+verb+" replicore")
		c.await(n, fmt.Sprintf(`replictl node get -c orders %s-%d -o json | grep '"replica": *"%[1]s-%[3]d' && replictl doctor | grep '%[1]s-%[3]d.*(leads)'`, c.name, node, n))
	}
	c.await(n, survives)
}

func TestRunsContinueSoonAfterAPowerCutAndLoadCausesNoElection(t *testing.T) {
	const node = 4
	c := newControl(t, "whole", node, "8.0")
	c.install(node)

	var pauses []time.Duration
	for range 5 {
		n := c.primary() // the worst case: the machine has MongoDB's primary, the leader and the agent's connection
		c.gatherOn(n, node)
		run := c.startTicks(n, node)
		c.powerOff(n)
		c.awaitTicks(node)
		pauses = append(pauses, c.longestPause(node))
		must(t, c.machines[n-1].PowerOn(t.Context()))
		c.cancel(n, run)
		c.await(n, survives)
	}
	t.Logf("the run paused for %v", pauses)
	if slices.Sort(pauses); pauses[2] > 15*time.Second {
		t.Errorf("want a median of at most 15s; got %v", pauses)
	}

	// Processors and disks are busy, and replicore is killed again and again. MongoDB must keep its primary.
	before, run := c.elections(), c.startTicks(1, node)
	for n := 1; n <= 3; n++ {
		c.run(n, "systemd-run -q --unit load sh -c 'for i in 1 2 3 4; do sha1sum /dev/zero & done; while dd if=/dev/zero of=/srv/load bs=1M count=100 conv=fsync; do :; done'")
	}
	for round, end := 0, time.Now().Add(time.Minute); time.Now().Before(end); round++ {
		c.run(round%3+1, "systemctl kill -s KILL replicore")
		c.awaitTicks(node)
		c.await(round%3+1, "systemctl is-active replicore")
	}
	for n := 1; n <= 3; n++ {
		c.run(n, "systemctl stop load && rm /srv/load")
	}
	c.same("the elections of MongoDB under load", before, c.elections())

	c.onAllThree(func(m *lab.Machine) error {
		_, err := m.PowerOff(t.Context())
		return err
	})
	c.onAllThree(func(m *lab.Machine) error { return m.PowerOn(t.Context()) })
	c.awaitTicks(node)
	c.await(1, survives)

	// All three machines are lost, and their successors apply the file at the same moment.
	c.follow(backup, "Back up")
	for n := 1; n <= 3; n++ {
		c.run(n, "apt-get purge -y replicante-core && apt-get install -y replicante-core")
	}
	c.run(1, "tar -C / -xzf replicante-etc.tar.gz && replicore prepare --from /etc/replicante/replicore.yaml --restore --out restored")
	for n := 1; n <= 3; n++ {
		c.copy(1, "restored/machines.yaml", n)
	}
	c.onAllThree(func(m *lab.Machine) error {
		_, err := m.Run(t.Context(), "replicore apply machines.yaml")
		return err
	})
	c.run(1, "replicore store restore replicante.backup")
	c.awaitState(run, "PAUSED")
	c.await(1, survives+" && replictl run resume "+run)
	c.awaitTicks(node)
}

// These are the dangerous orders of the simulation in cmd/internal/provision.
func TestReinstalledMachinesNeverMakeAMajorityWithAStaleOne(t *testing.T) {
	c := newControl(t, "again", 3, "7.0")
	c.follow(available, "1.")
	c.follow(available, "2.")
	c.await(1, survives)
	c.run(1, "replicore prepare --from /etc/replicante/replicore.yaml --out . && mv machines.yaml later.yaml && cp control-plane/machines.yaml first.yaml && sync")
	for n := 2; n <= 3; n++ {
		c.copy(1, "first.yaml", n)
		c.copy(1, "later.yaml", n)
		c.run(n, "replicore init && sync")
	}
	powerOn := func(n int) { must(t, c.machines[n-1].PowerOn(t.Context())) }
	reinstall := func(n int) {
		c.run(n, "apt-get purge -y replicante-core && apt-get install -y replicante-core")
		c.refuses(n, "replicore apply later.yaml", "have no primary")
		c.run(n, "replicore apply first.yaml && sync")
	}
	staysOut := func(n int) {
		c.await(n, "journalctl -b -u replicore-first-start | grep 'has run before'")
		c.refuses(n, "replicore apply first.yaml --replace", "have no primary")
		c.await(1, "replictl doctor >doctor; cat doctor; grep 'has a certificate for waiting.invalid' doctor && ! grep -e --replace doctor")
	}

	c.powerOff(1)
	c.await(2, "replictl freeze create acknowledged -c orders --for 1h --reason test")
	c.powerOff(2)
	reinstall(3)
	c.powerOff(3)
	powerOn(3)
	powerOn(1)
	staysOut(3)
	powerOn(2)
	c.await(1, "replictl freeze list | grep acknowledged")
	c.refuses(3, "replicore apply first.yaml", "with --replace")
	c.run(3, "replicore apply first.yaml --replace && sync")
	c.await(1, survives)

	// Two empty machines do not found a second control plane either.
	c.powerOff(1)
	c.run(3, "apt-get purge -y replicante-core")
	reinstall(2)
	reinstall(3)
	c.await(2, "journalctl -u replicore-first-start | grep 'again-3.*is empty, and waits'")
	powerOn(1)
	staysOut(2)
	staysOut(3)
	c.run(1, "replicore store backup --survivor survivor.backup && zcat survivor.backup | grep -aq acknowledged")
}

func (c *control) onAllThree(do func(*lab.Machine) error) {
	c.t.Helper()
	var all errgroup.Group
	for _, m := range c.machines[:3] {
		all.Go(func() error { return do(m) })
	}
	must(c.t, all.Wait())
}

func TestTheStoreIsUpgradedReplacedRestoredAndUninstalledByTheManual(t *testing.T) {
	const node = 6
	c := newControl(t, "lost", node, "6.0")
	c.install(node)
	c.checkSecrets()
	c.upgradeAndRenew()
	c.loseOneMemberOfMongoDB()

	open := c.startTicks(1, node)
	c.follow(backup, "Back up")
	c.follow(backup, "Back up")
	c.refuses(1, "replicore store backup /etc/replicante/replicore.yaml", "is not a backup")
	c.run(1, "replictl freeze create later -c other --for 1h --reason test")
	c.cancel(1, open)
	c.refuses(1, "replicore store restore replicante.backup", "replicore still runs on")
	c.refuses(1, "replicore prepare --from /etc/replicante/replicore.yaml --restore --out new", "still has a primary")
	c.follow(backup, "Restore the store")
	c.awaitState(open, "PAUSED")
	c.run(1, "! replictl freeze list | grep later && replictl freeze create latest -c other --for 1h --reason test && replictl run resume "+open)
	c.awaitTicks(node)

	c.loseTwoMachines(open, node)
	c.replaceAndUninstall()
}

func (c *control) checkSecrets() {
	c.t.Helper()
	before := c.run(1, state)
	c.run(1, "replicore apply control-plane/machines.yaml")
	c.same("the state after a repeat", before, c.run(1, state))
	c.run(1, "! runuser -u replicore -- cat /etc/replicante/mongodb/key && ! runuser -u replicore-mongodb -- cat /etc/replicante/replicore.yaml")
	c.run(1, "apt-get install -y replicante-agent")
	if printed, _ := c.machines[0].Run(c.t.Context(), "repliagent inspect"); strings.Contains(printed, "16021") || strings.Contains(printed, "16019") {
		c.t.Errorf("want inspect to ignore the servers of the control plane; got\n%s", printed)
	}
}

func (c *control) upgradeAndRenew() {
	c.t.Helper()
	c.installMongod(2, "8.0")
	c.await(1, "replictl doctor >doctor; cat doctor; grep -A1 mongod_cannot_open_store doctor | grep 'lost-2.*FCV is 6.0'")
	steps := c.steps(replicaSet, "Upgrade")
	for n := 1; n <= 3; n++ {
		c.installMongod(n, "7.0")
		c.run(n, steps[0].Text)
		c.await(1, survives)
		if n == 1 {
			c.refuses(1, steps[1].Text, "Install the same series")
		}
	}
	c.await(1, "replictl doctor | grep store_fcv_lags")
	c.paste(steps[1])
	c.await(1, survives+" && ! grep -e store_ -e mongod_ doctor")

	before := c.run(2, "./script served 16021")
	c.follow("security/certificates.md", "Renew")
	if served := c.run(2, "./script served 16021"); served == before || served != c.run(2, "openssl x509 -noout -serial -in /etc/replicante/mongodb/member.pem") {
		c.t.Errorf("want MongoDB to present its new certificate; got %s after %s", served, before)
	}
}

func (c *control) loseOneMemberOfMongoDB() {
	c.t.Helper()
	c.run(3, "replicore prepare --from /etc/replicante/replicore.yaml --out . && systemctl stop replicore-mongodb && rm -r /var/lib/replicante-mongodb")
	c.run(3, "systemctl start replicore-mongodb || true")
	c.await(3, "journalctl -u replicore-mongodb | grep 'has run, but its data' && ! test -e /var/lib/replicante-mongodb/member && systemctl stop replicore-mongodb")
	c.await(1, "replictl doctor >doctor; cat doctor; grep -A1 store_member_down doctor | grep lost-3 && ! grep etcd_ doctor")
	c.refuses(3, "replicore apply machines.yaml", "with --replace")
	c.installMongod(3, "6.0")
	c.refuses(3, "replicore apply machines.yaml --replace", "Install MongoDB 7.0 here")
	c.installMongod(3, "7.0")
	c.dryRun(3, "replicore apply machines.yaml --replace --dry-run", "would remove the member lost-3.example:16021 from MongoDB", "vote, once it has copied")
	c.run(3, "replicore apply machines.yaml --replace && sync")
	c.await(1, survives)
}

func (c *control) loseTwoMachines(open string, node int) {
	c.t.Helper()
	c.powerOff(2)
	c.powerOff(3)
	c.powerOff(1) // after its start, the survivor does not know what a majority had
	must(c.t, c.machines[0].PowerOn(c.t.Context()))
	c.installMongod(4, "7.0")
	c.installMongod(5, "7.0")
	c.refuses(1, "replicore store backup survivor.backup", "add --survivor")
	c.follow(backup, "Two machines")
	c.awaitState(open, "PAUSED")
	c.await(1, "replictl freeze list | grep latest && "+survives)
	c.run(1, "test -e /var/lib/replicante-mongodb/member.old-1/WiredTiger")

	// The lost machines have a majority of the former set, in which the run is not paused. The agent has had no action since.
	ticks := c.run(node, "cat /srv/ticks")
	for n := 2; n <= 3; n++ {
		must(c.t, c.machines[n-1].PowerOn(c.t.Context()))
	}
	for n := 2; n <= 3; n++ {
		c.await(n, "test $(journalctl -u replicore | grep -c 'restored on other machines') -ge 3")
	}
	c.same("the node's actions after the lost machines have returned", ticks, c.run(node, "cat /srv/ticks"))
	c.run(1, "replictl run resume "+open)
	c.awaitTicks(node)
	c.cancel(1, open)
}

// replaceAndUninstall replaces machine 5 by one of those that have returned.
func (c *control) replaceAndUninstall() {
	c.t.Helper()
	c.powerOff(5)
	c.run(3, "apt-get purge -y replicante-core")
	c.run(2, "apt-get purge -y replicante-core && apt-get install -y replicante-core")
	for _, step := range c.steps(available, "Replace") {
		swap := strings.NewReplacer("core-2", "core-4", "core-3", "core-5", "core-4", "core-2")
		step.Text, step.Shown = swap.Replace(step.Text), swap.Replace(step.Shown)
		for i, name := range step.Machines {
			step.Machines[i] = swap.Replace(name)
		}
		c.paste(step)
	}
	c.await(2, survives)
	c.powerOff(1)
	c.await(2, "replictl freeze create last -c other --for 1h --reason test")

	c.run(2, c.steps("tasks/uninstall.md", "2.")[1].Text)
	c.same("what is left", "", c.run(2, "ls -d /etc/replicante /var/lib/replicante* 2>/dev/null; grep -l '^mongod$' /proc/[0-9]*/comm 2>/dev/null; true"))
}
