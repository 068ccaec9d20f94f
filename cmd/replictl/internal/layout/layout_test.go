package layout

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mattn/go-runewidth"
	"pgregory.net/rapid"
)

func TestReasonsContinueOnFurtherLines(t *testing.T) {
	for _, c := range []struct {
		text  string
		width int
		want  string
	}{
		{"", 10, ""},
		{"short", 10, "short"},
		{"error: check lag is false", 12, "error: check|  lag is|  false"},
		{"  n1 FAILED: no", 12, "  n1 FAILED:|    no"},
		{"one two three four five", 5, "one|  two|  th…"},
		{"a\nb\x1b[2J c", 20, `a b\x1b[2J c`},
		{"averylongword and more", 6, "avery…|  and|  more"},
		{"x", 0, "…"},
	} {
		if got := strings.Join(Wrap(c.text, c.width, 3), "|"); got != c.want {
			t.Errorf("%q in %d: got %q, want %q", c.text, c.width, got, c.want)
		}
	}
}

func TestAReasonThatIsNotBoundedIsNeverCut(t *testing.T) {
	for _, c := range []struct {
		text  string
		width int
		want  string
	}{
		{"one two three four five", 5, "one|  two|  thr|  ee|  fou|  r|  fiv|  e"},
		{"averylongword", 6, "averyl|  ongw|  ord"},
		{"at http://a/b/c/d until 12", 8, "at|  http:/|  /a/b/c|  /d|  until|  12"},
		{"漢漢漢", 4, "漢漢|  漢"},
		{"漢漢漢", 3, "漢漢漢"},
	} {
		if got := strings.Join(Wrap(c.text, c.width, 0), "|"); got != c.want {
			t.Errorf("%q in %d: got %q, want %q", c.text, c.width, got, c.want)
		}
	}
}

func TestTextsAreMeasuredByTheColumnsThatTheyTake(t *testing.T) {
	for text, want := range map[string]string{"重启主节点然后检查": "重启主节…", "ab重启主节点": "ab重启主…", "short": "short", "one\ntwo": "one two"} {
		got := Cut(text, 10)
		if got != want || runewidth.StringWidth(got) > 10 {
			t.Errorf("%q is cut to %q", text, got)
		}
	}
	table := strings.Split(Rows([][]string{{"节点", "1"}, {"node-1", "2"}}), "\n")
	if table[0] != "节点    1" || table[1] != "node-1  2" {
		t.Errorf("want columns that line up; got %q", table)
	}
}

func TestANarrowTableDropsItsLeastImportantColumns(t *testing.T) {
	nodes := Table{Columns: "NODE\tSTATUS\tAGENT\tREASON", Text: "REASON", Spare: []string{"AGENT"}}
	cells := func() [][]string {
		return [][]string{{"node-1", "HEALTHY", "https://node-1", "-"}, {"node-2", "UNREACHABLE", "https://node-2", "connection refused, again and again"}}
	}
	for _, test := range []struct {
		width int
		want  string
	}{
		{0, `
NODE    STATUS       AGENT           REASON
node-1  HEALTHY      https://node-1  -
node-2  UNREACHABLE  https://node-2  connection refused, again and again
`},
		{40, `
NODE    STATUS       AGENT
node-1  HEALTHY      https://node-1
node-2  UNREACHABLE  https://node-2
  reason: connection refused, again and
    again
`},
		{20, `
NODE    STATUS
node-1  HEALTHY
node-2  UNREACHABLE
  reason: connection
    refused, again
    and again
`},
		{16, `
NODE    STATUS
node-1  HEALTHY
node-2  UNREACH…
  reason:
    connection
    refused,
    again and
    again
`},
	} {
		if got := "\n" + nodes.Fitted(cells(), test.width); got != test.want {
			t.Errorf("in %d columns:\n%s", test.width, got)
		}
	}
	runs := Table{Columns: "RUN\tSTATE", Runs: true}
	if got := runs.Fitted([][]string{{"01a298c5-56ab-7cdc-9b1d-0c4782afe789", "DONE"}, {"01a298c5-56ab-7cdf-9b1d-0c4782afe789", "DONE"}}, 40); got != `RUN                 STATE
01a298c5-56ab-7cdc  DONE
01a298c5-56ab-7cdf  DONE
` {
		t.Errorf("ids of runs are not told from each other:\n%s", got)
	}
}

func TestNoTableIsWiderThanItsTerminal(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		cells := rapid.SliceOfN(rapid.SliceOfN(rapid.StringN(0, 40, -1), 5, 5), 0, 5).Draw(t, "cells")
		for i := range cells {
			cells[i][0] = fmt.Sprint("n", i)
		}
		width := rapid.IntRange(2+3*(minColumn+2), 200).Draw(t, "width")
		for line := range strings.Lines(Table{Columns: "A\tB\tC\tD\tE", Text: "C", Spare: []string{"E"}}.Fitted(cells, width)) {
			if got := runewidth.StringWidth(strings.TrimSuffix(line, "\n")); got > width {
				t.Fatalf("%d columns instead of %d: %q", got, width, line)
			}
		}
	})
}
