package replica_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/replicante-io/playbooks/agent/client"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/controller/cluster"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/etcdtest"
	"github.com/replicante-io/playbooks/tests/storetest"
	"github.com/replicante-io/playbooks/tests/transporttest"
)

// The test simulates an attacker who can write every etcd key of the cluster "orders", and has the certificate of its node db-2.
func TestForgedKeysMakeNodesUnreachableAndNothingElse(t *testing.T) {
	prod := transporttest.NewAuthority(t, "prod")
	listen := func(credentials *transport.Credentials, handler http.Handler) string {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(context.Background())
		served := make(chan error, 1)
		go func() {
			served <- transport.NewServer(transport.ServerConfig{Handler: handler, TLS: credentials, DrainTimeout: time.Millisecond}).Serve(ctx, listener)
		}()
		t.Cleanup(func() {
			stop()
			<-served
		})
		return "https://" + listener.Addr().String()
	}
	start := func(of, node string) string {
		a := agent.New(agent.Config{NodeID: node, ClusterID: of, Log: hclog.NewNullLogger(),
			Probe: func(context.Context) (agent.Info, error) {
				return agent.Info{Status: "HEALTHY", Role: "SECONDARY"}, nil
			}})
		if err := a.Open(t.Context()); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = a.Close() })
		return listen(prod.Credentials(t, prod.Node(of, node)), a.Handler())
	}
	one, two, elsewhere := start("orders", "db-1"), start("orders", "db-2"), start("shop", "db-1")
	var fooled atomic.Int64
	impostor := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fooled.Add(1)
		_, _ = fmt.Fprint(w, `{"cluster_id": "orders", "node_status": "HEALTHY", "role": "PRIMARY", "one_probe": true}`)
	})
	stolen, plain := listen(prod.Credentials(t, prod.Node("orders", "db-2")), impostor), listen(nil, impostor)

	etcd, _ := etcdtest.Dial(t, etcdtest.Start(t, 1))
	agents := client.New(client.Config{TLS: prod.Credentials(t, prod.Controller("core-1"))})
	defer agents.Close()
	memory := storetest.NewMemory()
	term, err := memory.BeginTerm(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	inventory := cluster.NewInventory(cluster.InventoryConfig{Store: memory, Agents: agents, Term: term.Term, Clock: record.StartClock(), Concurrency: 100,
		Log: hclog.NewNullLogger(), Changed: func(string, bool, []record.Node, []string) {}})

	key := func(of, node, url, more string) {
		t.Helper()
		if _, err := etcd.Put(t.Context(), "/replicante/clusters/"+of+"/nodes/"+node, fmt.Sprintf(`{"agent_url": %q%s}`, url, more)); err != nil {
			t.Fatal(err)
		}
	}
	key("shop", "db-1", elsewhere, "")
	key("orders", "db-2", two, "")
	key("orders", "db-1", one, `, "status": "UNAVAILABLE", "role": "PRIMARY", "journal_id": "forged", "attributes": {"zone": "forged"}`)
	forged := map[string]string{ // the expected error for each node
		"at-another-node": "node db-1 of cluster orders of prod answers", "at-another-cluster": "node db-1 of cluster shop of prod answers",
		"at-a-stolen-certificate": "node db-2 of cluster orders of prod answers", "without-tls": "does not speak TLS",
		"names-another-node": `names node "db-1"`, "names-another-cluster": `of cluster "shop"`, "garbage": "cannot be read", "huge": "node db-1 of cluster orders",
	}
	key("orders", "at-another-node", one, "")
	key("orders", "at-another-cluster", elsewhere, "")
	key("orders", "at-a-stolen-certificate", stolen, "")
	key("orders", "without-tls", strings.Replace(plain, "https", "http", 1), "")
	key("orders", "names-another-node", one, `, "node_id": "db-1"`)
	key("orders", "names-another-cluster", elsewhere, `, "cluster_id": "shop"`)
	key("orders", "garbage", one, "\xff{[")
	key("orders", "huge", one, `, "attributes": {"a": "`+strings.Repeat("x", 1<<20)+`"}`)
	const many = 3000
	var puts []clientv3.Op
	for i := range many {
		puts = append(puts, clientv3.OpPut(fmt.Sprintf("/replicante/clusters/orders/nodes/none-%d", i), fmt.Sprintf(`{"agent_url": %q}`, stolen)))
	}
	for some := range slices.Chunk(puts, 100) {
		if _, err := etcd.Txn(t.Context()).Then(some...).Commit(); err != nil {
			t.Fatal(err)
		}
	}

	ctx, stop := context.WithCancel(t.Context())
	watched := make(chan error, 1)
	go func() {
		watched <- membership.NewWatcher(membership.WatcherConfig{Client: etcd, Prefix: "/replicante", Log: hclog.NewNullLogger()}).Run(ctx, inventory.Deliver)
	}()
	defer func() {
		stop()
		if err := <-watched; err != nil {
			t.Error(err)
		}
	}()
	<-inventory.Ready()
	if known := len(inventory.Known("orders")); known != many+2+len(forged) {
		t.Errorf("%d nodes are known", known)
	}

	asked := []record.NodeKey{{Cluster: "shop", Node: "db-1"}, {Cluster: "orders", Node: "db-1"}, {Cluster: "orders", Node: "db-2"}}
	for name := range forged {
		asked = append(asked, record.NodeKey{Cluster: "orders", Node: name})
	}
	nodes := make([]record.Node, len(asked))
	var asking sync.WaitGroup
	// Each node gets its own status check, because a check of several nodes does not wait for slow responses.
	for i, of := range asked {
		asking.Go(func() { nodes[i] = inventory.NewStatusCheck(of.Cluster).Round(t.Context(), []string{of.Node})[0] })
	}
	asking.Wait()
	for _, n := range nodes {
		reason, isForged := forged[n.NodeID]
		switch {
		case isForged && (n.Status != record.StatusUnreachable || n.Role != "" || !strings.Contains(n.StatusReason, reason)):
			t.Errorf("%s is %s %s: %s", n.NodeID, n.Status, n.Role, n.StatusReason)
		case !isForged && (n.Status != record.StatusHealthy || n.Role != "SECONDARY" || n.Attributes["zone"] != nil || n.JournalID == "forged"):
			t.Errorf("%s of %s is %s %s %v: %s", n.NodeID, n.ClusterID, n.Status, n.Role, n.Attributes, n.StatusReason)
		}
		if !isForged {
			continue
		}
		_, err := agents.Post(t.Context(), wire.Agent{URL: n.AgentURL, Cluster: n.ClusterID, Node: n.NodeID},
			wire.ActionRequest{ID: uuid.NewString(), Kind: "agent.replicante.io/test.success"}, 0)
		if !errors.Is(err, wire.ErrNotSent) {
			t.Errorf("an action for %s: %v", n.NodeID, err)
		}
	}
	if n := fooled.Load(); n != 0 {
		t.Errorf("%d requests reached the attacker", n)
	}
}
