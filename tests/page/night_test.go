//go:build integration

package page_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestTheFirstScreenAfterABadNightSaysWhatIsWrongAndWhatHasHappened(t *testing.T) {
	t.Parallel()
	up, down := reporting(record.WritesUp, record.NextStart{}), reporting(record.WritesDown, record.NextStart{})
	in, agents := installWith(t, []simulated{
		{cluster: "orders", name: "pg-1", primary: true, upkeep: up},
		{cluster: "queue", name: "redis-1", primary: true, upkeep: up},
		{cluster: "billing", name: "pg-2", upkeep: up},
		{cluster: "sessions", name: "redis-1", primary: true, upkeep: up},
		{cluster: "sessions", name: "redis-2", upkeep: up},
		{cluster: "billing", name: "pg-1", primary: true, upkeep: up, zone: strings.Repeat("w", 200)},
	}, "--agents", "3")
	tab := openTab(t, openBrowser(t), in.link())
	tab.size(1440, 900)
	tab.awaitIn("#wrong", "No cluster has an error or a warning.")

	failed := in.begin("failing-node")
	agents.report(0, func(n *simulated) { n.upkeep = down })
	agents.report(1, func(n *simulated) { n.upkeep = down })
	agents.report(2, func(n *simulated) {
		n.upkeep = reporting(record.WritesUp, record.NextStart{Harms: []record.Harm{{Kind: record.HarmFileError,
			Cause: "Line 41 of /etc/postgresql/postgresql.conf has an unknown setting.", Advice: "Correct that line."}}})
	})
	agents.report(3, func(n *simulated) { n.primary = false })
	agents.report(4, func(n *simulated) { n.primary = true })
	tab.awaitIn("#wrong h2", "3 errors")
	agents.report(1, func(n *simulated) { n.upkeep = up })
	wait.Until(t, "the run has failed", func() bool { return in.run(failed).State == "FAILED" })
	in.Do("run", "pause", in.begin("rolling-restart", "-p", "ticks=1"))

	tab.awaitPart("What is wrong", `2 errors error for .* orders Writes are down.*Make room\. error for .* billing Node pg-2 would not start again Line 41 .* Correct that line\.`)
	tab.awaitMessage("#wrong .bad", "writes are down", "The disk is full.", "Make room.")
	tab.await("the title counts the errors", "document.title.startsWith('(2) Now')")
	tab.awaitIn("#person", "rolling-restart")
	tab.awaitIn(".happened [data-kind=writes_down]", "queue writes were down for")
	tab.awaitIn(".happened [data-kind=primary]", "sessions failover: node redis-2 took over")
	if printed := in.Do("cluster", "history", "-A"); !strings.Contains(printed, "queue: writes were down for") || !strings.Contains(printed, "orders: writes are down") {
		t.Errorf("replictl prints\n%s", printed)
	}
	tab.checkRunScreen("night")

	tab.size(390, 844)
	tab.await("a phone has the same order", `['#wrong', '#person', '#failed', '.happened', '#clusters'].map((part) => document.querySelector(part).getBoundingClientRect().top)
		.every((top, i, tops) => i === 0 || top > tops[i - 1])`)
	tab.move("/clusters")
	tab.await("every screen's title counts the errors", "document.title.startsWith('(2) Clusters')")
	tab.awaitText("What is behind")
	tab.await("the clusters come first, and Now is whole", "document.querySelector('.fleet').getBoundingClientRect().top < 300 && "+
		found("nav a", "Now")+".getBoundingClientRect().left >= document.querySelector('nav').getBoundingClientRect().left")
	if dir := os.Getenv("RUN_SHOTS"); dir != "" {
		tab.shoot(filepath.Join(dir, "night-clusters-small.png"))
	}
	tab.click("What is behind")
	tab.awaitText("need a restart")

	tab.size(1440, 900)
	tab.move("/clusters/billing")
	tab.await("long attributes take one line", "[...document.querySelectorAll('.attributes')].some((e) => e.innerText.includes('www') && e.offsetHeight < 25 && e.offsetWidth > 60)")

	in.Kill()
	tab.awaitIn(".trouble", "If no other replicore process is running, all runs wait")
}

func TestARunThatWaitsForADeadAgentNeedsAPerson(t *testing.T) {
	t.Parallel()
	in, agents := installWith(t, []simulated{{cluster: "search", name: "es-1"}}, "--agents", "1")
	in.applyText(`{apiVersion: replicante.io/v1, kind: Playbook, metadata: {name: patient}, spec: {membership: {grace: 1h},
  stages: [{name: all, steps: [{name: work, action: agent.replicante.io/test.success}]}]}}`)
	agents.change(0, func(n *simulated) { n.silent = true })
	in.begin("patient", "--cluster", "search")
	tab := openTab(t, openBrowser(t), in.link())
	tab.awaitIn("#person", "Look at es-1")
	tab.awaitIn(".counters", "1 run needs a person")
}
