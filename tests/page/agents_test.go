//go:build integration

package page_test

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// simulated is a node whose agent runs in the test.
type simulated struct {
	cluster, name string
	primary       bool
	// unhealthy is the reason why the node is unhealthy. It is empty for a healthy node.
	unhealthy string
	// journal is the directory of the agent's journal. If it is empty, the journal stays in memory.
	journal string
	version string // of the datastore; 7.2.4 by default
	zone    string
	silent  bool // its agent refuses every request
	// shards determine the node's role, unless the list is empty.
	shards []agent.Shard
	upkeep *record.Upkeep // the driver, and what the node needs
	// restart is what the agent predicts and reports for the built-in restart. If it is nil, the agent lacks that action.
	restart *record.StartReport
	startID string
}

// primaryOf returns a shard for which the node is the primary.
func primaryOf(shard string) agent.Shard { return agent.Shard{ID: shard, Role: record.RolePrimary} }

// copyOf returns a shard for which the node is a secondary. The lag is in seconds.
func copyOf(shard string, lag float64) agent.Shard {
	return agent.Shard{ID: shard, Role: "SECONDARY", Lag: &agent.Lag{Value: lag, Unit: "seconds"}}
}

func (n simulated) info() agent.Info {
	info := agent.Info{Status: wire.StatusHealthy, Role: "SECONDARY", StoreID: n.name, StoreVersion: cmp.Or(n.version, "7.2.4"), Shards: n.shards, Upkeep: n.upkeep, StartID: n.startID}
	if n.primary {
		info.Role = "PRIMARY"
	}
	if len(n.shards) > 0 {
		info.Role = n.shards[0].Role
		if slices.ContainsFunc(n.shards, func(s agent.Shard) bool { return s.Role != info.Role }) {
			info.Role = ""
		}
	}
	if n.zone != "" {
		info.Attributes = map[string]any{"zone": n.zone}
	}
	if n.unhealthy != "" {
		info.Status, info.Reason = wire.StatusUnhealthy, n.unhealthy
	}
	return info
}

// agents runs the agents of simulated nodes. Unlike the nodes of replibench, these nodes can have any name and health.
type agents struct {
	t     *testing.T
	since time.Time
	url   string
	etcd  *clientv3.Client
	lease clientv3.LeaseID

	changing sync.Mutex // guards nodes; it is taken after mu
	nodes    []simulated

	mu      sync.Mutex
	running map[string]*agent.Agent // by the index of the node
}

// installWith starts an installation with these additional nodes, and waits until they are registered.
func installWith(t *testing.T, nodes []simulated, flags ...string) (*installation, *agents) {
	t.Helper()
	endpoint := testenv.FreeAddress(t)
	in := install(t, append(flags, "--etcd-listen", endpoint)...)
	a := &agents{t: t, since: time.Now().UTC(), nodes: slices.Clone(nodes), running: map[string]*agent.Agent{}}
	mux := http.NewServeMux()
	agent.Mount(mux, "/{agent}", func(r *http.Request) *agent.Agent {
		a.mu.Lock()
		defer a.mu.Unlock()
		if i, err := strconv.Atoi(r.PathValue("agent")); err != nil || a.node(i).silent {
			return nil
		}
		return a.running[r.PathValue("agent")]
	})
	server := httptest.NewServer(mux)
	t.Cleanup(func() {
		in.Kill() // the replica's requests would keep the server open
		server.Close()
		for _, running := range a.running {
			_ = running.Close()
		}
	})

	etcd, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = etcd.Close() })
	lease, err := etcd.Grant(t.Context(), 3600)
	if err != nil {
		t.Fatal(err)
	}
	a.url, a.etcd, a.lease = server.URL, etcd, lease.ID
	var puts []clientv3.Op
	for i := range nodes {
		a.start(i)
		puts = append(puts, a.registration(i))
	}
	for some := range slices.Chunk(puts, 100) {
		if _, err := etcd.Txn(t.Context()).Then(some...).Commit(); err != nil {
			t.Fatal(err)
		}
	}
	wait.Until(in.T, "all nodes are known", func() bool {
		var clusters []struct {
			Name  string `json:"cluster_id"`
			Nodes int
		}
		if err := json.Unmarshal([]byte(in.Do("cluster", "list", "-o", "json")), &clusters); err != nil {
			t.Fatal(err)
		}
		known := 0
		for _, cluster := range clusters {
			if slices.ContainsFunc(nodes, func(n simulated) bool { return n.cluster == cluster.Name }) {
				known += cluster.Nodes
			}
		}
		return known == len(nodes)
	})
	return in, a
}

