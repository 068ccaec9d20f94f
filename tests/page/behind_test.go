//go:build integration

package page_test

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// TestTheFleetSaysWhatIsBehind uses the clusters of replicore dev --fleet, and an old node whose agent allows nothing.
func TestTheFleetSaysWhatIsBehind(t *testing.T) {
	t.Parallel()
	in, _ := installWith(t, []simulated{{cluster: "legacy", name: "old-1", version: "6.2.14", upkeep: &record.Upkeep{Driver: "redis", NeedsRestart: "a setting waits"}}}, "--fleet")
	in.Do("freeze", "create", "sales", "--cluster", "billing", "--for", "48h", "--reason", "peak season")
	tab := openTab(t, openBrowser(t), in.link())

	t.Run("who is primary, who lags, which nodes run an old version", func(t *testing.T) { seeWhatIsBehind(tab.within(t)) })
	t.Run("a campaign reboots those nodes, and no others", func(t *testing.T) { rebootWhatNeedsIt(in, tab.within(t)) })
	t.Run("replictl says the same", func(t *testing.T) { askReplictlWhatIsBehind(t, in) })
	t.Run("an override at the start lifts one rule, and is not the main button", func(t *testing.T) { startPastOneRule(in, tab.within(t)) })
}

// awaitRows waits until the table has just these texts in one of its columns.
func (tab *tab) awaitRows(column int, want string) {
	tab.t.Helper()
	tab.await("the rows "+want, fmt.Sprintf("[...document.querySelectorAll('main tbody tr')].map((row) => row.cells[%d].innerText.trim()).join() === %s", column, quote(want)))
}

func seeWhatIsBehind(tab *tab) {
	tab.inClicks(2, func() {
		tab.clickOn("Clusters", found("nav a", "Clusters"))
		tab.awaitIn("tbody", "patroni 16.4 orders-1 3 older 2 to reboot 1 lagging")
		tab.awaitIn("tbody", "frozen peak season, ends in 1 d 23 h")
		tab.checkScreen("clusters")
		tab.clickOn("older", found(".counters a", "9 nodes"))
		tab.awaitRows(0, "legacy,orders,orders,orders,sessions,sessions,sessions-staging,sessions-staging,sessions-staging")
	})
	tab.await("an upgrade for each release series", found("a", "Upgrade 5 nodes to redis 7.2.7")+" && "+found("a", "Upgrade 3 nodes to patroni 16.6"))
	tab.fill("labels", "env=staging")
	tab.await("the filter narrows it", found("a", "Upgrade 3 nodes to redis 7.2.7")+" && !"+found("a", "Upgrade 3 nodes to patroni"))

	tab.clickOn("Clusters", found("nav a", "Clusters"))
	tab.clickOn("lags", found(".counters a", "1 node"))
	tab.await("the lag has its age", `/orders-3.*412 seconds behind.* ago/s.test(document.querySelector('tbody').innerText)`)
	tab.clickOn("restart", found(".counters a", "7 nodes"))
	tab.awaitIn("tbody", "a setting waits its agent does not allow restart")
	tab.awaitText("No restart in 1 cluster")
	tab.checkScreen("behind")
	tab.click("Restart 6 nodes")
	tab.awaitText("6 nodes in 6 batches")

	tab.jump("6.2")
	tab.awaitIn("[role=option]", "redis 6.2.14 1 node, older")
	tab.press(kb.Enter)
	tab.awaitRows(1, "old-1")
}

func rebootWhatNeedsIt(in *installation, tab *tab) {
	tab.visit(in.url("/clusters?need=reboot"))
	tab.awaitRows(1, "events-4 primary,orders-1 primary,orders-2")
	tab.inClicks(1, func() {
		tab.click("Reboot 3 nodes")
		tab.awaitText("3 nodes in 2 clusters")
	})
	tab.awaitRows(1, "events-4,orders-1, orders-2")
	tab.awaitIn(".command", "replictl run start builtin.reboot --cluster '*' --revision 2 --where 'has(node.needs_reboot) && node.needs_reboot'")
	tab.checkScreen("start-behind")
	tab.click("Start this campaign")
	tab.awaitIn("dialog", "3 nodes in 2 clusters")
	tab.click("Start")
	tab.await("the campaign is shown", "location.pathname.startsWith('/runs/')")
	id := strings.TrimPrefix(eval[string](tab, "location.pathname"), "/runs/")
	taken := func(id string) (names []string) {
		var nodes []record.RunNode
		in.Read(&nodes, "run", "nodes", id)
		for _, n := range slices.DeleteFunc(nodes, func(n record.RunNode) bool { return n.State == record.NodeSkipped }) {
			names = append(names, n.Node)
		}
		return names
	}
	var children []record.Run
	wait.Until(tab.t, "the first cluster has its run", func() bool {
		in.Read(&children, "run", "list", "--campaign", id, "-A")
		return len(children) > 0
	})
	if got, want := fmt.Sprint(taken(id), taken(children[0].ID)), "[events orders] [events-4]"; got != want {
		tab.t.Errorf("want the campaign and its first run for %s; got %s", want, got)
	}
}

