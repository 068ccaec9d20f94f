package mongo

import (
	"context"
	"fmt"
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// withoutSpec is a projection without the text of the playbook.
var withoutSpec = bson.D{{Key: "playbook.spec", Value: 0}}

// OpenRuns implements store.Store.
func (s *database) OpenRuns(ctx context.Context) ([]record.Run, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	var runs []record.Run
	err := s.linearized(ctx, func(ctx context.Context) (err error) {
		runs, err = findAll[record.Run](ctx, s.runs, equal("open", true), options.Find().SetProjection(withoutSpec))
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list open runs: %w", translate(err))
	}
	slices.SortFunc(runs, store.CompareQueued)
	return runs, nil
}

// Run implements store.Store.
func (s *database) Run(ctx context.Context, runID string) (record.Run, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	var run record.Run
	if err := s.runs.FindOne(ctx, byID(runID)).Decode(&run); err != nil {
		return record.Run{}, fmt.Errorf("run %s: %w", runID, translate(err))
	}
	return run, nil
}

// RunNode implements store.Store.
func (s *database) RunNode(ctx context.Context, runID, node string) (record.RunNode, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	var found record.RunNode
	if err := s.agents.FindOne(ctx, byID(runNodeID(runID, node))).Decode(&found); err != nil {
		return record.RunNode{}, fmt.Errorf("node %s of run %s: %w", node, runID, translate(err))
	}
	return found, nil
}

// RunNodes implements store.Store.
func (s *database) RunNodes(ctx context.Context, runID string, states []record.NodeState, page store.Page) ([]record.RunNode, string, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	list := "nodes of " + runID
	after, _, err := store.ParseCursor(list, page.Cursor)
	if err != nil {
		return nil, "", fmt.Errorf("list nodes of run %s: %w", runID, err)
	}
	where := bson.D{belongsTo(runID, after.Key)}
	if len(states) > 0 {
		where = append(where, bson.E{Key: "state", Value: bson.D{{Key: "$in", Value: states}}})
	}
	nodes, next, err := readPage(ctx, s.agents, where, options.Find().SetSort(byID(1)), page.Limit, func(node *record.RunNode) store.Position {
		return store.Position{List: list, Key: node.Node}
	})
	if err == nil && len(nodes) == 0 {
		err = s.exists(ctx, runID)
	}
	if err != nil {
		return nil, "", fmt.Errorf("list nodes of run %s: %w", runID, err)
	}
	return nodes, next, nil
}

// headOfNode is the projection for RunNodeHeads.
var headOfNode = bson.D{{Key: "_id", Value: 0}, {Key: "node", Value: 1}, {Key: "state", Value: 1}, {Key: "stages.name", Value: 1},
	{Key: "stages.pass", Value: 1}, {Key: "stages.pass_number", Value: 1}, {Key: "stages.group", Value: 1}, {Key: "stages.batch", Value: 1},
	{Key: "stages.state", Value: 1}}

// RunNodeHeads implements store.Store.
func (s *database) RunNodeHeads(ctx context.Context, runID string) ([]record.RunNode, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	nodes, err := s.readHeads(ctx, runID)
	err = translate(err)
	if err == nil && len(nodes) == 0 {
		err = s.exists(ctx, runID)
	}
	if err != nil {
		return nil, fmt.Errorf("list the states of the nodes of run %s: %w", runID, err)
	}
	return nodes, nil
}

// readHeads decodes the records without reflection. For 10,000 nodes, that takes an eighth of the client-side time.
func (s *database) readHeads(ctx context.Context, runID string) ([]record.RunNode, error) {
	cursor, err := s.agents.Find(ctx, bson.D{belongsTo(runID, "")}, options.Find().SetSort(byID(1)).SetProjection(headOfNode))
	if err != nil {
		return nil, err
	}
	defer cursor.Close(context.WithoutCancel(ctx))
	var parts [][]record.RunNode // fixed-size chunks avoid copying a growing slice
	for cursor.Next(ctx) {
		if len(parts) == 0 || len(parts[len(parts)-1]) == headsAtOnce {
			parts = append(parts, make([]record.RunNode, 0, headsAtOnce))
		}
		last := &parts[len(parts)-1]
		*last = append(*last, headOf(cursor.Current))
	}
	return slices.Concat(parts...), cursor.Err()
}

const headsAtOnce = 1000

// headOf decodes the fields of the headOfNode projection.
func headOf(raw bson.Raw) record.RunNode {
	text := func(in bson.Raw, key string) string {
		value, _ := in.Lookup(key).StringValueOK()
		return value
	}
	number := func(in bson.Raw, key string) int {
		value, _ := in.Lookup(key).AsInt64OK()
		return int(value)
	}
	node := record.RunNode{Node: text(raw, "node"), State: record.NodeState(text(raw, "state"))}
	stages, _ := raw.Lookup("stages").ArrayOK()
	values, err := stages.Values()
	if err != nil || len(values) == 0 {
		return node
	}
	node.Stages = make([]record.NodeStage, 0, len(values))
	for _, value := range values {
		if stage, ok := value.DocumentOK(); ok {
			node.Stages = append(node.Stages, record.NodeStage{Name: text(stage, "name"), Pass: record.PassKind(text(stage, "pass")),
				PassNumber: number(stage, "pass_number"), Group: text(stage, "group"), Batch: number(stage, "batch"), State: record.NodeStageState(text(stage, "state"))})
		}
	}
	return node
}

// exists returns ErrNotFound if there is no such run.
func (s *database) exists(ctx context.Context, runID string) error {
	return translate(s.runs.FindOne(ctx, byID(runID), options.FindOne().SetProjection(byID(1))).Err())
}

// readPage reads one page of items. If more items follow, it also returns the cursor of the next page.
func readPage[T any](ctx context.Context, collection *mongo.Collection, filter bson.D, find *options.FindOptionsBuilder, limit int, positionOf func(*T) store.Position) ([]T, string, error) {
	if limit > 0 {
		find = find.SetLimit(int64(limit) + 1)
	}
	items, err := findAll[T](ctx, collection, filter, find)
	if err != nil {
		return nil, "", translate(err)
	}
	items, next := store.Trim(items, limit, positionOf)
	return items, next, nil
}

// findAll reads all documents that match a filter. It does not translate errors, so a transaction may use it.
func findAll[T any](ctx context.Context, collection *mongo.Collection, filter bson.D, find *options.FindOptionsBuilder) (items []T, err error) {
	cursor, err := collection.Find(ctx, filter, find)
	if err == nil {
		err = cursor.All(ctx, &items)
	}
	return items, err
}

// aggregate reads all results of a pipeline.
func aggregate[T any](ctx context.Context, collection *mongo.Collection, pipeline mongo.Pipeline) (items []T, err error) {
	cursor, err := collection.Aggregate(ctx, pipeline)
	if err == nil {
		err = cursor.All(ctx, &items)
	}
	return items, translate(err)
}
