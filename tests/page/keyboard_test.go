//go:build integration

package page_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"

	"github.com/replicante-io/playbooks/record"
)

// tabTo presses Tab until the element that a JavaScript expression finds has the focus.
func (tab *tab) tabTo(element string) {
	tab.t.Helper()
	tab.await("something to reach: "+element, element)
	for presses := 0; !eval[bool](tab, "document.activeElement === "+element); presses++ {
		if presses == 100 {
			tab.t.Fatalf("Tab does not reach %s", element)
		}
		tab.press(kb.Tab)
	}
}

// enter presses the button or link that begins with a text, by keyboard.
func (tab *tab) enter(text string) {
	tab.t.Helper()
	tab.tabTo(found("button, a", text))
	tab.press(kb.Enter)
}

func (tab *tab) jumpTo(typed, option string) {
	tab.t.Helper()
	tab.jump(typed)
	tab.awaitIn("[role=listbox][aria-busy=false] [role=option]", option)
	tab.press(kb.Enter)
}

func TestAFleetIsOperatedByKeyboard(t *testing.T) {
	t.Parallel()
	stays := &record.Upkeep{Driver: "postgresql", Caveats: []record.Caveat{{Code: record.CodeNoHandOver, Message: "it cannot hand its role over", Actions: record.StopActions}}}
	in, _ := installWith(t, []simulated{
		{cluster: "plain", name: "pg-1", primary: true, upkeep: stays, restart: &record.StartReport{}},
		{cluster: "plain", name: "pg-2", restart: &record.StartReport{}},
	}, "--agents", "0", "--fleet")
	plain := in.begin("builtin.restart", "--cluster", "plain", "-p", "first_settle=0s", "--yes")
	tab := openTab(t, openBrowser(t), in.link())
	tab.awaitText("billing")
	t.Run("hold a node, and release another person's hold", func(t *testing.T) { holdByKeyboard(in, tab.within(t)) })
	t.Run("patch what is behind", func(t *testing.T) { patchByKeyboard(in, tab.within(t)) })
	t.Run("history and differences", func(t *testing.T) {
		tab := tab.within(t)
		tab.jumpTo("sessions-staging", "sessions-staging")
		tab.enter("History")
		tab.awaitText("failover: node sessions-staging-2 took over from sessions-staging-1")
		tab.enter("Differences")
		tab.awaitIn(".compared mark", "2gb")
	})
	t.Run("the timeline has the hand-over", func(t *testing.T) {
		tab := tab.within(t)
		tab.move("/runs/" + in.begin("builtin.switchover", "--cluster", "sessions-staging", "--yes") + "?view=timeline")
		tab.awaitPart("Hand-overs", `H1 .* node sessions-staging-\d handed over to sessions-staging-\d`)
		tab.checkRunScreen("hand-over")
	})
	t.Run("a run says why it left a primary out", func(t *testing.T) {
		tab := tab.within(t)
		tab.move("/runs/" + plain)
		tab.awaitIn(".sentence", "left out pg-1 (cannot hand over)")
		tab.tabTo("document.querySelector('canvas')")
		tab.press(kb.End + kb.ArrowLeft + kb.Enter)
		tab.awaitIn("aside", "cannot hand its role over")
		tab.checkRunScreen("left-out")
		tab.press(kb.Escape)
		tab.await("the cells have the focus again", "document.activeElement.localName === 'canvas'")
	})
	t.Run("a campaign waits while its clusters wait", func(t *testing.T) {
		tab := tab.within(t)
		tab.move("/runs/" + in.begin("builtin.restart", "--cluster", "cat*", "--where", `node.id == "catalog-2"`, "--yes"))
		tab.await("the campaign waits", state("waiting"))
		tab.awaitIn(".sentence", "each cluster that has begun is waiting")
	})
}

func holdByKeyboard(in *installation, tab *tab) {
	tab.jumpTo("hold sessions-4", "Hold sessions-4 in sessions")
	tab.awaitIn("dialog", "replictl node hold sessions-4")
	tab.enter("Hold")
	tab.awaitCard("sessions-4", "held", "by ")
	tab.enter("Release")
	tab.awaitIn("dialog", "Make sure")
	tab.lacks("--force")
	tab.press(kb.Escape)
	tab.await("the button has the focus again", "document.activeElement.innerText === 'Release…'")

	in.Do("auth", "bind", "operator", "--user", "bob")
	in.replictlAs(strings.TrimSpace(in.Do("auth", "token", "create", "bob", "--user", "bob")), "node", "hold", "catalog-3", "-c", "catalog", "--reason", "a new disk")
	tab.move("/")
	tab.awaitIn("#held", "node catalog-3 is held by")
	tab.await("no fault and no progress", "!document.querySelector('#held .bar') && !"+found(".tile", "catalog")+".matches('.bad, .warn')")
	tab.checkRunScreen("held-now")
	var clusters []struct{ Unhealthy int }
	if in.Read(&clusters, "cluster", "list", "-l", "engine=mongodb"); len(clusters) != 1 || clusters[0].Unhealthy != 1 {
		tab.t.Errorf("want the API's list to count the held node as before; got %+v", clusters)
	}
	if plan := in.Do("plan", "builtin.restart", "-c", "catalog"); !strings.Contains(plan, "node catalog-3 is held by") {
		tab.t.Errorf("want the plan to name the hold; got:\n%s", plan)
	}
	tab.jumpTo("held disk", "catalog-3")
	tab.awaitCard("catalog-3", "held", "bob: a new disk")
	tab.checkRunScreen("held-node")
	tab.jumpTo("release catalog-3", "Release catalog-3")
	tab.tabTo("document.querySelector('dialog form label input')")
	tab.press("bob has gone home" + kb.Enter)
	tab.await("the focus stays on the screen", "!document.querySelector('dialog') && document.activeElement.closest('main')")
	tab.move("/runs")
	tab.await("the right person has released it", "/released by \\S*dev/.test(document.querySelector('tbody').innerText)")
	tab.lacks("of 3 nodes done", "of 6 nodes done")
	tab.await("no hold is called by its playbook", "!document.querySelector('tbody').innerText.includes('builtin.hold')")
}

func patchByKeyboard(in *installation, tab *tab) {
	for _, cluster := range []string{"billing", "orders"} {
		in.applyText(fmt.Sprintf(`{apiVersion: replicante.io/v1, kind: Cluster, metadata: {name: %s}, spec: {windows: [{cron: "0 21 * * %d", for: 1h}]}}`,
			cluster, time.Now().UTC().AddDate(0, 0, 3).Weekday()))
	}
	tab.move("/clusters")
	tab.awaitIn(".counters", "3 nodes have pending updates oldest fact: 3 h")
	tab.awaitIn(".counters", "unknown on 2 nodes")
	tab.checkRunScreen("updates")
	tab.tabTo(`document.querySelector('a[href$="need=updates"]')`)
	tab.press(kb.Enter)
	tab.enter("Patch 3 nodes")
	tab.awaitRows(1, "billing-1, billing-3,orders-2")
	tab.enter("Start this campaign")
	tab.awaitIn("dialog", "The campaign begins with 1 cluster.")
	tab.enter("Start")
	tab.awaitIn("h1", "builtin.patch on 2 clusters")
	tab.await("the campaign waits", state("waiting"))
	tab.move("/schedules")
	tab.awaitIn(".agenda", "The waiting campaign builtin.patch can continue on billing")
}
