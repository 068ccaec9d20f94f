//go:build integration

package page_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// document returns one YAML document for a multi-document file.
func document(kind, name, spec string) string {
	return fmt.Sprintf("---\napiVersion: replicante.io/v1\nkind: %s\nmetadata: {name: %s}\nspec: {%s}\n", kind, name, spec)
}

// nextWeek returns schedules with three colliding starts. They collide with a freeze, a window and another start.
func nextWeek() string {
	at := func(days, hour int) string {
		return time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, days).Add(time.Duration(hour) * time.Hour).Format(time.RFC3339)
	}
	return document("Playbook", "backup", "stages: [{name: all, health: none, steps: [{name: dump, action: agent.replicante.io/test.success}]}]") +
		document("Cluster", "demo", "windows: [{cron: '0 22 * * 1-5', time_zone: Europe/Rome, for: 6h}]") +
		document("Freeze", "sale", "clusters: ['*'], reason: peak season, from: "+at(4, 0)+", to: "+at(5, 0)) +
		document("Schedule", "dump", "playbook: backup, cluster: demo, cron: '30 4 * * *'") +
		document("Schedule", "upgrade", "playbook: backup, cluster: demo, at: "+at(4, 12)) +
		document("Schedule", "restart", "playbook: rolling-restart, cluster: demo, at: "+at(7, 12))
}

func TestNextWeekAndARevisionAreReviewed(t *testing.T) {
	t.Parallel()
	in := install(t)
	in.applyText(nextWeek())
	browser := openBrowser(t)
	openTab(t, browser, in.link()).awaitText("Next 12 hours") // from then on the browser is logged in

	t.Run("what happens next week", func(t *testing.T) {
		tab := openTab(t, browser, in.url("/"))
		tab.inClicks(1, func() {
			tab.click("Schedules")
			tab.await("the collisions are counted", `/^3 of 1\d starts in the next 14 days collide/.test(document.querySelector('.calendar .banner').innerText)`)
		})
		tab.awaitPart("The next two weeks", "Freeze sale of demo, until .*dump starts backup on demo No run starts: freeze sale is in effect until")
		tab.awaitPart("The next two weeks", "Window open for demo.*restart starts rolling-restart on demo The run waits until .*: the window of the cluster is closed")
		tab.checkScreen("agenda")
		tab.click("Only collisions")
		tab.await("three lines are left", "document.querySelectorAll('.agenda li').length === 3")
		tab.awaitPart("Schedules", "Every day at 04:30 UTC.*upgrade starts backup on demo Once, on .* No run starts: freeze sale")
		tab.clickOn("upgrade", found("tr", "upgrade starts"))
		tab.await("the panel warns", "/It is next due[^]*No run starts: freeze sale/.test(document.querySelector('aside').innerText)")
		if printed := in.Try("", nil, "schedule", "list"); !strings.Contains(strings.Join(strings.Fields(printed.Stderr), " "), "no run starts: freeze sale is in effect until") {
			t.Errorf("want the same warning from replictl; got %+v", printed)
		}

		tab.click("New schedule")
		tab.fill("Playbook", "backup")
		tab.fill("When", "30 4 * * 0-6")
		tab.await("the form warns before anything is stored", "['Every day at 04:30', 'dump is due at the same time'].every((text) => document.querySelector('dialog[open]').innerText.includes(text))")

		tab.visit(in.url("/clusters/demo"))
		tab.await("the window is in words", "/Monday to Friday at 22:00 Europe.Rome, for 6 h; (opens|open now, closes) in /.test(document.body.textContent)")
	})

	t.Run("a revision is reviewed", func(t *testing.T) {
		in.applyText(document("Playbook", "backup", "stages: [{name: all, batch: 3, health: none, steps: [{name: dump, action: agent.replicante.io/test.success}]}]"))
		tab := openTab(t, browser, in.url("/playbooks"))
		tab.inClicks(1, func() {
			tab.click("backup")
			tab.await("the change is in view", "((e) => e.innerText.includes('batch: 3') && e.getBoundingClientRect().bottom < innerHeight / 2)(document.querySelector('ins'))")
			tab.awaitPart("Revision 2", `Applied by dev \(token\) .* ago`)
		})
		tab.checkScreen("revision")
	})

	t.Run("the output of a node has room", func(t *testing.T) {
		id := in.begin("backup")
		tab := openTab(t, browser, in.url("/runs/"+id+"?node=node-1"))
		tab.await("it has half of the width", "document.querySelector('aside .output').clientWidth > innerWidth / 2")
	})

	// openTab fails the test if the page violates the policy.
	t.Run("typing over a selection stays within the content security policy", func(t *testing.T) {
		tab := openTab(t, browser, in.url("/playbooks/rolling-restart/edit"))
		shift := chromedp.KeyModifiers(chromedp.ModifierShift)
		tab.typeAfter("kind: Playbook", "")
		tab.do(chromedp.KeyEvent(kb.Home, shift))
		tab.press("x")
		tab.awaitInEditor("\nx\n")
		tab.do(chromedp.KeyEvent(kb.ArrowDown, shift))
		tab.press("y")
		tab.awaitInEditor("\nxyetadata")
		tab.do(chromedp.KeyEvent("a", chromedp.KeyModifiers(chromedp.ModifierCtrl)))
		tab.press("z")
		tab.await("the text is replaced", inEditor(".cm-content")+".innerText.trim() === 'z'")
	})
}
