package datastore

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/record"
)

func TestOnlyAFailureProvesThatAServerIsDown(t *testing.T) {
	is := func(status string) *serverStatus {
		return &serverStatus{Facts: driver.Facts{Info: agent.Info{Status: status}}}
	}
	down, joining, failed := is(wire.StatusUnavailable), is(wire.StatusJoining), is(wire.StatusUnavailable)
	failed.StartFailed = true
	removed := is(wire.StatusUnavailable)
	removed.Degrade(wire.StatusUnavailable, reason.New(record.ReasonNotMember, "it has been removed"))
	drops, hangs := is(wire.StatusUnknown), is(wire.StatusUnknown)
	drops.err, hangs.hangs = io.EOF, true
	unit := func(s supervisor.State) observation {
		return observation{status: down, supervisor: "unit db", state: s}
	}
	try := func(n int) observation { return unit(supervisor.State{Phase: supervisor.Running, Exits: n}) }
	pause := func(n int) observation { return unit(supervisor.State{Phase: supervisor.AwaitsRestart, Exits: n + 1}) }
	var (
		silent, loading, exit = observation{status: down}, observation{status: joining}, observation{status: down, exited: true}
		starting, startFailed = observation{status: joining, managed: true}, observation{status: failed, managed: true}
	)
	type story = []observation // the last observation lasts
	for name, c := range map[string]struct {
		story story
		want  string
	}{
		"a supervisor with a delay":       {story{silent}, ""},
		"a removed member":                {story{{status: removed}}, "has been removed"},
		"a command that may add it again": {story{{status: removed, ordering: true}}, ""},
		"a long recovery":                 {story{silent, loading}, ""},
		"a slow unit":                     {story{unit(supervisor.State{Phase: supervisor.Starting, Busy: true})}, ""},
		"a unit that waits for another":   {story{unit(supervisor.State{Phase: supervisor.Idle, Busy: true})}, ""},
		"a failed unit":                   {story{unit(supervisor.State{Phase: supervisor.Failed, End: "been killed for lack of memory"})}, "lack of memory"},
		"a unit's crash loop":             {story{try(0), pause(0), try(1), try(2), pause(2)}, "exits each time"},
		"a unit's slow third try":         {story{pause(0), try(1), pause(1), try(2)}, ""},
		"a unit's exits of long ago":      {story{try(9)}, ""},
		"an exit while loading":           {story{loading, exit, silent}, "process has exited"},
		"a quick second try":              {story{loading, exit, loading}, ""},
		"a supervisor's crash loop":       {story{loading, exit, loading, exit, loading, exit, loading}, "exits each time"},
		"a failure in the background":     {story{{status: down, orphanFailure: "it has failed"}}, "it has failed"},
		"a script that may try again":     {story{{status: down, orphanFailure: "it has failed", orphanRuns: true}}, ""},
		"an old server that still runs":   {story{{status: down, orphanFailure: "it has failed", oldRuns: true}}, ""},
		"a server that cannot be asked":   {story{loading, exit, {status: is(wire.StatusUnknown)}}, ""},
		"a manager that stops its server": {story{starting, {status: down, managed: true, exited: true}}, ""},
		"a manager that has failed":       {story{{status: down, managed: true, orphanFailure: "it has failed"}}, "it has failed"},
		"a manager that tries again":      {story{{status: down, managed: true, orphanFailure: "it has failed", orphanRuns: true}}, ""},
		"a failure at a taken port":       {story{{status: drops, orphanFailure: "it has failed"}}, "it has failed"},
		"a slow start behind a proxy":     {story{loading, exit, {status: drops}}, ""},
		"a failure beside a slow server":  {story{{status: hangs, orphanFailure: "it has failed"}}, ""},
		"a rewind after a failed start":   {story{starting, startFailed}, ""},
		"a manager's crash loop":          {story{startFailed, starting, startFailed, starting, startFailed}, "exits each time"},
	} {
		var e evidence
		got, now := "", time.Now()
		for i := 0; i < 100 && got == ""; i++ {
			now = now.Add(proofTime / 2)
			if proof := e.add(&c.story[min(i, len(c.story)-1)], now); proof != nil {
				got = proof.Error()
			}
		}
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: want the proof %q; got %q", name, c.want, got)
		}
	}
}

func TestTheProgressLineDoesNotFollowACounter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p progress
		var lines []string
		count := 0
		p.show(func(context.Context) *reason.Reason {
			count++
			return reason.Errorf("behind by %s", time.Duration(count)*time.Second)
		})
		stop := p.publish(t.Context(), func(line error) { lines = append(lines, line.Error()) })
		time.Sleep(time.Second)
		p.say("loading")
		time.Sleep(time.Second)
		stop()
		if want := []string{"behind by 1s", "loading"}; !slices.Equal(lines, want) {
			t.Errorf("want %q; got %q", want, lines)
		}
	})
}

func TestTheProgressLineOfAStartedServerSaysWhatIsLeft(t *testing.T) {
	is := func(status string) *serverStatus {
		return &serverStatus{Facts: driver.Facts{Info: agent.Info{Status: status}}}
	}
	for want, o := range map[string]observation{
		"has not ended yet":     {status: is(wire.StatusHealthy), ordering: true},
		"not healthy yet":       {status: is(wire.StatusUnhealthy)},
		"the agent is checking": {status: is(wire.StatusHealthy)},
	} {
		if got := o.line(reason.Text(""), "").Error(); !strings.Contains(got, want) {
			t.Errorf("want %q; got %q", want, got)
		}
	}
}
