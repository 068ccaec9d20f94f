//go:build integration

package page_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

const upgrade = "upgrade-of-the-orders-database-with-a-name-of-sixty-three-chars"

// inEditor returns a JavaScript expression that finds an element in the editor's shadow root.
func inEditor(selector string) string {
	return "document.querySelector('.code').shadowRoot.querySelector(" + quote(selector) + ")"
}

// typeAfter finds the editor line that contains a text, and types at the end of that line.
func (tab *tab) typeAfter(line, keys string) {
	tab.t.Helper()
	element := "[..." + inEditor(".cm-content") + ".querySelectorAll('.cm-line')].find((e) => e.innerText.includes(" + quote(line) + "))"
	tab.await("the line "+line, element)
	at := eval[[]float64](tab, "((e) => { e.scrollIntoView({block: 'center'}); const r = e.getBoundingClientRect(); return [r.right - 20, r.top + 8] })("+element+")")
	tab.do(chromedp.MouseClickXY(at[0], at[1]))
	if rest, isNewLine := strings.CutPrefix(keys, kb.Enter); isNewLine { // press would also send the character, unlike a browser after a handled key
		if _, err := chromedp.Call(tab.ctx, input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: "rawKeyDown", Key: "Enter", WindowsVirtualKeyCode: 13}); err != nil {
			tab.t.Fatal(err)
		}
		keys = rest
	}
	tab.press(keys)
}

func (tab *tab) awaitInEditor(text string) {
	tab.t.Helper()
	tab.await("in the editor: "+text, inEditor(".cm-content")+".innerText.includes("+quote(text)+")")
}

// complete waits until the first completion begins with the given text, and accepts it.
func (tab *tab) complete(offer string) {
	tab.t.Helper()
	option := inEditor(".cm-tooltip-autocomplete:not(.cm-tooltip-autocomplete-disabled) [aria-selected]")
	tab.await("the offer "+offer, option+".innerText.startsWith("+quote(offer)+")")
	at := eval[[]float64](tab, "((r) => [r.left + 20, r.top + r.height / 2])("+option+".getBoundingClientRect())")
	tab.do(chromedp.MouseClickXY(at[0], at[1]))
}

// problemAt returns a JavaScript expression for the error shown at a field.
func problemAt(label string) string {
	return "(" + found("label", label) + ".closest('.field').querySelector('.problem')?.innerText ?? '')"
}

func (tab *tab) awaitProblem(label, want string) {
	tab.t.Helper()
	tab.await("the problem of "+label+": "+want, problemAt(label)+".includes("+quote(want)+")")
}

// checkScreen checks the current screen. If SCREEN_SHOTS names a directory, it saves a screenshot there.
func (tab *tab) checkScreen(screen string) {
	tab.t.Helper()
	tab.checkWithAxe(screen)
	tab.checkWidths(screen)
	if dir := os.Getenv("SCREEN_SHOTS"); dir != "" {
		tab.shoot(filepath.Join(dir, screen+".png"))
	}
}