func (a *agents) node(i int) simulated {
	a.changing.Lock()
	defer a.changing.Unlock()
	return a.nodes[i]
}

// change modifies the facts that a node's agent reports, without updating the node's etcd key.
// A real agent also leaves its key unchanged for minutes if only the lag changes.
func (a *agents) change(i int, change func(*simulated)) {
	a.changing.Lock()
	defer a.changing.Unlock()
	change(&a.nodes[i])
}

// report is like change, but also updates the node's etcd key, as a real agent does for an urgent fact.
func (a *agents) report(i int, change func(*simulated)) {
	a.t.Helper()
	a.change(i, change)
	if _, err := a.etcd.Do(a.t.Context(), a.registration(i)); err != nil {
		a.t.Fatal(err)
	}
}

// registration returns the write of a node's etcd key.
func (a *agents) registration(i int) clientv3.Op {
	a.mu.Lock()
	defer a.mu.Unlock()
	node, started := a.node(i), a.running[strconv.Itoa(i)]
	info := node.info()
	var shards []membership.Shard
	for _, s := range info.Shards {
		shards = append(shards, membership.Shard{ID: s.ID, Role: s.Role, Lag: (*membership.Lag)(s.Lag), MinHealthyCopies: s.MinHealthyCopies})
	}
	key, _ := json.Marshal(membership.Node{NodeID: node.name, ClusterID: node.cluster, AgentURL: a.url + "/" + strconv.Itoa(i), // marshalling this type cannot fail
		JournalID: started.JournalID(), Kinds: started.Kinds(), StartTS: a.since, Shards: shards, Attributes: info.Attributes, Upkeep: info.Upkeep,
		Status: info.Status, StatusReason: info.Reason, Role: info.Role, StoreID: info.StoreID, StoreVersion: info.StoreVersion})
	return clientv3.OpPut("/replicante/clusters/"+node.cluster+"/nodes/"+node.name, string(key), clientv3.WithLease(a.lease))
}

// start starts a node's agent. If the agent is already running, start first stops it and its actions.
func (a *agents) start(i int) *agent.Agent {
	a.t.Helper()
	a.mu.Lock()
	defer a.mu.Unlock()
	node, id := a.node(i), strconv.Itoa(i)
	if earlier := a.running[id]; earlier != nil {
		_ = earlier.Close()
	}
	config := agent.Config{NodeID: node.name, ClusterID: node.cluster, DataDir: node.journal,
		Probe: func(context.Context) (agent.Info, error) { return a.node(i).info(), nil }}
	if node.restart != nil {
		config.NoMachine, config.Predict = true, func(context.Context) *record.StartReport { return node.restart }
		config.Builtins = map[string]agent.Builtin{
			record.ActionHandOver: {Effect: record.EffectNone, Run: func(context.Context, *agent.Call) error { return nil }},
			record.ActionRestart: {Effect: record.EffectRestart, Run: func(_ context.Context, call *agent.Call) error {
				a.change(i, func(n *simulated) { n.upkeep, n.startID = nil, call.ID() })
				call.SetStartReport(node.restart)
				return nil
			}},
		}
	}
	started := agent.New(config)
	if err := started.Open(a.t.Context()); err != nil {
		a.t.Fatal(err)
	}
	a.running[id] = started
	return started
}
