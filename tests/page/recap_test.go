//go:build integration

package page_test

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"

	"github.com/replicante-io/playbooks/tests/wait"
)

// startBlockedCampaign starts a campaign with a cluster in each situation.
// Cluster billing is done, cache has failed, and search hangs in a command.
// Cluster ledger is frozen, mail is outside its window, orders is queued behind a paused run, and users waits for its turn.
func startBlockedCampaign(t *testing.T) (in *installation, campaign string) {
	t.Helper()
	var nodes []simulated
	for cluster := range strings.FieldsSeq("billing cache ledger mail orders search users") {
		for i := 1; i <= 3; i++ {
			nodes = append(nodes, simulated{cluster: cluster, name: "db-" + strconv.Itoa(i)})
		}
	}
	in, _ = installWith(t, nodes, "--agents", "40")
	in.Do("apply", "-f", "testdata/obstacles.yaml")
	in.applyText("{apiVersion: replicante.io/v1, kind: Freeze, metadata: {name: audit}, spec: {clusters: [ledger], reason: the books are closed, to: " +
		time.Now().Add(48*time.Hour).Format(time.RFC3339) + "}}")
	paused := in.begin("repair", "--cluster", "orders")
	wait.Until(t, "the run in orders is paused", func() bool { return in.run(paused).State == "PAUSED" })
	return in, in.begin("patch-all", "--reason", "CVE | 7.4.1")
}

