//go:build integration

package page_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/replicante-io/playbooks/tests/wait"
)

// TestARunIsFollowedApprovedAndRetried does three tasks on a cluster of 40 nodes.
// It then checks a run with long names and large batches.
func TestARunIsFollowedApprovedAndRetried(t *testing.T) {
	t.Parallel()
	in := install(t, "--agents", "40")
	in.Do("apply", "-f", "testdata/runs.yaml")
	browser := openBrowser(t)
	owner := openTab(t, browser, in.link())
	owner.await("the login", "document.querySelector('nav')")

	t.Run("retry only what failed", func(t *testing.T) { retryWhatFailed(in, owner.within(t)) })
	t.Run("pause, inspect, resume", func(t *testing.T) { pauseInspectResume(in, owner.within(t)) })
	t.Run("approve after seeing what it does", func(t *testing.T) {
		in.Do("auth", "bind", "approver", "--user", "carol")
		carol := strings.TrimSpace(in.Do("auth", "token", "create", "carol", "--user", "carol"))
		tab := owner.within(t)
		tab.visit(link.FindString(in.replictlAs(carol, "page")))
		tab.await("carol is logged in", "document.querySelector('.settings summary').innerText.trim() === 'carol'")
		approveAfterSeeing(in, tab)
	})
	t.Run("long names and large batches", func(t *testing.T) { checkWideRun(owner.within(t)) })
}

// within returns a copy of the tab that reports failures to a subtest.
func (tab *tab) within(t *testing.T) *tab {
	same := *tab
	same.t = t
	return &same
}

// checkRunScreen checks the screen's widths and accessibility. If RUN_SHOTS names a directory, it saves screenshots there.
func (tab *tab) checkRunScreen(screen string) {
	tab.t.Helper()
	tab.checkWidths(screen)
	tab.checkWithAxe(screen)
	if dir := os.Getenv("RUN_SHOTS"); dir != "" {
		size := eval[[]int64](tab, "[innerWidth, innerHeight]")
		tab.shoot(filepath.Join(dir, screen+".png"))
		tab.dark(true)
		tab.shoot(filepath.Join(dir, screen+"-dark.png"))
		tab.size(390, 1500)
		tab.checkWithAxe(screen + ", dark")
		tab.shoot(filepath.Join(dir, screen+"-small.png"))
		tab.dark(false)
		tab.size(size[0], size[1])
	}
}

// awaitIn waits until the element that matches a selector contains a text. It ignores case and collapses white space.
func (tab *tab) awaitIn(selector, text string) {
	tab.t.Helper()
	wait.Within(*pageTimeout).For(tab.t, selector+" has "+quote(text), func() error {
		shown := eval[string](tab, `(document.querySelector(`+quote(selector)+`)?.innerText ?? '').replace(/\s+/g, ' ')`)
		if !strings.Contains(strings.ToLower(shown), strings.ToLower(text)) {
			return fmt.Errorf("it has %q", shown)
		}
		return nil
	})
}

// shiftClick shift-clicks an element. The JavaScript expression point computes the position from the element e and its rectangle r.
func (tab *tab) shiftClick(selector, point string) {
	tab.t.Helper()
	tab.await(selector, "document.querySelector("+quote(selector)+")")
	at := eval[[]float64](tab, "((e) => { e.scrollIntoView({block: 'center'}); const r = e.getBoundingClientRect(); return "+point+" })(document.querySelector("+quote(selector)+"))")
	tab.do(chromedp.MouseClickXY(at[0], at[1], chromedp.ButtonModifiers(kb.ModifierShift)))
}

