//go:build integration

package page_test

import (
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/replicante-io/playbooks/tests/wait"
)

// nightDocuments set up one night's events. The first %s is the due time of a schedule, and the second is the end of a freeze.
const nightDocuments = `apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: compact}
spec:
  description: Compact the data files.
  stages:
    - name: compact
      health: none
      steps: [{name: compact, action: agent.replicante.io/test.loop, args: {count: 3000, delay: 1s}, timeout: 1h}]
---
apiVersion: replicante.io/v1
kind: Schedule
metadata: {name: tonight}
spec: {playbook: compact, cluster: sessions, at: %s}
---
apiVersion: replicante.io/v1
kind: Freeze
metadata: {name: peak}
spec: {clusters: ["pay*"], to: %s, reason: peak season}
`

// applyText stores documents.
func (in *installation) applyText(documents string) {
	in.T.Helper()
	file := filepath.Join(in.T.TempDir(), "documents.yaml")
	if err := os.WriteFile(file, []byte(documents), 0o600); err != nil {
		in.T.Fatal(err)
	}
	in.Do("apply", "-f", file)
}

// begin starts a run, and returns its id.
func (in *installation) begin(args ...string) string {
	in.T.Helper()
	return runOf(in.T, in.Do(append([]string{"run", "start", "-o", "json"}, args...)...)).ID
}

// part returns a JavaScript expression for the text of the section with the given heading.
func part(heading string) string {
	return found("section", heading) + `.innerText.replace(/\s+/g, ' ')`
}

// awaitPart waits until the section with a heading matches a regular expression.
func (tab *tab) awaitPart(heading, pattern string) {
	tab.t.Helper()
	tab.await(heading+" shows "+pattern, "new RegExp("+quote(pattern)+").test("+part(heading)+")")
}

// jump opens the search with its key, and types a text.
func (tab *tab) jump(text string) {
	tab.t.Helper()
	tab.press("/")
	tab.await("the search has the focus", "document.activeElement.role === 'combobox'")
	tab.press(text)
}

