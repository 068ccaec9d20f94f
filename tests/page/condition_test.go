//go:build integration

package page_test

import (
	"testing"

	"github.com/replicante-io/playbooks/record"
)

// reporting returns the facts of a driver that checks both writes and the next start.
func reporting(state record.WriteState, next record.NextStart) *record.Upkeep {
	writes := record.WritesReport{State: state}
	if state == record.WritesDown {
		writes.Cause, writes.Advice = "The disk is full.", "Make room."
	}
	return &record.Upkeep{Driver: "redis", Writes: &writes, NextStart: &next}
}

func TestThePageShowsAnOutageOutsideARunAndHowItEnded(t *testing.T) {
	t.Parallel()
	up := reporting(record.WritesUp, record.NextStart{})
	in, agents := installWith(t, []simulated{
		{cluster: "orders", name: "db-1", primary: true, upkeep: up},
		{cluster: "queue", name: "db-1", primary: true, upkeep: up},
	})
	tab := openTab(t, openBrowser(t), in.link())
	tab.awaitPart("Clusters", "demo 12 nodes all healthy settings not checked, writes unknown orders 1 node all healthy queue")

	for i := range 2 {
		agents.report(i, func(n *simulated) { n.upkeep = reporting(record.WritesDown, record.NextStart{}) })
	}
	tab.awaitIn(".counters .bad", "2 clusters with problems")
	tab.awaitIn(".tile.bad:first-child", "orders 1 node writes are down")
	tab.checkRunScreen("condition-now")
	tab.move("/clusters")
	tab.awaitIn(".fleet .state.bad", "writes are down")
	tab.checkRunScreen("condition-clusters")
	tab.move("/clusters/orders")
	tab.awaitMessage(".condition .bad", "writes are down", "The disk is full.", "Make room.")
	tab.awaitCard("db-1", "writes are down")

	agents.report(0, func(n *simulated) { n.upkeep = up })
	agents.report(1, func(n *simulated) { n.upkeep = &record.Upkeep{Driver: "redis"} })
	tab.awaitIn(".condition", "No findings.")
	tab.click("History")
	tab.awaitIn("[data-kind=writes_down]", "s (The disk is full)")
	tab.move("/clusters/queue?view=history")
	tab.awaitIn("[data-kind=writes_down].bad", "no node could tell")
	tab.awaitIn(".condition", "It is unknown whether all shards take writes.")
	tab.move("/")
	tab.awaitIn(".counters", "0 clusters with problems")
	tab.awaitPart("Clusters", "orders 1 node all healthy queue .* writes unknown")
}

func TestThePageShowsThatAHealthyServerWouldNotStartAgain(t *testing.T) {
	t.Parallel()
	const headline, cause, advice = "db-2 would not start again", "Line 41 of /etc/redis.conf has an unknown directive.", "Correct that line."
	expect := func(next record.NextStart) func(*simulated) {
		return func(n *simulated) { n.upkeep = &record.Upkeep{Driver: "redis", NextStart: &next} }
	}
	in, agents := installWith(t, []simulated{
		{cluster: "orders", name: "db-1", primary: true, upkeep: reporting(record.WritesUp, record.NextStart{Changes: 2})},
		{cluster: "orders", name: "db-2"},
		{cluster: "orders", name: "db-3"},
	})
	in.applyText(`{apiVersion: replicante.io/v1, kind: Playbook, metadata: {name: asks}, spec: {confirmation: required,
  stages: [{name: all, steps: [{name: rest, sleep: 1s}]}]}}`)
	tab := openTab(t, openBrowser(t), in.link())
	tab.awaitPart("Clusters", "orders 3 nodes all healthy 1 note, settings not checked")

	agents.report(1, expect(record.NextStart{Harms: []record.Harm{{Kind: record.HarmFileError, Cause: cause, Advice: advice}}}))
	tab.awaitIn(".tile.bad", "would not start again db-2")
	tab.click("db-2")
	tab.awaitMessage("aside .banner.bad", headline, cause, advice)
	tab.checkRunScreen("condition-node")
	tab.move("/clusters/orders")
	tab.awaitMessage(".condition .bad", headline, cause, advice)
	tab.awaitIn(".condition details:not([open])", "1 note")
	tab.awaitIn(".condition", "Settings are not checked on 1 node.")
	tab.awaitCard("db-2", "would not start again")
	tab.awaitIn(".node-table tr[data-row]", "would not start again")
	tab.checkRunScreen("condition-cluster")

	tab.move("/start?playbook=asks&cluster=orders")
	tab.awaitMessage(".plan .grave", headline, cause, advice)
	tab.click("Start this run")
	tab.awaitIn("dialog", headline)
	tab.checkRunScreen("condition-start")
	tab.click("Start")
	tab.click("Confirm…")
	tab.awaitMessage("dialog .grave", headline, cause, advice)
	tab.click("Back")

	agents.report(1, expect(record.NextStart{}))
	tab.move("/clusters/orders?view=history")
	tab.awaitIn("[data-kind=finding].bad", "db-2 would not")
	tab.awaitIn("[data-kind=finding]", "found for")
	tab.await("the error is gone", "!document.querySelector('.condition .bad')")
}
