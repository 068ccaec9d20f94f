//go:build lab

package quickstart

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/robustness/lab"
	"github.com/replicante-io/playbooks/tests/wait"
)

const (
	patroniPage = "tasks/patroni-etcd.md"
	quickly     = " --yes -p first_settle=2s -p settle=2s -o name 2>/dev/null"
)

var joinCommand = regexp.MustCompile(`(?m)^\S+ repliagent join \S+`)

// rebooting boots machines again whenever they shut down, while do() runs. It returns how often each has rebooted. The function do() must not
// use those machines. The argument "first" is called after the first reboot, and may be nil.
func rebooting(machines []*lab.Machine, first, do func()) string {
	ctx, stop := context.WithCancel(context.Background())
	counts, once := make([]int, len(machines)), sync.Once{}
	var all sync.WaitGroup
	for i, m := range machines {
		all.Go(func() {
			for m.AwaitReboot(ctx) == nil {
				counts[i]++
				if first != nil {
					once.Do(first)
				}
			}
		})
	}
	func() {
		defer all.Wait()
		defer stop()
		do()
	}()
	return fmt.Sprint(counts)
}

func TestThePagePatchesAndRebootsPatroniWithEtcd(t *testing.T) {
	t.Parallel()
	c := newControl(t, "plane", 3, "7.0")
	c.follow(available, "1.")
	c.follow(available, "2.")
	c.await(1, survives)
	nodes := boot(t, "three.sh", "pair-1", "pair-2", "pair-3")
	text, err := os.ReadFile("testdata/patroni.sh")
	must(t, err)
	for _, m := range append(slices.Clone(nodes), c.machines[0]) {
		must(t, m.Write("/root/patroni", "#!/bin/bash\nset -e\n"+strings.NewReplacer("pg-", "pair-", "10.77.3.", "10.77.10.").Replace(string(text)), 0o755))
	}
	for _, m := range nodes {
		run(t, m, "./patroni start && ./patroni offer && "+c.steps("install.md", "")[0].Text+"apt-get install -y replicante-agent")
	}
	c.run(1, "./patroni form && systemd-run -q --unit writer /root/patroni write")

	invitation, commands := "", 0
	follow := func(section string) {
		for _, step := range c.steps(patroniPage, section) {
			for _, name := range step.Machines {
				m := map[string]*lab.Machine{"core-1": c.machines[0], "db-1": nodes[0], "db-2": nodes[1], "db-3": nodes[2]}[name]
				here := step.Replace("core-1", "plane-1", "db-1", m.Name, "repliagent join https://core-1.example:16016\n", "repliagent join …\n")
				here.Text = joinCommand.ReplaceAllLiteralString(here.Text, invitation)
				screen := paste(t, m, here, "User in patroni (Enter for none): patroni\nPassword: secret\nStart it? [y/N] y\nShow that entry in runs? [y/N] n")
				if commands++; strings.Contains(step.Text, "invite") {
					invitation = joinCommand.FindString(screen)
				}
				t.Logf("%s$ %s%s", m.Name, here.Text, screen)
			}
		}
	}
	follow("1.")
	c.await(1, "replictl plan builtin.reboot -c orders >plan 2>&1; cat plan; grep 'a member of etcd, which has not joined' plan && grep -i refused plan")
	follow("2.")

	// The pasted command keeps running on the first machine, so the leader is killed from outside.
	killLeader := func() {
		for _, m := range c.machines {
			if err := m.Command(t.Context(), "journalctl -u replicore -o cat | grep 'leadership' | tail -1 | grep -q gained && systemctl kill -s KILL replicore").Run(); err == nil {
				t.Logf("killed the leader on %s", m.Name)
				return
			}
		}
		t.Error("want a leader to kill")
	}
	c.same("reboots of the patch", "[1 1 1]", rebooting(nodes, killLeader, func() { follow("3.") }))
	c.same("reboots", "[1 1 1]", rebooting(nodes, killLeader, func() { follow("4.") }))
	t.Logf("the page takes %d commands; the longest pause of writes was %s s", commands, c.run(1, "./patroni pause"))
	for _, m := range nodes {
		c.same("the packages of "+m.Name, "3 2 ", run(t, m, `dpkg-query -W -f '${Version}\n' etcd-server tool | cut -c 1 | tr '\n' ' '`))
	}

	// A dead member of etcd blocks the reboots of the other machines. Then opposing runs both finish.
	leader := strings.TrimSpace(c.run(1, "replictl node list -c orders | awk '/PRIMARY/ {print $1}'"))
	dead := nodes[slices.IndexFunc(nodes, func(m *lab.Machine) bool { return m.Name == leader })]
	run(t, dead, "systemctl stop etcd")
	c.await(1, "replictl node list -c dcs | grep UNAVAILABLE")
	first := strings.TrimSpace(c.run(1, "replictl run start builtin.reboot -c orders"+quickly))
	c.await(1, "replictl run get last >run; cat run; grep 'which cannot stop now' run")
	t.Log(c.run(1, "cat run"))
	run(t, dead, "systemctl start etcd")
	c.same("reboots of opposing runs", "[2 2 2]", rebooting(nodes, nil, func() {
		c.await(1, "test $(replictl node list -c dcs | grep -c UNAVAILABLE) = 0")
		c.run(1, "second=$(replictl run start builtin.reboot -c dcs"+quickly+") && replictl run watch "+first+" && replictl run watch $second")
	}))
	lost := c.run(1, "systemctl stop writer && test -s acknowledged && ./patroni read | sort >stored && sort acknowledged | comm -23 - stored")
	c.same("lost writes", "", lost)
	t.Logf("%s writes; the longest pause was %s s", strings.TrimSpace(c.run(1, "wc -l <acknowledged")), c.run(1, "./patroni pause"))

	rebootControlMachines(c)
}

