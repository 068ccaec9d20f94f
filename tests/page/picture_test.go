//go:build integration

package page_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/record"
)

// awaitCard waits until a node's card shows all the given texts. Text on the line to the card also counts.
func (tab *tab) awaitCard(node string, texts ...string) {
	tab.t.Helper()
	card := "((card) => card.closest('li') ?? card)(" + found(".node-card", node) + ").innerText"
	for i := range texts {
		texts[i] = quote(texts[i])
	}
	all := strings.Join(texts, ", ")
	tab.await("the card of "+node+" shows "+all, "["+all+"].every((text) => "+card+".includes(text))")
}

// TestAClusterIsAPicture: who is primary, who lags, and which nodes run an old version?
func TestAClusterIsAPicture(t *testing.T) {
	t.Parallel()
	const lagging, silent = 1, 2
	nodes := []simulated{
		{cluster: "shop", name: "db-1", zone: "a", shards: []agent.Shard{primaryOf("data")}},
		{cluster: "shop", name: "db-2", zone: "b", shards: []agent.Shard{copyOf("data", 0.2)}, upkeep: &record.Upkeep{NeedsReboot: "a new kernel"}},
		{cluster: "shop", name: "db-3", zone: "c", shards: []agent.Shard{copyOf("data", 0.3)}, version: "6.2.14"},
		{cluster: "queue", name: "broker-1", shards: []agent.Shard{primaryOf("clicks"), copyOf("views", 30)}},
		{cluster: "queue", name: "broker-2", shards: []agent.Shard{copyOf("clicks", 0), primaryOf("views")}, zone: "\x1b[31mred\x1b[0m", unhealthy: "\x1b[31mdisk\x1b[0m full"},
	}
	in, agents := installWith(t, nodes, "--agents", "0", "--fleet")
	in.Do("plan", "builtin.patch", "--cluster", "billing", "--where", "!node.needs_reboot && !node.needs_restart") // simulated nodes know that they need nothing
	tab := openTab(t, openBrowser(t), in.link())
	tab.awaitText("queue")

	tab.visit(in.url("/clusters/shop"))
	tab.inClicks(0, func() {
		tab.awaitCard("db-1", "primary", "zone a", "7.2.4")
		tab.awaitCard("db-2", "secondary", "0.2 s", "due for a reboot")
		tab.awaitCard("db-3", "6.2.14 older")
		tab.await("both copy from db-1", `document.querySelectorAll('[title="copies from db-1"]').length === 2`)
	})

	// The node's etcd key does not change, so only its agent knows the lag.
	agents.change(lagging, func(n *simulated) { n.shards = []agent.Shard{copyOf("data", 412)} })
	agents.change(silent, func(n *simulated) { n.silent = true })
	tab.awaitCard("db-2", "412 s behind")
	tab.awaitCard("db-3", "0.3 s", "last answer", "s ago")
	if stored := in.Do("node", "get", "db-2", "--cluster", "shop", "-o", "json"); strings.Contains(stored, `"value": 412`) {
		t.Errorf("want nothing stored for a viewer; got %s", stored)
	}
	tab.click("db-3")
	tab.awaitText("These facts are stale, because the agent does not answer")
	tab.await("the table has role, lag and version beside the panel", found("tr", "healthy\tdb-2\tsecondary\t412 s\t7.2.4"))
	tab.checkWithAxe("a cluster with a node")

	in.applyText(fmt.Sprintf("apiVersion: replicante.io/v1\nkind: Freeze\nmetadata: {name: sale}\nspec: {clusters: [queue], to: %s, reason: peak season}\n",
		time.Now().AddDate(0, 0, 3).UTC().Format(time.RFC3339)))
	tab.visit(in.url("/clusters/queue"))
	tab.await("the freeze has its reason and its end", found(".banner", "Frozen until 20")+".innerText.includes('peak season')")
	tab.await("shards stand by nodes", found("tr", "views\t30 s behind\tprimary"))
	tab.awaitCard("broker-2", "zone red", "disk full")
	tab.checkWithAxe("shards by nodes")
	tab.checkWidths("shards by nodes")

	in.Do("node", "hold", "billing-1", "--cluster", "billing", "--holder", "ansible", "--reason", "new disk")
	tab.visit(in.url("/clusters/billing"))
	tab.awaitCard("billing-1", "held", "by ansible: new disk")
	tab.inClicks(3, func() {
		tab.click("billing-1")
		tab.awaitText("billing-1 is held by ansible")
		tab.click("Release")
		tab.fill("Reason", "its play has ended")
		tab.awaitText("replictl node release billing-1 --cluster billing --force")
		tab.click("Release")
	})
	tab.awaitText("The hold ends once the node has been healthy")

	run := in.begin("builtin.restart", "--cluster", "sessions")
	tab.visit(in.url("/clusters/sessions"))
	tab.awaitCard("sessions-5", "next")
	tab.checkWidths("a run in its cluster")
	tab.click("builtin.restart")
	tab.await("the run is shown", "location.pathname === "+quote("/runs/"+run))
	tab.awaitCard("sessions-4", "health check")
	tab.awaitCard("sessions-1", "primary", "pending", "due for a restart")
	tab.checkWithAxe("a run with its picture")
}

