package render

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

// pasted gives the printed command to a shell, and returns the arguments that replictl would get.
func pasted(t *testing.T, s Suggestion, width int) []string {
	t.Helper()
	_, line, _ := strings.Cut(Suggestions(width, s), "replictl")
	shell := exec.CommandContext(t.Context(), "sh", "-c", `printf '%s\0'`+line)
	shell.Dir = t.TempDir()
	out, err := shell.Output()
	if err != nil {
		t.Errorf("sh cannot run replictl%s: %v", line, err)
	}
	return strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00")
}

func TestAShellPassesOnTheValuesOfAPrintedCommandUnchanged(t *testing.T) {
	for _, value := range []string{"job $(echo ran) $HOME `echo ran`", "two  spaces", `it's a "very long" name, and it's wider than the terminal`, `a\b`, "/*", "~", "a;b#c", "é"} {
		version := record.Remedy{Version: value, Start: &record.RunRequest{Playbook: "up", Cluster: "c", Where: "true"}}
		for _, c := range []struct {
			printed Suggestion
			want    []string
		}{
			{ReleaseSuggestion(&record.Hold{Cluster: "c", Node: "n", Actor: "ann", Holder: value}), []string{"node", "release", "n", "--cluster", "c", "--holder", value}},
			{OverrideAtStart(record.RunRequest{Playbook: "up", Cluster: "c", Where: value}), []string{"run", "start", "up", "--cluster", "c", "--where", value, "--reason", "WHY"}},
			{AfterError(record.CodeClusterBusy, "replictl run start", nil, value)[0], []string{"run", "list", "--cluster", value}},
		} {
			for _, width := range []int{0, 30, 60} {
				if got := pasted(t, c.printed, width); !slices.Equal(got, c.want) {
					t.Errorf("at width %d, replictl gets %q instead of %q", width, got, c.want)
				}
			}
		}
		_, command, _ := strings.Cut(Remedies([]record.Remedy{version})[0], "replictl ")
		if got := pasted(t, Suggest("upgrade", command), 0); !slices.Contains(got, "version="+value) {
			t.Errorf("replictl gets %q for the version %q", got, value)
		}
	}
}
