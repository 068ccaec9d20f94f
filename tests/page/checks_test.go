//go:build integration

package page_test

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
)

// widths are the screen widths of a phone, a tablet and a laptop.
var widths = []int64{390, 1024, 1440}

// longName pads a prefix to the maximum name length of 63 characters. A browser finds no line break opportunity in the padding.
func longName(prefix string) string { return prefix + strings.Repeat("w", 63-len(prefix)) }

// tooWide is a script that lists the pages, dialogs, panels and tables that scroll sideways.
// Code and the navigation are allowed to scroll.
const tooWide = `new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn))).then(() =>
	[document.documentElement, ...document.querySelectorAll('dialog[open], aside, .table')].filter((box) => box.getClientRects().length && box.scrollWidth > box.clientWidth + 1).map((box) => {
		const edge = box.getBoundingClientRect().left + box.clientWidth + 1
		const sticksOut = (e) => e.getBoundingClientRect().right > edge || (e.scrollWidth > e.clientWidth + 1 && e.getBoundingClientRect().left + e.scrollWidth > edge && getComputedStyle(e).overflowX === 'visible')
		const culprit = [...box.querySelectorAll('*')].findLast((e) => !e.closest('nav, thead') && sticksOut(e))
		return box.localName + '.' + box.className + ' by ' + (box.scrollWidth - box.clientWidth) + ' px: ' + culprit?.outerHTML.slice(0, 200)
	}))`

// checkWidths fails the test if the screen overflows the window at any of the widths. It then restores the window's size.
func (tab *tab) checkWidths(screen string) {
	tab.t.Helper()
	before := eval[[]int64](tab, "[innerWidth, innerHeight]")
	// Resizing is slow. If the window's current width is in the list, check it last to save one resize.
	order := slices.Clone(widths)
	if own := slices.Index(order, before[0]); own >= 0 {
		order = append(slices.Delete(order, own, own+1), before[0])
	}
	for _, width := range order {
		tab.size(width, before[1])
		for _, what := range eval[[]string](tab, tooWide) {
			tab.t.Errorf("%s is too wide for %d px: %s", screen, width, what)
		}
	}
	if order[len(order)-1] != before[0] {
		tab.size(before[0], before[1])
	}
}

// inClicks fails the test if a task takes more clicks than allowed. Typing and fill do not count.
func (tab *tab) inClicks(most int, task func()) {
	tab.t.Helper()
	before := tab.clicks
	task()
	if took := tab.clicks - before; took > most {
		tab.t.Errorf("the task takes %d clicks, want at most %d", took, most)
	}
}

const axeScript = "../../web/node_modules/axe-core/axe.min.js"

// checkWithAxe reports what axe-core finds on the screen.
func (tab *tab) checkWithAxe(screen string) {
	tab.t.Helper()
	if !eval[bool](tab, "'axe' in window") {
		axe, err := os.ReadFile(axeScript)
		if err != nil {
			tab.t.Logf("%v: make web installs it", err)
			return
		}
		eval[bool](tab, string(axe)+"; true")
	}
	found := eval[string](tab, `axe.run({resultTypes: ['violations']}).then((r) => JSON.stringify(r.violations.map((v) => ({id: v.id, help: v.help, nodes: v.nodes.map((n) => n.html + ' ' + n.failureSummary)}))))`)
	var violations []any
	if err := json.Unmarshal([]byte(found), &violations); err != nil || len(violations) > 0 {
		tab.t.Errorf("%s: %v %s", screen, err, found)
	}
}
