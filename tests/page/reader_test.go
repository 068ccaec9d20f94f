//go:build integration

package page_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// A login link also works if somebody else is logged in, or if the page is already open.
func TestALinkLogsInWhoeverOpensIt(t *testing.T) {
	t.Parallel()
	in := install(t)
	in.Do("auth", "bind", "viewer", "--user", "bob")
	bob := strings.TrimSpace(in.Do("auth", "token", "create", "bob", "--user", "bob"))
	linkOf := func(token string) string { return link.FindString(in.replictlAs(token, "page")) }
	browser := openBrowser(t)
	tab := openTab(t, browser, linkOf(bob))
	is := func(who string) string {
		return "document.querySelector('.settings summary').innerText.trim() === " + quote(who)
	}
	tab.await("bob is logged in", is("bob"))
	tab.visit(linkOf("")) // the browser only changes what is after the #
	tab.await("dev is logged in", is("dev"))
	other := openTab(t, browser, linkOf(bob))
	other.await("bob is logged in again", is("bob"))
}

// No text is cut off, and the navigation shows the current screen.
func TestOnAPhoneEverythingIsVisible(t *testing.T) {
	t.Parallel()
	in := install(t)
	in.Do("apply", "-f", "testdata/nightly.yaml")
	in.Do("run", "start", "failing-node")
	tab := openTab(t, openBrowser(t), in.link())
	tab.awaitText("this action always fails")
	tab.size(360, 740)
	for path, ready := range map[string]string{
		"/": "this action always fails", "/runs": "this action always fails", "/clusters": "all healthy", "/clusters/demo": "node-12", "/playbooks": "One node fails",
		"/schedules": "peak season", "/audit": "start-run", "/access": "tokens named dev",
	} {
		tab.visit(in.url(path))
		tab.awaitText(ready)
		tab.await(path+" names itself in the navigation", `(() => {
			const nav = document.querySelector('nav').getBoundingClientRect(), current = document.querySelector('nav [aria-current]').getBoundingClientRect()
			return current.left >= nav.left && current.right <= nav.right })()`)
		cut := eval[[]string](tab, `[document.documentElement, ...document.querySelectorAll('.table, td')].filter((e) => e.getClientRects().length && e.scrollWidth > e.clientWidth + 1).map((e) => e.innerText.slice(0, 80))`)
		if len(cut) > 0 {
			t.Errorf("%s is cut off: %q", path, cut)
		}
	}
}

// If the cluster has changed since the user saw the plan, the page shows the new plan before it starts the run.
func TestAChangedPlanIsShownBeforeTheStart(t *testing.T) {
	t.Parallel()
	in := install(t)
	tab := openTab(t, openBrowser(t), in.link())
	tab.awaitText("Nothing waits for a decision")
	tab.visit(in.url("/start?playbook=rolling-restart")) // there is one cluster only
	tab.awaitText("Optional params")
	tab.awaitText("(12 nodes): ready")
	in.Do("node", "disable", "node-7", "--reason", "its disk is replaced")
	tab.click("Start this run")
	tab.awaitText("The cluster has changed since you saw the plan")
	if eval[bool](tab, "!!document.querySelector('dialog[open]')") {
		t.Error("the run could be started without showing the new plan")
	}
	tab.click("Start this run")
	tab.awaitIn("dialog", "replictl run start rolling-restart")
}

// history is a fake control plane with many runs.
type history struct {
	large
	runs atomic.Int64
}

func (h *history) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	switch r.URL.Path {
	case "/api/v1/runs":
	case "/api/v1/agenda":
		_, _ = io.WriteString(w, `{"days": []}`)
	case "/api/v1/schedules":
		_, _ = io.WriteString(w, schedules)
		return
	default:
		w.Header().Del("Content-Type")
		h.large.ServeHTTP(w, r)
		return
	}
	newest := int(h.runs.Load())
	if cursor := r.URL.Query().Get("cursor"); cursor != "" {
		newest, _ = strconv.Atoi(cursor) // the page sends back a cursor from this server
	}
	items, next := []any{}, max(newest-100, 0)
	for i := newest; i > next; i-- {
		items = append(items, map[string]any{"id": fmt.Sprintf("%08d", i), "cluster": "orders", "state": "DONE", "created_ts": time.Unix(int64(i), 0).UTC(), "counts": map[string]int{"DONE": 1},
			"playbook": map[string]any{"name": fmt.Sprintf("restart-%d.", i), "revision": 1}, "stages": []any{}})
	}
	answer := map[string]any{"items": items, "next_cursor": ""}
	if next > 0 {
		answer["next_cursor"] = strconv.Itoa(next)
	}
	_ = json.NewEncoder(w).Encode(answer)
}

// schedules lists two schedules. The last run of one has failed. The other has a run in progress, and skipped its next start.
const schedules = `{"next_cursor": "", "items": [
	{"name": "nightly", "spec": {"playbook": "backup", "cluster": "orders"}, "last_run_id": "r1", "last_run_state": "FAILED", "results": [{"state": "STARTED", "run_id": "r1"}]},
	{"name": "hourly", "spec": {"playbook": "compact", "cluster": "orders"}, "last_run_id": "r2", "last_run_state": "RUNNING",
		"results": [{"state": "SKIPPED", "reason": {"code": "running", "message": "run r2 was in the way"}}, {"state": "STARTED", "run_id": "r2"}]}]}`

func TestAScheduleSaysHowItsLastRunEnded(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(&history{})
	t.Cleanup(server.Close)
	tab := openTab(t, openBrowser(t), server.URL+"/schedules")
	tab.await("the run that failed", found("tr", "failed\tnightly"))
	tab.await("the run that goes on", found("tr", "running\thourly"))
	tab.awaitText("run r2 was in the way")
}

// The list has no gap, however many runs were added after the older pages were loaded.
func TestNoRunIsMissingBetweenNewAndOlderOnes(t *testing.T) {
	t.Parallel()
	plane := &history{}
	plane.runs.Store(150)
	server := httptest.NewServer(plane)
	t.Cleanup(server.Close)
	tab := openTab(t, openBrowser(t), server.URL+"/runs")
	rows := func(n int) string { return fmt.Sprintf("document.querySelectorAll('tr[data-row]').length === %d", n) }
	tab.await("the newest runs", rows(100))
	tab.click("Older runs")
	tab.await("all runs", rows(150))
	plane.runs.Add(20)
	tab.await("new runs come before them", rows(170))
	plane.runs.Add(120)
	tab.click("Newer runs")
	tab.await("the newest runs", "document.querySelector('tr[data-row]').innerText.includes('restart-290.') && "+rows(100))
}
