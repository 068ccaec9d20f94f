package controller_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

const allHealthy = `guard: 'nodes.all(n, n.status == "HEALTHY")', `

// startGroups starts a run in which each node is a group.
func startGroups(t testing.TB, nodes int, atOnce, keys string) (*installation, string) {
	h := newInstallation(t, nodes, "  stages: [{name: s, groups: {by: node.id, at_once: "+atOnce+"}, "+keys+"health: {settle: 0s}, steps: [{name: a, action: x/a}]}]\n")
	h.lead()
	return h, h.start(record.Request{}, record.RunRequest{}).ID
}

func TestTheGuardOfManyGroupsAsksEachAgentOnlyAFewTimes(t *testing.T) {
	for _, atOnce := range []string{"1", `"100%"`} {
		synctest.Test(t, func(t *testing.T) {
			const nodes = 120
			h, id := startGroups(t, nodes, atOnce, allHealthy)
			h.await(id, record.RunDone)
			h.kill()
			if each := h.fleet.infosAsked / nodes; each > 10 {
				t.Errorf("at_once %s: want at most 10 status checks of each node; got %d", atOnce, each)
			}
		})
	}
}

func TestTheGuardOfManyGroupsSeesAFailureWithinTwoSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, id := startGroups(t, 120, "1", allHealthy+"batch_pause: 1s, ")
		defer h.kill()
		time.Sleep(time.Second / 2)
		h.fleet.mu.Lock()
		h.fleet.reports = map[string]wire.NodeInfo{"http://node-120": {NodeStatus: wire.FormatStatus("UNHEALTHY", "")}}
		h.fleet.mu.Unlock()
		if run := h.inWait(id, record.WaitGuard); run.Counts[record.NodeDone] > 2 {
			t.Errorf("want at most two nodes done; got %v", run.Counts)
		}
	})
}

func BenchmarkAGuardWithGroups(b *testing.B) {
	for _, nodes := range []int{200, 400, 800} {
		for _, guard := range []string{"", allHealthy} {
			b.Run(fmt.Sprintf("nodes=%d/guard=%t", nodes, guard != ""), func(b *testing.B) {
				for b.Loop() {
					h, id := startGroups(b, nodes, `"100%"`, guard)
					h.await(id, record.RunDone)
					h.kill()
					b.ReportMetric(float64(h.fleet.infosAsked)/float64(nodes), "checks/node")
				}
			})
		}
	}
}
