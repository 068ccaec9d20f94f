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
	for name, check := range map[string]string{
		"of its own node": `node.status == "HEALTHY"`,
		"of all nodes":    `nodes.all(n, n.status == "HEALTHY")`,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newInstallation(t, 1, "  stages: [{name: s, health: {check: '"+check+"', interval: 100ms, settle: 4s}, steps: [{name: a, action: x/a}]}]\n")
				h.lead()
				defer h.kill()
				run := h.start(record.Request{}, record.RunRequest{})
				time.Sleep(2 * time.Second) // a new leader also asks each agent, in its first second
				h.fleet.takeMaxAge()
				time.Sleep(time.Second)
				if age := h.fleet.takeMaxAge(); age != 100*time.Millisecond {
					t.Errorf("want facts of at most 100ms during settle; got %s", age)
				}
				h.await(run.ID, record.RunDone)
			})
		})
	}
}

func TestTheCheckBeforeAStopTakesNoCachedFacts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 1, "  stages: [{name: s, health: {settle: 0s}, steps: [{name: pause, sleep: 5s}, {name: restart, action: x/restart}]}]\n")
		h.lead()
		defer h.kill()
		h.await(h.start(record.Request{}, record.RunRequest{}).ID, record.RunDone)
		h.fleet.mu.Lock()
		defer h.fleet.mu.Unlock()
		if h.fleet.postedAge != 0 {
			t.Errorf("want new facts before the stop; got facts of up to %s", h.fleet.postedAge)
		}
	})
}

// takeMaxAge returns the highest age of cached facts that any status request has allowed since the last call.
func (f *fleet) takeMaxAge() (age time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	age, f.maxAge = f.maxAge, 0
	return age
}
