package cluster

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// slowAgents maps the URL of each agent to its response time.
type slowAgents map[string]time.Duration

func (s slowAgents) NodeInfo(ctx context.Context, agent wire.Agent) (wire.NodeInfo, error) {
	url := agent.URL
	select {
	case <-time.After(s[url]):
		return wire.NodeInfo{NodeStatus: json.RawMessage(`"HEALTHY"`), OneProbe: true}, nil
	case <-ctx.Done():
		return wire.NodeInfo{}, ctx.Err()
	}
}

func (slowAgents) StoreInfo(context.Context, wire.Agent) (wire.StoreInfo, error) { panic("not asked") }

func (slowAgents) ShardsInfo(context.Context, wire.Agent) (wire.ShardsInfo, error) {
	panic("not asked")
}

func (slowAgents) SeriesInfo(context.Context, wire.Agent, string, string) (record.SeriesCheck, error) {
	return record.SeriesCheck{}, nil
}

func (slowAgents) AcceptMissedWrites(context.Context, wire.Agent) (bool, error) { return false, nil }

func (slowAgents) SettingsInfo(context.Context, wire.Agent) (record.Settings, error) {
	return record.Settings{}, wire.ErrNotFound
}

func (slowAgents) RestartInfoAfter(context.Context, wire.Agent, []record.UnpredictedChange) (record.StartReport, error) {
	return record.StartReport{}, nil
}

func (slowAgents) RestartInfoInPlace(context.Context, wire.Agent, []record.UnpredictedChange) (record.StartReport, error) {
	return record.StartReport{}, nil
}

func (slowAgents) DigestsInfo(context.Context, wire.Agent, []string) (wire.DigestsInfo, error) {
	return wire.DigestsInfo{}, nil
}

func (slowAgents) ActionsInfo(context.Context, wire.Agent) (wire.ActionsInfo, error) {
	panic("not asked")
}

// checkOf returns a StatusCheck for a cluster with one node per agent.
func checkOf(agents slowAgents) *StatusCheck {
	v := NewInventory(InventoryConfig{Agents: agents, Clock: record.StartClock(), Concurrency: 8, Changed: func(string, bool, []record.Node, []string) {}})
	for url := range agents {
		v.cluster("c")[url] = &record.Node{NodeID: url, ClusterID: "c", AgentURL: url, Status: record.StatusHealthy, Role: "PRIMARY", Present: true}
	}
	return v.NewStatusCheck("c")
}

func TestAnAgentThatDoesNotAnswerKeepsOtherAnswersBackOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check := checkOf(slowAgents{"prompt": time.Millisecond, "silent": time.Hour})
		for i, most := range []time.Duration{askTimeout + silentWait, time.Millisecond, time.Millisecond} {
			begun := time.Now()
			nodes := check.Round(t.Context(), []string{"prompt", "silent"})
			if took := time.Since(begun); took > most {
				t.Errorf("round %d took %s", i, took)
			}
			if n := nodes[0]; n.Status != record.StatusHealthy || n.ObservedTS.Before(begun) || time.Since(*n.ObservedTS) > time.Second {
				t.Errorf("round %d: %+v", i, n)
			}
			if n := nodes[1]; n.Status != record.StatusUnreachable || n.Role != "" {
				t.Errorf("round %d: %+v", i, n)
			}
			time.Sleep(time.Second)
		}
		time.Sleep(askTimeout)
		check.Round(t.Context(), []string{"prompt", "silent"})
		begun := time.Now()
		check.inventory.NewStatusCheck("c").Round(t.Context(), []string{"prompt", "silent"})
		if took := time.Since(begun); took > silentWait {
			t.Errorf("an agent that did not answer the last time was waited for %s", took)
		}
	})
}

func TestASlowProbeGetsItsWholeTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check := checkOf(slowAgents{"prompt": time.Millisecond, "slow": 25 * time.Second})
		check.inventory.nodes["c"]["slow"].ProbeTimeout = "1m"
		for range 3 {
			if n := check.Round(t.Context(), []string{"prompt", "slow"})[1]; n.Status != record.StatusHealthy {
				t.Errorf("want the node HEALTHY; got %+v", n)
			}
		}
	})
}

func TestAnAgentIsNotWaitedForOnceItsKeyIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check, begun := checkOf(slowAgents{"prompt": time.Millisecond, "silent": time.Hour}), time.Now()
		time.AfterFunc(5*time.Second, func() {
			check.inventory.mu.Lock()
			defer check.inventory.mu.Unlock()
			check.inventory.nodes["c"]["silent"].Present = false
		})
		if n := check.Round(t.Context(), []string{"prompt", "silent"})[1]; n.Status != record.StatusUnreachable || time.Since(begun) > 6*time.Second {
			t.Errorf("want the node UNREACHABLE soon after 5s; got %s after %s", n.Status, time.Since(begun))
		}
	})
}

// busyAgents simulates a leader that cannot make calls for a while, as if it had run out of file descriptors.
type busyAgents struct {
	slowAgents
	until time.Time
}

func (b busyAgents) NodeInfo(ctx context.Context, agent wire.Agent) (wire.NodeInfo, error) {
	if time.Now().Before(b.until) {
		return wire.NodeInfo{}, wire.ErrCannotCall
	}
	return b.slowAgents.NodeInfo(ctx, agent)
}

