//go:build integration

package page_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// The test covers nodes, playbooks, schedules, freezes and access control.
func TestAnInstallationIsManagedFromThePage(t *testing.T) {
	t.Parallel()
	in := install(t)
	in.Do("apply", "-f", "testdata/nightly.yaml")
	browser := openBrowser(t)
	openTab(t, browser, in.link()).awaitText("Nothing waits for a decision") // from then on the browser is logged in
	knows := func(t *testing.T, want string, args ...string) {
		t.Helper()
		if answer := in.Do(args...); !strings.Contains(answer, want) {
			t.Errorf("replictl %s does not say %q:\n%s", strings.Join(args, " "), want, answer)
		}
	}

	t.Run("a program gets a token and a role, and loses the token", func(t *testing.T) {
		tab := openTab(t, browser, in.url("/access"))
		tab.awaitText("You may do everything")
		tab.click("Create a token")
		tab.fill("Name", "ci")
		tab.awaitText("no role is given to any token named ci")
		tab.click("Create")
		tab.awaitText("No role is bound to tokens of this name")
		token := eval[string](tab, "document.querySelector('.secret pre').innerText.trim()")
		tab.press("\x1b") // Escape must not close the dialog, because the token is shown only once
		tab.click("Close")
		tab.click("Give a role")
		tab.fill("To", "token")
		tab.fill("Name", "ci")
		tab.fill("Clusters", "demo")
		tab.awaitText("replictl auth bind viewer --token ci --clusters demo")
		tab.awaitText("any token named ci sees everything: now in 1 cluster with 12 nodes")
		tab.click("Give")
		tab.await("the role is listed", found("td", "tokens named ci"))
		if answer := in.replictlAs(token, "auth", "whoami"); !strings.Contains(answer, "viewer for clusters demo") {
			t.Errorf("the token is not that of ci:\n%s", answer)
		}
		tab.click("Revoke")
		tab.awaitText("give its users another token")
		tab.click("Revoke")
		tab.awaitText("There are no tokens, apart from any in replicore.yaml")
		knows(t, "revoked", "auth", "token", "list")
		tab.visit(in.url("/audit?operation=revoke-token"))
		tab.click("done")
		tab.awaitText("DELETE /api/v1/tokens/")
	})

	t.Run("a node is disabled, enabled and invited", func(t *testing.T) {
		tab := openTab(t, browser, in.url("/clusters"))
		tab.click("demo")
		tab.click("healthy\tnode-3")
		tab.click("Disable")
		tab.fill("Reason", "its disk is replaced")
		tab.awaitText("replictl node disable node-3 --cluster demo --reason 'its disk is replaced'")
		tab.click("Disable")
		tab.await("the node is listed as disabled", found("tr", "disabled\tnode-3"))
		knows(t, "disabled by dev (token): its disk is replaced", "node", "get", "node-3")
		tab.click("Enable")
		tab.awaitText("dev (token) had disabled it: its disk is replaced")
		tab.click("Enable")
		tab.await("the node is listed as healthy", found("tr", "healthy\tnode-3"))
		tab.click("Add a node")
		tab.fill("Node", "node-13")
		tab.click("Get the line")
		tab.awaitText("Add node-13 to demo")
		tab.awaitText("repliagent join https://")
		knows(t, "node node-13 of demo", "auth", "token", "list")
	})

	t.Run("a playbook is shown as it was applied, with what has changed", func(t *testing.T) {
		tab := openTab(t, browser, in.url("/playbooks"))
		tab.click("rolling-restart")
		tab.await("the text", "document.querySelector('.lines.whole')")
		text, file := eval[string](tab, "document.querySelector('.lines').innerText"), filepath.Join(t.TempDir(), "playbook.yaml")
		apply := func(text, want string) {
			t.Helper()
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			knows(t, want, "apply", "-f", file)
		}
		apply(text, "unchanged")
		apply(strings.Replace(text, "default: 4", "default: 6", 1), "created")
		tab.click("2\t1.0.0")
		tab.awaitText("1 added and 1 removed lines from revision 1 to 2")
		tab.await("the change", "document.querySelector('ins').innerText.includes('default: 6') && document.querySelector('del').innerText.includes('default: 4')")
		tab.click("Start a run")
		tab.awaitText("Restart all nodes one by one, the primary last. Revision 2")
	})

	t.Run("documents are applied, after what is wrong with them was said", func(t *testing.T) {
		tab := openTab(t, browser, in.url("/playbooks"))
		tab.click("New playbook")
		tab.awaitInEditor("name: my-playbook")
		file := filepath.Join(t.TempDir(), "playbook.yaml")
		document := "apiVersion: replicante.io/v1\r\nkind: Playbook\r\nmetadata: {name: written-here}\r\nspec:\r\n  stage:\r\n    - {name: one, steps: [{name: one, action: agent.replicante.io/test.success}]}\r\n"
		if err := os.WriteFile(file, []byte(document), 0o600); err != nil {
			t.Fatal(err)
		}
		tab.do(chromedp.SetUploadFiles("input[type=file]", []string{file}))
		tab.await("the problem has its line", found("button", "line 5"))
		tab.typeAfter("stage:", "\bs:")
		tab.awaitText("no problems")
		tab.click("Compare")
		tab.awaitText("This playbook is new")
		tab.click("Apply")
		tab.awaitText("new: playbook written-here")
		tab.click("Apply")
		tab.await("the playbook is shown", "location.pathname === '/playbooks/written-here'")
		knows(t, "written-here", "playbook", "list")
	})

	t.Run("a freeze says whether it holds now", func(t *testing.T) {
		in.Do("apply", "-f", "testdata/freezes.yaml")
		tab := openTab(t, browser, in.url("/schedules"))
		tab.await("the freeze that is over", found("tr", "over\tlast-year"))
		tab.await("the freeze that comes and goes", found("tr", "frozen now\nends in"))
		in.Do("freeze", "delete", "last-year")
		in.Do("freeze", "delete", "always")
	})

	t.Run("a schedule is suspended and deleted, and a freeze ended", func(t *testing.T) {
		tab := openTab(t, browser, in.url("/schedules"))
		tab.click("nightly starts rolling-restart on demo")
		tab.click("Suspend")
		tab.awaitText("it starts no run until it is resumed, not even the one due at")
		tab.click("Suspend")
		tab.await("it can be resumed", found("button", "Resume"))
		knows(t, "suspended", "schedule", "get", "nightly")
		tab.click("Delete")
		tab.awaitText("replictl schedule delete nightly")
		tab.click("Delete")
		tab.awaitText("There is no schedule")
		tab.click("frozen now\tsales: peak season")
		tab.click("Delete")
		tab.awaitText("nothing changes: it applies to no known cluster")
		tab.click("Delete")
		tab.awaitText("There is no freeze")
		if answer := in.Do("freeze", "list"); strings.Contains(answer, "sales") {
			t.Errorf("the freeze still exists:\n%s", answer)
		}
	})

	t.Run("a viewer is offered no commands", func(t *testing.T) {
		token := strings.TrimSpace(in.Do("auth", "token", "create", "dashboard"))
		in.Do("auth", "bind", "viewer", "--token", "dashboard")
		tab := openTab(t, browser, in.url("/clusters/demo?node=node-1"), chromedp.WithNewBrowserContext())
		tab.fill("Token", token)
		tab.click("Log in with the token")
		tab.awaitText("Available actions")
		tab.await("what may be done is known", "performance.getEntriesByType('resource').filter((e) => e.name.includes('/can-i?')).length > 1 && !document.querySelector('.commands:empty')")
		for _, command := range []string{"Disable", "Add a node"} {
			if eval[bool](tab, "!!("+found("button", command)+")") {
				t.Errorf("a viewer is offered to %s", command)
			}
		}
		tab.awaitText("To disable or forget it, you need the role admin for demo")
		tab.await("only screens of use are in the navigation", "!['Start', 'Audit'].some((name) => document.querySelector('nav').innerText.includes(name))")
		if eval[bool](tab, "!!("+found("a", "Start")+")") {
			t.Error("a viewer is offered to start a run")
		}
		tab.click("Access")
		tab.awaitText("needs the role admin")
		tab.visit(in.url("/audit"))
		tab.awaitText("without the role admin for all clusters")
	})
}