// joinRedis makes the Redis of a control machine a cluster of its own.
func (c *control) joinRedis(n int) (cluster string) {
	cluster = fmt.Sprint("cache-", n)
	join := joinCommand.FindString(c.run(1, "replictl node invite -c "+cluster))
	c.run(n, "apt-get install -y replicante-agent && systemctl enable --now redis-server && "+join+" --driver redis --allow reboot --primary in_place")
	return cluster
}

// rebootControlMachines starts a reboot in three unrelated clusters at once.
func rebootControlMachines(c *control) {
	events, start := filepath.Join(network.lab.Shared(), c.name+"-events"), ""
	for n := 1; n <= 3; n++ {
		start += "replictl run start builtin.reboot -c " + c.joinRedis(n) + quickly + " >>runs & "
		c.run(n, fmt.Sprintf(`mkdir -p /etc/systemd/system/replicore.service.d && printf '[Service]\nExecStop=+/bin/sh -c "echo down >>%s"\n`+
			`ExecStartPost=+/bin/sh -c "echo up >>%[1]s"\n' >/etc/systemd/system/replicore.service.d/events.conf && systemctl daemon-reload`, events))
	}
	c.run(1, start+"wait; sync; test $(wc -l <runs) = 3")
	got := ""
	counts := rebooting(c.machines, nil, func() {
		wait.Within(10*time.Minute).Until(c.t, "three reboots", func() bool {
			text, _ := os.ReadFile(events)
			got = strings.Join(strings.Fields(string(text)), " ")
			return strings.Count(got, "up") >= 3
		})
		time.Sleep(15 * time.Second) // the last boot ends
	})
	c.same("the control machines", "[1 1 1] down up down up down up", counts+" "+got)
	c.await(1, "for run in $(cat runs); do replictl run watch $run || exit; done")
}

func TestARunContinuesAfterItHasRebootedTheOnlyControlMachine(t *testing.T) {
	t.Parallel()
	c := newControl(t, "single", 1, "7.0")
	c.run(1, "replicore init --host single-1.example")
	plan := "replictl plan builtin.reboot -c " + c.joinRedis(1) + " >plan 2>&1; cat plan; grep "
	c.await(1, plan+"'all runs and notifications pause' plan")
	c.run(1, "systemctl disable replicore")
	c.await(1, plan+"'systemctl enable replicore' plan")
	c.run(1, "systemctl enable replicore")
	c.await(1, plan+"': ready' plan")
	id := strings.TrimSpace(c.run(1, "replictl run start builtin.reboot -c cache-1"+quickly))
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	must(t, c.machines[0].AwaitReboot(ctx))
	c.await(1, "replictl run watch "+id)
}
