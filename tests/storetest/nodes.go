package storetest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

func nodesAreSaved(t *testing.T, backend Backend) {
	s := open(t, backend)
	ctx := t.Context()
	term := beginTerm(t, s)
	node := record.Node{NodeID: "n", ClusterID: "c", AgentURL: "http://a", Status: record.StatusHealthy, Present: true, Kinds: []string{"x/a"}}
	other := record.Node{NodeID: "n", ClusterID: "d", AgentURL: "http://b", Status: record.StatusUnknown}
	must(t, s.SaveNodes(ctx, term, []record.Node{node, other}))
	node.Present, node.GoneTS, node.Status = false, startPlus(0), record.StatusUnreachable
	must(t, s.SaveNodes(ctx, term, []record.Node{node}))
	must(t, s.SaveNodes(ctx, term, nil))
	for _, want := range []record.Node{node, other} {
		got, err := s.Node(ctx, want.Key())
		must(t, err)
		same(t, "node", got, want)
	}
	must(t, store.ForgetNode(ctx, s, term, node.Key(), nil, request(record.IdempotencyRecord{Key: "k", Digest: "d", Answer: "{}"})))
	_, err := s.Node(ctx, node.Key())
	wantError(t, "forgotten node", err, store.ErrNotFound)
	recorded, err := s.IdempotencyRecord(ctx, "k", "d")
	must(t, err)
	same(t, "idempotency record", recorded, record.IdempotencyRecord{Key: "k", Digest: "d", Answer: "{}"})
	wantError(t, "forget again", store.ForgetNode(ctx, s, term, node.Key(), nil, nil), store.ErrNotFound)
	must(t, store.ForgetNode(ctx, s, term, other.Key(), nil, nil))
	left, _, err := s.Nodes(ctx, "", store.Page{})
	must(t, err)
	same(t, "nodes that are left", left, []record.Node{})
}

func nodesArePaged(t *testing.T, backend Backend) {
	s := open(t, backend)
	ctx := t.Context()
	term := beginTerm(t, s)
	var nodes []record.Node
	var want []string
	for _, cluster := range []string{"a", "a.b", "b"} {
		for i := range 8 {
			node := record.Node{NodeID: fmt.Sprint("node-", i), ClusterID: cluster, Status: record.StatusHealthy, Present: i%2 == 0 || cluster == "b"}
			nodes = append(nodes, node)
			want = append(want, cluster+"/"+node.NodeID)
		}
	}
	must(t, s.SaveNodes(ctx, term, nodes))
	name := func(node record.Node) string { return node.ClusterID + "/" + node.NodeID }
	for _, limit := range []int{0, 1, 7, 24} {
		found := allPages(t, limit, func(page store.Page) ([]record.Node, string, error) { return s.Nodes(ctx, "", page) })
		same(t, "nodes", namesOf(found, name), want)
		found = allPages(t, limit, func(page store.Page) ([]record.Node, string, error) { return s.Nodes(ctx, "a.b", page) })
		same(t, "nodes of a cluster", namesOf(found, name), want[8:16])
	}
	clusters, err := s.Clusters(ctx)
	must(t, err)
	same(t, "clusters", clusters, []store.Cluster{{ClusterID: "a", Nodes: 8, Present: 4}, {ClusterID: "a.b", Nodes: 8, Present: 4}, {ClusterID: "b", Nodes: 8, Present: 8}})
}

func unhealthyNodesAreCounted(t *testing.T, backend Backend) {
	s := open(t, backend)
	must(t, s.SaveNodes(t.Context(), beginTerm(t, s), []record.Node{
		{ClusterID: "a", NodeID: "1", Status: record.StatusHealthy, Present: true},
		{ClusterID: "a", NodeID: "2", Status: record.StatusUnreachable, Disabled: true},
		{ClusterID: "a", NodeID: "3", Status: record.StatusUnhealthy, Present: true},
		{ClusterID: "a", NodeID: "4", Status: record.StatusUnreachable},
		{ClusterID: "b", NodeID: "1", Status: record.StatusHealthy, Present: true, Attributes: record.Document{"status": "UNHEALTHY", "disabled": true}},
	}))
	clusters, err := s.Clusters(t.Context())
	must(t, err)
	same(t, "clusters", clusters, []store.Cluster{
		{ClusterID: "a", Nodes: 4, Present: 2, Unhealthy: 2, FirstUnhealthy: "3", Disabled: 1}, {ClusterID: "b", Nodes: 1, Present: 1}})
}

func nodesAreFound(t *testing.T, backend Backend) {
	s := open(t, backend)
	must(t, s.SaveNodes(t.Context(), beginTerm(t, s), []record.Node{
		{ClusterID: "cache", NodeID: "Redis-10"}, {ClusterID: "shop", NodeID: "redis-1"}, {ClusterID: "cache", NodeID: "redis-1"},
		{ClusterID: "shop", NodeID: "pg.1", Status: record.StatusUnhealthy, Role: "PRIMARY", Disabled: true},
	}))
	for _, c := range []struct {
		words, clusters string
		limit           int
		want            string
	}{
		{"rEdis-1", "", 9, "cache/redis-1 shop/redis-1 cache/Redis-10"},
		{"redis", "", 1, "cache/redis-1"},
		{"1 sho", "", 9, "shop/pg.1 shop/redis-1"},
		{"shop", "", 9, ""},
		{"redis", "x s?o*", 1, "shop/redis-1"},
		{".", "", 9, "shop/pg.1"},
		{"%", "", 9, ""},
		{"(", "", 9, ""},
	} {
		found, err := s.FindNodes(t.Context(), store.NodeSearch{Words: strings.Fields(c.words), Clusters: strings.Fields(c.clusters)}, c.limit)
		must(t, err)
		same(t, "nodes with "+c.words, strings.Join(namesOf(found, func(n store.NodeHead) string { return n.ClusterID + "/" + n.NodeID }), " "), c.want)
	}
	found, err := s.FindNodes(t.Context(), store.NodeSearch{Words: []string{"pg"}}, 9)
	must(t, err)
	same(t, "head", found, []store.NodeHead{{ClusterID: "shop", NodeID: "pg.1", Status: record.StatusUnhealthy, Role: "PRIMARY", Disabled: true}})
}

func staleNodesAreRefused(t *testing.T, backend Backend) {
	s := open(t, backend)
	ctx := t.Context()
	term := beginTerm(t, s)
	node := record.Node{NodeID: "n", ClusterID: "c", Status: record.StatusHealthy}
	must(t, s.SaveNodes(ctx, term, []record.Node{node}))
	was, err := s.Term(ctx)
	must(t, err)
	must(t, s.SaveNodes(ctx, term, []record.Node{node}))
	is, err := s.Term(ctx)
	must(t, err)
	same(t, "terms record after nodes were saved", is, was)
	beginTerm(t, s)
	changed := node
	changed.Status = record.StatusUnhealthy
	wantError(t, "save", s.SaveNodes(ctx, term, []record.Node{changed, {NodeID: "m", ClusterID: "c"}}), store.ErrStaleTerm)
	wantError(t, "forget", store.ForgetNode(ctx, s, term, node.Key(), nil, nil), store.ErrStaleTerm)
	left, _, err := s.Nodes(ctx, "", store.Page{})
	must(t, err)
	same(t, "nodes", left, []record.Node{node})
}
