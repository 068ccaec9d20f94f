//go:build integration

package page_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp/kb"
)

// historyPlaybook fails on the node that its param names. The playbook and its step have names of maximum length.
var historyPlaybook = fmt.Sprintf(`apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: %s}
spec:
  params:
    - {name: broken, type: string, default: none}
  stages:
    - name: work
      health: none
      batch: 12
      steps:
        - {name: drain, action: agent.replicante.io/test.success}
        - {name: %s, action: agent.replicante.io/test.fail, when: 'node.id == params.broken'}
`, longName("patch-"), longName("install_"))

func TestHistoryCanBeSearchedAndCompared(t *testing.T) {
	t.Parallel()
	in, name := install(t), longName("patch-")
	apply := func(text string) {
		file := filepath.Join(t.TempDir(), "patch.yaml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		in.Do("apply", "-f", file)
	}
	apply(historyPlaybook)
	start := func(args ...string) string {
		var started run
		if err := json.Unmarshal([]byte(in.Do(append([]string{"run", "start", "-o", "json"}, args...)...)), &started); err != nil {
			t.Fatal(err)
		}
		return started.ID
	}
	start(name, "--reason", "kernel update")
	start(name, "--param", "broken=node-3", "--reason", "new disks")
	start(name, "--param", "broken=node-3")
	start("failing-node")
	tab := openTab(t, openBrowser(t), in.link())
	tab.awaitText("this action always fails")
	rows := func(n int) string {
		return fmt.Sprintf("!document.querySelector('[aria-busy=true]') && document.querySelectorAll('tr[data-row]').length === %d", n)
	}
	check := func(screen string) {
		t.Helper()
		tab.checkWidths(screen)
		tab.checkWithAxe(screen)
	}

	// Finding last week's runs of a cluster takes two clicks.
	tab.visit(in.url("/runs"))
	tab.await("all runs have ended", rows(4)+" && document.querySelectorAll('tr .state:is(.good, .bad)').length === 4")
	tab.inClicks(2, func() {
		tab.click("demo")
		tab.click("Last 7 days")
	})
	tab.awaitText("replictl run list --cluster demo --since 7d")
	tab.await("the runs of last week", rows(4))
	check("runs")
	for width, most := range map[int64]int{390: 180, 1024: 75, 1440: 75} {
		tab.size(width, 900)
		if high := eval[float64](tab, "Math.max(...[...document.querySelectorAll('tr[data-row]')].map((row) => row.offsetHeight))"); int(high) > most {
			t.Errorf("at %d px a row is %.0f px high", width, high)
		}
		tab.await("each row says when", "[...document.querySelectorAll('tr[data-row]')].every((row) => row.querySelector('time').getClientRects().length)")
	}
	tab.size(1280, 900)
	tab.fill("find", "ILING")
	tab.await("the run with a part of its name", rows(1)+" && "+found("td", "failing-node"))
	tab.click("Clear the filters")
	tab.await("reasons are suggested", `document.querySelector('#suggested-reason option[value="new disks"]')`)
	tab.fill("person", "dev")
	tab.fill("reason", "kernel")
	tab.await("the run with that reason", rows(1)+" && "+found("q", "kernel update"))
	tab.visit(in.url("/runs?since=2020-01-01T00:00:00Z&until=2020-02-01T00:00:00Z"))
	tab.awaitText("No run matches")
	tab.checkWidths("runs from a time to another")
	tab.click("Today")
	tab.await("the runs since midnight", "location.search === '?since=today' && !document.querySelector('[aria-busy=true], .problem')")

	// The playbook's screen shows how long its runs take, and which runs failed.
	tab.visit(in.url("/playbooks/" + name))
	for _, text := range []string{"of the last 3 runs", "usual duration", "67 %", "2 of 3 runs"} {
		tab.awaitText(text)
	}
	if bars := eval[string](tab, "[...document.querySelectorAll('.run-bars li a')].map((bar) => bar.ariaLabel.split(' ')[0]).join()"); bars != "done,failed,failed" {
		t.Errorf("the bars are %s", bars)
	}
	for list, first := range map[string]string{"Steps": longName("install_"), "Nodes": "node-3"} {
		if text := eval[string](tab, `document.querySelector('[aria-label="`+list+` that fail most"] li').innerText`); !strings.HasPrefix(text, first) || !strings.Contains(text, "2 runs") {
			t.Errorf("%s that fail most begin with %q", list, text)
		}
	}
	check("the history of a playbook")
	eval[bool](tab, `document.querySelector('.run-bars a[tabindex="0"]').focus(); true`)
	tab.press(kb.Home)
	tab.awaitText("kernel update")
	tab.click("node-3")
	tab.await("the latest failure of the node", "location.pathname.startsWith('/runs/') && location.search === '?node=node-3'")

	// A node lists what was done to it.
	tab.visit(in.url("/clusters/demo?node=node-3"))
	tab.await("three runs acted on the node", "document.querySelectorAll('.node-history li').length === 3")
	tab.awaitText("drain, " + longName("install_") + " (failed)")
	tab.awaitText("new disks")
	check("the history of a node")

	// A run under way is compared with the earlier ones.
	apply(strings.Replace(historyPlaybook, "      health: none\n", "      health: none\n      approval: {message: wait}\n", 1))
	tab.visit(in.url("/runs/" + start(name)))
	tab.await("the usual duration", `/\d+ \w+ so far; it usually takes [\d.]+ \w+\. See 1 earlier run/.test(document.body.innerText)`)
}
