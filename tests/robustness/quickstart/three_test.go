//go:build lab

package quickstart

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

const (
	available  = "install/high-availability.md"
	grow       = "install/grow.md"
	replicaSet = "install/replica-set.md"
	backup     = "operations/backup.md"
	state      = "./script state replicore replicore-etcd replicore-mongodb"
	survives   = "replictl doctor >doctor; cat doctor; grep 'Failover:.*would survive' doctor"
)

func TestThePageInstallsThreeMachinesWithTheUsersMongoDBRenewsEtcdAndReplacesAMachine(t *testing.T) {
	t.Parallel()
	c := newControl(t, "fresh", 4, "")
	c.run(2, "systemctl start etcd && etcdctl put theirs untouched") // as Debian's package does
	theirs := c.run(2, "systemctl show -p InvocationID etcd")
	c.follow(available, "1.")

	c.run(3, "systemd-run -q --unit squatter -p Type=notify redis-server --port 16020 --supervised systemd --save ''")
	c.refuses(3, "replicore apply machines.yaml", "16020: bind: address already in use")
	c.run(3, "systemctl stop squatter")
	c.refuses(3, "replicore apply machines.yaml --host fresh-2.example", "has the address of fresh-3.example")
	c.refuses(3, "sed s/:secret@/:wrong@/ machines.yaml | replicore apply /dev/stdin", "cannot use MongoDB")

	c.follow(available, "2.")
	c.countCommands()
	c.await(3, survives)
	c.same("root keys", "", c.run(2, "find /etc /var/lib /root -name root.key"))
	c.refuses(2, "etcdctl --endpoints https://127.0.0.1:16019 --cacert /etc/replicante/etcd/ca.crt --command-timeout 2s "+
		"--cert /var/lib/replicante/tls/fresh-2.crt --key /var/lib/replicante/tls/fresh-2.key get x", "deadline")

	before := c.run(1, "echo 'audit: {ttl: 400d}' >>/etc/replicante/replicore.yaml; "+state)
	c.run(1, "replicore apply control-plane/machines.yaml && rm -r control-plane")
	c.same("the state after a repeat", before, c.run(1, state))

	// Behind NAT, a member connects from another address than its certificate names.
	c.copy(2, "/etc/replicante/etcd/member.pem", 4)
	c.run(4, `printf 'GET /members HTTP/1.0\r\n\r\n' | openssl s_client -quiet -connect fresh-1.example:16020 -cert member.pem -cert_chain member.pem | grep peerURLs`)

	// The store gets a new URL. That of another store is refused.
	const prepare = "echo secret >password; replicore prepare --from /etc/replicante/replicore.yaml --out . --store-password-file password --store-url "
	c.refuses(1, prepare+"'mongodb://grown@mongo-1.example/?replicaSet=rs0&tls=true'", "cannot read the store")
	c.run(1, prepare+"'mongodb://fresh@mongo-2.example,mongo-3.example/?replicaSet=rs0&tls=true' && replicore apply machines.yaml && "+
		"rm machines.yaml && grep @mongo-2 /etc/replicante/replicore.yaml")

	c.follow("security/certificates.md", "Renew")
	c.same("etcd's certificate", c.run(2, "openssl x509 -noout -serial -in /etc/replicante/etcd/member.pem"), c.run(2, "./script served"))

	replace := c.steps(available, "Replace")
	c.paste(replace[0])
	c.refuses(4, "replicore apply machines.yaml", "with --replace")
	c.refuses(4, "replicore apply machines.yaml --replace", "still works")
	c.refuses(2, "replicore apply machines.yaml", "new, empty machine first")
	c.powerOff(3)
	c.await(1, "replictl freeze create one -c orders --for 1h --reason test")
	c.paste(replace[1:]...)
	c.await(4, survives+" && grep 400d /etc/replicante/replicore.yaml")
	c.same("the other etcd", theirs+"theirs\nuntouched\n", c.run(2, "systemctl show -p InvocationID etcd; etcdctl get --prefix ''"))

	// A machine replaces itself. The majority then depends on both new members.
	const wipe = "systemctl stop replicore-etcd && rm -r /var/lib/replicante-etcd && replicore prepare --from /etc/replicante/replicore.yaml --out ."
	c.run(2, wipe+"; systemctl start replicore-etcd || true")
	c.await(2, "journalctl -u replicore-etcd | grep 'has run, but its data' && ! test -e /var/lib/replicante-etcd/member")
	c.await(1, "replictl doctor >doctor; cat doctor; grep -A1 etcd_unreachable doctor | grep fresh-2 && ! grep store_ doctor")
	c.run(2, "replicore apply machines.yaml --replace")
	c.powerOff(1)
	c.await(4, "replictl freeze create two -c orders --for 1h --reason test")

	// Two machines are lost.
	c.run(4, "apt-get purge -y replicante-core && apt-get install -y replicante-core")
	c.run(2, "replicore prepare --from /etc/replicante/replicore.yaml --out .")
	c.copy(2, "machines.yaml", 4)
	c.refuses(4, "replicore apply machines.yaml", "with --rebuild")
	c.run(2, "replicore apply machines.yaml --rebuild")
	c.run(4, "replicore apply machines.yaml --rebuild")
	c.await(4, "replictl freeze create three -c orders --for 1h --reason test && replictl freeze get one")
}

