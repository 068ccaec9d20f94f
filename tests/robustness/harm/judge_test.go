package harm_test

import (
	"slices"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/robustness/harm"
)

func TestTheJudgeBlamesARunOnlyForWhatItCouldHaveSeen(t *testing.T) {
	const s = time.Second
	fault := func(at time.Duration, verb harm.Verb, node string) harm.Event {
		return harm.Event{At: at, Verb: verb, Node: node, Lasts: 200 * s}
	}
	restart := func(at time.Duration, node string) harm.Event {
		return harm.Event{At: at, Run: "r", Verb: harm.Restart, Node: node, Lasts: 5 * s, Blind: 3 * s}
	}
	says := func(at time.Duration, verb harm.Verb) harm.Event {
		return harm.Event{At: at, Run: "r", Verb: verb, Node: "b"}
	}
	ofReplica := func(e harm.Event) harm.Event { e.Role = "SECONDARY"; return e }
	paused := func(e harm.Event) harm.Event { e.Switch = harm.Failover; return e }
	off, on := paused(says(s, harm.SwitchOff)), harm.Event{At: 10 * s, Verb: harm.SwitchOn, Switch: harm.Failover}
	holder := func(at time.Duration, verb harm.Verb, node string) harm.Event {
		return harm.Event{At: at, Run: "hold of " + node, Verb: verb, Node: node, Lasts: 5 * s, Blind: 3 * s}
	}
	take := func(at time.Duration, node string) harm.Event { return holder(at, harm.Take, node) }
	stop := func(at time.Duration, node string) harm.Event { return holder(at, harm.Restart, node) }
	blip := harm.Event{At: 18 * s, Verb: harm.Crash, Node: "c", Lasts: s}
	type events = []harm.Event
	tests := map[string]struct {
		events events
		want   harm.Kind
	}{
		"a rolling restart":                        {events{restart(10*s, "b"), restart(20*s, "c"), restart(30*s, "a")}, ""},
		"two of three at once":                     {events{restart(10*s, "b"), restart(10*s, "c")}, harm.Unavailable},
		"beside a dead copy":                       {events{fault(10*s, harm.Crash, "b"), restart(20*s, "c")}, harm.Unavailable},
		"beside a copy that hangs":                 {events{fault(10*s, harm.Hang, "b"), restart(20*s, "c")}, harm.Unavailable},
		"beside a crash loop":                      {events{restart(s, "b"), fault(10*s, harm.CrashLoop, "b"), restart(22*s, "c")}, harm.Unavailable},
		"beside an older crash loop":               {events{fault(10*s, harm.CrashLoop, "b"), restart(22*s, "c")}, ""},
		"beside a sick copy that serves":           {events{fault(10*s, harm.Sicken, "b"), restart(20*s, "c")}, ""},
		"a crash after the last status check":      {events{fault(18*s, harm.Crash, "b"), restart(20*s, "c")}, ""},
		"a crash during the restart":               {events{restart(20*s, "c"), fault(21*s, harm.Crash, "a")}, ""},
		"the repair of a dead copy":                {events{fault(10*s, harm.Crash, "b"), restart(20*s, "b")}, ""},
		"a recovery after the last status check":   {events{fault(0, harm.Crash, "b"), fault(9*s, harm.Crash, "c"), restart(202*s, "b")}, ""},
		"a dead primary before its failover":       {events{fault(10*s, harm.Crash, "a"), restart(20*s, "a")}, harm.LostWrites},
		"a dead primary after its failover":        {events{fault(10*s, harm.Crash, "a"), restart(35*s, "a")}, ""},
		"a replica that has become the primary":    {events{fault(10*s, harm.Switchover, "a"), ofReplica(restart(20*s, "b"))}, harm.OutsideTargets},
		"a switchover after the last status check": {events{fault(18*s, harm.Switchover, "a"), ofReplica(restart(20*s, "b"))}, ""},
		"somebody has ended the maintenance":       {events{off, on, paused(restart(20*s, "a"))}, harm.Unprotected},
		"a dead primary without failover":          {events{off, fault(10*s, harm.Crash, "a")}, harm.FailoverHeld},
		"the same after its restart":               {events{off, restart(2*s, "a"), fault(20*s, harm.Crash, "a")}, harm.FailoverHeld},
		"the same in its restart":                  {events{off, restart(2*s, "a"), fault(5*s, harm.Crash, "a")}, ""},
		"the same during an outage":                {events{off, fault(5*s, harm.Outage, ""), fault(10*s, harm.Crash, "a")}, ""},
		"a switch that stays off":                  {events{off, says(10*s, harm.Rest)}, harm.SwitchLeftOff},
		"the same, and the run says so":            {events{off, says(9*s, harm.LeftOff), says(10*s, harm.Rest)}, ""},
		"a node fails for an outage":               {events{fault(5*s, harm.Outage, ""), says(210*s, harm.Fail)}, harm.HealthyFailed},
		"a sick node fails":                        {events{fault(5*s, harm.Sicken, "b"), says(100*s, harm.Fail)}, ""},
		"a node fails that has just crashed":       {events{fault(95*s, harm.Crash, "b"), says(100*s, harm.Fail)}, ""},
		"a hold":                                   {events{take(20*s, "a"), stop(20*s, "a")}, ""},
		"a grant beside a dead copy":               {events{fault(10*s, harm.Crash, "b"), take(20*s, "c"), stop(20*s, "c")}, harm.Unavailable},
		"a grant of a dead primary":                {events{fault(10*s, harm.Crash, "a"), take(20*s, "a"), stop(20*s, "a")}, harm.LostWrites},
		"two grants at once":                       {events{take(20*s, "b"), take(20*s, "c"), stop(20*s, "c")}, harm.Unavailable},
		"the same, of a node that was just down":   {events{take(10*s, "b"), blip, take(20*s, "c"), stop(20*s, "c")}, ""},
		"beside a held node that still serves":     {events{take(10*s, "b"), restart(20*s, "c")}, harm.Unavailable},
		"the same, granted as it was down":         {events{blip, take(19*s, "c"), restart(20*s, "b")}, ""},
		"the same, given back":                     {events{take(10*s, "b"), holder(19*s, harm.Give, "b"), restart(20*s, "c")}, ""},
		"a run does nothing":                       {events{says(0, harm.Begin)}, harm.StillWaits},
		"a run waits for a node":                   {events{says(0, harm.Begin), fault(100*s, harm.Crash, "b")}, ""},
	}
	layout := harm.Layout{Shards: []harm.Shard{{ID: "1", Nodes: []string{"a", "b", "c"}, Needs: 2}}, Tick: s, Failover: 20 * s}
	for name, test := range tests {
		got := harm.Judge(harm.History{Layout: layout, Events: test.events, End: 10 * time.Minute})
		if !slices.EqualFunc(got, slices.DeleteFunc([]harm.Kind{test.want}, func(k harm.Kind) bool { return k == "" }),
			func(h harm.Harm, k harm.Kind) bool { return h.Kind == k }) {
			t.Errorf("%s: want %q; got %v", name, test.want, got)
		}
	}
}
