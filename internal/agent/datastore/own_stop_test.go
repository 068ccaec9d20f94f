package datastore_test

import (
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

const ownRestart = record.CommandPrefix + "restart"

func TestAUsersOwnStopIsCheckedBeforeAndAfter(t *testing.T) {
	const restarts = "echo second >start_id; "
	for name, c := range map[string]struct{ check, next, effect, wantRefusal, wantAfter string }{
		"a sound server":            {check: "refuse", effect: restarts + "echo 2 >size", wantAfter: `"after":"2"`},
		"a harm":                    {check: "refuse", next: "file_error", wantRefusal: record.CodeBadStart},
		"a command that may repair": {check: "refuse_data_loss", next: "file_error", effect: restarts, wantAfter: "{}"},
		"a loss of data":            {check: "refuse_data_loss", next: "loses_data", wantRefusal: record.CodeBadStart},
		"an unforeseen loss":        {check: "refuse", effect: restarts + "echo yes >empty", wantAfter: record.CodeStartedBadly},
		"no restart after all":      {check: "refuse", effect: "echo yes >empty", wantAfter: "nothing to compare"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := checkedNode(t)
			n.write("start_id", "first")
			n.write("next", c.next)
			n.write("restart.sh", c.effect)
			n.meta = map[string]string{wire.MetaStartCheck: c.check}
			end, ran := n.run(ownRestart, "")
			if refused := c.wantRefusal != ""; refused != (ran == "") || refused != (end.Phase == wire.PhaseFailed) || !strings.Contains(string(end.Error), c.wantRefusal) {
				t.Fatalf("want the refusal %q; got %s after %q", c.wantRefusal, end.Error, ran)
			} else if refused {
				return
			}
			n.meta = nil
			if end, _ = n.run(record.ActionCheckStart, refuse); !strings.Contains(string(end.Error)+string(end.StartReport)+end.StdoutTail, c.wantAfter) {
				t.Errorf("want %s; got %s %s %q", c.wantAfter, end.Error, end.StartReport, end.StdoutTail)
			}
		})
	}
}

func TestACheckThatTimesOutRefusesTheStopOnlyIfItHasWorkedBefore(t *testing.T) {
	for name, c := range map[string]struct{ earlier, next, then, args, want string }{
		"it has never worked":      {earlier: "timeout", next: "timeout", args: refuse},
		"it keeps timing out":      {next: "timeout", args: refuse, want: string(record.HarmUnchecked)},
		"it recovers":              {next: "timeout once", args: refuse},
		"it recovers, with a harm": {next: "timeout once", then: "file_error", args: refuse, want: string(record.HarmFileError)},
		"a person overrides it":    {next: "timeout", args: `{"start_check": "warn"}`},
		"a rollback":               {next: "timeout", args: `{"start_check": "refuse_data_loss"}`},
		"a rollback, and a loss":   {earlier: "loses_data", next: "timeout", args: `{"start_check": "refuse_data_loss"}`, want: string(record.HarmLosesData)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := checkedNode(t)
			n.write("next", c.earlier)
			n.store.Predict(t.Context())
			n.write("next", c.next)
			n.write("then", c.then)
			if end, ran := n.run(record.ActionRestart, c.args); (ran == "") != (c.want != "") || !strings.Contains(string(end.StartReport), c.want) {
				t.Errorf("want the harm %q; got %s %s after %q", c.want, end.Error, end.StartReport, ran)
			}
		})
	}
}

func TestAHoldersCommandMustLeaveTheServerRunning(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	for state, wantDown := range map[string]bool{"": false, "hung": false, "down": true, "drops": true} {
		n.write("state", state)
		if err := n.store.AwaitServer(t.Context(), time.Now()); (err != nil) != wantDown {
			t.Errorf("state %q: want down %t; got %v", state, wantDown, err)
		}
	}
}

func TestAHandOverThatNoStopFollowsIsRefusedOnlyForItsOwnHarms(t *testing.T) {
	t.Parallel()
	for harm, wantRan := range map[record.HarmKind]string{record.HarmFileError: "hand_over", record.HarmCannotFollow: ""} {
		n := checkedNode(t)
		n.write("next", string(harm))
		n.meta = map[string]string{wire.MetaKeepsRunning: "true"}
		if end, ran := n.run(record.ActionHandOver, refuse); ran != wantRan {
			t.Errorf("%s: want %q; got %s after %q", harm, wantRan, end.Error, ran)
		}
	}
}
