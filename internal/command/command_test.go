package command_test

import (
	"testing"

	"github.com/replicante-io/playbooks/internal/command"
	"github.com/replicante-io/playbooks/record"
)

func TestAPauseOfAHoldIsRefusedForWhatTheHoldDoesNow(t *testing.T) {
	for state, want := range map[record.RunState]string{
		record.RunRunning: record.CodeHeld, record.RunDone: record.CodeWrongState, record.RunCancelled: record.CodeWrongState,
	} {
		got := command.With(&record.Run{State: state, Hold: &record.Hold{}}).Refusal(record.Command{Verb: record.VerbPause})
		if got == nil || got.Code != want {
			t.Errorf("%s: want %s; got %+v", state, want, got)
		}
	}
}
