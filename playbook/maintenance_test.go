package playbook_test

import (
	"slices"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/playbook"
)

func TestTheLastWaitOfEnterSaysWhetherMaintenanceIsOn(t *testing.T) {
	spec := parse(t, `SPEC
  maintenance:
    enter: {steps: [{name: pause, action: pause, wait_for: 'has(node.role)'}, {name: paused, wait_for: node.attributes.paused}], pick: 1}
    exit: {steps: [{name: resume, action: resume}], pick: 2}
`)[0].Spec
	if m := spec.Maintenance; m.IsOn().String() != "node.attributes.paused" || m.Enter.Pick != 1 || m.Exit.Pick != 2 {
		t.Errorf("want the last wait of enter, and picks of 1 and 2; got %+v", m)
	}
	if got := spec.ShortActions(); !slices.Equal(got, []string{"x", "pause", "resume"}) {
		t.Errorf("the actions are %q", got)
	}
}

func TestStepsWaitRunAlwaysAndReadOutput(t *testing.T) {
	steps := parse(t, `STEP
          lost_after: 1m
          expect: '!(result.stdout + result.stderr).contains("Failed")'
        - {name: calm, wait_for: 'has(node.role)', always: true}
`)[0].Spec.Stages[0].Steps
	if a, b := steps[0], steps[1]; a.IsWait() || a.Always || a.LostAfter != time.Minute || !b.IsWait() || !b.Always {
		t.Errorf("want an action with lost_after 1m, then a wait that runs always; got %+v", steps)
	}
	for output, want := range map[string]bool{"Failed\n": false, "OK\n": true} {
		if got, err := steps[0].Expect.Bool(playbook.Vars{"result": map[string]any{"stdout": output}}); got != want || err != nil {
			t.Errorf("expect of %q is %t: %v", output, got, err)
		}
	}
}
