package main

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/console"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/apitest"
)

func TestAPlaybookIsPrintedWithItsComments(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	commented := "# Ask the DBA first.\n" + apitest.Playbook
	d.write(d.file, commented)
	if s := d.run("apply", "-f", d.file); !strings.Contains(s.out, "unchanged") || !strings.Contains(s.err, "revision 1 has the new text") {
		t.Errorf("want unchanged, with a note about the new text; got %+v", s)
	}
	if out := d.ok("playbook", "get", "restart", "-o", "yaml"); out != commented {
		t.Errorf("want the text with its comments; got %q", out)
	}

	hiding := "# nothing\r" + apitest.Playbook + "# \u202e\n"
	d.write(d.file, hiding)
	d.ok("apply", "-f", d.file)
	if out := d.ok("playbook", "get", "restart"); out != hiding {
		t.Errorf("into a file: %q", out)
	}
	if s := d.runAt(t.Context(), console.Terminal{Draws: true}, "playbook", "get", "restart"); strings.ContainsAny(s.out, "\r\u202e") || !strings.Contains(s.out, "name: restart") || s.err == "" {
		t.Errorf("on a terminal: %+v", s)
	}
}

func TestAFileIsPlannedWithoutBeingApplied(t *testing.T) {
	d := newOperator(t)
	d.Planned(record.Plan{Cluster: "demo", Playbook: record.PlanPlaybook{Name: "restart"}, Stages: []record.PlanStage{}})
	if out := d.ok("plan", "restart\r", "-f", d.file, "--cluster", "demo", "-p", "count=2"); !strings.Contains(out, "playbook: restart as a draft") {
		t.Error(out)
	}
	if requests, starts, _ := d.Received(); requests[0].Draft.Text != apitest.Playbook || starts[0].Params["count"] != "2" {
		t.Errorf("want the draft and its param sent; got %+v, %+v", requests, starts)
	}
	d.fails(exit.Error, "there is no playbook", "playbook", "get", "restart")
	d.fails(exit.Usage, "cannot be given together", "plan", "restart", "-f", d.file, "--revision", "1")
	d.write(d.file, strings.Replace(apitest.Playbook, "stages", "stagse", 1))
	d.fails(exit.Error, "restart.yaml:8:3: stagse: unknown key", "plan", "restart", "-f", d.file)
}

func TestTheChoicesOfAParamAreCompleted(t *testing.T) {
	d := newOperator(t)
	d.write(d.file, strings.Replace(apitest.Playbook, "default: none", "default: none, choices: [none, long], description: How long to wait.", 1))
	d.ok("apply", "-f", d.file)
	for word, want := range map[string]string{"": "grace=\tstring, default none: How long to wait.\n", "grace=": "grace=none\ngrace=long\n"} {
		if out := d.ok("__complete", "run", "start", "restart", "-p", word); !strings.Contains(out, want) {
			t.Errorf("%q: %q", word, out)
		}
	}
}