func askReplictlWhatIsBehind(t *testing.T, in *installation) {
	printed := in.Try("", nil, "cluster", "behind", "--need", "version", "-l", "engine=redis")
	_, line, _ := strings.Cut(printed.Stderr, "to upgrade 5 nodes to redis 7.2.7: replictl run start ")
	if strings.Count(printed.Stdout, "older than 7.2.7") != 5 || line == "" {
		t.Fatalf("want five older nodes and their upgrade; got %+v", printed)
	}
	shell := exec.CommandContext(t.Context(), "sh", "-c", filepath.Join(in.Programs, "replictl")+" plan "+line)
	shell.Env = in.Env
	if plan, err := shell.CombinedOutput(); err != nil || !strings.Contains(string(plan), "for sessions-3, sessions-6\n") {
		t.Errorf("want a plan for the two older nodes of sessions; got %v: %s", err, plan)
	}
}

func startPastOneRule(in *installation, tab *tab) {
	tab.visit(in.url("/start?playbook=builtin.restart&cluster=billing"))
	tab.await("the freeze can be ignored, but by no main button", found("button", "Ignore the freeze")+" && !document.querySelector('main .main')")

	in.applyText(fmt.Sprintf(`{apiVersion: replicante.io/v1, kind: Cluster, metadata: {name: demo}, spec: {windows: [{cron: "0 22 * * %d", for: 1h}]}}`,
		time.Now().UTC().AddDate(0, 0, 3).Weekday()))
	tab.visit(in.url("/start?playbook=rolling-restart&cluster=demo"))
	tab.awaitIn("main .main", "Start this run")
	tab.click("Ignore the window and start")
	tab.awaitText("goes on outside the windows of the cluster; no other rule is lifted")
	tab.fill("Reason", "an urgent fix")
	tab.awaitIn("dialog .command", "--override window --reason 'an urgent fix'")
	tab.click("Ignore the window")
	tab.await("the run is shown", "location.pathname.startsWith('/runs/')")
	var started record.Run
	in.Read(&started, "run", "get", strings.TrimPrefix(eval[string](tab, "location.pathname"), "/runs/"))
	if !slices.Equal(started.Override, []record.Rule{record.RuleWindow}) || started.OverrideLimit || started.OverrideFreeze {
		tab.t.Errorf("want only the window overridden; got %v, limit %v, freeze %v", started.Override, started.OverrideLimit, started.OverrideFreeze)
	}
}

// TestAnEmptyInstallationLeadsToItsFirstNode runs the line that the page shows, with a real agent.
func TestAnEmptyInstallationLeadsToItsFirstNode(t *testing.T) {
	t.Parallel()
	in, browser := &installation{testenv.StartDev(t, "--agents", "0")}, openBrowser(t)

	token := strings.TrimSpace(in.Do("auth", "token", "create", "dashboard"))
	in.Do("auth", "bind", "viewer", "--token", "dashboard")
	viewer := openTab(t, browser, in.url("/clusters"), chromedp.WithNewBrowserContext())
	viewer.fill("Token", token)
	viewer.click("Log in with the token")
	viewer.awaitText("To add a node, you need the role admin. Ask ")
	viewer.lacks("Get the line")

	tab := openTab(t, browser, in.link())
	tab.inClicks(2, func() {
		tab.fill("Name its cluster", "orders")
		tab.click("Get the line")
		tab.awaitText("can add up to 10 new nodes")
		tab.click("Get the line")
		tab.awaitText("Waiting for the node")
	})
	tab.checkScreen("first-node")

	line, dir := strings.Fields(eval[string](tab, "document.querySelector('main .command code').innerText")), t.TempDir()
	program := filepath.Join(in.Programs, line[1])
	line[1] = program
	if out, err := exec.CommandContext(t.Context(), "env", append(line, "--driver", "none", "--node", "db-1", "--dir", dir)...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	agent, err := cluster.StartProcess(filepath.Join(dir, "log"), nil, program, "--config", filepath.Join(dir, "repliagent.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(agent.Kill)
	tab.awaitText("db-1 has joined orders")
	tab.click("Open orders")
	tab.awaitIn("h1", "orders")
	tab.clickOn("Now", found("nav a", "Now"))
	tab.awaitText("Nothing waits for a decision")
}
