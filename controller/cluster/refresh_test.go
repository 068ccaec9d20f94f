package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
)

// endingAgent is a fake agent that responds until the test stops it.
type endingAgent struct {
	slowAgents
	ended atomic.Bool
	asked atomic.Int64
}

func (a *endingAgent) NodeInfo(context.Context, wire.Agent) (wire.NodeInfo, error) {
	a.asked.Add(1)
	if a.ended.Load() {
		return wire.NodeInfo{}, fmt.Errorf("%w: connection refused", wire.ErrNotSent)
	}
	return wire.NodeInfo{NodeStatus: json.RawMessage(`"HEALTHY"`), OneProbe: true}, nil
}

// The node's facts stay fresh, and the leader notices that the agent has stopped although the key remains.
func TestANodeWhoseKeyDoesNotFollowItIsAskedAgain(t *testing.T) {
	for name, c := range map[string]struct {
		change membership.Change
		asked  bool
	}{
		"without a status":     {membership.Change{}, true},
		"without a lease":      {membership.Change{Node: membership.Node{Status: "HEALTHY"}, NoLease: true}, true},
		"that the agent keeps": {membership.Change{Node: membership.Node{Status: "HEALTHY"}}, false},
		"without either":       {membership.Change{NoLease: true}, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			agent := &endingAgent{}
			news := make(chan record.Node, 10)
			v := NewInventory(InventoryConfig{Agents: agent, Clock: record.StartClock(), Concurrency: 4, Log: hclog.NewNullLogger(),
				Changed: func(_ string, _ bool, present []record.Node, _ []string) {
					for _, n := range present {
						news <- n
					}
				}})
			ctx, cancel := context.WithCancel(t.Context())
			over := make(chan error)
			go func() { over <- v.Refresh(ctx) }()
			c.change.Node.ClusterID, c.change.Node.NodeID, c.change.Node.AgentURL = "c", "n", "http://n"
			if err := v.Deliver(membership.Update{Changes: []membership.Change{c.change}}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * dueEvery)
			if n := v.Known("c")[0]; n.Status != record.StatusHealthy || n.NoLease != c.change.NoLease {
				t.Errorf("%s: %+v", name, n)
			}
			time.Sleep(time.Hour)
			n := v.Known("c")[0]
			if age := time.Since(*n.ObservedTS); c.asked && age > refreshEvery+2*dueEvery {
				t.Errorf("%s: the facts are %s old", name, age)
			}
			if asked := agent.asked.Load(); asked > int64(time.Hour/refreshEvery)+2 || (asked > 0) != c.asked {
				t.Errorf("%s: the agent was asked %d times in an hour", name, asked)
			}
			agent.ended.Store(true)
			time.Sleep(2 * refreshEvery)
			n = v.Known("c")[0]
			if unreachable := n.Status == record.StatusUnreachable && strings.Contains(n.StatusReason, "refused"); unreachable != c.asked || !n.Present {
				t.Errorf("%s, after its agent has ended: %+v", name, n)
			}
			if c.asked {
				for n = range news {
					if n.Status == record.StatusUnreachable {
						break
					}
				}
			}
			if err := v.Deliver(membership.Update{Complete: true}); err != nil { // somebody deletes the key
				t.Fatal(err)
			}
			asked := agent.asked.Load()
			time.Sleep(time.Hour)
			if more := agent.asked.Load() - asked; more > 0 {
				t.Errorf("%s: the agent of a node without a key was asked %d times", name, more)
			}
			cancel()
			if err := <-over; err != nil {
				t.Error(err)
			}
		})
	}
}

func TestAFailedQueryIsNotShownAsAnObservationOfANodeWithoutAPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		agent := &endingAgent{}
		v := NewInventory(InventoryConfig{Agents: agent, Clock: record.StartClock(), Concurrency: 4, Log: hclog.NewNullLogger(),
			Changed: func(string, bool, []record.Node, []string) {}})
		_ = v.Deliver(membership.Update{Changes: []membership.Change{{Node: membership.Node{ClusterID: "c", NodeID: "n", AgentURL: wire.NoPort, Status: "HEALTHY"}}}})
		want := v.Clock.Now()
		for _, ended := range []bool{true, true, false, true} {
			time.Sleep(time.Minute)
			agent.ended.Store(ended)
			if !ended {
				want = v.Clock.Now()
			}
			v.CheckOnce(t.Context(), "c", v.Known("c"))
			if got := v.takeDirty()[0]; !got.ObservedTS.Equal(want) {
				t.Errorf("want the %s node observed at %s; got %s", got.Status, want, got.ObservedTS)
			}
		}
	})
}