func retryWhatFailed(in *installation, tab *tab) {
	id := runOf(tab.t, in.Do("run", "start", "patch", "-o", "json")).ID
	tab.visitRun(in.url("/runs/" + id))
	tab.await("both retries", found("button", "Retry only 2 failed")+" && "+found("button.main", "Continue with 39 nodes"))
	tab.inClicks(2, func() {
		tab.click("Retry only 2 failed")
		tab.awaitIn("dialog", "replictl run retry "+id+" --failed")
		tab.awaitIn("dialog", "concerns 2 nodes")
		tab.click("Retry")
	})
	tab.awaitIn(".run-stages", "failed patch (retry 1) 1 node failed")
	tab.await("the run has ended again", state("failed")+" && "+found("button.main", "Continue with 39 nodes"))
	if counts := in.run(id).Counts; counts["FAILED"] != 2 || counts["NOT_REACHED"] != 37 {
		tab.t.Errorf("after the retry of what failed: %v", counts)
	}

	tab.awaitText("Shift-click chooses")
	tab.shiftClick("canvas", "[r.left + 10, r.top + 10]") // node-1 is done
	tab.shiftClick("canvas", "[r.left + 10, r.bottom - 12]")
	tab.awaitText("1 node chosen")
	tab.checkRunScreen("retry-cells")
	tab.click("Clear")
	tab.fill("as", "table")
	tab.shiftClick("[aria-label^='Node node-4:']", "[r.left + 5, r.top + 5]")
	tab.awaitText("1 node chosen")
	tab.shiftClick("[aria-label^='Node node-6:']", "[r.left + 5, r.top + 5]")
	tab.click("Retry 3 chosen")
	tab.awaitIn("dialog", "--node node-4 --node node-5 --node node-6")
	tab.checkRunScreen("retry-chosen")
	tab.click("Retry")
	tab.await("the chosen nodes are done", found("button.main", "Continue with 36 nodes")+" && !document.querySelector('.run-chosen')")

	corrected := filepath.Join(tab.t.TempDir(), "patch.yaml")
	if err := os.WriteFile(corrected, []byte(`{apiVersion: replicante.io/v1, kind: Playbook, metadata: {name: patch},
  spec: {stages: [{name: corrected, batch: "100%", health: none, steps: [{name: s, action: agent.replicante.io/test.success}]}]}}`), 0o600); err != nil {
		tab.t.Fatal(err)
	}
	in.Do("apply", "-f", corrected)
	tab.visitRun(in.url("/runs/" + id))
	tab.click("Continue with 36 nodes")
	tab.clickOn("the latest revision", "document.querySelector('dialog input[type=checkbox]')")
	tab.awaitIn("dialog", "--revision latest")
	tab.click("Retry")
	tab.awaitIn(".run-stages", "corrected")
	tab.await("the new run is done", state("done"))
}

func pauseInspectResume(in *installation, tab *tab) {
	id := runOf(tab.t, in.Do("run", "start", "restart", "-o", "json")).ID
	tab.visitRun(in.url("/runs/" + id))
	tab.awaitIn(".run-progress", "29 of 40 restarted")
	tab.click("Pause")
	tab.click("Pause")
	tab.await("the run is paused", state("paused"))
	tab.awaitIn(".run-progress", "29 of 40 restarted, 11 left, about 3 h")
	tab.await("cells are green", `(() => { const c = document.querySelector('canvas'), [red, green, blue] = c.getContext('2d').getImageData(c.width / 2 + 30, 2, 1, 1).data; return green > red && green > blue })()`)
	tab.awaitIn(".run-ahead", "restart 11 more nodes in 3 batches")
	tab.awaitIn(".run-ahead", "node-1 primary verify 40 nodes in 1 batch")
	tab.checkRunScreen("paused")

	rows := func(state string, n int) {
		tab.t.Helper()
		tab.await(fmt.Sprintf("%d nodes are %s", n, state), fmt.Sprintf(`document.querySelectorAll('table[aria-label=Nodes] .state[title=%s]').length === %d`, state, n))
	}
	tab.fill("as", "table")
	rows("DONE", 29)
	tab.click("done\tcheck")
	rows("DONE", 40)
	tab.click("pending\tverify")
	rows("PENDING", 40)
	tab.click("Whole run")
	rows("WAITING", 40)
	tab.click("Follow the run")
	rows("PENDING", 11)

	tab.click("Resume")
	tab.click("Resume")
	tab.await("the run goes on with the pause between its batches", state("waiting"))
	in.Do("run", "cancel", id)
	tab.await("the run has ended", state("cancelled"))

	tab.visit(in.url("/start?playbook=restart&cluster=demo"))
	tab.awaitText("Revision 1")
	tab.awaitText("40 nodes): ")
	tab.checkRunScreen("plan")
}

func approveAfterSeeing(in *installation, tab *tab) {
	id := runOf(tab.t, in.Do("run", "start", "upgrade", "-o", "json")).ID
	tab.visitRun(in.url("/runs/" + id))
	tab.awaitIn(".run-stages", "needs approval others not begun; will take 39 nodes in 4 batches")
	tab.awaitIn(".run-progress", "Stage others: 0 of 39 upgraded")
	tab.checkRunScreen("waits")
	in.Do("node", "disable", "node-9", "--reason", "its disk is replaced")
	tab.awaitIn(".run-ahead", "others 38 nodes")
	tab.inClicks(2, func() {
		tab.click("Approve")
		tab.awaitIn("dialog", "concerns 38 nodes")
		tab.awaitIn("dialog", "Is the canary healthy?")
		tab.awaitIn("dialog .run-changes", "node-9 is disabled now")
		tab.awaitIn("dialog [aria-label='What will happen']", "test.success version=7.4")
		tab.awaitIn("dialog [aria-label='What will happen']", "node-1 primary")
		tab.awaitIn("dialog [aria-label='What has happened']", "done node-2 upgrade: done")
		tab.checkRunScreen("approve")
		tab.click("Approve")
	})
	tab.await("the run is done", state("done"))
	if out := in.Do("run", "plan", id); !strings.Contains(out, "has no further stage") {
		tab.t.Errorf("the plan of a run that has ended:\n%s", out)
	}
}

