//go:build integration

package page_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// longDocuments have the longest names that are allowed. Their playbook fails on one node, and then waits for the approval of a batch of 500.
const longDocuments = `apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: PLAYBOOK, version: 1.0.0, labels: {LABEL: LABEL}}
spec:
  description: PLAYBOOK
  params: [{name: PARAM, type: string, default: PARAM}]
  stages:
    - name: CANARY
      pick: 2
      batch: 2
      health: none
      max_failures: 1
      steps:
        - {name: STEP, action: agent.replicante.io/test.success, args: {PARAM: "${params.PARAM}"}}
        - {name: break, action: agent.replicante.io/test.fail, when: 'node.id == "NODE"'}
    - name: STAGE
      approval: {message: STAGE}
      batch: 500
      health: none
      steps: [{name: STEP, action: agent.replicante.io/test.success}]
---
apiVersion: replicante.io/v1
kind: Campaign
metadata: {name: CAMPAIGN}
spec:
  stages: [{name: STAGE, approval: required, run: {playbook: PLAYBOOK}}]
---
apiVersion: replicante.io/v1
kind: Cluster
metadata: {name: CLUSTER, labels: {LABEL: LABEL}}
spec: {description: CLUSTER}
---
apiVersion: replicante.io/v1
kind: Schedule
metadata: {name: SCHEDULE}
spec: {playbook: PLAYBOOK, cluster: CLUSTER, at: LATER}
---
apiVersion: replicante.io/v1
kind: Freeze
metadata: {name: FREEZE}
spec: {clusters: [OTHER], to: LATER, reason: FREEZE}
`

func TestNoScreenIsWiderThanItsWindow(t *testing.T) {
	t.Parallel()
	pairs := []string{"LATER", time.Now().Add(3 * time.Hour).UTC().Format(time.RFC3339), "NODE", longName("n000")}
	for _, name := range strings.Fields("PLAYBOOK LABEL PARAM CANARY STEP STAGE CAMPAIGN CLUSTER SCHEDULE FREEZE OTHER USER") {
		pairs = append(pairs, name, longName(strings.ToLower(name)))
	}
	long := strings.NewReplacer(pairs...).Replace
	nodes := []simulated{{cluster: long("OTHER"), name: long("NODE"), unhealthy: long("OTHER")}}
	for i := range 502 {
		nodes = append(nodes, simulated{cluster: long("CLUSTER"), name: longName(fmt.Sprintf("n%03d", i))})
	}
	in, _ := installWith(t, nodes, "--agents", "1")
	in.applyText(long(longDocuments))
	in.Do("auth", "bind", "operator", "--user", long("USER"))
	in.Do("auth", "bind", "viewer", "--user", long("USER"), "--clusters", long("CLUSTER"), "--playbooks", long("PLAYBOOK"))
	token := strings.TrimSpace(in.Do("auth", "token", "create", long("USER"), "--user", long("USER")))
	start := func(name string, flags ...string) string {
		return runOf(t, in.replictlAs(token, append([]string{"run", "start", long(name), "--cluster", long("CLUSTER"), "--reason", long("USER"), "-o", "json"}, flags...)...)).ID
	}
	in.Do("run", "cancel", start("PLAYBOOK"))
	run := start("PLAYBOOK", "--if-busy", "queue")
	queued := start("PLAYBOOK", "--if-busy", "queue")
	campaign := start("CAMPAIGN")
	in.applyText(strings.Replace(long(longDocuments), "1.0.0", "1.0.1", 1))

	tab := openTab(t, openBrowser(t), in.link())
	tab.size(widths[0], 400) // a low window is drawn faster
	tab.awaitText("Needs a person")
	// Each entry has a path and a text to wait for, then pairs of a click and a text. The screen is checked after each text appears.
	screens := [][]string{
		{"/", "Approve or reject it"},
		{"/?all=clusters", "SCHEDULE", "Jump to", "Go to Runs"},
		{"/runs", "CAMPAIGN"},
		{"/runs/" + run, "What will happen", "Approve", "replictl run approve"},
		{"/runs/" + run + "?as=table&node=NODE", "this action always fails"},
		{"/runs/" + run + "?view=timeline&event=0", "run created"},
		{"/runs/" + queued, "has to end first", "Cancel", "replictl run cancel"},
		{"/runs/" + campaign, "STAGE", "Approve", "replictl run approve"},
		{"/start?playbook=PLAYBOOK&cluster=CLUSTER", "Optional params", "Optional params", "PARAM", "Plan", "502 nodes): ", "Start this run", "replictl run start"},
		{"/start?playbook=CAMPAIGN", "A pattern of their names", "Plan", "Start this campaign"},
		{"/clusters", "not healthy"},
		{"/clusters/CLUSTER", "NODE"},
		{"/clusters/CLUSTER?node=NODE", "What was done to it", "Disable", "replictl node disable"},
		{"/clusters/OTHER", "NODE"},
		{"/playbooks", "CAMPAIGN"},
		{"/playbooks/PLAYBOOK", "apiVersion"},
		{"/playbooks/PLAYBOOK/edit", "no problems", "Compare", "revision", "Plan", "cluster"},
		{"/schedules", "FREEZE"},
		{"/schedules?schedule=SCHEDULE", "Suspend"},
		{"/schedules?freeze=FREEZE", "Delete"},
		{"/audit", "start-run", "done", "request id"},
		{"/access", "Revoke", "Give a role", "replictl auth bind"},
		{"/docs/", "Replicante Playbooks"},
		{"/docs/reference/playbook", "apiVersion"},
	}
	for _, path := range eval[[]string](tab, "[...document.querySelectorAll('nav a')].map((a) => a.pathname)") {
		if !slices.ContainsFunc(screens, func(screen []string) bool { return strings.Split(screen[0], "?")[0] == path }) {
			t.Errorf("%s is in the navigation, but is not checked here", path)
		}
	}
	for i, screen := range screens {
		t.Run(strconv.Itoa(i), func(inner *testing.T) {
			tab.t = inner
			defer func() { tab.t = t }()
			tab.move(long(screen[0]))
			for i := 1; i < len(screen); i += 2 {
				if i > 1 {
					tab.click(screen[i-1])
				}
				tab.awaitText(long(screen[i]))
				tab.await("all was read", "!document.body.innerText.includes('Reading…')")
				tab.checkWidths(strings.Join(screen[:i], ", "))
			}
		})
	}
}

// move navigates without a page load, as the browser's Back button does.
// It goes through an empty screen to clear the previous content.
func (tab *tab) move(path string) {
	tab.t.Helper()
	if strings.HasPrefix(path, "/docs/") {
		tab.visit(eval[string](tab, "location.origin") + path)
		return
	}
	eval[bool](tab, `(async () => {
		document.querySelector('dialog[open]')?.dispatchEvent(new Event('cancel'))
		for (const path of ['/nowhere', `+quote(path)+`]) {
			history.pushState(null, '', path)
			dispatchEvent(new PopStateEvent('popstate'))
			await new Promise((rendered) => setTimeout(rendered))
		}
		return true
	})()`)
}
