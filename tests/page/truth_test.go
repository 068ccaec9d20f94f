//go:build integration

package page_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

// TestThePageTellsWhatRunsDoAndObeysTheLastDecision does several tasks with runs that wait, fail and stand still.
func TestThePageTellsWhatRunsDoAndObeysTheLastDecision(t *testing.T) {
	t.Parallel()
	var nodes []simulated
	for _, cluster := range []string{"billing", "mail", "search"} {
		for i := 1; i <= 3; i++ {
			nodes = append(nodes, simulated{cluster: cluster, name: fmt.Sprint(cluster, "-", i)})
		}
	}
	in, _ := installWith(t, nodes)
	in.Do("apply", "-f", "testdata/truth.yaml")
	in.applyText(fmt.Sprintf(`{apiVersion: replicante.io/v1, kind: Cluster, metadata: {name: billing}, spec: {windows: [{cron: "0 22 * * %d", for: 1h}]}}`,
		time.Now().UTC().AddDate(0, 0, 3).Weekday()))
	failed := in.begin("failing-node")
	wait.Until(t, "the run has failed", func() bool { return in.run(failed).State == "FAILED" })
	halfWay := in.begin("two-stages")
	waiting := in.begin("rolling-restart", "--cluster", "billing", "-p", "ticks=1")
	in.begin("doomed", "--cluster", "search")
	tab := openTab(t, openBrowser(t), in.link())

	t.Run("what is wrong now", func(t *testing.T) { seeWhatIsWrong(tab.within(t)) })
	t.Run("a viewer, and somebody without a role", func(t *testing.T) { browseWithoutRights(in, tab.within(t), waiting) })
	t.Run("why it waits, on a phone", func(t *testing.T) { ignoreOnlyTheWindow(in, tab.within(t), waiting) })
	t.Run("one count everywhere", func(t *testing.T) { compareCounts(in, tab.within(t), halfWay) })
	t.Run("the control plane dies and comes back", func(t *testing.T) { takeBackAResume(in, tab.within(t), halfWay) })
}

func seeWhatIsWrong(tab *tab) {
	tab.size(390, 780)
	tab.awaitIn(".counters", "2 failed runs")
	tab.awaitIn(".counters", "2 waiting")
	tab.awaitIn("#failed", "failing doomed")
	tab.awaitIn("#failed", "failed failing-node")
	if bottom := eval[float64](tab, "document.querySelector('#failed').getBoundingClientRect().bottom"); bottom > 780 {
		tab.t.Errorf("the failures end %v px down, below the first screen", bottom)
	}
	tab.checkRunScreen("now")
	tab.click("doomed")
	tab.await("the run is failing", state("failing"))
	tab.awaitIn(".run-progress", "1 failed")
	tab.lacks("about ", "max_failures")
}

// lacks fails the test if the screen shows any of these texts.
func (tab *tab) lacks(texts ...string) {
	tab.t.Helper()
	shown := eval[string](tab, "document.querySelector('main').innerText")
	for _, text := range texts {
		if strings.Contains(shown, text) {
			tab.t.Errorf("the screen says %q", text)
		}
	}
}

func browseWithoutRights(in *installation, tab *tab, id string) {
	in.Do("auth", "bind", "admin", "--group", "dba")
	token := strings.TrimSpace(in.Do("auth", "token", "create", "visitor", "--user", "visitor"))
	tab.visit(link.FindString(in.replictlAs(token, "page")))
	tab.awaitText("You have no role yet")
	tab.awaitText("Ask the group dba for the role viewer")
	tab.checkWithAxe("without a role")
	in.Do("auth", "bind", "viewer", "--user", "visitor")
	tab.visit(in.url("/runs/" + id))
	tab.awaitText("To pause, resume or cancel it, you need the role operator for billing. Ask the group dba.")
	asks := in.begin("approved-stage", "--cluster", "mail")
	tab.move("/")
	tab.awaitIn("#person", "Waits for an approver")
	in.Do("run", "cancel", asks)
	tab.visit(link.FindString(in.Do("page")))
	tab.awaitIn(".settings summary", "dev")
}

