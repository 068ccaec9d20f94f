package mongo

import (
	"context"
	"fmt"
	"regexp"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// SaveNodes implements store.Store.
func (s *transactor) SaveNodes(ctx context.Context, term int64, nodes []record.Node) error {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	var docs []encodedDocument
	for i := range nodes {
		id := clusterNodeID{ClusterID: nodes[i].ClusterID, NodeID: nodes[i].NodeID}
		raw, err := encode("node "+nodes[i].NodeID, clusterNodeDocument{ID: id, Node: nodes[i]})
		if err != nil {
			return fmt.Errorf("save nodes: %w", err)
		}
		docs = append(docs, encodedDocument{id, raw})
	}
	err := s.writeUnderTerm(ctx, term, func(ctx context.Context) error { return s.upsert(ctx, s.nodes, docs) })
	if err != nil {
		return fmt.Errorf("save nodes: %w", err)
	}
	return nil
}

// Node implements store.Store.
func (s *database) Node(ctx context.Context, key record.NodeKey) (record.Node, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	var doc clusterNodeDocument
	if err := s.nodes.FindOne(ctx, byID(clusterNodeID{ClusterID: key.Cluster, NodeID: key.Node})).Decode(&doc); err != nil {
		return record.Node{}, fmt.Errorf("node %s of cluster %s: %w", key.Node, key.Cluster, translate(err))
	}
	return doc.Node, nil
}

// Nodes implements store.Store.
func (s *database) Nodes(ctx context.Context, cluster string, page store.Page) ([]record.Node, string, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	list := "nodes of cluster " + cluster
	after, ok, err := store.ParseCursor(list, page.Cursor)
	if err != nil {
		return nil, "", fmt.Errorf("list nodes: %w", err)
	}
	where := bson.D{}
	if cluster != "" {
		where = append(where, bson.E{Key: "cluster_id", Value: cluster})
	}
	if ok {
		where = append(where, bson.E{Key: "$or", Value: bson.A{
			bson.D{{Key: "cluster_id", Value: bson.D{{Key: "$gt", Value: after.Key}}}},
			bson.D{{Key: "cluster_id", Value: after.Key}, {Key: "node_id", Value: bson.D{{Key: "$gt", Value: after.More}}}},
		}})
	}
	find := options.Find().SetSort(bson.D{{Key: "cluster_id", Value: 1}, {Key: "node_id", Value: 1}})
	nodes, next, err := readPage(ctx, s.nodes, where, find, page.Limit, func(node *record.Node) store.Position {
		return store.Position{List: list, Key: node.ClusterID, More: node.NodeID}
	})
	if err != nil {
		return nil, "", fmt.Errorf("list nodes: %w", err)
	}
	return nodes, next, nil
}

// Clusters implements store.Store.
func (s *database) Clusters(ctx context.Context) ([]store.Cluster, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	count := func(condition any) bson.D {
		return bson.D{{Key: "$sum", Value: bson.D{{Key: "$cond", Value: bson.A{condition, 1, 0}}}}}
	}
	unhealthy := bson.D{{Key: "$and", Value: bson.A{
		bson.D{{Key: "$ne", Value: bson.A{"$status", string(record.StatusHealthy)}}}, bson.D{{Key: "$not", Value: bson.A{"$disabled"}}}}}}
	clusters, err := aggregate[store.Cluster](ctx, s.nodes, mongo.Pipeline{
		{{Key: "$group", Value: bson.D{
			{Key: "_id", Value: "$cluster_id"},
			{Key: "nodes", Value: bson.D{{Key: "$sum", Value: 1}}},
			{Key: "present", Value: count("$present")},
			{Key: "unhealthy", Value: count(unhealthy)},
			{Key: "first_unhealthy", Value: bson.D{{Key: "$min", Value: bson.D{{Key: "$cond", Value: bson.A{unhealthy, "$node_id", nil}}}}}},
			{Key: "disabled", Value: count("$disabled")},
		}}},
		{{Key: "$sort", Value: byID(1)}},
		{{Key: "$set", Value: bson.D{{Key: "cluster_id", Value: "$_id"}}}},
	})
	if err != nil {
		return nil, fmt.Errorf("count clusters: %w", err)
	}
	return clusters, nil
}

// FindNodes implements store.Store.
func (s *database) FindNodes(ctx context.Context, search store.NodeSearch, limit int) ([]store.NodeHead, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	var all, words bson.A
	for _, word := range search.Words {
		part := bson.Regex{Pattern: regexp.QuoteMeta(word), Options: "i"}
		words = append(words, part)
		all = append(all, bson.D{{Key: "$or", Value: bson.A{bson.D{{Key: "node_id", Value: part}}, bson.D{{Key: "cluster_id", Value: part}}}}})
	}
	where := bson.D{{Key: "node_id", Value: bson.D{{Key: "$in", Value: words}}}, {Key: "$and", Value: all}}
	if len(search.Clusters) > 0 {
		where = append(where, bson.E{Key: "cluster_id", Value: matchesAny(search.Clusters)})
	}
	heads, err := aggregate[store.NodeHead](ctx, s.nodes, mongo.Pipeline{
		{{Key: "$match", Value: where}},
		{{Key: "$project", Value: bson.D{{Key: "_id", Value: 0}, {Key: "cluster_id", Value: 1}, {Key: "node_id", Value: 1}, {Key: "status", Value: 1},
			{Key: "role", Value: 1}, {Key: "disabled", Value: 1}, {Key: "length", Value: bson.D{{Key: "$strLenCP", Value: "$node_id"}}}}}},
		{{Key: "$sort", Value: bson.D{{Key: "length", Value: 1}, {Key: "node_id", Value: 1}, {Key: "cluster_id", Value: 1}}}},
		{{Key: "$limit", Value: limit}},
	})
	if err != nil {
		return nil, fmt.Errorf("find nodes: %w", err)
	}
	return heads, nil
}