func TestNoNodeIsUnreachableBecauseThisReplicaCannotCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		agents := slowAgents{"one": time.Millisecond, "two": time.Millisecond}
		check := checkOf(agents)
		check.inventory.Agents = busyAgents{agents, time.Now().Add(time.Minute)}
		for _, name := range []string{"one", "two"} {
			check.inventory.took[record.NodeKey{Cluster: "c", Node: name}] = silentWait
		}
		for _, n := range check.Round(t.Context(), []string{"one", "two"}) {
			if n.Status != record.StatusHealthy {
				t.Errorf("want the node HEALTHY; got %+v", n)
			}
		}
	})
}

// awayAgents simulates agents behind a replica that is down. Only the agents in slowAgents respond.
type awayAgents struct{ slowAgents }

func (a awayAgents) NodeInfo(ctx context.Context, agent wire.Agent) (wire.NodeInfo, error) {
	if agent.URL == wire.NoPort {
		return wire.NodeInfo{}, wire.ErrCannotCall
	}
	return a.slowAgents.NodeInfo(ctx, agent)
}

func TestAStatusCheckThatRunsOutOfTimeKeepsTheAnswersThatItHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		agents := slowAgents{"prompt": time.Millisecond, wire.NoPort: 0}
		check := checkOf(agents)
		check.inventory.Agents = awayAgents{agents}
		nodes := check.Within(t.Context(), []string{"prompt", wire.NoPort}, 10*time.Second)
		if nodes[0].Status != record.StatusHealthy || nodes[1].Status != record.StatusUnreachable || !strings.Contains(nodes[1].StatusReason, "replicore process") {
			t.Errorf("want the first node HEALTHY, and the second UNREACHABLE because of its replica; got %+v", nodes)
		}
		if known := check.inventory.cachedNodes("c", []string{wire.NoPort})[0]; known.Status != record.StatusHealthy {
			t.Errorf("the node is blamed for its replica: %+v", known)
		}
	})
}

// heldAgents simulates agents behind a hung replica. Calls first hang until the fault is detected. They then fail until the
// agents have moved to another replica.
type heldAgents struct {
	busyAgents
	noticed time.Time
}

func (h heldAgents) NodeInfo(ctx context.Context, agent wire.Agent) (wire.NodeInfo, error) {
	time.Sleep(time.Until(h.noticed))
	return h.busyAgents.NodeInfo(ctx, agent)
}

func TestNoNodeStaysUnreachableBecauseItsReplicaHangs(t *testing.T) {
	for noticed, unanswered := range map[time.Duration]int{5 * time.Second: 0, 7 * time.Second: 1} {
		synctest.Test(t, func(t *testing.T) {
			agents := slowAgents{"one": time.Millisecond, "two": time.Millisecond}
			check := checkOf(agents)
			check.inventory.Agents = heldAgents{busyAgents{agents, time.Now().Add(time.Minute)}, time.Now().Add(noticed)}
			for _, n := range check.inventory.nodes["c"] {
				n.AgentURL = wire.NoPort
			}
			for range unanswered {
				check.Round(t.Context(), []string{"one", "two"})
				time.Sleep(2 * time.Second)
			}
			for _, n := range check.Round(t.Context(), []string{"one", "two"}) {
				if n.Status != record.StatusHealthy {
					t.Errorf("noticed after %s: %+v", noticed, n)
				}
			}
		})
	}
}

// partlyBusyAgents cannot be called for a while, except for the agent at the URL "prompt".
type partlyBusyAgents struct{ busyAgents }

func (p partlyBusyAgents) NodeInfo(ctx context.Context, agent wire.Agent) (wire.NodeInfo, error) {
	if agent.URL == "prompt" {
		return p.slowAgents.NodeInfo(ctx, agent)
	}
	return p.busyAgents.NodeInfo(ctx, agent)
}

func TestARoundThatHadToWaitForAReplicaHasNoOldAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		agents := slowAgents{"prompt": time.Millisecond, "held": time.Millisecond}
		check := checkOf(agents)
		check.inventory.Agents = partlyBusyAgents{busyAgents{agents, time.Now().Add(time.Minute)}}
		for _, n := range check.Round(t.Context(), []string{"prompt", "held"}) {
			if n.Status != record.StatusHealthy || time.Since(*n.ObservedTS) > time.Second {
				t.Errorf("at %s: %+v", time.Now(), n)
			}
		}
	})
}

func TestANodeThatIsAskedAloneIsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check := checkOf(slowAgents{"slow": 14 * time.Second})
		if n := check.Round(t.Context(), []string{"slow"})[0]; n.Status != record.StatusHealthy {
			t.Errorf("want the node HEALTHY; got %+v", n)
		}
	})
}

func TestAnAgentWithAnotherAddressIsAskedThere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check := checkOf(slowAgents{"prompt": time.Millisecond, "silent": time.Hour, "moved": time.Millisecond})
		check.Round(t.Context(), []string{"prompt", "silent"})
		check.inventory.nodes["c"]["silent"].AgentURL = "moved"
		if n := check.Round(t.Context(), []string{"prompt", "silent"})[1]; n.Status != record.StatusHealthy {
			t.Errorf("want the node HEALTHY; got %+v", n)
		}
	})
}
