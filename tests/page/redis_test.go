//go:build integration

package page_test

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// redisCluster is a real Redis Cluster. The nodes r0 to r2 are the primaries, and r3 to r5 their replicas.
type redisCluster struct {
	*drivertest.Fleet
	lab   *drivertest.Lab
	ports []string
}

func (c *redisCluster) cli(node int, args ...string) string {
	return strings.TrimSpace(c.lab.Command(append([]string{"redis-cli", "-p", c.ports[node]}, args...)...))
}

func startRedisCluster(t *testing.T) *redisCluster {
	c := &redisCluster{lab: drivertest.NewLab(t)}
	answers := func(node int, want string, args ...string) {
		wait.Until(t, fmt.Sprint(args, " answers ", want), func() bool {
			printed, _ := exec.Command("redis-cli", append([]string{"-p", c.ports[node]}, args...)...).Output()
			return strings.Contains(string(printed), want)
		})
	}
	for i := range 6 {
		name, port, bus := fmt.Sprint("r", i), strconv.Itoa(c.lab.Port()), strconv.Itoa(c.lab.Port())
		file := c.lab.WriteFile(name+"/redis.conf", fmt.Sprintf("bind 127.0.0.1\nport %s\ndir %s/%s\ncluster-enabled yes\ncluster-port %s\n"+
			"cluster-node-timeout 4000\ncluster-allow-replica-migration no\nrepl-diskless-sync-delay 0\nrepl-ping-replica-period 1\nmaxmemory 100mb\n", port, c.lab.Dir, name, bus))
		c.lab.Server(&drivertest.Server{Name: name, Command: []string{testenv.Redis(t), file}, Datastore: "driver: redis, address: '127.0.0.1:" + port + "'"})
		c.ports = append(c.ports, port)
		answers(i, "PONG", "PING")
		if i < 3 {
			c.cli(i, "CLUSTER", "ADDSLOTSRANGE", fmt.Sprint(i*16384/3), fmt.Sprint((i+1)*16384/3-1))
		}
		c.cli(0, "CLUSTER", "MEET", "127.0.0.1", port, bus)
	}
	for i := range 3 {
		answers(i+3, "OK", "CLUSTER", "REPLICATE", c.cli(i, "CLUSTER", "MYID"))
	}
	c.Fleet = c.lab.Attach()
	c.AwaitHealthy()
	return c
}

func TestAnOperatorLooksIntoARealRedisCluster(t *testing.T) {
	t.Parallel()
	c := startRedisCluster(t)
	tab := openTab(t, openBrowser(t), c.Servers()[0]+"/clusters/test")
	t.Run("why does the driver make this run wait", func(t *testing.T) { c.waitForASlot(tab.within(t)) })
	t.Run("how do I move the primary", func(t *testing.T) { planASwitchover(tab.within(t)) })
	pid := c.killAHolder(t) // the hold becomes overdue during the next tasks
	t.Run("in what do these nodes differ", func(t *testing.T) { c.compare(tab.within(t)) })
	t.Run("what happened last night", func(t *testing.T) { c.findAFailover(tab.within(t)) })
	t.Run("who holds this node, and may I release it", func(t *testing.T) {
		tab := tab.within(t)
		tab.move("/clusters/test?node=r5")
		tab.awaitIn("aside .banner.bad", "The holder is gone")
		tab.awaitCard("r5", "hold overdue")
		tab.lacks("becomes overdue")
		tab.click("Release")
		tab.awaitIn("dialog .consequence", "The holder is gone, but its command may still be running. Make sure that process "+pid+" on r5 has ended.")
		tab.checkRunScreen("release")
		if printed := c.Do("node", "get", "r5", "-c", "test"); !strings.Contains(printed, "process "+pid) {
			t.Errorf("want replictl to name process %s; got:\n%s", pid, printed)
		}
	})
}

func (c *redisCluster) waitForASlot(tab *tab) {
	c.cli(0, "CLUSTER", "SETSLOT", "7", "MIGRATING", c.cli(1, "CLUSTER", "MYID"))
	c.AwaitNode(c.Server("r0"), "moves a slot", func(n record.Node) bool { return len(n.Upkeep.AllOtherWork()) > 0 })
	tab.move("/start?playbook=builtin.restart&cluster=test")
	tab.awaitIn(".verdict", "would wait")
	tab.awaitIn(".plan .warning", "slot 7")
	tab.awaitPart("What clients will notice", "Writes pause briefly, and the primary changes.*6 nodes are closed, one node at a time")
	tab.checkRunScreen("review")
	id := c.StartRun(record.RunRequest{Playbook: "builtin.restart", Cluster: "test", Nodes: []string{"r0"}}).ID
	tab.move("/runs/" + id)
	tab.await("the run waits", state("waiting"))
	tab.awaitMessage(".sentence", "r0 is busy", "slot 7", "")
	tab.lacks("left, about")
	tab.checkRunScreen("slot")
	c.Do("run", "cancel", id)
	c.AwaitState(id, record.RunCancelled)
	c.cli(0, "CLUSTER", "SETSLOT", "7", "STABLE")
	// The page makes a plan only once, so the next task must not begin while an agent still reports the slot.
	wait.Until(tab.t, "no node moves a slot", func() bool {
		return !slices.ContainsFunc(c.Nodes(), func(n record.Node) bool { return len(n.Upkeep.AllOtherWork()) > 0 })
	})
}

