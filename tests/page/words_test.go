//go:build integration

package page_test

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/record"
)

func TestThePageFindsWhatItShowsAndSaysWhatIsTrue(t *testing.T) {
	t.Parallel()
	harmed := func(kind record.HarmKind) *record.Upkeep {
		return reporting(record.WritesUp, record.NextStart{Harms: []record.Harm{{Kind: kind, Cause: "Line 41 is wrong."}}})
	}
	nodes := []simulated{
		{cluster: "pair", name: "db-1", shards: []agent.Shard{primaryOf("data")}, upkeep: &record.Upkeep{Switchover: &record.Switchover{}}},
		{cluster: "pair", name: "db-2", shards: []agent.Shard{copyOf("data", 0)}},
		{cluster: "pair", name: "db-3", shards: []agent.Shard{copyOf("data", 0)}},
		{cluster: "alpha", name: "db-1", unhealthy: "it lags"},
		{cluster: "orders", name: "db-1", upkeep: harmed(record.HarmLosesData)},
	}
	for i := range 12 {
		nodes = append(nodes, simulated{cluster: "shop", name: fmt.Sprint("db-", i+1), upkeep: harmed(record.HarmFileError)})
	}
	in, agents := installWith(t, nodes, "--agents", "3")
	in.applyText(document("Schedule", "lost", "playbook: builtin.restart, cluster: nowhere, cron: '0 3 1 1 *'"))
	owner := openTab(t, openBrowser(t), in.link())

	t.Run("Now begins with the control plane, and with errors", func(t *testing.T) {
		tab := owner.within(t)
		tab.awaitMessage("#control-plane .bad", "a schedule cannot start its run", "lost: ", "replictl schedule delete lost")
		tab.awaitIn(".counters .bad", "3 clusters with problems")
		tab.awaitPart("What is wrong", "orders .* shop .* alpha")
		tab.awaitPart("Clusters", "orders .* shop .* alpha")
		tab.checkRunScreen("control-plane")
	})

	t.Run("servers that would not start are found, with their plan", func(t *testing.T) {
		tab := owner.within(t)
		tab.move("/clusters")
		tab.fill("find", "would not start")
		tab.awaitPart("Findings that match", `orders would not start well db-1 Plan the restart shop would not start again db-1, .* db-10 and 2 more`)
		tab.lacks("No cluster matches")
		tab.checkRunScreen("found")
		tab.click("and 2 more")
		tab.await("all these nodes", "document.querySelectorAll('.node-table tr[data-row]').length === 12")
		tab.move("/clusters/orders?find=would+not+start")
		tab.awaitIn(".node-table tr[data-row]", "db-1")
		tab.move("/clusters?find=would+not+start+well")
		tab.click("Plan the restart")
		tab.await("the plan of those nodes", "location.search === '?playbook=builtin.restart&cluster=orders&nodes=db-1'")
	})

	t.Run("built-in playbooks are offered", func(t *testing.T) {
		tab := owner.within(t)
		tab.move("/playbooks?find=builtin.res")
		tab.await("the built-in playbook", found("tr[data-row]", "builtin.restart"))
		tab.move("/playbooks")
		tab.checkRunScreen("built-in")
		tab.move("/runs")
		tab.fill("playbook", "builtin.hold")
		tab.move("/schedules")
		tab.click("New schedule")
		tab.fill("Playbook", "builtin.restart")
		tab.await("no schedule of holds", `!document.querySelector('dialog option[value="builtin.hold"]')`)
		tab.click("Back")
	})

	t.Run("an unknown name in the address gets a notice", func(t *testing.T) {
		tab := owner.within(t)
		for _, path := range []string{"/clusters/demo?node=ghost", "/schedules?schedule=ghost", "/start?playbook=ghost", "/schedules?freeze=ghost"} {
			tab.visit(in.url(path))
			tab.awaitIn("main .warning", `"ghost"`)
		}
	})

	t.Run("an invitation has its cluster and its uses", func(t *testing.T) {
		tab := owner.within(t)
		in.Do("node", "invite", "--cluster", "orders")
		tab.move("/access")
		tab.awaitPart("Tokens", "new nodes an invitation to orders, 0 of 10 used")
	})

	t.Run("the dialogs that end a run say what follows", func(t *testing.T) {
		tab := owner.within(t)
		in.Do("auth", "bind", "operator", "--user", "bob")
		bob := regexp.MustCompile(`rpl_\S+`).FindString(in.Do("auth", "token", "create", "bob", "--user", "bob"))
		in.applyText(document("Playbook", "two", `stages: [{name: all, health: none, steps: &work [{name: work, action: agent.replicante.io/test.success}]},
  {name: some, health: none, approval: required, targets: 'node.id != "node-1"', steps: *work}, {name: last, health: none, steps: *work}]`))
		tab.move("/runs/" + runOf(t, in.replictlAs(bob, "run", "start", "two", "-o", "json")).ID)
		tab.click("Reject")
		tab.awaitIn("dialog", "concerns 2 nodes The run ends, and stage some does not begin")
		tab.click("Back")
		tab.click("Cancel")
		tab.awaitIn("dialog", "A retry can continue it later")
		tab.click("Cancel the run")
		tab.await("the retry", found("button", "Continue with"))
	})

	t.Run("the audit is filtered by what it shows", func(t *testing.T) {
		tab := owner.within(t)
		in.Try("", []string{"RCTL_TOKEN=rpl_guessed"}, "run", "list")
		tab.move("/audit")
		tab.fill("operation", "cancel")
		tab.fill("caller", "dev (token)")
		tab.await("the cancel", "document.querySelectorAll('tr[data-row]').length === 1 && "+found("td", "cancel-run"))
		tab.move("/audit?result=denied")
		tab.awaitIn("tr[data-row]", "not logged in unauthenticated GET /api/v1/")
		tab.checkRunScreen("denied")
	})

	t.Run("the history says who has enabled a node", func(t *testing.T) {
		tab := owner.within(t)
		tab.move("/clusters/demo?view=history")
		in.Do("node", "disable", "node-2")
		tab.awaitIn("[data-kind=disabled]", "node-2 was disabled")
		in.Do("node", "enable", "node-2")
		tab.awaitIn("[data-kind=enabled]", "node node-2 was enabled by dev (token)")
	})

	t.Run("a held node is no successor, and a released one can be held again", func(t *testing.T) {
		tab := owner.within(t)
		tab.move("/clusters/pair?node=db-2")
		tab.await("the offer of the role", found("a", "Make it the primary"))
		in.Do("node", "hold", "db-2", "--cluster", "pair", "--holder", "a script")
		tab.await("a release instead", found("button", "Release")+" && !"+found("a", "Make it the primary")+" && !"+found("button", "Hold"))
		agents.report(1, func(n *simulated) { n.unhealthy = "it does not start" })
		tab.click("Release")
		tab.fill("Reason", "  ")
		tab.click("Release")
		tab.awaitIn("dialog [role=alert] .headline", "a reason is required")
		tab.fill("Reason", "the script has ended")
		tab.click("Release")
		tab.await("a new hold", "!document.querySelector('dialog') && "+found("button", "Hold"))
		tab.await("it does not count as held", "!document.querySelector('main').innerText.includes('1 held')")
		tab.checkRunScreen("released")
	})
}
