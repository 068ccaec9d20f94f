package playbook_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// TestARevisionKeepsTheDefaultsWithWhichItWasApplied checks that revisions from before spec.defaults keep their behaviour.
func TestARevisionKeepsTheDefaultsWithWhichItWasApplied(t *testing.T) {
	const stage = "STAGE\n      guard: 'true'\n"
	type defaults struct {
		version   int
		onTimeout playbook.OnTimeout
		settle    time.Duration
	}
	of := func(s *playbook.Spec) defaults {
		return defaults{s.Defaults, s.Stages[0].Guard.OnTimeout, s.Stages[0].Health.Settle}
	}
	now := parse(t, stage)[0]
	if got, want := of(now.Spec), (defaults{2, playbook.TimeoutFail, 5 * time.Second}); got != want {
		t.Errorf("applied now: %+v, want %+v", got, want)
	}
	if now.Document["defaults"] != int64(2) {
		t.Errorf("the document does not say which defaults it has: %v", now.Document)
	}
	loaded, err := playbook.Load(now.Document)
	if err != nil || of(loaded) != of(now.Spec) {
		t.Errorf("loaded again: %+v, %v", of(loaded), err)
	}

	before := record.Document{"stages": now.Document["stages"]}
	loaded, err = playbook.Load(before)
	if want := (defaults{1, playbook.TimeoutPause, 0}); err != nil || of(loaded) != want {
		t.Errorf("without a version: %+v, %v, want %+v", of(loaded), err, want)
	}
	if diff := cmp.Diff(record.Document{"stages": now.Document["stages"]}, before); diff != "" {
		t.Errorf("loading changed the document: %s", diff)
	}

	asked := parse(t, stage+"  defaults: 1\n")[0]
	if want := (defaults{1, playbook.TimeoutPause, 0}); of(asked.Spec) != want || asked.Document["defaults"] != int64(1) {
		t.Errorf("defaults: 1 gives %+v and %v, want %+v", of(asked.Spec), asked.Document["defaults"], want)
	}
}

func TestWhatIsWrittenIsNoDefault(t *testing.T) {
	for _, version := range []string{"", "  defaults: 1\n"} {
		s := parse(t, "STAGE\n      guard: {check: 'true', on_timeout: fail}\n      health: {settle: 7s}\n"+version)[0].Spec.Stages[0]
		if s.Guard.OnTimeout != playbook.TimeoutFail || s.Health.Settle != 7*time.Second {
			t.Errorf("%q: %+v %+v", version, s.Guard, s.Health)
		}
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