func TestAnOperatorFindsWhatBlocksACampaignAndReportsAFailure(t *testing.T) {
	t.Parallel()
	in, campaign := startBlockedCampaign(t)
	tab := openTab(t, openBrowser(t), in.link())
	task := func(name string, do func(t *testing.T)) {
		t.Run(name, func(inner *testing.T) {
			tab.t = inner
			defer func() { tab.t = t }()
			do(inner)
		})
	}
	rowsOf := func(table string) string {
		return `[...document.querySelectorAll('table[aria-label=` + table + `] tbody tr')].map((row) => row.innerText.replace(/\s+/g, ' ').trim())`
	}
	campaignRow := found("a[href$='"+campaign+"']", "patch-all")

	task("which cluster blocks a campaign, and why", func(t *testing.T) {
		tab.inClicks(1, func() { tab.clickOn("the campaign", campaignRow) })
		rows := [][3]string{
			{"failed", "cache", "this action always fails"},
			{"running", "search", "takes much longer than the others did: step migrate has been running on node db-1 since"},
			{"waiting", "ledger", "it is frozen by freeze audit: the books are closed"},
			{"waiting", "mail", "no window of the cluster is open"},
			{"waiting", "orders", "has to end first. That run is paused"},
			{"pending", "users", "waits for its turn"},
			{"done", "billing", ""},
			{"skipped", "demo", "no stage selects the cluster"},
		}
		for i, row := range rows {
			tab.await(fmt.Sprint("row ", i+1, " says ", row), fmt.Sprintf("((row) => row.startsWith(%s) && row.includes(%s))(%s[%d])", quote(row[0]+" "+row[1]), quote(row[2]), rowsOf("Clusters"), i))
		}
		tab.await("progress and duration", `/ \d+ s$/.test(`+rowsOf("Clusters")+`[6]) && document.querySelector('[aria-label=Clusters] [aria-label="3 done"]')`)
		tab.checkWithAxe("a campaign")
		tab.checkWidths("a campaign")
		printed := strings.Split(in.Do("run", "nodes", campaign), "\n")[1:]
		for i, row := range rows {
			if !strings.HasPrefix(printed[i], row[1]) || !strings.Contains(printed[i], row[2]) {
				t.Errorf("want replictl to say %v; got %q", row, printed[i])
			}
		}
		for _, row := range rows[1:5] {
			tab.clickOn(row[1], found("tr[data-row]", row[0]+"\t"+row[1])+".querySelector('.state')")
			tab.awaitIn("aside", row[2])
		}
		tab.press(kb.Escape)
		tab.clickOn("the box of cache", "document.querySelector('[aria-label^=\"Cluster cache\"]')")
		tab.clickOn("the retry", "document.querySelector('.run-chosen .main')")
		tab.awaitText("replictl run retry " + campaign + " --node cache")
		tab.press(kb.Escape)
		tab.move("/runs/" + campaign + "?view=timeline")
		tab.await("a lane for each cluster, the failed one first", "((lanes) => lanes.length === 8 && lanes[0].innerText.includes('cache'))(document.querySelectorAll('button.lane'))")
		if report := in.Do("run", "report", campaign); !strings.Contains(report, "| ledger | waiting | all |  | it is frozen") || !strings.Contains(report, "### cache/db-2: failed") {
			t.Errorf("want the obstacles in the report; got\n%s", report)
		}
	})

	var failed string
	task("a run has a timeline with every event and command", func(t *testing.T) {
		failed = in.begin("failing-node", "-p", "node=node-30", "--reason", "a | b\n# c \x1b[31mred")
		tab.move("/runs/" + failed + "?view=timeline&event=0")
		tab.await("the failed node is first", "document.querySelector('button.lane').innerText.includes('node-30') && document.querySelector('button.lane .bad[title^=break]')")
		hasFailed := func() bool { return in.run(failed).State == "FAILED" }
		wait.Until(t, "the run has failed", hasFailed)
		in.Do("run", "retry", failed, "--override", "limit", "--reason", "the disk was replaced")
		tab.await("the second attempt", "document.querySelector('button.lane [title^=\"break, attempt 2\"]')")
		wait.Until(t, "the run has failed again", hasFailed)
		tab.await("who has overridden what, and why", rowsOf("Commands")+".some((row) => /dev .token. overridden: limit: the disk was replaced/.test(row))")
		events := strings.Count(in.Do("run", "events", failed, "-o", "json"), `"seq"`)
		tab.await("the first events", rowsOf("Events")+".length === 100 && "+rowsOf("Events")+"[0].includes('run created')")
		tab.checkWidths("a timeline")
		tab.fill("page", strconv.Itoa((events+99)/100))
		tab.await("the last event", fmt.Sprintf("/^%d .*run finished/.test(%s.at(-1))", events, rowsOf("Events")))
		tab.checkWithAxe("a timeline")
		eval[bool](tab, "document.activeElement.blur(), true")
		tab.press("j")
		tab.press(kb.Enter)
		tab.await("the keyboard opens a lane", "document.querySelector('aside h2').innerText === 'node-30'")
	})

	task("write the report of a failed run", func(t *testing.T) {
		printed := in.Do("run", "report", failed)
		for _, want := range []string{"# failing-node on demo: failed\n", "| Requested by | dev (token) |", `| Reason | a \| b # c red |`, "| Param node | node-30 |", "| Overrides | limit |",
			"### node-30: failed", "this action always fails", "| dev (token) | overridden: limit: the disk was replaced |", `| run created: a \| b # c red |`} {
			if !strings.Contains(printed, want) || !regexp.MustCompile(`Why \|\n[-|]+\n\| node-30 \| failed`).MatchString(printed) {
				t.Fatalf("want %q, and the failed node first; got\n%s", want, printed)
			}
		}
		// Safari allows a clipboard write only during the click.
		eval[bool](tab, `((write) => navigator.clipboard.write = (items) => {
			if (window.event?.type !== 'click') __wrong.push('the clipboard was written after the click')
			return write(items).then(async () => { window.__copied = await (await items[0].getType('text/plain')).text() })
		})(navigator.clipboard.write.bind(navigator.clipboard)), true`)
		tab.move("/")
		tab.inClicks(2, func() {
			tab.clickOn("the failed run", found("a[href$='"+failed+"']", "failing-node"))
			tab.click("Copy report")
		})
		tab.awaitText("Report copied")
		if copied := eval[string](tab, "window.__copied"); copied != printed {
			t.Errorf("want what replictl prints; got\n%s", copied)
		}
		eval[bool](tab, "Object.defineProperty(navigator, 'clipboard', {value: undefined}), true") // as on plain HTTP
		tab.clickOn("the button", "document.querySelector('.title [aria-live]')")
		tab.await("the report is selected", "((e) => e.value.slice(e.selectionStart, e.selectionEnd))(document.querySelector('dialog textarea')) === "+quote(printed))
		tab.checkWithAxe("the report")
	})
}
