package docs_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestTheTableOfOverridesHasExactlyTheRulesOfTheCode(t *testing.T) {
	_, table, _ := strings.Cut(read(t, "reference/overrides.md"), "|---|---|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	var listed []string
	for row := range strings.Lines(table) {
		cells := strings.Split(strings.Trim(row, "|\n"), "|")
		if len(cells) != 4 || slices.ContainsFunc(cells, func(cell string) bool { return strings.TrimSpace(cell) == "" }) {
			t.Errorf("want a rule, what it protects, when lifting it is right, and what to do instead; got %s", row)
		}
		listed = append(listed, strings.Trim(cells[0], " `"))
	}
	slices.Sort(listed)
	if want := slices.Sorted(slices.Values(record.RuleNames(record.Rules))); !slices.Equal(listed, want) {
		t.Errorf("reference/overrides.md lists %v, and the code has %v", listed, want)
	}
}