// All four machines are nodes, and the first three become the control plane.
func TestOneMachineGrowsLosesNothingSurvivesPowerCutsAndGoesBack(t *testing.T) {
	t.Parallel()
	c := newControl(t, "grown", 4, "7.0")
	c.run(1, "replicore init --host grown-1.example && ./script settings && ./script playbook")
	join := func(n int, flags string) {
		c.run(n, strings.TrimSpace(c.run(1, "replictl node invite -c orders 2>/dev/null "+flags))+" --driver none")
	}
	for n := 1; n <= 4; n++ {
		c.run(n, "./script node")
		join(n, "")
	}
	first := c.startRun()
	c.run(4, "rm /srv/gate")
	c.awaitState(first, "DONE")
	c.run(4, "systemctl stop repliagent && mv /var/lib/replicante-agent/tls old-tls")
	join(4, "--node grown-4")
	c.await(1, "replictl node hold grown-2 -c orders --reason new-disk")
	open := strings.TrimSpace(c.run(1, "replictl run start work -c orders --yes -o name 2>/dev/null"))
	c.run(1, "replictl freeze create sales -c orders --for 1h --reason peak-sales")
	c.follow(backup, "Back up")
	c.follow(backup, "Back up")
	c.refuses(1, "replicore store backup /var/lib/replicante/core.db", "is not a backup")
	agents := func() string {
		return c.run(1, "./script agent") + c.run(2, "./script agent") + c.run(4, "./script agent")
	}
	before := agents()

	c.commands = 0
	c.follow(grow, "1.")
	c.refuses(1, "replicore apply control-plane/machines.yaml", "Apply the file on both grown-2.example and grown-3.example first")
	c.run(2, "sed s/grown-3/grown-4/ machines.yaml | replicore apply /dev/stdin") // a mistake, which the right file corrects
	c.follow(grow, "2.")
	c.run(3, "systemctl stop replicore-mongodb && rm -r /var/lib/replicante-mongodb") // the set has never run, so this needs no --replace
	c.copy(1, "control-plane/machines.yaml", 3)
	c.run(3, "replicore apply machines.yaml")
	c.dryRun(1, "replicore apply control-plane/machines.yaml --dry-run", "would initiate", "move the store to MongoDB", "would replace /etc/replicante/replicore.yaml")
	c.powerOff(3)
	must(t, c.machines[2].PowerOn(t.Context()))
	c.same("the services after a power cut", "enabled\nenabled\nenabled\n", c.run(3, "systemctl is-enabled replicore replicore-etcd replicore-mongodb || true"))
	c.run(2, "test -d /var/lib/replicante-etcd/member.old-1/wal")
	c.await(1, "replicore apply control-plane/machines.yaml --dry-run") // until the third machine's services listen again
	c.follow(grow, "3.")
	c.countCommands()
	c.await(1, survives)
	c.same("the agents", before, agents())
	c.run(1, "replictl freeze list | grep peak-sales && replictl node get grown-2 -c orders | grep new-disk && replictl audit | grep invit")
	c.awaitState(first, "DONE")
	c.run(2, "cd /etc/replicante; grep 'for the auditors' replicore.yaml && grep shared/chat.url replicore.yaml && grep openid-secret shared/oidc.secret && "+
		"replicore store init --config replicore.yaml | grep 'kept for 2160h'")
	for n := 1; n <= 3; n++ {
		c.refusesOldCertificate(n)
	}
	c.run(1, "replictl freeze delete sales && replictl node release grown-2 -c orders")
	c.await(4, "rm /srv/gate")
	c.awaitState(open, "DONE")

	for n := 1; n <= 3; n++ {
		c.run(n, "replicore init && replicore auth bootstrap --config /etc/replicante/replicore.yaml >token && sync")
	}
	for n := 1; n <= 3; n++ {
		c.cutPowerDuringARun(n)
	}
	for n := 1; n <= 4; n++ {
		c.same("the actions of five runs", "5\n", c.run(n, "wc -l </srv/work"))
	}

	c.follow(grow, "Go back")
	c.awaitState(open, "PAUSED")
	c.run(1, "! replictl doctor | grep server_unreachable")
	c.run(1, "replictl freeze delete sales")
	c.refuses(1, "replicore store restore replicante.backup", "in use by process")
	c.run(1, "systemctl stop replicore && replicore store restore replicante.backup && systemctl start replicore")
	c.await(1, "replictl freeze list | grep peak-sales")
	c.refuses(1, "replicore apply control-plane/machines.yaml", "has no data of MongoDB")

	c.run(1, "apt-get purge -y replicante-core && apt-get install -y replicante-core")
	c.follow(backup, "The only control machine")
	c.await(1, "replictl freeze list | grep peak-sales && replictl node list -c orders | grep '^grown-4 .* HEALTHY'")
}

