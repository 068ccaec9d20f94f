package playbook_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/playbook"
)

func TestEachPlaybookOfAFileKeepsItsOwnText(t *testing.T) {
	named := func(name, steps string) string {
		return "apiVersion: replicante.io/v1\nkind: Playbook\nmetadata: {name: " + name + "} # its name\nspec:\n  description: |\n    ---\n  stages: [{name: s, steps: " + steps + "}]\n"
	}
	a, b := named("a", "[{name: a, action: x/a}]"), named("b", "[{name: a, action: x/a}]")
	const freeze = "{apiVersion: replicante.io/v1, kind: Freeze, metadata: {name: a}, spec: {clusters: [c]}}\n"
	crlf := strings.NewReplacer("\n", "\r\n").Replace
	for _, c := range []struct {
		name, file string
		want       []string
	}{
		{"alone", "# head\n---\n" + a + "# tail", []string{"# head\n---\n" + a + "# tail"}},
		{"a byte-order mark", "\ufeff" + a, []string{a}},
		{"UTF-16", "\xff\xfe" + strings.Join(strings.Split(a, ""), "\x00") + "\x00", []string{a}},
		{"two", "# of a\n" + a + "# still a\n---\n# of b\n\n" + b, []string{"# of a\n" + a + "# still a\n", "# of b\n\n" + b}},
		{"after another kind", freeze + "---\n" + a + "---\n---\n" + b + "---\n", []string{a + "---\n", b + "---\n"}},
		{"a comment at the marker", a + "--- # b\n" + b, []string{a, "--- # b\n" + b}},
		{"files of Windows, joined", crlf(a + "\ufeff---\n" + b), []string{crlf(a), crlf(b)}},
		{"a directive of the next document", a + "...\n%TAG ! tag:x,2000:\n---\n" + b, []string{"", b}},
	} {
		parsed, err := playbook.Parse("", []byte(c.file))
		var got []string
		for _, p := range parsed {
			got = append(got, p.Text)
		}
		if err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%s: %v\n got %q\nwant %q", c.name, err, got, c.want)
		}
	}
}