func ignoreOnlyTheWindow(in *installation, tab *tab, id string) {
	tab.click("rolling-restart")
	tab.await("the run waits", state("waiting"))
	tab.awaitIn(".sentence", "no window of the cluster is open")
	tab.await("the override", found("button", "Ignore the window"))
	tab.lacks("--override", "about ", "batch 0")
	if !eval[bool](tab, `!document.querySelector('main button.main') && document.querySelector('.sentence').getBoundingClientRect().bottom <= document.querySelector('.commands').getBoundingClientRect().top`) {
		tab.t.Error("there is a main button, or the reason does not come first")
	}
	tab.checkRunScreen("waiting")
	tab.click("Ignore the window")
	tab.awaitIn("dialog", "outside the windows of the cluster; no other rule is lifted")
	tab.fill("Reason", "agreed with billing")
	tab.click("Ignore the window")
	tab.awaitIn(".byline", "ignores window")
	var run record.Run
	in.Read(&run, "run", "get", id)
	if run.OverrideLimit || !slices.Equal(run.Override, []record.Rule{record.RuleWindow}) {
		tab.t.Errorf("the run overrides %v, and all limits: %v", run.Override, run.OverrideLimit)
	}
	tab.size(1280, 900)
	tab.click("Audit")
	tab.awaitIn("tbody tr", "override: window")
	tab.awaitIn("tbody tr", "agreed with billing")
}

func compareCounts(in *installation, tab *tab, id string) {
	in.Do("run", "pause", id)
	for _, screen := range []string{"Now", "Runs"} {
		tab.clickOn(screen, found("nav a", screen))
		tab.await("the count on "+screen, "[...document.querySelectorAll('tr')].some((row) => /two-stages[^]*8\\/12/.test(row.innerText) && row.querySelector('.bar .good'))")
	}
	tab.click("two-stages")
	tab.awaitIn(".run-progress", "8 of 12 restarted, 4 left")
	tab.awaitIn(".run-stages", "1 of 2")
	tab.click("Resume")
	tab.awaitIn("dialog", "4 nodes left in stage restart")
	tab.click("Back")
}

func takeBackAResume(in *installation, tab *tab, id string) {
	// If the server refuses a retry, the result of the first attempt is still unknown.
	eval[bool](tab, `(window.realFetch = fetch, window.sent = 0, window.fetch = (path, how) => !path.endsWith('/resume') ? realFetch(path, how) :
		sent++ ? Promise.resolve(Response.json({detail: 'too many requests'}, {status: 429})) : Promise.reject(new TypeError()), true)`)
	tab.click("Resume")
	tab.click("Resume")
	tab.awaitIn("dialog", "too many requests")
	tab.click("Back")
	tab.awaitIn(".notice", "It may have arrived")
	tab.click("Dismiss")
	eval[bool](tab, "(window.fetch = realFetch, true)")

	// The network loses the command or its response, and the page cannot tell which. The following refresh of the run is delayed.
	eval[bool](tab, `(window.realFetch = fetch, window.late = Promise.withResolvers(), window.fetch = (path, how) => path.endsWith('/resume') ? Promise.reject(new TypeError()) :
		path.endsWith(`+quote(id)+`) ? (window.asked = true, late.promise.then(() => realFetch(path, how)).finally(() => window.answered = true)) : realFetch(path, how), true)`)
	tab.click("Resume")
	tab.click("Resume")
	tab.awaitText("Trying again")
	tab.press(kb.Escape)
	tab.awaitIn(".notice", "It may have arrived")
	tab.await("the refresh of the run", "window.asked")
	tab.clickOn("Runs", found("nav a", "Runs"))
	tab.awaitText("failing-node")
	eval[bool](tab, "(window.fetch = realFetch, late.resolve(), true)")
	tab.await("the late answer", "window.answered")
	tab.click("two-stages")

	tab.click("Resume")
	in.Kill()
	tab.click("Resume")
	tab.awaitText("Trying again")
	tab.click("Back")
	tab.awaitIn(".notice", "It was not sent")
	tab.click("Now")
	tab.awaitText("There is nothing to show until the server answers again")

	in.Start()
	tab.awaitIn("#person", "paused two-stages")
	tab.clickOn("Runs", found("nav a", "Runs"))
	tab.awaitText("failing-node")
	// Block the next read while a minute passes. Any retry would have been sent before that read.
	eval[bool](tab, `(window.realFetch = fetch, window.late = Promise.withResolvers(), window.asked = false, window.fetch = (path, how) =>
		how.method === 'GET' && path.includes('/runs') ? (window.asked = true, late.promise.then(() => realFetch(path, how))) : realFetch(path, how), true)`)
	tab.await("the next read", "window.asked")
	eval[bool](tab, "(window.realNow = Date.now, Date.now = () => realNow() + 60000, true)")
	tab.awaitIn(".freshness", "old")
	eval[bool](tab, "(window.fetch = realFetch, late.resolve(), true)")
	tab.awaitIn(".freshness", "live")
	var entries []record.AuditEntry
	if err := json.Unmarshal([]byte(in.Do("audit", "--run", id, "--operation", "resume-run", "-o", "json")), &entries); err != nil || len(entries) > 0 || in.run(id).State != "PAUSED" {
		tab.t.Errorf("the run is %s after %+v (%v)", in.run(id).State, entries, err)
	}
}
