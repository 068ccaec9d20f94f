//go:build integration

package page_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/wait"
)

// TestScreensForTheDocuments writes a picture of each screen to the directory SHOTS: see make page-shots.
func TestScreensForTheDocuments(t *testing.T) {
	dir := os.Getenv("SHOTS")
	if dir == "" {
		t.Skip("make page-shots takes pictures")
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	in := installForPictures(t)
	tab := openTab(t, openBrowser(t), in.link())
	tab.size(1360, 860)
	tab.awaitText("Needs a person")
	shoot := func(name string, texts ...string) {
		for _, text := range texts {
			tab.awaitText(text)
		}
		tab.shootWhenRead(dir, name)
	}
	show := func(path, name string, texts ...string) {
		tab.visit(in.url(path))
		shoot(name, texts...)
	}

	failed := in.begin("upgrade", "-p", "ticks=1", "-p", "broken=node-17")
	wait.Until(in.T, "the run has failed", func() bool { return in.run(failed).State == "FAILED" })
	show("/runs/"+failed+"?node=node-17", "node", "Attempts")
	show("/runs/"+failed+"?view=timeline", "timeline", "run created")

	running := in.begin("upgrade", "-p", "ticks=100", "--reason", "security update")
	in.begin("rolling-restart", "--if-busy", "queue")
	tab.visit(in.url("/runs/" + running))
	shoot("run", "20 of 39", "batch 6 with 4 nodes", "15 more nodes")
	tab.dark(true)
	tab.size(390, 780)
	shoot("run-small")
	tab.dark(false)
	tab.size(1360, 860)
	tab.click("Cancel")
	shoot("cancel", "replictl run cancel "+running)
	show("/", "now", "Approve or reject it", "tonight", "not healthy", "Failed in the last")
	tab.jump("re")
	tab.await("the search has ended", "document.querySelector('[role=listbox][aria-busy=false]')?.innerText.includes('redis-1')")
	shoot("jump")

	show("/runs", "runs", "security update")
	tab.visit(in.url("/playbooks/upgrade"))
	tab.awaitText("of the last")
	tab.await("the history is in view", "(scrollTo(0, document.body.scrollHeight), scrollY > 0)")
	shoot("history", "apiVersion")
	show("/playbooks/rolling-restart", "playbook", "apiVersion")
	tab.visit(in.url("/playbooks/rolling-restart/edit"))
	tab.awaitInEditor("apiVersion")
	tab.awaitText("no problems")
	tab.typeAfter("- name: restart", "\rbatsh: 2")
	shoot("editor", "did you mean")
	in.applyText(nextWeek())
	show("/schedules", "agenda", "Only collisions")
	show("/schedules?schedule=nightly", "schedules", "Suspend")
	show("/audit", "audit", "start-run")
	show("/access", "access", "Create a token", "Revoke")

	in, campaign := startBlockedCampaign(t)
	tab.visit(in.link())
	tab.awaitText("patch-all")
	show("/runs/"+campaign, "campaign", "takes much longer")
}

// TestScreensForTheDocumentsShowARollingRestart takes the pictures that need the simulated fleet.
func TestScreensForTheDocumentsShowARollingRestart(t *testing.T) {
	dir := os.Getenv("SHOTS")
	if dir == "" {
		t.Skip("make page-shots takes pictures")
	}
	in := install(t, "--fleet")
	tab := openTab(t, openBrowser(t), in.link())
	tab.size(1360, 674)
	tab.awaitText("sessions")
	in.begin("builtin.restart", "--cluster", "sessions")
	tab.visit(in.url("/clusters/sessions"))
	tab.awaitCard("sessions-4", "done")
	tab.awaitCard("sessions-1", "step restart", "it is starting")
	tab.awaitCard("sessions-2", "next")
	tab.shoot(filepath.Join(dir, "picture.png"))

	tab.size(1360, 860)
	in.Do("node", "hold", "sessions-staging-3", "-c", "sessions-staging", "--reason", "a new disk")
	for _, shot := range [][3]string{
		{"cluster-history", "/clusters/sessions-staging?view=history", "failover"},
		{"differences", "/clusters/sessions-staging?view=differences", "The next restart"},
		{"cluster", "/clusters/sessions-staging?node=sessions-staging-3", "Release…"},
		{"clusters", "/clusters", "to patch"},
		{"start", "/start?playbook=builtin.restart&cluster=sessions-staging", "What clients will notice"},
	} {
		tab.visit(in.url(shot[1]))
		tab.awaitText(shot[2])
		tab.shootWhenRead(dir, shot[0])
	}
}

// shootWhenRead saves a picture. If DARK_SHOTS names a directory, it saves the dark picture there, for review.
func (tab *tab) shootWhenRead(dir, name string) {
	tab.await("all was read", "!document.body.innerText.includes('Reading…')")
	tab.shoot(filepath.Join(dir, name+".png"))
	if dark := os.Getenv("DARK_SHOTS"); dark != "" {
		tab.dark(true)
		tab.shoot(filepath.Join(dark, name+".png"))
		tab.dark(false)
	}
}

// installForPictures starts an installation with a few clusters, a history of runs, and an approval that somebody waits for.
func installForPictures(t *testing.T) *installation {
	t.Helper()
	var nodes []simulated
	for cluster, prefix := range map[string]string{"orders": "pg-", "payments": "pg-", "search": "es-", "sessions": "redis-"} {
		for i := 1; i <= 5; i++ {
			node := simulated{cluster: cluster, name: prefix + strconv.Itoa(i), primary: i == 1}
			if cluster == "orders" && i == 3 {
				node.unhealthy = "replication has stopped"
			}
			nodes = append(nodes, node)
		}
	}
	in, _ := installWith(t, nodes, "--agents", "40")
	in.Do("apply", "-f", "testdata/shots.yaml", "-f", "testdata/nightly.yaml")
	hours := func(n time.Duration) string {
		return time.Now().Add(n * time.Hour).UTC().Truncate(time.Hour).Format(time.RFC3339)
	}
	in.applyText(fmt.Sprintf(nightDocuments, hours(3), hours(8)))
	for i, ticks := range []int{9, 10, 12, 9, 11, 10, 19, 10, 9, 11, 12, 10} {
		broken := map[int]string{3: "redis-3", 7: "redis-3", 9: "redis-5"}[i]
		id := in.begin("upgrade", "--cluster", "sessions", "-p", fmt.Sprint("ticks=", ticks), "-p", "broken="+broken)
		wait.Until(in.T, "the run has ended", func() bool { state := in.run(id).State; return state == "DONE" || state == "FAILED" })
	}
	in.Do("auth", "bind", "operator", "--user", "bob")
	bob := strings.TrimSpace(in.Do("auth", "token", "create", "bob", "--user", "bob"))
	in.replictlAs(bob, "run", "start", "approved-stage", "--cluster", "search")
	return in
}
