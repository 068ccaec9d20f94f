package controller_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/record"
)

func TestWhatManyNodesNeedOfTheClusterIsAskedOnceForAll(t *testing.T) {
	const nodes = 200
	for name, stage := range map[string]string{
		"arguments and conditions": `      batch: "100%"
      health: none
      steps: [{name: a, action: x/a, when: 'nodes.size() > 1', args: {peers: "${nodes.map(n, n.id)}"}}]
`,
		"guards and health checks of groups side by side": `      groups: {by: node.id, at_once: "100%"}
      max_unavailable: "100%"
      guard: nodes.size() > 1
      health: {check: 'nodes.all(n, n.status == "HEALTHY")', settle: 0s}
      steps: [{name: a, action: x/a}]
`,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newInstallation(t, nodes, "  stages:\n    - name: s\n"+stage)
				h.fleet.latency = func() time.Duration { return time.Millisecond }
				h.lead()
				defer h.kill()
				run := h.start(record.Request{}, record.RunRequest{})
				h.await(run.ID, record.RunDone)
				h.onceEach()
				h.fleet.mu.Lock()
				defer h.fleet.mu.Unlock()
				if most := 10 * nodes; h.fleet.infosAsked > most {
					t.Errorf("%d nodes were asked %d times what they are like, want at most %d", nodes, h.fleet.infosAsked, most)
				}
			})
		})
	}
}

func TestAHealthCheckTakesNoFactsThatAreOlderThanItsInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 1, "  stages: [{name: s, health: {interval: 100ms, settle: 2s}, steps: [{name: a, action: x/a}]}]\n")
		h.lead()
		defer h.kill()
		run := h.start(record.Request{}, record.RunRequest{})
		time.Sleep(time.Second)
		h.fleet.mu.Lock()
		age := h.fleet.maxAge
		h.fleet.mu.Unlock()
		if age != 100*time.Millisecond {
			t.Errorf("want facts of at most 100ms during settle; got %s", age)
		}
		h.await(run.ID, record.RunDone)
	})
}