func TestTheFormOffersNoSuccessorIfTheDatastoreChoosesIt(t *testing.T) {
	t.Parallel()
	in, _ := installWith(t, []simulated{
		{cluster: "orders", name: "db-1", shards: []agent.Shard{primaryOf("data")}, upkeep: &record.Upkeep{Driver: "redis", Switchover: &record.Switchover{NoChoice: "Sentinel chooses it"}}},
		{cluster: "orders", name: "db-2", shards: []agent.Shard{copyOf("data", 0)}},
	})
	tab := openTab(t, openBrowser(t), in.link())
	tab.click("orders")
	tab.click("db-2")
	tab.awaitIn("aside", "Hold…")
	tab.lacks("Make it the primary")
	tab.move("/clusters/orders?node=db-1")
	tab.click("Move the primary")
	tab.awaitText("You cannot choose the new primary: Sentinel chooses it.")
	tab.lacks("New primary")
	tab.awaitIn(".verdict", "refused") // these agents lack the action
	tab.checkRunScreen("switchover-no-choice")
}

func TestAHoldIsReleasedOnItsOwnScreen(t *testing.T) {
	t.Parallel()
	in := install(t)
	var hold record.HoldStatus
	in.Read(&hold, "node", "hold", "node-3")
	tab := openTab(t, openBrowser(t), in.link())
	tab.awaitText("demo")
	tab.move("/runs/" + hold.RunID)
	tab.awaitIn(".sentence", "becomes overdue")
	tab.awaitText("run created")
	tab.lacks("expire")
	tab.checkRunScreen("hold")
	tab.inClicks(2, func() {
		tab.click("Release…")
		tab.awaitIn("dialog", "replictl node release node-3")
		tab.click("Release")
	})
	tab.await("the hold is released", state("released"))
}

func TestNowDoesNotCountANodeThatARunHasStopped(t *testing.T) {
	t.Parallel()
	in, agents := installWith(t, []simulated{{cluster: "orders", name: "db-1", primary: true, restart: &record.StartReport{}},
		{cluster: "orders", name: "db-2", restart: &record.StartReport{}}, {cluster: "orders", name: "db-3", restart: &record.StartReport{}}})
	in.begin("builtin.restart", "--cluster", "orders", "--yes", "-p", "first_settle=30m")
	tab := openTab(t, openBrowser(t), in.link())
	tab.await("the run is at db-2", "document.querySelector('#running')")
	agents.report(1, func(n *simulated) { n.unhealthy = "it is loading its data" })
	tab.awaitIn(".tile", "1 not healthy for now")
	tab.await("nothing is red or yellow", "!document.querySelector('.counters :is(.bad, .warn), .tile:is(.bad, .warn)')")
}
