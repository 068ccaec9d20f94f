//go:build integration

package page_test

import (
	"fmt"
	"testing"

	"github.com/replicante-io/playbooks/tests/wait"
)

// guardedPlaybook waits while any node is unhealthy.
const guardedPlaybook = `apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: guarded}
spec:
  stages:
    - name: restart
      guard: {check: 'nodes.all(n, n.status == "HEALTHY")', timeout: 1h}
      steps: [{name: restart, action: agent.replicante.io/test.success}]
`

// awaitMessage waits until an element shows the three parts of a message, each on its own lines.
func (tab *tab) awaitMessage(selector, headline, cause, advice string) {
	tab.t.Helper()
	tab.awaitIn(selector+" .headline", headline)
	tab.awaitIn(selector+" .cause", cause)
	tab.awaitIn(selector+" .advice", advice)
	tab.await("each part of the message begins below the previous part", `['.headline', '.cause', '.advice']
		.map((part) => document.querySelector(`+quote(selector+" ")+` + part).getBoundingClientRect())
		.every((box, i, boxes) => box.height > 0 && (i === 0 || box.top >= boxes[i - 1].bottom))`)
}

func TestAMessageShowsItsHeadlineCauseAndAdviceSeparately(t *testing.T) {
	t.Parallel()
	var nodes []simulated
	for i := 1; i <= 3; i++ {
		nodes = append(nodes, simulated{cluster: "orders", name: fmt.Sprint("pg-", i), primary: i == 1})
	}
	nodes[2].unhealthy = "replication has stopped"
	in, _ := installWith(t, nodes)
	in.applyText(guardedPlaybook)
	failed := in.begin("failing-node")
	waiting := in.begin("guarded", "--cluster", "orders")
	wait.Until(t, "the run has failed", func() bool { return in.run(failed).State == "FAILED" })
	const expression = "nodes.all("

	tab := openTab(t, openBrowser(t), in.link())
	tab.awaitIn("#waiting .headline", "the guard of stage restart is not true")
	tab.awaitIn("#failed .headline", "nodes failed")
	tab.lacks(expression)
	tab.checkRunScreen("message-now")

	tab.move("/runs")
	tab.awaitIn(".outcome .headline", "the guard of stage restart is not true")
	tab.lacks(expression)
	tab.checkRunScreen("message-runs")

	tab.move("/runs/" + failed)
	tab.awaitMessage(".sentence", "nodes failed", "Node node-", "retry")
	tab.awaitIn("[data-needs] .cause", "this action always fails")
	tab.checkRunScreen("message-failed")

	tab.move("/start?playbook=guarded&cluster=orders")
	tab.awaitIn(".verdict", "would wait")
	tab.awaitMessage(".plan > .warning + .warning", "the guard of stage restart is not true", "pg-3", "once the guard is true")
	tab.lacks(expression)
	tab.checkRunScreen("message-start")

	tab.move("/runs/" + waiting)
	tab.awaitMessage(".sentence", "the guard of stage restart is not true", "false", "continues by itself")
	tab.awaitIn(".sentence", "replication has stopped")
	tab.lacks(expression)
	tab.checkRunScreen("message-waiting")
	tab.click("Timeline")
	tab.awaitIn("[aria-label=Events] .headline", "the guard of stage restart is not true")
	tab.lacks(expression)
}
