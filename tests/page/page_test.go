//go:build integration

package page_test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// The operator gets from the login link to the end of a run without a terminal.
func TestAnOperatorHandlesRunsFromThePageAlone(t *testing.T) {
	t.Parallel()
	in := install(t)
	tab := openTab(t, openBrowser(t), in.link())
	tab.awaitText("Nothing waits for a decision")

	tab.click("Start")
	tab.fill("Playbook", "rolling-restart")
	tab.fill("Cluster", "demo")
	tab.click("Optional params")
	tab.fill("ticks", "8")
	tab.awaitText("rolling-restart on demo (12 nodes): ready")
	tab.click("Start this run")
	tab.awaitIn("dialog", "replictl run start rolling-restart --cluster demo")
	tab.fill("Reason", "tried from the page")
	tab.click("Start")
	tab.await("the run is shown", "location.pathname.startsWith('/runs/')")
	id := strings.TrimPrefix(eval[string](tab, "location.pathname"), "/runs/")

	tab.await("the run works", state("running"))
	tab.click("Pause")
	tab.awaitText("new action starts until the run is resumed")
	tab.click("Pause")
	tab.await("the run is paused", state("paused"))
	if known := in.run(id); known.State != "PAUSED" {
		t.Errorf("replictl says that the run is %s", known.State)
	}
	tab.click("Resume")
	tab.awaitText("run continues where each node was")
	tab.click("Resume")
	tab.await("the run is done", state("done"))
	tab.awaitText("12 nodes done")
	if known := in.run(id); known.State != "DONE" || known.Counts["DONE"] != 12 {
		t.Errorf("replictl knows of %+v", known)
	}
}

// state returns a JavaScript expression that is true if the page shows the run in the given state.
func state(words string) string {
	return "document.querySelector('.sentence .state')?.innerText.trim() === " + quote(words)
}

const confirmed = `{apiVersion: replicante.io/v1, kind: Playbook, metadata: {name: confirmed}, spec: {
  params: [{name: batch, type: int, min: 1, max: 3, default: 1}], confirmation: {message: "Is it drained?"},
  stages: [{name: nap, batch: "${params.batch}", health: none, steps: [{name: rest, sleep: 1h}]}]}}`

func TestARequesterConfirmsFromThePageAndSeesTheRunSleep(t *testing.T) {
	t.Parallel()
	in := install(t)
	in.Apply(confirmed)
	token := regexp.MustCompile(`rpl_\S+`).FindString(in.Do("auth", "token", "create", "bob", "--user", "bob"))
	in.Do("auth", "bind", "operator", "--user", "bob")
	in.replictlAs(token, "run", "start", "confirmed", "-p", "batch=3")

	bob := openTab(t, openBrowser(t), in.url("/"))
	bob.fill("Token", token)
	bob.click("Log in with the token")
	bob.awaitText("confirm or cancel it")
	bob.press("n")
	bob.press("\r")
	bob.await("the state", state("needs confirmation"))
	bob.awaitText("sleeps for 1h")
	bob.click("Confirm")
	bob.awaitText("gets its place in the queue")
	bob.click("Confirm")
	bob.awaitText("and 2 more nodes sleeps for 1 h")
}

