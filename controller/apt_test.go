package controller_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// tell changes the state of each running action on a node, as its agent would.
func (f *fleet) tell(node string, change func(*wire.State)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, action := range f.agents["http://"+node].actions {
		if !action.state.Phase.Ended() {
			change(&action.state)
		}
	}
	f.signal()
}

func (h *installation) shownRun(id string) record.Run {
	run, err := h.store.Run(h.t.Context(), id)
	if err != nil {
		h.t.Fatal(err)
	}
	return text.ForRun(run)
}

const twoSlowSteps = `  stages:
    - {name: s, batch: "100%", health: none, steps: [{name: a, action: x/a, args: {delay: 1m}}, {name: b, action: x/b, args: {delay: 1m}}]}
`

func TestARunShowsWhatAnActionWaitsForOnItsNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 2, twoSlowSteps)
		h.lead()
		defer func() { h.kill() }()
		run, err := h.current.Start(t.Context(), record.Request{}, record.RunRequest{Playbook: "test", Cluster: "c"})
		if err != nil {
			t.Fatal(err)
		}
		wantAfter := func(d time.Duration, want string) {
			t.Helper()
			time.Sleep(d)
			got := ""
			if w := h.shownRun(run.ID).Waiting; w != nil {
				got = w.Message
			}
			if got != want {
				t.Fatalf("want the wait %q; got %q", want, got)
			}
		}
		const shown = "step a waits on node node-2. The agent reports: dpkg is locked."
		wantAfter(time.Second, "")
		h.fleet.tell("node-2", func(s *wire.State) { s.Waiting = "dpkg is locked" })
		wantAfter(11*time.Second, shown)
		h.kill()
		h.lead()
		wantAfter(11*time.Second, shown)
		h.fleet.tell("node-2", func(s *wire.State) { s.Waiting = "" })
		wantAfter(11*time.Second, "")
		h.fleet.tell("node-2", func(s *wire.State) { s.Waiting = "dpkg is locked" })
		wantAfter(11*time.Second, shown)
		wantAfter(20*time.Second, "") // the action has ended
	})
}

func TestARunNamesTheWarningOfItsActionsOnceAndCountsEachNodeOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 7, twoSlowSteps)
		h.lead()
		defer h.kill()
		run, err := h.current.Start(t.Context(), record.Request{}, record.RunRequest{Playbook: "test", Cluster: "c"})
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			time.Sleep(40 * time.Second)
			for _, node := range h.nodes[1:] {
				h.fleet.tell(node, func(s *wire.State) { s.Warning = "a source was left out" })
			}
		}
		h.await(run.ID, record.RunDone)
		warnings := h.shownRun(run.ID).Warnings
		if len(warnings) != 1 || warnings[0].Data["count"] != int64(6) || !strings.Contains(warnings[0].Message, "a source was left out") ||
			!strings.Contains(warnings[0].Message, " and 2 more.") {
			t.Errorf("want one warning of six nodes; got %+v", warnings)
		}
	})
}

func TestABuiltInPlaybookSaysWhyItSkipsAStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 1, restarts)
		h.wrap = withBuiltins
		h.fleet.payload["http://node-1"] = `{"needed": false, "versions": {}}`
		h.lead()
		defer h.kill()
		run, err := h.current.Start(t.Context(), record.Request{}, record.RunRequest{Playbook: "builtin.upgrade", Cluster: "c"})
		if err != nil {
			t.Fatal(err)
		}
		h.await(run.ID, record.RunDone)
		var skipped []string
		events, err := h.store.Events(t.Context(), run.ID, 0, 100)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range events {
			if e.Type == record.EventStepSkipped {
				skipped = append(skipped, text.ForListedEvent(e, false).Text)
			}
		}
		const want = "node node-1: upgrade/hand_over skipped: not the primary\nnode node-1: upgrade/upgrade skipped: nothing to install"
		if got := strings.Join(skipped, "\n"); got != want {
			t.Errorf("want\n%s\ngot\n%s", want, got)
		}
	})
}
