package policy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/record"
)

// answerAll answers all requests for facts in one Apply, as if the answers had queued up in the mailbox.
func (w *world) answerAll() {
	var answers []policy.Input
	for _, request := range w.requests() {
		answers = append(answers, w.answer(request))
	}
	w.apply(answers...)
}

func TestAGateThatTimesOutIsDecidedBeforeAnotherGroupRetriesAStep(t *testing.T) {
	w := zoned(t, 2, 2, `  stages:
    - name: s
      groups: {by: node.attributes.zone, at_once: 2}
      health: {timeout: 30s}
      steps: [{name: t, action: x/t, retry: {attempts: 2, backoff: 5s}}]
`)
	for len(w.orders) < 2 {
		w.observe()
	}
	w.status("node-1", record.StatusUnhealthy)
	w.end("node-1", record.ActionDone, "")
	w.observe()
	w.end("node-2", record.ActionFailed, record.CodeExit)
	w.now = w.now.Add(time.Minute) // the leader was busy, so both deadlines expire at once
	w.answerAll()
	w.want("node-1", record.NodeFailed)
	if attempts := len(w.nodes["node-2"].Actions); attempts != 1 {
		t.Errorf("node-2 has made %d attempts although max_failures was exceeded", attempts)
	}
	w.work()
	w.ended(record.RunFailed)
}

func TestNoNodeStartsBesideOneThatCannotAndExceedsTheBudget(t *testing.T) {
	for name, text := range map[string]string{"its arguments cannot be resolved": "", "its arguments are too large": strings.Repeat("x", record.MaxRecord-1000)} {
		for _, bad := range []string{"node-1", "node-3"} {
			t.Run(name+" on "+bad, func(t *testing.T) {
				w := newWorld(t, 3, `  stages:
    - name: s
      batch: 3
      steps: [{name: t, action: x/t, args: {text: '${node.attributes.text}', share: '${100 / size(node.attributes.text)}'}}]
`)
				for name, n := range w.known {
					n.Attributes = record.Document{"text": "short"}
					if name == bad {
						n.Attributes = record.Document{"text": text}
					}
					w.known[name] = n
				}
				w.members(true)
				w.admit()
				w.observe()
				w.answerAll()
				w.work()
				w.ended(record.RunFailed)
				w.want(bad, record.NodeFailed)
				if len(w.started) > 0 {
					t.Errorf("%d nodes have started:\n%s", len(w.started), w.story())
				}
			})
		}
	}
}

func TestNoStepStartsOnceTheTimeOfTheRunIsOver(t *testing.T) {
	w := newWorld(t, 1, "  timeout: 1m\n  stages:\n    - {name: s, health: none, steps: [{name: t, action: x/t, retry: {attempts: 2, backoff: 5s}}]}\n")
	w.admit()
	w.end("node-1", record.ActionFailed, record.CodeExit)
	w.now = w.now.Add(2 * time.Minute)
	w.apply(policy.Tick{})
	if w.run.State != record.RunPaused || len(w.nodes["node-1"].Actions) != 1 {
		t.Errorf("the run is %s with %d attempts", w.run.State, len(w.nodes["node-1"].Actions))
	}
}