func planASwitchover(tab *tab) {
	tab.move("/clusters/test?node=r4")
	tab.click("Make it the primary")
	tab.awaitIn(".verdict", "Switchover of test to r4")
	tab.click("Start this run")
	tab.awaitIn("dialog", "old primary r1 new primary r4 clients Writes pause briefly")
	tab.click("Back")
	tab.move("/clusters/test?node=r1")
	tab.awaitText("Move the primary")
	tab.checkRunScreen("switchover-panel")
	tab.click("Move the primary")
	tab.await("only its replica is offered", "[..."+found("label", "New primary")+".querySelectorAll('option')].map((o) => o.value).join() === ',r4'")
	tab.awaitIn(".verdict", "ready")
	tab.lacks("await_role")
	tab.click("Steps")
	tab.awaitText("waits for up to 30s")
	tab.lacks("condition")
	tab.checkRunScreen("switchover-plan")
}

// killAHolder kills repliagent hold on r5, and returns the process ID of its command, which lives until the test ends.
func (c *redisCluster) killAHolder(t *testing.T) (pid string) {
	c.Apply("{apiVersion: replicante.io/v1, kind: Cluster, metadata: {name: test}, spec: {nodes_may_hold: true}}")
	agent := c.Agents["r5"]
	holder := exec.Command(agent.Program, "hold", "--config", filepath.Join(c.Dir, agent.Name+".yaml"), "--timeout", "1m", "--", "sh", "-c", "echo $$; exec cat")
	holder.Env = append(os.Environ(), "REPLIAGENT_REPLICAS="+c.Servers()[0])
	_, err := holder.StdinPipe() // Wait closes it, which ends cat
	c.Must(err)
	printed, err := holder.StdoutPipe()
	c.Must(err)
	c.Must(holder.Start())
	t.Cleanup(func() { _, _ = holder.Process.Kill(), holder.Wait() })
	pid, err = bufio.NewReader(printed).ReadString('\n')
	c.Must(err)
	c.AwaitNode(c.Server("r5"), "has a command", func(n record.Node) bool { return n.Hold != nil && n.Hold.PID != 0 })
	c.Must(holder.Process.Kill())
	return strings.TrimSpace(pid)
}

func (c *redisCluster) compare(tab *tab) {
	c.cli(4, "CONFIG", "SET", "maxmemory", "50mb", "replica-priority", "0", "save", "")
	c.cli(1, "CONFIG", "SET", "masterauth", "hunter2")
	// The page reads the differences only once, and takes the attributes from the newest status, which may be a moment old.
	c.AwaitNode(c.Server("r4"), "reports no persistence", func(n record.Node) bool { return n.Attributes["persistence"] == "none" })
	marks := `[...document.querySelectorAll('.compared mark')].map((m) => m.closest('tr').innerText.slice(0, 2) + ' ' +
		m.closest('table').rows[0].cells[m.parentNode.cellIndex].lastChild.innerText + '=' + m.innerText).join()`
	tab.move("/clusters/test")
	tab.inClicks(1, func() { tab.click("Differences") })
	tab.await("the settings are marked", marks+` === 'r4 persistence=none,r4 priority=0,r4 maxmemory=50mb,r4 replica-priority=0,r4 save=""'`)
	tab.awaitIn(".setting-changes", "maxmemory r4 50mb 100mb")
	tab.checkRunScreen("differences")
	printed := c.Do("cluster", "compare", "test") + c.Do("cluster", "compare", "-c", "test", "-o", "json")
	if !strings.Contains(printed, "50mb *") || !strings.Contains(printed, "masterauth") || strings.Contains(printed, "hunter2") {
		tab.t.Errorf("want a marked maxmemory, and the name of the password without its value; got %s", printed)
	}
}

func (c *redisCluster) findAFailover(tab *tab) {
	const failover = "failover: node r3 took over from r0 as primary"
	c.Server("r0").Kill()
	tab.move("/clusters/test")
	tab.inClicks(1, func() { tab.click("History") })
	tab.awaitText(failover)
	tab.move("/")
	tab.awaitIn(".counters", "1 cluster had a failover")
	tab.awaitIn(".tile", "failover to r3")
	tab.checkRunScreen("failover-now")
	tab.move("/clusters/test")
	tab.awaitCard("r0", "was primary")
	tab.await("only the new primary is on top", found(".top .node-card", "r3")+" && "+found(".branches .node-card", "r0"))
	tab.checkRunScreen("failover-picture")
	tab.click("History")
	c.AwaitNode(c.Server("r5"), "is overdue", func(n record.Node) bool { return n.Hold.Overdue != "" }) // a new leader would begin to wait again
	c.Replicas[0].Kill()
	c.Must(c.Server("r0").Start())
	c.Must(c.Replicas[0].Launch())
	for _, text := range []string{"gap: the control plane was not watching", "node r0 restarted", failover, "node r0 became UNAVAILABLE", "node r5 is held by sh",
		"run of builtin.restart ended CANCELLED"} {
		tab.await("the history has "+text, "document.querySelector('.cluster-history').textContent.includes("+quote(text)+")")
		if printed := c.Do("cluster", "history", "test", "--since", "12h", "-o", "wide"); !strings.Contains(printed, text) {
			tab.t.Errorf("want replictl to say %q; got %s", text, printed)
		}
	}
	if printed := c.Do("cluster", "history", "test"); !strings.HasPrefix(printed, "Still going on") || !strings.Contains(printed, failover+"; ") {
		tab.t.Errorf("want the hold first, and the failover with its cause; got %s", printed)
	}
	tab.checkRunScreen("history")
}
