//go:build integration

package page_test

import (
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
)

func TestThePageShowsWhatARestartChangesAndWhatTheRunLeftOut(t *testing.T) {
	t.Parallel()
	due := &record.Upkeep{Driver: "redis", NeedsRestart: "a watched file has changed"}
	in, _ := installWith(t, []simulated{
		{cluster: "orders", name: "db-1", primary: true, upkeep: &record.Upkeep{Driver: "redis", StoreStartTS: new(time.Now())}, restart: &record.StartReport{}},
		{cluster: "orders", name: "db-2", upkeep: due, restart: &record.StartReport{
			Changes: []record.SettingChange{{Name: "maxmemory", Before: "200mb", After: "4mb"}, {Name: "masterauth", Hidden: true, File: "/etc/redis.conf", Line: 7}},
			Harms:   []record.Harm{{Kind: record.HarmLosesData, Cause: "It holds 96mb.", Advice: "Raise maxmemory."}},
		}},
		{cluster: "orders", name: "db-3", upkeep: due, restart: &record.StartReport{NotChecked: "the file cannot be read"}},
	})
	quick := strings.NewReplacer("builtin.restart", "quick", "30s", "0s", "5s", "0s", "\nspec:\n", "\nspec:\n  confirmation: required\n")
	in.applyText(quick.Replace(in.Do("playbook", "get", "builtin.restart")))

	tab := openTab(t, openBrowser(t), in.link())
	tab.awaitText("orders")
	tab.move("/start?playbook=quick&cluster=orders&p.only_needed=true")
	tab.awaitIn(".plan .setting-changes", "(see /etc/redis.conf:7)")
	tab.awaitText("Settings not checked on db-3: the file cannot be read")
	tab.awaitText("db-1 (no restart needed)")
	tab.awaitMessage(".plan .warning", "db-2 would lose data", "96mb", "Raise maxmemory")
	tab.lacks("Start this run")
	tab.await("only the param of the link is unfolded", "((form) => form.includes('only_needed') && !form.includes('even_unknown'))(document.querySelector('form.start').innerText)")
	tab.awaitIn(".verdict", "refused")
	tab.size(390, 780)
	tab.await("a phone shows the refusal at once, and the override below it",
		"((why, override) => why.top + scrollY < innerHeight - 50 && why.bottom < override.top)(...['.plan .grave', '.override'].map((s) => document.querySelector(s).getBoundingClientRect()))")
	tab.size(1280, 900)
	tab.checkRunScreen("settings-start")

	tab.click("Accept the harm and start…")
	tab.awaitIn("dialog", "96mb")
	tab.fill("Reason", "it is only a cache")
	tab.clickOn("the override", found("dialog button", "Accept the harm"))
	tab.click("Confirm…")
	tab.awaitIn("dialog .setting-changes", "200mb")
	tab.clickOn("the confirmation", found("dialog button", "Confirm"))

	const conclusion = "left out db-1 (no restart needed); the primary is db-1"
	tab.awaitIn(".sentence", conclusion)
	tab.awaitText("The redis driver does not see an edit")
	tab.move(eval[string](tab, "location.pathname") + "?node=db-2")
	tab.awaitIn("aside .setting-changes", "4mb")
	tab.checkRunScreen("settings-node")
	tab.move("/runs")
	tab.awaitIn(".outcome", conclusion)
}