func TestANightOnThePage(t *testing.T) {
	t.Parallel()
	in, agents := installWith(t, []simulated{
		{cluster: "search", name: "es-1", journal: t.TempDir()},
		{cluster: "orders", name: "pg-1"}, {cluster: "orders", name: "pg-2", unhealthy: "replication has stopped"},
		{cluster: "payments", name: "pg-1"}, {cluster: "sessions", name: "redis-1"},
	}, "--agents", "3")
	thaw := time.Now().Add(5 * time.Hour).UTC().Truncate(time.Second)
	in.applyText(fmt.Sprintf(nightDocuments, time.Now().Add(150*time.Minute).UTC().Format(time.RFC3339), thaw.Format(time.RFC3339)))
	lost := in.begin("compact", "--cluster", "search")
	running := in.begin("compact", "--reason", "ticket 4711")
	in.begin("rolling-restart", "--if-busy", "queue")
	in.begin("failing-node", "--if-busy", "queue")
	wait.Until(in.T, "the action runs", func() bool {
		return regexp.MustCompile(`(?s)"actions".*"state": ?"RUNNING"`).MatchString(in.Do("run", "nodes", lost, "-o", "json"))
	})
	agents.start(0)
	wait.Until(in.T, "the run has failed", func() bool { return in.run(lost).State == "FAILED" })

	browser := openBrowser(t)
	tab := openTab(t, browser, in.link())
	tab.size(1440, 900)
	tab.awaitText("Needs a person")
	task := func(name string, do func(t *testing.T)) {
		t.Run(name, func(inner *testing.T) {
			tab.t, in.T = inner, inner
			defer func() { tab.t, in.T = t, t }()
			tab.visit(in.url("/"))
			tab.awaitText("Needs a person")
			do(inner)
		})
	}

	task("the first screen shows what runs and what is wrong", func(t *testing.T) {
		tab.awaitPart("What is wrong", "1 warning .* orders Node pg-2 .*replication has stopped")
		tab.awaitPart("Needs a person", "compact search Look at 1 node with an unknown result: es-1")
		tab.awaitPart("Running", "compact demo stage compact")
		tab.awaitPart("Queued", "rolling-restart demo run compact of the same cluster has to end first.*failing-node demo")
		tab.awaitPart("Clusters", "orders 2 nodes not healthy pg-2 demo 3 nodes all healthy settings not checked, writes unknown compact running .* "+
			"payments 1 node all healthy settings not checked, writes unknown frozen peak")
		tab.awaitPart("Next 12 hours", "in 2 h.* tonight starts compact on sessions .* Freeze peak ends")
		tab.await("the data is called live", "document.querySelector('.freshness').innerText.endsWith('live')")
		if headings := eval[string](tab, "[...document.querySelectorAll('h2')].filter((e) => e.parentNode.getBoundingClientRect().bottom < innerHeight).map((e) => e.firstChild.data.trim()).join()"); !strings.HasPrefix(headings, "What is wrong,Needs a person,Running,Queued") {
			t.Errorf("without scrolling, the reader sees %s", headings)
		}
		tab.checkWithAxe("Now")
		tab.size(390, 800)
		tab.awaitPart("Running", ` ago`)
		tab.size(1440, 900)
		tab.click("Clusters")
		tab.await("the unhealthy node counts", found("tr", "orders")+".innerText.match(/not healthy\\s+pg-2/)")
		tab.await("the focus has left the menu", "document.activeElement.id === 'main'")
	})

	task("the search finds everything", func(t *testing.T) {
		for _, c := range [][3]string{
			{"orders/pg-2", "/clusters/orders?node=pg-2", "orders – Cluster"},
			{"paym", "/clusters/payments", "payments – Cluster"},
			{"compact", "/playbooks/compact", "compact – Playbook"},
			{"4711", "/runs/" + running, "compact on demo"},
			{"start rolling", "/start?playbook=rolling-restart", "Start"},
			{"audit", "/audit", "Audit"},
		} {
			tab.jump(c[0] + kb.Enter) // before any answer has come
			tab.await(c[0]+" leads to "+c[1], "(location.pathname + location.search).startsWith("+quote(c[1])+") && document.title.startsWith("+quote(c[2])+")")
		}
		tab.fill("caller", "dev")
		tab.click("operation")
		tab.do(chromedp.KeyEvent("k", chromedp.KeyModifiers(chromedp.ModifierCtrl)))
		tab.await("the search has the focus", "document.activeElement.role === 'combobox'")
		tab.press("pg-1")
		tab.await("both nodes are found", "/pg-1\\s+orders.*pg-1\\s+payments/s.test(document.querySelector('[role=listbox][aria-busy=false]').innerText)")
		tab.checkWithAxe("the search")
		tab.press(kb.ArrowDown + kb.Enter)
		tab.await("the second one is shown", "location.pathname === '/clusters/payments' && document.querySelector('aside h2').innerText === 'pg-1'")

		tab.jump("cancel compact" + kb.Enter)
		tab.awaitText("replictl run cancel " + running)
		if state := in.run(running).State; state != "RUNNING" {
			t.Errorf("the run is %s before the dialog was confirmed", state)
		}
	})

	task("the server's sentences have the reader's times", func(t *testing.T) {
		if _, err := chromedp.Call(tab.ctx, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: "Asia/Tokyo"}); err != nil {
			t.Fatal(err)
		}
		in.applyText("{apiVersion: replicante.io/v1, kind: Freeze, metadata: {name: now}, spec: {clusters: [demo], to: " + thaw.Format(time.RFC3339) + "}}")
		in.Do("run", "cancel", running, "--kill")
		tab.await("the time in Tokyo", "/The run continues at [-\\d ]*"+thaw.Add(9*time.Hour).Format(time.TimeOnly)+"/.test(document.body.innerText)")
		tab.jump("utc" + kb.Enter)
		tab.await("the time in UTC", "/The run continues at [-\\d ]*"+thaw.Format(time.TimeOnly)+"Z/.test(document.body.innerText)")
	})

	task("a colleague gets read access, and the token for it", func(t *testing.T) {
		tab.inClicks(5, func() {
			tab.click("Access")
			tab.click("Give a role")
			tab.fill("Name", "carol")
			tab.awaitText("There is no OpenID provider here, so carol also needs a token")
			tab.click("Give")
			tab.click("Create a token for carol")
			tab.awaitText("has the roles of user carol: viewer")
			tab.click("Create")
		})
		tab.awaitText("This is shown only once")
		token := eval[string](tab, "document.querySelector('dialog pre').innerText")
		in.replictlAs(token, "run", "get", running)
	})

	task("axe finds nothing in the audit of runs, or in the documents", func(t *testing.T) {
		for path, ready := range map[string]string{"/audit": "start-run", "/docs/": "Overview", "/docs/reference/values": "Overview", "/docs/?q=freeze+selector": "sections with"} {
			tab.visit(in.url(path))
			tab.awaitText(ready)
			tab.checkWithAxe(path)
		}
		tab.visit(in.url("/docs/"))
		tab.press("/")
		tab.await("the search of the documents has the focus", "document.activeElement.type === 'search'")
	})
}

// The few clusters with problems must stand out among the healthy clusters.
func TestNowIsReadableWith1000Clusters(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(&large{clusters: 1000})
	t.Cleanup(server.Close)
	tab := openTab(t, openBrowser(t), server.URL)
	tab.size(1440, 900)
	tiles := func(n int) string { return fmt.Sprintf("document.querySelectorAll('.tile').length === %d", n) }
	tab.awaitPart("Clusters", "4 with problems .* 996 quiet shop-0249 5 nodes not healthy db-2")
	tab.await("all fits into the window", tiles(8)+" && document.documentElement.scrollHeight <= innerHeight")
	tab.click("Show all 1,000")
	tab.await("each cluster has a tile", tiles(1000))
	tab.clickOn("the count of unhealthy clusters", found("button", "4"))
	tab.await("only those are left", tiles(4))
}
