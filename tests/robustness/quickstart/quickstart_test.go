//go:build lab

package quickstart

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/robustness/lab"
	"github.com/replicante-io/playbooks/tests/walkthrough"
)

func TestThePageRestartsARedisCluster(t *testing.T) {
	t.Parallel()
	restart(t, boot(t, "redis.sh", "core-1", "db-1", "db-2", "db-3", "db-4", "db-5", "db-6"), "")
}

// In this cluster, etcd runs on the same machines as Patroni, and Patroni's API needs a password.
func TestThePageRestartsAPatroniCluster(t *testing.T) {
	t.Parallel()
	restart(t, boot(t, "patroni.sh", "core-2", "pg-1", "pg-2", "pg-3"), "Password: secret",
		"found Redis 7.0 Cluster on 127.0.0.1:6379, unit redis-server, packages redis-server redis-tools, log /var/log/redis/redis-server.log",
		`this machine has 2 datastores that have not joined, and a node is one of them:
  1  --driver etcd --address 127.0.0.1:2379
  2  --driver patroni --address 127.0.0.1:8008
To add another server as a separate node, …
Which one is node db-1? [1-2] 2
…
User in patroni (Enter for none): patroni
Password:
found Patroni 3.0 with PostgreSQL 15 on 127.0.0.1:8008, unit patroni, packages patroni postgresql-15 postgresql-client-15…`,
		"repliagent.yaml", "repliagent.yaml, /etc/replicante/datastore.pw",
		"and is HEALTHY", "and is HEALTHY\nThese servers of this machine have not joined. …\n  --driver etcd --address 127.0.0.1:2379")
}

// restart follows the install guide on a control machine and its nodes, while a client writes. The guide shows the output for Redis.
// The argument "differences" lists old/new string pairs that adapt this output to another datastore. Finally, restart uninstalls Replicante.
func restart(t *testing.T, machines []*lab.Machine, secrets string, differences ...string) {
	core, nodes := machines[0], machines[1:]
	for _, m := range nodes {
		run(t, m, "./script start")
	}
	run(t, core, "./script form && systemd-run -q --unit writer /root/script write")
	before := strings.Fields(run(t, core, "./script starts"))

	steps, err := walkthrough.Steps("install.md")
	must(t, err)
	join, invitation := regexp.MustCompile(`(?m)^\S+ repliagent join .*`), ""
	for _, step := range steps {
		for _, name := range step.Machines {
			for _, m := range map[string][]*lab.Machine{"core-1": {core}, "db-1": nodes}[name] {
				here := step.Replace(differences...).Replace("core-1", core.Name, "db-1", m.Name)
				here.Text = join.ReplaceAllLiteralString(here.Text, invitation)
				if line := join.FindString(paste(t, m, here, secrets+"\nStart it? [y/N] y")); line != "" {
					invitation = line
				}
			}
		}
	}

	after := strings.Fields(run(t, core, "./script starts"))
	for i, m := range nodes {
		if before[i] == after[i] {
			t.Errorf("want the server of %s restarted; it still has the start %s", m.Name, after[i])
		}
	}
	lost := run(t, core, "systemctl stop writer && test -s acknowledged && ./script read | sort >stored && sort acknowledged | comm -23 - stored")
	if lost != "" {
		t.Errorf("want all acknowledged writes; these are lost: %s", strings.Fields(lost))
	}
	t.Logf("writes: %s", run(t, core, "wc -l <acknowledged"))

	uninstall(t, core, nodes)
	if got := strings.Fields(run(t, core, "./script starts")); !slices.Equal(got, after) {
		t.Errorf("want the servers to keep the starts %s after uninstalling; got %s", after, got)
	}
}

// listTraces prints the files, links, accounts and processes that are named after Replicante, except for the lab's own files.
const listTraces = `names='repli(cante|core|agent|ctl)'
find /etc /home /opt /root /srv /tmp /usr /var -xdev -regextype posix-extended -name 'replicante-lab-*' -prune -o -regex ".*$names.*" -prune -print | sort
grep -oE "^$names[a-z-]*" /etc/passwd /etc/group
grep -shE "^$names" /proc/[0-9]*/comm || true`

// uninstall follows the uninstall guide, and checks that the machines keep only what the guide lists.
func uninstall(t *testing.T, core *lab.Machine, nodes []*lab.Machine) {
	machines := map[string][]*lab.Machine{"core-1": {core}, "db-1": nodes}
	steps, err := walkthrough.Steps("tasks/uninstall.md")
	must(t, err)
	for _, step := range steps {
		for _, name := range step.Machines {
			for _, m := range machines[name] {
				paste(t, m, step, "")
			}
		}
	}
	for name, want := range map[string][]string{
		"core-1": {"/root/.config/replictl", "/srv/replicante", "/etc/passwd:replicore", "/etc/passwd:replicore-mongodb", "/etc/group:replicore", "/etc/group:replicore-mongodb"},
		"db-1":   {"/srv/replicante"},
	} {
		for _, m := range machines[name] {
			if got := strings.Fields(run(t, m, listTraces)); !slices.Equal(got, want) {
				t.Errorf("want only %s left on %s; got %s", want, m.Name, got)
			}
		}
	}
}

// TestInitAndJoinWorkInTheirUnits runs the control plane and the node on one machine.
func TestInitAndJoinWorkInTheirUnits(t *testing.T) {
	t.Parallel()
	got := run(t, boot(t, "units.sh", "core-3")[0], "./script")
	want := `login=core-3
files_of_others=
ports=16016
without_command=give --restart-command
joined=HEALTHY
repeated=nothing changed
reloaded=DONE hello same agent
killed=DONE 1 restart of replicore, 1 of redis
survived=PONG
purged=
`
	if got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}
