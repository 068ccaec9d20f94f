package recap

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
)

var noon = time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC)

func during(from, to time.Duration) period { return period{noon.Add(from), noon.Add(to)} }

func TestLongWaitsLeaveMostOfTheAxisToTheWork(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		end   time.Duration
		lulls []lull
		edges []time.Time
		cuts  int
	}{
		"two days for a window": {end: 2*day + 2*time.Minute, lulls: []lull{{during(time.Minute, 2*day+time.Minute), true}}, cuts: 1},
		"three nights":          {end: 3 * day, lulls: []lull{{during(time.Hour, day), true}, {during(day+time.Hour, 2*day), true}, {during(2*day+time.Hour, 3*day), true}}, cuts: 3},
		"a command that hangs":  {end: day, lulls: []lull{{during(0, day), false}}, edges: []time.Time{noon.Add(time.Minute)}, cuts: 1},
		"a short pause":         {end: time.Hour, lulls: []lull{{during(time.Minute, 2*time.Minute), true}}},
		"steps without events":  {end: 90 * time.Minute, lulls: []lull{{during(0, 90*time.Minute), false}}, edges: []time.Time{noon.Add(45 * time.Minute)}},
		"nothing but a wait":    {end: day, lulls: []lull{{during(0, day), true}}, cuts: 1},
		"no time at all":        {},
	} {
		a := newAxis(during(0, c.end), c.lulls, c.edges)
		if len(a.cuts) != c.cuts || a.rest > 0 && a.linearWidth() < 60 || a.at(noon) != 0 || c.end > 0 && a.at(a.to) != 100 {
			t.Errorf("%s: want %d cuts on an axis from 0 to 100; got %+v", name, c.cuts, a)
		}
		ticks := a.ticks()
		for i := 1; i < len(ticks); i++ {
			if a.at(ticks[i])-a.at(ticks[i-1]) < tickRoom-1 {
				t.Errorf("%s: the labels of %v overlap", name, ticks)
			}
		}
	}
}

func TestFailedAndSlowLanesComeFirstAmong50000(t *testing.T) {
	d, now := &digest{}, noon
	add := func(e record.Event) {
		e.Seq, e.TS = d.seq+1, now
		d.add(e)
	}
	for i := range 50_000 {
		name, state, took := fmt.Sprint("node-", i), record.NodeDone, time.Second
		add(record.Event{Type: record.EventNodesState, Data: record.Document{"state": "RUNNING", "nodes": []any{name}}})
		switch i {
		case 40_000:
			state = record.NodeFailed
		case 30_000:
			add(record.Event{Type: record.EventActionRetry, Node: name})
		case 20_000:
			took = time.Minute
		case 49_999:
			continue
		}
		now = now.Add(took)
		add(record.Event{Type: record.EventNodeState, Node: name, Data: record.Document{"state": string(state)}})
		add(record.Event{Type: record.EventRunWaiting, Actor: "alice", Data: record.Document{"for": "pause"}})
	}
	lanes, total := d.lanes(LaneQuery{Limit: 6}, now)
	var names []string
	for _, lane := range lanes {
		names = append(names, lane.Node)
	}
	if want := []string{"node-40000", "node-30000", "node-20000", "node-49999", "node-0", "node-1"}; !slices.Equal(names, want) || total != 50_000 || !lanes[2].Slow {
		t.Errorf("want %v of 50,000; got %+v of %d", want, lanes, total)
	}
	if len(d.waits) > 2*maxWaits || len(d.commands) > maxCommands || len(d.lulls) > 2*maxLulls {
		t.Errorf("the digest keeps %d waits, %d commands and %d lulls", len(d.waits), len(d.commands), len(d.lulls))
	}
}

func TestForeignTextsStayInTheirCellOrFence(t *testing.T) {
	var m markdown
	m.table([]string{"Why"}, [][]string{{"a|b\\|\n# c <b>[d](e) `f` max_failures _g_ \x1b[31mred\x1b]8;;https://example.org\x1b\\link\x1b]8;;\x07\u202e\xff"}})
	m.block(lastLines("dropped\n10%\r100%\r\n```\n\x1b[1m````\t.\n\n", 3))
	want := "| Why |\n|---|\n| a\\|b\\\\\\| # c \\<b\\>\\[d\\](e) \\`f\\` max_failures \\_g\\_ redlink\ufffd |\n\n`````text\n100%\n```\n```` .\n`````\n"
	if m.String() != want {
		t.Errorf("want\n%s\ngot\n%s", want, m.String())
	}
}

func FuzzForeignTextsStayInTheirCellOrFence(f *testing.F) {
	f.Add("a|\\|\n```\r\x1b[31m`\x00``")
	f.Fuzz(func(t *testing.T, text string) {
		cell := inline(text)
		if strings.ContainsAny(strings.NewReplacer(`\\`, "", `\|`, "").Replace(cell), "|\n\r\x1b") {
			t.Errorf("%q leaves its cell", cell)
		}
		var m markdown
		m.block(strings.Split(text, "\n"))
		if fence, _, _ := strings.Cut(m.String(), "text\n"); strings.Count(m.String(), fence) != 2 || strings.ContainsAny(m.String(), "\r\x1b") {
			t.Errorf("%q leaves its fence", m.String())
		}
	})
}
