package playbook_test

import (
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

func TestAStoredRevisionWithTheFirstDefaultsGetsTodaysButItsGuardStillPauses(t *testing.T) {
	now := parse(t, "STAGE\n      guard: 'true'\n")[0]
	if now.Document["defaults"] != int64(2) {
		t.Errorf("want the version of the defaults in the stored document; got %v", now.Document)
	}
	for version, want := range map[any]playbook.OnTimeout{nil: playbook.TimeoutPause, int64(1): playbook.TimeoutPause, int64(2): playbook.TimeoutFail} {
		stored := record.Document{"stages": now.Document["stages"]}
		if version != nil {
			stored["defaults"] = version
		}
		before := maps.Clone(stored)
		loaded, err := playbook.Load(stored)
		if err != nil {
			t.Fatalf("defaults %v: %v", version, err)
		}
		if stage := loaded.Stages[0]; stage.Guard.OnTimeout != want || stage.Health.Settle != 5*time.Second {
			t.Errorf("defaults %v: want on_timeout %s and settle 5s; got %+v, %+v", version, want, stage.Guard, stage.Health)
		}
		if diff := cmp.Diff(before, stored); diff != "" {
			t.Errorf("defaults %v: loading changed the document: %s", version, diff)
		}
	}
}

func TestEarlierRulesAreRefusedWithTheEdit(t *testing.T) {
	const head = "apiVersion: replicante.io/v1\nmetadata: {name: a}\n"
	for text, want := range map[string]string{
		"kind: Playbook\nspec:\n  defaults: 1\n  stages: [{name: a, steps: [{name: a, action: a}]}]\n":           "version 1 no longer exists",
		"kind: Schedule\nspec:\n  revision: 1\n  playbook: builtin.restart\n  cluster: c\n  cron: '0 3 * * *'\n": "revision 1 of builtin.restart no longer exists",
	} {
		_, err := playbook.ParseDocuments("a.yaml", []byte(head+text))
		problems, _ := errors.AsType[record.Problems](err)
		if len(problems) != 1 || problems[0].Line != 5 || !strings.Contains(problems[0].Message, want) || !strings.Contains(problems[0].Message, "remove this line") {
			t.Errorf("want %q on line 5, with the edit; got %v", want, err)
		}
	}
}

func TestARunOfAWithdrawnRevisionGetsTheChecks(t *testing.T) {
	run := record.Run{Playbook: record.PlaybookCopy{Name: "builtin.restart", Revision: 1, Spec: parse(t, "STAGE\n")[0].Document}}
	if spec, err := playbook.LoadCopy(&run); err != nil || !spec.StartCheck || spec.FinalCheck == 0 {
		t.Errorf("want start_check and final_check; got %+v, %v", spec, err)
	}
	run.Playbook.Name = "restart"
	if spec, err := playbook.LoadCopy(&run); err != nil || spec.FinalCheck != 0 {
		t.Errorf("want revision 1 of a user's playbook as it is written; got %+v, %v", spec, err)
	}
}

func TestAShortHealthCheckSettlesForHalfOfItsTimeout(t *testing.T) {
	for timeout, settle := range map[string]time.Duration{
		"5s": 2500 * time.Millisecond, "10s": 5 * time.Second, "1m": 5 * time.Second, "3ms": time.Millisecond, "1ms": 0,
	} {
		if got := parse(t, "STAGE\n      health: {timeout: "+timeout+"}\n")[0].Spec.Stages[0].Health.Settle; got != settle {
			t.Errorf("timeout %s: settle is %s, want %s", timeout, got, settle)
		}
	}
}