func TestAStageIsApprovedAndANodeRetriedFromThePage(t *testing.T) {
	t.Parallel()
	in := install(t)
	token := regexp.MustCompile(`rpl_\S+`).FindString(in.Do("auth", "token", "create", "bob", "--user", "bob"))
	in.Do("auth", "bind", "operator", "--user", "bob")
	in.replictlAs(token, "run", "start", "approved-stage")
	in.Do("run", "start", "failing-node", "--if-busy", "queue")

	browser := openBrowser(t)
	tab := openTab(t, browser, in.link())
	tab.awaitText("approve or reject it")
	tab.press("n") // the next thing that needs a person
	tab.press("\r")
	tab.awaitText("Is the canary healthy?")

	// The run's requester sees only the commands that they may give.
	bob := openTab(t, browser, in.url(eval[string](tab, "location.pathname")), chromedp.WithNewBrowserContext())
	bob.fill("Token", token)
	bob.click("Log in with the token")
	bob.await("the commands for bob", found("button", "Cancel"))
	if eval[bool](bob, "!!("+found("button", "Approve")+")") {
		t.Error("bob is offered to approve his own run")
	}
	bob.awaitText("somebody else has to approve it")
	bob.click("Now")
	bob.awaitText("have somebody else approve it")

	tab.click("Approve")
	tab.awaitText("tage others begins")
	tab.click("Approve")
	tab.await("the run is done", state("done"))

	tab.click("Now")
	tab.awaitText("Failed in the last 24 hours")
	tab.click("failing-node")
	tab.awaitText("What failed")
	tab.click("failed\tnode-2")
	tab.awaitText("this action always fails")
	tab.click("Retry this node")
	tab.awaitText("the others are left alone")
	tab.click("Retry")
	tab.awaitText("work / break, attempt 2")
}

// The page reports the outage, and recovers without a reload.
func TestThePageIsLiveAgainAfterItsReplicaWasKilled(t *testing.T) {
	t.Parallel()
	in := install(t)
	in.Do("run", "start", "rolling-restart", "-p", "ticks=12")
	tab := openTab(t, openBrowser(t), in.link())
	tab.click("rolling-restart")
	tab.await("the run works", state("running"))
	in.Kill()
	tab.awaitText("Reconnecting")
	in.Start()
	tab.await("the page has connected again", "!document.body.innerText.includes('Reconnecting') && document.querySelector('.settings').textContent.includes('term 2')")
	tab.await("the run is done", state("done"))
}

// TestAxeFindsNothing: see https://github.com/dequelabs/axe-core.
func TestAxeFindsNothing(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat(axeScript); err != nil {
		t.Skipf("%v: make web installs it", err)
	}
	in := install(t)
	in.Do("run", "start", "failing-node")
	tab := openTab(t, openBrowser(t), in.link())
	tab.awaitText("Failed in the last 24 hours")
	tab.click("failing-node")
	tab.awaitText("What failed")
	run := eval[string](tab, "location.pathname")
	for _, dark := range []bool{false, true} {
		tab.dark(dark)
		for path, ready := range map[string]string{
			"/": "Failed in the last 24 hours", "/runs": "failing-node", run: "Click a node", run + "?as=table&node=node-2": "Attempts",
			"/start?playbook=rolling-restart&cluster=demo": "Start this run",
			"/clusters": "demo", "/clusters/demo?node=node-1": "Available actions", "/playbooks": "rolling-restart",
			"/playbooks/rolling-restart": "apiVersion", "/schedules": "There is no freeze", "/audit": "start-run", "/access": "Create a token",
		} {
			tab.visit(in.url(path))
			tab.awaitText(ready)
			if path == run {
				tab.click("Retry")
				tab.awaitText("Retry failing-node on demo?")
			}
			tab.checkWithAxe(fmt.Sprintf("%s, dark: %v", path, dark))
		}
	}
}

func TestAStrangerIsAskedToLogIn(t *testing.T) {
	t.Parallel()
	in := install(t)
	tab := openTab(t, openBrowser(t), in.url("/runs"))
	tab.awaitText("Log in with the token")
	tab.fill("Token", "rpl_guessed")
	tab.click("Log in with the token")
	tab.awaitText("the token is not valid")
	data, err := os.ReadFile(in.Data + "/token")
	if err != nil {
		t.Fatal(err)
	}
	tab.fill("Token", strings.TrimSpace(string(data)))
	tab.click("Log in with the token")
	tab.awaitText("No run has been started yet")
	if eval[bool](tab, "document.cookie.includes('rpl_') || JSON.stringify(localStorage).includes('rpl_')") {
		t.Error("scripts can read the token")
	}
	tab.click("dev")
	tab.click("Log out")
	tab.awaitText("Log in with the token")
}