func TestDocumentsAreWrittenAndStartedFromThePage(t *testing.T) {
	// This test is not parallel. On a busy machine, the keys would arrive before the editor offers its completions.
	in := install(t)
	in.Do("apply", "-f", "testdata/upgrade.yaml", "-f", "testdata/nightly.yaml")
	browser := openBrowser(t)
	openTab(t, browser, in.link()).await("the browser is logged in", found("nav a", "Playbooks")+" && !location.hash && document.querySelector('.settings summary').innerText.includes('dev')")
	knows := func(t *testing.T, want string, args ...string) {
		t.Helper()
		if answer := in.Do(args...); !strings.Contains(answer, want) {
			t.Errorf("replictl %s does not say %q:\n%s", strings.Join(args, " "), want, answer)
		}
	}

	t.Run("a run is started with params, whose problems are at their fields", func(t *testing.T) {
		tab := openTab(t, browser, in.url("/playbooks/"+upgrade))
		tab.inClicks(5, func() {
			tab.click("Start a run")
			tab.await("the required param is marked", found("label", "version required"))
			tab.awaitText("The version to install. A text that matches")
			tab.click("Optional params")
			tab.fill("keep", "9")
			tab.click("Plan")
			tab.awaitProblem("version", "Give a value.")
			tab.awaitProblem("keep", "Must be at most 5, not 9.")
			tab.await("each is said once, and the first has the focus",
				"document.querySelectorAll('.problem').length === 2 && document.activeElement.closest('label').innerText.startsWith('version')")
			tab.checkScreen("start")
			tab.fill("keep", "3")
			tab.await("a problem goes when its value changes", "!"+problemAt("keep")+" && "+problemAt("version"))
			tab.fill("mode", "fast")
			tab.fill("version", "7.2")
			tab.click("Start this run")
			tab.awaitIn("dialog", "-p version=7.2 -p mode=fast -p keep=3")
			tab.click("Start")
		})
		tab.await("the run is shown", "location.pathname.startsWith('/runs/')")
		knows(t, `"mode": "fast"`, "run", "get", "last", "-o", "json")
	})

	t.Run("a playbook is changed, and nothing that is typed is lost", func(t *testing.T) {
		tab := openTab(t, browser, in.url("/playbooks/"+upgrade))
		tab.awaitText("# Agreed with the DBAs")
		if eval[bool](tab, "performance.getEntriesByType('resource').some((e) => e.name.includes('/assets/editor'))") {
			t.Error("the editor was loaded before it was needed")
		}
		tab.inClicks(1, func() { tab.click("Edit") })
		tab.typeAfter("health: none", "\rjunk: 1")
		tab.await("the problem is below its line", "((e) => getComputedStyle(e, '::after').content.includes('junk: unknown key') && e.innerText.trim() === 'junk: 1')("+inEditor(".noted")+")")
		tab.await("the line has its number", found("button", "line 15")+" && "+inEditor(".cm-activeLineGutter")+".innerText === '15'")
		tab.checkScreen("editor")
		tab.press(kb.Escape)
		tab.do(chromedp.Reload())
		tab.await("the problem is back", inEditor(".noted"))
		tab.typeAfter("junk: 1", strings.Repeat(kb.Backspace, len("junk: 1"))+"max_fai")
		tab.complete("max_failures")
		tab.press("1 # one may fail")
		tab.awaitText("no problems") // no line moves any more
		tab.typeAfter("test.success", strings.Repeat(kb.Backspace, len("agent.replicante.io/test.success"))+"test.loo")
		tab.complete("agent.replicante.io/test.loop")
		tab.awaitInEditor("action: agent.replicante.io/test.loop\n")

		tab.click("Check")
		tab.awaitText("no problems")
		tab.click("Compare")
		tab.awaitText("2 added and 1 removed lines from revision 1 to your text")
		tab.click("Plan")
		tab.awaitProblem("version", "Give a value.")
		tab.fill("version", "8.0")
		tab.click("Show the plan")
		tab.await("the plan is that of the text", "document.querySelector('.results .plan').textContent.includes('test.loop')")
		tab.dark(true)
		tab.checkScreen("editor-plan")
		if stored := in.Do("playbook", "get", upgrade); strings.Contains(stored, "test.loop") {
			t.Errorf("the text was stored before it was applied:\n%s", stored)
		}
		tab.click("Apply")
		tab.awaitText("(revision 2)")
		tab.click("Apply")
		tab.awaitText("2 added and 1 removed lines from revision 1 to 2")
		tab.await("no draft is left", found("a", "Edit")+".innerText.trim() === 'Edit'")
		knows(t, "      max_failures: 1 # one may fail\n", "playbook", "get", upgrade, "-o", "yaml")
	})

	t.Run("revisions are compared with their comments, and a draft knows of a newer one", func(t *testing.T) {
		tab := openTab(t, browser, in.url("/playbooks/rolling-restart/edit"))
		tab.typeAfter("kind: Playbook", " # mine")
		tab.awaitText("kept in this browser")
		file := filepath.Join(t.TempDir(), "playbook.yaml")
		theirs := strings.Replace(in.Do("playbook", "get", "rolling-restart"), "default: 4}", "default: 6}\n    # Four were too few.\n   ", 1)
		if err := os.WriteFile(file, []byte(theirs), 0o600); err != nil {
			t.Fatal(err)
		}
		knows(t, "created", "apply", "-f", file)
		tab.click("Apply")
		tab.await("the dialog warns", found("button", "Apply anyway"))
		tab.click("Back")
		tab.click("rolling-restart")
		tab.await("the draft is marked", found("a", "Edit draft"))
		tab.inClicks(1, func() { tab.click("2\t1.0.0") })
		tab.await("the new comment", found("ins", "+     # Four were too few."))
		tab.await("a comment that has stayed", "document.querySelector('.lines').innerText.includes('# false comes first')")
		tab.checkScreen("comparison")
	})

	t.Run("a schedule is suspended, and a freeze is set with three fields", func(t *testing.T) {
		tab := openTab(t, browser, in.url("/schedules"))
		tab.inClicks(3, func() {
			tab.click("nightly starts")
			tab.click("Suspend")
			tab.awaitText("replictl schedule suspend nightly")
			tab.click("Suspend")
		})
		tab.await("it can be resumed", found("button", "Resume"))
		tab.click("New freeze")
		tab.fill("Reason", "Stock: taking")
		tab.click("Freeze")
		tab.awaitProblem("Clusters", "Name a cluster")
		tab.press(kb.Escape)
		tab.inClicks(2, func() {
			tab.click("New freeze")
			tab.await("it has three fields", "[...document.querySelectorAll('dialog input')].filter((e) => e.checkVisibility()).length === 3")
			tab.fill("Clusters", "de*")
			tab.fill("Until", "01022099"+kb.Tab+"0300A")
			tab.awaitText("In 1 cluster with 12 nodes, no run starts")
			tab.await("the YAML is shown", `/to: "2099-.*reason: "Stock: taking"/s.test(document.querySelector('dialog pre').innerText)`)
			tab.checkScreen("freeze")
			tab.click("Freeze")
		})
		tab.await("the freeze holds", found("tr", "frozen now")+" && "+found("aside h2", ""))
		knows(t, "2099-", "freeze", "get", "stock-taking")
	})

	t.Run("a schedule is made with a form, and changed in the editor", func(t *testing.T) {
		tab := openTab(t, browser, in.url("/schedules"))
		tab.click("New schedule")
		tab.fill("Playbook", upgrade)
		tab.fill("When", "0 25 * * *")
		tab.awaitProblem("When", "25")
		tab.fill("When", "0 3 1 1 *")
		tab.fill("version", "seven")
		tab.awaitProblem("version", "Must match the pattern")
		tab.fill("version", "7.10")
		tab.awaitText("It is due")
		tab.checkScreen("schedule")
		tab.click("Schedule")
		tab.click("Edit")
		tab.awaitInEditor(`version: "7.10"`)
		tab.typeAfter("time_zone:", "\rreason: yearly")
		tab.awaitText("no problems")
		tab.click("Apply")
		tab.awaitText("(revision 2)")
		tab.click("Apply")
		tab.await("the schedule is shown", "document.querySelector('aside').innerText.includes('yearly')")
	})
}