// wideRun is a fake control plane with one run.
// The run has names of maximum length, and two batches of 500 nodes that await approval.
type wideRun struct{ large }

// numbered is a name of 63 characters.
func numbered(prefix string, n int) string {
	return fmt.Sprintf("%s%0*d", prefix, 63-len(prefix), n)
}

func (p *wideRun) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	type object = map[string]any
	names, planned, of := make([]string, 1002), make([]object, 1002), make([]int, 1002)
	for i := range names {
		names[i], of[i] = numbered("node", i), -1
		planned[i] = object{"node": names[i], "role": "PRIMARY", "steps": []object{{"step": numbered("step", 1), "args": object{"peer": names[i]}}}}
	}
	of[0], of[1] = 0, 1
	first, second, now := numbered("canary", 1), numbered("others", 2), time.Now()
	waits := object{"for": "approval", "stage": second, "since": now, "message": "stage " + second + " waits for its approval"}
	run := object{"id": largeRun, "cluster": numbered("cluster", 1), "state": "RUNNING", "seq": 1, "created_ts": now, "start_ts": now, "waiting": waits, "activity": "NEEDS_APPROVAL",
		"playbook": object{"name": numbered("playbook", 1), "revision": 1}, "counts": object{"FAILED": 1, "WAITING": 1, "PENDING": 1000},
		"maintenance": object{"state": "OFF", "already_on": true, "since": now},
		"stages": []object{
			{"name": first, "pass": "main", "pass_number": 1, "state": "DONE", "batch": 1, "batches": 1, "total": 2, "counts": object{"DONE": 1, "FAILED": 1}, "start_ts": now, "end_ts": now},
			{"name": second, "pass": "main", "pass_number": 1, "state": "PENDING", "waiting": waits}}}
	failed := object{"node": names[0], "state": "FAILED", "error": object{"message": "it has failed on " + names[0]},
		"actions": []object{{"stage": first, "pass": "main", "step": numbered("step", 1), "state": "FAILED", "start_ts": now, "stdout_tail": "unpacked " + strings.Repeat("x", 300)}}}
	answer, known := map[string]any{
		"":                   run,
		"/grid":              object{"revision": "r", "nodes": names},
		"/grid/" + first:     object{"revision": "r", "seq": 1, "states": object{"values": []string{"FAILED", "DONE"}, "of": of}, "batches": object{"values": []any{}, "of": of}},
		"/nodes":             object{"items": []object{failed}},
		"/nodes/" + names[0]: failed,
		"/nodes/" + names[1]: object{"node": names[1], "state": "DONE"},
		"/commands":          object{"items": []object{{"verb": "approve", "stage": second, "nodes": 1000, "consequence": "stage " + second + " begins"}}},
		"/plan": object{"playbook": run["playbook"], "summary": object{}, "observed_ts": now, "changes": object{"total": 1, "items": []object{{"kind": "status", "now": "UNHEALTHY", "message": names[9] + " is unhealthy now"}}},
			"stages": []object{{"name": second, "pass": "main", "steps": []object{{"name": numbered("step", 1), "action": numbered("action", 1)}},
				"batches": []object{{"batch": 1, "group": numbered("zone", 1), "nodes": planned[2:502]}, {"batch": 2, "nodes": planned[502:]}}}}},
	}[strings.TrimPrefix(r.URL.Path, "/api/v1/runs/"+largeRun)]
	switch {
	case known:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(answer)
	case strings.HasSuffix(r.URL.Path, "/live"):
		snapshot, _ := json.Marshal(object{"run": run, "grid": "r", "legend": []object{{"state": "PENDING"}}, "states": base64.StdEncoding.EncodeToString(make([]byte, len(names)))})
		w.Header().Set("Content-Type", "text/event-stream")
		_, _ = fmt.Fprintf(w, "event: snapshot\ndata: %s\n\nevent: end\ndata: {}\n\n", snapshot)
	default:
		p.large.ServeHTTP(w, r)
	}
}

func checkWideRun(tab *tab) {
	server := httptest.NewServer(&wideRun{})
	defer server.Close()
	tab.visitRun(server.URL + "/runs/" + largeRun)
	tab.awaitIn(".run-ahead", "1,000 nodes in 2 batches")
	tab.awaitIn(".run-stages", "done with failures")
	tab.awaitText("Maintenance was already on before the run")
	tab.checkRunScreen("wide")
	tab.click("and 476 more")
	tab.click("Approve")
	tab.awaitIn("dialog", "is unhealthy now")
	tab.awaitIn("dialog pre", "unpacked")
	tab.checkRunScreen("wide-approve")
	tab.press(kb.Escape)
	tab.fill("as", "table")
	tab.click("failed\t" + numbered("node", 0))
	tab.await("the panel", "document.querySelector('aside')")
	tab.checkWidths("a wide run with a panel")
}
