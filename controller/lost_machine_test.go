package controller_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const oneByOne = `  stages: [{name: a, batch: 1, health: {settle: 4s, timeout: 10m}, steps: [{name: a, action: x/a, args: {delay: 4s}}]}]`

func (f *fleet) Departed(instance string) (gone, overdue bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	gone = instance == "at-node-2" && !f.relayLeft.IsZero()
	return gone, gone && time.Since(f.relayLeft) > 15*time.Second
}

// loseRelay starts a run, and after some time stops the replica that holds the tunnel of node-2. Unless the instances have the prefix
// "at-", the leader does not learn of that.
func loseRelay(t *testing.T, prefix string, after time.Duration) (h *installation, runID string) {
	h = newInstallation(t, 3, oneByOne)
	h.editKey = func(n *membership.Node) {
		n.Status, n.Connection = "HEALTHY", &membership.Connection{Replica: "core", Instance: prefix + n.NodeID}
	}
	h.lead()
	runID = h.start(record.Request{}, record.RunRequest{}).ID
	time.Sleep(after)
	_, _, _ = h.current.Glance(t.Context(), "c", "") // fills the cache of the views
	h.fleet.mu.Lock()
	defer h.fleet.mu.Unlock()
	h.fleet.relayLeft = time.Now()
	return h, runID
}

// leaveRelay lets the agent of node-2 reconnect to another replica, or its key expire.
func (h *installation) leaveRelay(expires bool) {
	h.fleet.mu.Lock()
	h.fleet.moved, h.fleet.down["http://node-2"] = true, expires
	h.fleet.mu.Unlock()
	key := h.key("node-2")
	key.Gone, key.Node.Connection.Instance = expires, "other"
	h.join <- membership.Update{Changes: []membership.Change{key}}
}

func (h *installation) wantSecondNodeShown(want record.Status) record.Node {
	h.t.Helper()
	stored, _ := h.store.Node(h.t.Context(), record.NodeKey{Cluster: "c", Node: "node-2"})
	conditions, _ := store.Conditions(h.t.Context(), h.store, "")
	found := slices.ContainsFunc(conditions["c"].Findings, func(f record.ClusterFinding) bool { return f.Code == record.FindingNodeUnreachable })
	excused := slices.Contains(conditions["c"].Excused, "node-2")
	nodes, _, _ := h.current.Glance(h.t.Context(), "c", "")
	viewed := nodes[slices.IndexFunc(nodes, func(n record.Node) bool { return n.NodeID == "node-2" })]
	if stored.Status != want || viewed.Status != want || (found || excused) != (want == record.StatusUnreachable) {
		h.t.Errorf("want node-2 %s; got %s in the store, %s in the view, and %+v", want, stored.Status, viewed.Status, conditions["c"])
	}
	return stored
}

// lossTimes are before the turn of node-2, during its action, during its health check, and after its turn.
var lossTimes = []time.Duration{1100 * time.Millisecond, 10100 * time.Millisecond, 14100 * time.Millisecond, 18100 * time.Millisecond}

func TestANodeThatIsLostWithItsReplicaIsShownAndNamedByTheRun(t *testing.T) {
	for _, after := range lossTimes {
		for _, takeover := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				h, id := loseRelay(t, "at-", after)
				defer h.kill()
				time.Sleep(8 * time.Second)
				h.wantSecondNodeShown(record.StatusHealthy) // its agent may be reconnecting to another replica
				for range 3 {
					if takeover {
						h.kill()
						h.lead()
					}
					time.Sleep(10 * time.Second)
					if n := h.wantSecondNodeShown(record.StatusUnreachable); n.ObservedTS.After(h.fleet.relayLeft) {
						t.Errorf("want no observation after %s; got %s", h.fleet.relayLeft, n.ObservedTS)
					}
					if run, _ := h.store.Run(t.Context(), id); run.Waiting == nil || run.Waiting.For != record.WaitAgent || run.Waiting.Node != "node-2" {
						t.Errorf("lost after %s: want a wait for the agent of node-2; got %s, %+v", after, run.State, run.Waiting)
					}
				}
				h.leaveRelay(false)
				h.await(id, record.RunDone)
				h.onceEach()
				time.Sleep(time.Second)
				h.wantSecondNodeShown(record.StatusHealthy)
			})
		}
	}
}

func TestShowingALostReplicaFailsNoNodeSooner(t *testing.T) {
	for _, after := range lossTimes {
		var outcomes []string
		var took []time.Duration
		for _, prefix := range []string{"unnoticed-", "at-"} {
			synctest.Test(t, func(t *testing.T) {
				h, id := loseRelay(t, prefix, after)
				defer h.kill()
				time.Sleep(80 * time.Second)
				h.leaveRelay(true)
				var run record.Run
				for run.State != record.RunPaused && !run.State.Final() && time.Since(h.fleet.relayLeft) < time.Hour {
					time.Sleep(time.Second)
					run, _ = h.store.Run(t.Context(), id)
				}
				outcomes, took = append(outcomes, fmt.Sprint(run.State, run.Counts)), append(took, time.Since(h.fleet.relayLeft))
			})
		}
		const jitter = 10 * time.Second // retries have random delays
		if outcomes[0] != outcomes[1] || took[1] < took[0]-jitter {
			t.Errorf("lost after %s: want the same end; got %q after %v", after, outcomes, took)
		}
	}
}
