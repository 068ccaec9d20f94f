package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// countedAgents count the queries.
type countedAgents struct {
	slowAgents
	asked atomic.Int64
}

func (c *countedAgents) NodeInfo(ctx context.Context, agent wire.Agent) (wire.NodeInfo, error) {
	c.asked.Add(1)
	return c.slowAgents.NodeInfo(ctx, agent)
}

func TestConcurrentChecksOfAClusterShareTheirQueries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		agents := &countedAgents{slowAgents: slowAgents{"one": time.Second, "two": time.Millisecond}}
		v := checkOf(agents.slowAgents).inventory
		v.Agents = agents
		var users sync.WaitGroup
		rounds := sync.Map{}
		for range 1000 {
			users.Go(func() {
				share := v.Share("c")
				defer share.Leave()
				began := time.Now()
				seen := share.Round(t.Context())
				rounds.Store(seen.Round, true)
				for _, n := range seen.Nodes {
					if n.Status != record.StatusHealthy || n.ObservedTS.Before(record.Time(began)) {
						t.Errorf("%+v, asked for at %s", n, began)
					}
				}
			})
		}
		users.Wait()
		if asked := agents.asked.Load(); asked > 4 {
			t.Errorf("%d queries to two agents", asked)
		}
		if len(v.shared.byCluster) > 0 {
			t.Error("an unused shared check is kept")
		}
	})
}

func TestALaterCallerDoesNotGetTheResponseToAnEarlierQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := checkOf(slowAgents{"prompt": time.Millisecond, "slow": 5 * time.Second}).inventory
		v.nodes["c"]["slow"].Present = false // this makes the round end before the slow node has responded
		first := v.Share("c")
		defer first.Leave()
		if n := first.Round(t.Context()).Nodes[1]; n.Status != record.StatusUnreachable {
			t.Fatalf("want the node UNREACHABLE; got %+v", n)
		}
		time.Sleep(time.Second)
		later := v.Share("c")
		defer later.Leave()
		began := time.Now()
		for {
			n := later.Round(t.Context()).Nodes[1]
			if n.ObservedTS.Before(record.Time(began)) {
				t.Fatalf("asked for at %s: %+v", began, n)
			}
			if n.Status == record.StatusHealthy {
				return
			}
			time.Sleep(time.Second)
		}
	})
}

func TestNobodyWaitsForAStatusCheckThatItNoLongerNeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := checkOf(slowAgents{"silent": time.Hour}).inventory
		ctx, stop := context.WithCancel(t.Context())
		share := v.Share("c")
		time.AfterFunc(time.Second, stop)
		began := time.Now()
		if seen := share.Round(ctx); seen.Nodes != nil {
			t.Errorf("want no nodes; got %+v", seen)
		}
		share.Leave() // cancels the query, which would otherwise hang the test
		if took := time.Since(began); took != time.Second {
			t.Errorf("it took %s", took)
		}
	})
}
