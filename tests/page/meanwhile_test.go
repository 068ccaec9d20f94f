//go:build integration

package page_test

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/wait"
)

// mend returns a playbook that runs one test action on all nodes.
func mend(description, action string) string {
	return document("Playbook", "mend", "description: "+description+", stages: [{name: all, health: none, steps: [{name: work, action: agent.replicante.io/"+action+"}]}]")
}

func TestThePageNoticesWhatOthersHaveAppliedMeanwhile(t *testing.T) {
	t.Parallel()
	in := install(t, "--agents", "3")
	in.applyText(mend("first", "test.fail"))
	owner := openTab(t, openBrowser(t), in.link())
	owner.awaitText("Nothing waits for a decision")

	t.Run("an apply undoes no change that its author has not seen", func(t *testing.T) {
		tab := owner.within(t)
		tab.visit(in.url("/playbooks/mend/edit"))
		tab.typeAfter("kind: Playbook", " # mine")
		tab.click("Apply")
		tab.awaitIn("dialog", "only comments or layout change")
		// Stop the editor's polling, which would otherwise show the change on a slow machine before the click.
		eval[bool](tab, `window.__fetch = fetch; window.fetch = (url, init) => url.endsWith('/playbooks/mend') ? new Promise(() => {}) : __fetch(url, init); true`)
		in.applyText(mend("theirs", "test.fail"))
		tab.click("Apply")
		tab.awaitIn("dialog [role=alert]", "playbook mend was changed meanwhile")
		tab.checkRunScreen("conflict")
		if stored := in.Do("playbook", "get", "mend"); !strings.Contains(stored, "theirs") {
			t.Errorf("want the other change kept; got\n%s", stored)
		}
		eval[bool](tab, "window.fetch = __fetch; true")
		tab.click("Close")
		tab.awaitText("it is revision 2 now")
		tab.click("Apply")
		tab.click("Apply anyway")
		tab.awaitText("from revision 2 to 3")
	})

	t.Run("a start takes the new revision, and says so", func(t *testing.T) {
		tab := owner.within(t)
		tab.visit(in.url("/start?playbook=mend&cluster=demo"))
		tab.await("the plan", found("button", "Start this run"))
		in.applyText(mend("fourth", "test.fail"))
		tab.click("Plan again")
		tab.awaitText("Revision 4 was applied after you opened this screen")
		in.applyText(mend("fifth", "test.fail"))
		tab.click("Start this run")
		tab.awaitText("Revision 5 was applied")
		tab.await("no dialog before the new plan was seen", "!document.querySelector('dialog')")
		tab.checkRunScreen("revised")
		tab.click("Start this run")
		tab.awaitIn("dialog", "mend revision 5")
		tab.click("Start")
		tab.await("the run has failed", state("failed"))
	})

	t.Run("the retry of a node offers the corrected playbook", func(t *testing.T) {
		tab, failed := owner.within(t), in.begin("mend", "--node", "node-1")
		wait.Until(t, "the run has failed", func() bool { return in.run(failed).State == "FAILED" })
		tab.visit(in.url("/runs/" + failed + "?node=node-1"))
		tab.await("the retry is offered", found("button", "Retry this node"))
		in.applyText(mend("corrected", "test.success"))
		tab.click("Retry this node")
		tab.awaitIn("dialog", "although the playbook has a later one")
		tab.click("Use the latest revision")
		tab.awaitIn("dialog", "a new run of the latest revision takes the node")
		tab.click("Retry")
		tab.await("the new run is done", "!location.pathname.includes("+quote(failed)+") && "+state("done"))
	})

	t.Run("a schedule warns of a misspelt built-in action", func(t *testing.T) {
		const hint = "did you mean agent.replicante.io/restart?"
		tab := owner.within(t)
		in.applyText(mend("misspelt", "restrat"))
		tab.visit(in.url("/playbooks/mend/edit"))
		tab.awaitIn(".findings .warn", hint)
		tab.visit(in.url("/schedules"))
		tab.click("New schedule")
		tab.fill("Playbook", "mend")
		tab.awaitIn("dialog .warning", hint)
	})
}
