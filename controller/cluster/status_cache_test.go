package cluster

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// viewedAgents are fake agents that count their queries. All queries fail while the field broken is set.
type viewedAgents struct {
	slowAgents
	asked  atomic.Int64
	broken atomic.Bool
}

func (c *viewedAgents) NodeInfo(ctx context.Context, agent wire.Agent) (wire.NodeInfo, error) {
	c.asked.Add(1)
	if c.broken.Load() {
		return wire.NodeInfo{}, errors.New("it is broken")
	}
	return c.slowAgents.NodeInfo(ctx, agent)
}

// cacheOf returns a StatusCache for a cluster of these agents. The inventory's facts are ten minutes old.
func cacheOf(t *testing.T, slow slowAgents) (*StatusCache, *viewedAgents) {
	v, agents := checkOf(slow).inventory, &viewedAgents{slowAgents: slow}
	v.Agents = agents
	for _, n := range v.nodes["c"] {
		n.ObservedTS = new(v.Clock.Now().Add(-10 * time.Minute))
	}
	var work sync.WaitGroup
	t.Cleanup(work.Wait)
	return NewStatusCache(v, func(do func(context.Context) error) bool {
		work.Go(func() { _ = do(t.Context()) })
		return true
	}), agents
}

func ages(nodes []record.Node) map[string]time.Duration {
	all := map[string]time.Duration{}
	for i := range nodes {
		all[nodes[i].NodeID] = time.Since(*nodes[i].ObservedTS)
	}
	return all
}

func TestViewersShareTheirQueriesAndWaitForNoSilentAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cache, agents := cacheOf(t, slowAgents{"prompt": time.Millisecond, "silent": time.Hour})
		begun := time.Now()
		var viewers sync.WaitGroup
		for range 50 {
			viewers.Go(func() {
				nodes, _ := cache.Nodes(t.Context(), "c", "")
				if age := ages(nodes); age["prompt"] > viewTimeout || age["silent"] < 10*time.Minute {
					t.Errorf("want fresh facts of the prompt agent, and old ones of the other; got the ages %v", age)
				}
			})
		}
		viewers.Wait()
		time.Sleep(viewInterval)
		cache.Nodes(t.Context(), "c", "")
		if took, asked := time.Since(begun), agents.asked.Load(); took > viewTimeout+viewInterval+time.Millisecond || asked != 3 {
			t.Errorf("want one wait, and 3 queries; got %s and %d", took, asked)
		}
		time.Sleep(askTimeout)
		if _, silent := cache.Nodes(t.Context(), "c", ""); len(silent) != 1 || silent["silent"] == "" {
			t.Errorf("want the reason why one agent is silent; got %v", silent)
		}
		if v := cache.inventory; len(v.dirty) > 0 || ages(v.Known("c"))["prompt"] < 10*time.Minute {
			t.Errorf("want the inventory unchanged; got %+v", v.Known("c"))
		}
	})
}

func TestAViewerGetsTheNewestOfAnswerAndKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cache, agents := cacheOf(t, slowAgents{"n": 0})
		cache.Nodes(t.Context(), "c", "")
		agents.broken.Store(true)
		time.Sleep(30 * time.Second)
		nodes, silent := cache.Nodes(t.Context(), "c", "")
		if nodes[0].Status != record.StatusHealthy || ages(nodes)["n"] != 30*time.Second || silent["n"] != "it is broken" {
			t.Errorf("want the last answer with its age; got %+v, %v", nodes, silent)
		}
		known := cache.inventory.nodes["c"]["n"]
		known.Status, known.ObservedTS = record.StatusUnhealthy, new(cache.inventory.Clock.Now())
		if nodes, _ := cache.Nodes(t.Context(), "c", ""); nodes[0].Status != record.StatusUnhealthy {
			t.Errorf("want what the key has said since; got %+v", nodes)
		}
	})
}

func TestTheAgentsOfALargeClusterTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := slowAgents{}
		for i := range 3*maxViewQueries - 2 {
			slow[strconv.Itoa(i)] = 0
		}
		cache, agents := cacheOf(t, slow)
		var age map[string]time.Duration
		for round := range int64(3) {
			nodes, _ := cache.Nodes(t.Context(), "c", "7")
			age = ages(nodes)
			if asked := agents.asked.Load(); asked != (round+1)*maxViewQueries || age["7"] > 0 {
				t.Errorf("round %d: want %d more queries, one of them to node 7; got %d in all, and its facts are %s old", round, maxViewQueries, asked, age["7"])
			}
			time.Sleep(viewInterval)
		}
		for node, old := range age {
			if old > 2*viewInterval {
				t.Fatalf("the agent of node %s has had no turn", node)
			}
		}
	})
}

func TestColourCodesAreRemovedFromFacts(t *testing.T) {
	const red = "\x1b[31mdisk\x1b[0m\nfull"
	n := record.Node{StatusReason: red, UnsafeToStop: red, StoreVersion: "\x1b[1m7.2"}
	takeReasons(&n, nil)
	err := setAttributes(&n, map[string]any{"plain": "a\n b", "state": red, "deep": []any{map[string]any{"state": red}}})
	deep := n.Attributes["deep"].([]any)[0].(map[string]any)["state"]
	got := []any{n.StatusReason, n.UnsafeToStop, n.Attributes["state"], deep}
	for i := range got {
		if err != nil || got[i] != "disk full" || n.StoreVersion != "7.2" || n.Attributes["plain"] != "a\n b" {
			t.Fatalf("want texts without colour codes, and others unchanged; got %+v, %v", n, err)
		}
	}
}
