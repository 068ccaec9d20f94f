package main

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
)

func TestAWrongCommandLineSaysWhatToType(t *testing.T) {
	d := offline(t)
	for typed, want := range map[string]string{
		"run start restart --clustr demo":     "did you mean --cluster?",
		"run start restart --dry-run":         "replictl plan",
		"run start restart count=2":           "write -p count=2",
		"plan restart —cluster demo":          "as in --cluster",
		"plan restart –c demo":                "as in -c",
		"plan restart --revision newest":      `--revision must be a whole number, not "newest": the revision`,
		"run start restart --wait-timeout 10": `--wait-timeout must be a duration`,
		"playbook apply -f x":                 "did you mean replictl apply?",
		"schedule create":                     "did you mean replictl apply?",
		"node logs db-1":                      "did you mean replictl run logs?",
		"playbook run restart":                "did you mean replictl run start?",
		"playbook frob x":                     "Use get, list, revisions or stats",
		"playbook delete x":                   "playbooks are kept",
		"run rolling-restart":                 "replictl run start rolling-restart",
	} {
		if s := d.run(strings.Fields(typed)...); s.code != exit.Usage || !strings.Contains(s.err, want) {
			t.Errorf("%s: wanted %q: %+v", typed, want, s)
		}
	}
}

func TestArgumentsAndFlagsAreTrimmed(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file+"\r")
	d.ok("playbook", "get", "\ufeffrestart\r\n", "--revision", "1\r")
	d.ok("node", "get", " node-1")
	d.fails(exit.Usage, "argument 1: character 3 is a zero-width space", "node", "get", "no\u200bde-1")
	d.fails(exit.Usage, "--node: begins and ends with \"", "plan", "restart", "--node", `"node-1"`)
	d.fails(exit.Usage, "--node has an empty value", "plan", "restart", "--node", " ")
	d.fails(exit.Usage, "--playbook has an empty value", "run", "list", "--playbook", " ")
	if out := d.ok("auth", "bind", "viewer", "--user", "\ufeffbob\n", "--clusters", "a, b"); !strings.HasPrefix(out, "user bob has the role viewer for clusters a, b ") {
		t.Error(out)
	}
}