func (c *control) refusesOldCertificate(n int) {
	c.t.Helper()
	status := func(dir string) string {
		return c.run(4, fmt.Sprintf(`printf 'GET /api/v1/whoami HTTP/1.0\r\nHost: localhost\r\n\r\n' | openssl s_client -quiet -connect grown-%d.example:16016 `+
			`-cert %s/node.crt -cert_chain %[2]s/node.crt -key %[2]s/node.key 2>&1 || true`, n, dir))
	}
	for dir, want := range map[string]string{"old-tls": "node_replaced", "/var/lib/replicante-agent/tls": `"name":"orders/grown-4"`} {
		if got := status(dir); !strings.Contains(got, want) {
			c.t.Errorf("want %s for the certificate in %s; got\n%s", want, dir, got)
		}
	}
}

// cutPowerDuringARun cuts the power of a machine whose agent is connected to the machine's own replicore.
func (c *control) cutPowerDuringARun(n int) {
	c.t.Helper()
	other, node := n%3+1, fmt.Sprintf("replictl node get -c orders grown-%d -o json | ", n)
	c.await(other, survives)
	for _, verb := range []string{"stop", "start"} {
		c.run(other, "systemctl "+verb+" replicore")
		c.run(other%3+1, "systemctl "+verb+" replicore")
		c.await(other, node+fmt.Sprintf(`grep '"replica": *"grown-%d'`, n))
	}
	id := c.startRun()
	c.run(other, fmt.Sprintf("RCTL_TOKEN=$(cat token) replictl run watch %s --server https://grown-%d.example:16016,https://grown-%d.example:16016 "+
		"--ca-file /etc/replicante/ca/root.crt >watched 2>&1 &", id, n, other))
	c.await(other, "cat watched; grep gate watched")
	off := c.powerOff(n)
	c.run(4, "rm /srv/gate")
	c.await(other, fmt.Sprintf("replictl node list -c orders | grep ^grown-%d | grep -vw HEALTHY", n))
	noticed := time.Since(off)
	c.await(other, fmt.Sprintf("replictl run get %s | grep -i 'waiting.*grown-%d'", id, n))
	said := time.Since(off)
	c.await(other, "cat watched; grep 'connected again' watched")
	moved := time.Since(off)
	c.t.Logf("grown-%d: not healthy after %.0fs, the run says so after %.0fs, its watcher has moved after %.0fs", n, noticed.Seconds(), said.Seconds(), moved.Seconds())
	if moved > 40*time.Second { // twice the promise, because the host may be busy
		c.t.Errorf("want the loss noticed within 20s; got %s", moved)
	}
	must(c.t, c.machines[n-1].PowerOn(c.t.Context()))
	c.awaitState(id, "DONE")
}

// startRun returns the ID of a run that continues when /srv/gate is removed on the fourth machine.
func (c *control) startRun() string {
	c.t.Helper()
	c.await(1, "test $(replictl node list -c orders | grep -cw HEALTHY) = 4")
	id := strings.TrimSpace(c.run(1, "replictl run start work -c orders --yes -o name 2>/dev/null"))
	c.await(4, "test -e /srv/gate")
	return id
}

func (c *control) awaitState(run, state string) {
	c.t.Helper()
	c.await(1, fmt.Sprintf(`replictl run get %s; replictl run get %[1]s -o json | grep '^  "state": "%s"'`, run, state))
}
