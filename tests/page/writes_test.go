//go:build integration

package page_test

import (
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
)

func TestThePageShowsOtherWorkAndPutsAnOutageFirst(t *testing.T) {
	t.Parallel()
	writes := func(report record.WritesReport) *record.Upkeep {
		return &record.Upkeep{Driver: "redis", Writes: &report}
	}
	backup := []record.OtherWork{{Kind: record.WorkBackup, What: "a dump is being saved", Since: time.Now().Add(-time.Hour)}}
	in, agents := installWith(t, []simulated{
		{cluster: "orders", name: "db-1", primary: true, upkeep: writes(record.WritesReport{State: record.WritesUp}), restart: &record.StartReport{}},
		{cluster: "orders", name: "db-2", upkeep: &record.Upkeep{Driver: "redis"}, restart: &record.StartReport{}},
		{cluster: "orders", name: "db-3", upkeep: &record.Upkeep{Driver: "redis", OtherWork: backup}, restart: &record.StartReport{}},
	})
	tab := openTab(t, openBrowser(t), in.link())
	tab.awaitText("orders")
	tab.move("/start?playbook=builtin.restart&cluster=orders")
	tab.awaitIn(".plan", "db-3 is busy with a backup")
	tab.move("/clusters/orders?node=db-3")
	tab.awaitIn("aside", "a dump is being saved; began 1 h")

	id := in.begin("builtin.restart", "--cluster", "orders", "--param", "first_settle=0s", "--yes") // restarts db-2, so the outage begins during the run
	tab.move("/runs/" + id)
	tab.awaitMessage(".sentence", "db-3 is busy with a backup", "a dump is being saved", "without a deadline")
	tab.awaitText("Ignore other work")
	tab.awaitText("Writes: up.")

	agents.change(0, func(n *simulated) {
		n.upkeep = writes(record.WritesReport{State: record.WritesDown, Cause: "The disk is full.", Advice: "Make room."})
	})
	tab.awaitMessage(".outages .bad", "have been down since", "The disk is full.", "Make room.")
	const once = "document.querySelector('main').innerText.split('The disk is full').length === 2"
	tab.move("/clusters/orders")
	tab.awaitIn(".condition .bad", "The disk is full. Make room.")
	tab.awaitIn(".run-line", "writes down builtin.restart")
	tab.await("the cluster tells the outage once", once)
	tab.checkRunScreen("writes-cluster")
	tab.move("/runs/" + id)
	tab.awaitText("What will happen")
	tab.await("the run tells the outage once", once)
	tab.checkRunScreen("writes-run")
	for _, screen := range []string{"/clusters", "/playbooks/builtin.restart", "/schedules", "/runs"} {
		tab.move(screen)
		tab.awaitIn(".outages .bad", "The disk is full. Make room. builtin.restart on orders")
		tab.await(screen+" tells the outage once", once)
	}
	tab.awaitIn("tr[data-row] .state.bad", "writes down")
	tab.move("/")
	tab.awaitIn("#wrong .bad", "The disk is full. Make room.")
	tab.awaitIn("#person", "Restore writes")
	tab.await("Now tells the outage once", once)
	tab.checkRunScreen("writes-now")

	in.Do("run", "cancel", id)
	tab.move("/runs/" + id)
	tab.awaitIn(".outages .bad", "still down when the run ended")
	tab.awaitText("Longest pause: about")
	tab.move("/clusters/orders?view=history")
	tab.awaitPart("Still going on", "Writes are down.*The disk is full")
	tab.awaitIn("[data-kind=run].bad", "with writes still down")
	tab.checkRunScreen("writes-history")
	if report := in.Do("run", "report", id); !strings.Contains(report, "Longest pause of writes") || !strings.Contains(report, "The disk is full") {
		t.Errorf("want the outage and the longest pause in the report; got:\n%s", report)
	}
}

func TestTheClustersPageShowsASplit(t *testing.T) {
	t.Parallel()
	primary := func(name string, size int) simulated {
		side := &record.Side{Shard: "data", ID: name, Size: size, Origins: []string{"o"}, Repair: "Run REPLICAOF.", Settled: true}
		return simulated{cluster: "orders", name: name, primary: true, upkeep: &record.Upkeep{Driver: "redis", Side: side}}
	}
	in, _ := installWith(t, []simulated{primary("db-1", 2), primary("db-2", 1)})
	tab := openTab(t, openBrowser(t), in.link())
	tab.awaitText("orders")
	tab.move("/clusters/orders")
	tab.awaitMessage("main", "data is split", "separately on db-2", "Run REPLICAOF.")
}
