package walkthrough

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	playbooks "github.com/replicante-io/playbooks"
)

func TestAnOutputMayDifferFromThePageInIdsAndTimesOnly(t *testing.T) {
	const shown = "token de10f49b054eaf5b  expires at 2030-01-01T10:00:00Z\n…\nDONE after 6s: {…}\n"
	for _, c := range []struct {
		shown, printed string
		same           bool
	}{
		{shown, "token 0123456789abcdef expires at 2031-02-03T04:05:06Z\nDONE after 1m2s: {a}\n", true},
		{shown, "token 0123456789abcdef expires at 2031-02-03T04:05:06Z\none\ntwo\nDONE after 6s: {}\n", true},
		{shown, "token 0123456789abcdef expires at 2031-02-03T04:05:06Z\nFAILED after 6s: {}\n", false},
		{shown, "token 0123456789abcdef expires at 2031-02-03T04:05:06Z\nDONE after 6s: {}\nmore\n", false},
		{shown, "token none expires at 2031-02-03T04:05:06Z\nDONE after 6s: {}\n", false},
		{"", "", true},
		{"", "something\n", false},
	} {
		if same := regexp.MustCompile(Step{Shown: c.shown}.Pattern()).MatchString(c.printed); same != c.same {
			t.Errorf("%q is taken for %q: %t", c.printed, c.shown, same)
		}
	}
}

// TestTheExamplesHaveTheSettingsOfThePage compares deploy/examples with the files that an installation is tested with.
func TestTheExamplesHaveTheSettingsOfThePage(t *testing.T) {
	for _, c := range []struct {
		example, file, n string
	}{
		{"etcd-1.yaml", "/etc/etcd/etcd.yaml", "1"},
		{"core-1.yaml", "/etc/replicante/replicore.yaml", "1"},
		{"core-2.yaml", "/etc/replicante/replicore.yaml", "2"},
		{"core-3.yaml", "/etc/replicante/replicore.yaml", "3"},
	} {
		written, err := File("install/by-hand.md", c.file)
		if err != nil {
			t.Fatal(err)
		}
		text, err := playbooks.Documents.ReadFile("deploy/examples/" + c.example)
		if err != nil {
			t.Fatal(err)
		}
		page, example := Block{Text: strings.ReplaceAll(written, "$N", c.n)}.Commands(), Block{Text: string(text)}.Commands()
		if !slices.Equal(page, example) {
			t.Errorf("%s has\n%q\nand the page\n%q", c.example, example, page)
		}
	}
}

// This test compares the README's commands with the commands that tests/robustness/quickstart runs.
func TestTheReadmeHasTheFourCommandsOfThePage(t *testing.T) {
	steps, err := Steps("install.md")
	if err != nil {
		t.Fatal(err)
	}
	var page []string
	asInReadme := strings.NewReplacer("core-1", "core", "rpl_…", "…", " --wait", "")
	for _, step := range steps {
		if !strings.Contains(step.Text, "apt-get") {
			page = append(page, asInReadme.Replace(step.Machines[0]+"$  "+strings.Join(step.Commands(), "; ")))
		}
	}
	text, err := playbooks.Documents.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "## Install it")
	if readme := parse("README.md", section)[0].Commands(); !slices.Equal(readme, page) {
		t.Errorf("want the commands of docs/install.md:\n%q\ngot\n%q", page, readme)
	}
}
