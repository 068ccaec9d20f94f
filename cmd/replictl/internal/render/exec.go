package render

import (
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/record"
)

// Exec returns a row for each node. Identical output is printed only for the first node, except with -o wide. Lines are never
// truncated to the terminal's width.
func Exec(exec *record.Exec) layout.Listing {
	return func(style layout.Style) string {
		var rows [][]string
		for i := range exec.Answers {
			g := &exec.Answers[i]
			code, lines := "-", execLines(g)
			if g.ExitCode != nil {
				code = strconv.Itoa(*g.ExitCode)
			}
			for n, node := range g.Nodes {
				if n == 1 && !style.Wide && g.Stdout+g.Stderr+g.Reason != "" {
					lines = []string{"(same as " + g.Nodes[0] + ")"}
					if g.Truncated {
						lines = []string{"(starts like " + g.Nodes[0] + ")"}
					}
				}
				rows = append(rows, []string{node, string(g.Result), code, lines[0]})
				for _, line := range lines[1:] {
					if !style.Names {
						rows = append(rows, []string{"", "", "", line})
					}
				}
			}
		}
		style.Width = 0
		return layout.List(layout.Table{Columns: "NODE\tRESULT\tEXIT\tOUTPUT"}, rows, func(row *[]string) []string { return *row })(style)
	}
}

// execLines returns the OUTPUT column for a group of nodes with the same result. It returns at least one line.
func execLines(g *record.ExecGroup) (lines []string) {
	add := func(prefix, output string) {
		for line := range strings.Lines(output) {
			lines = append(lines, prefix+strings.ReplaceAll(strings.TrimRight(line, "\r\n"), "\t", "  "))
		}
	}
	add("", g.Reason)
	add("", g.Stdout)
	add("stderr: ", g.Stderr)
	switch {
	case g.Truncated && g.Stdout+g.Stderr == "":
		add("", "(no room for its output; choose fewer nodes)")
	case g.Truncated:
		add("", "(the rest is left out)")
	case len(lines) == 0:
		add("", "-")
	}
	return lines
}
