package mongo

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

var (
	newestRunFirst = bson.D{{Key: "created_ts", Value: -1}, {Key: "_id", Value: -1}}
	// everFailed selects the records of nodes that have ever failed. The partial index on failedKeys contains only these records.
	everFailed = bson.E{Key: "history.state", Value: bson.D{{Key: "$in", Value: record.FailedStates}}}
	failedKeys = bson.D{{Key: "run_id", Value: 1}, {Key: "node", Value: 1}}
)

// Runs implements store.Store.
func (s *database) Runs(ctx context.Context, filter store.RunFilter, page store.Page) ([]record.Run, string, error) {
	runs, next, err := s.readRuns(ctx, "runs", withoutSpec, filter, page)
	if err != nil {
		return nil, "", fmt.Errorf("list runs: %w", err)
	}
	return runs, next, nil
}

// summaryOfRun is the projection for record.Run.Summary.
var summaryOfRun = append(fields("id", "cluster", "playbook.name", "playbook.revision", "state", "requested_by", "reason", "counts", "where",
	"stages.pass", "created_ts", "start_ts", "end_ts"), bson.E{Key: "nodes", Value: bson.D{{Key: "$slice", Value: 1}}})

// fields returns a projection of these fields.
func fields(names ...string) bson.D {
	projection := make(bson.D, len(names))
	for i, name := range names {
		projection[i] = bson.E{Key: name, Value: 1}
	}
	return projection
}

// RunSummaries implements store.Store.
func (s *database) RunSummaries(ctx context.Context, filter store.RunFilter, page store.Page) ([]record.RunSummary, string, error) {
	filter.Scan = 0
	runs, next, err := s.readRuns(ctx, store.SummariesList, summaryOfRun, filter, page)
	if err != nil {
		return nil, "", fmt.Errorf("list the summaries of runs: %w", err)
	}
	summaries := make([]record.RunSummary, len(runs))
	for i := range runs {
		summaries[i] = runs[i].Summary()
	}
	return summaries, next, nil
}

// readRuns reads a page of runs. The list argument is the name that the cursors carry.
func (s *database) readRuns(ctx context.Context, list string, projection bson.D, filter store.RunFilter, page store.Page) ([]record.Run, string, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	after, ok, err := store.ParseCursor(list, page.Cursor)
	if err != nil {
		return nil, "", err
	}
	all := indexedConditions(filter)
	if ok {
		created := time.UnixMilli(after.Time)
		all = append(all, compared("created_ts", "$lte", created),
			bson.D{{Key: "$or", Value: bson.A{compared("created_ts", "$lt", created), compared("_id", "$lt", after.Key)}}})
	}
	var rest string // the cursor at which to continue if filter.Scan cuts the search short
	if filter.Scan > 0 {
		find := options.Find().SetProjection(fields("created_ts")).SetSort(newestRunFirst).SetSkip(int64(filter.Scan - 1))
		last, more, err := readPage(ctx, s.runs, allOf(all), find, 1, func(run *record.Run) store.Position {
			return store.Position{List: list, Time: run.CreatedTS.UnixMilli()}
		})
		if err != nil {
			return nil, "", err
		}
		rest = more
		if rest != "" {
			all = append(all, compared("created_ts", "$gte", last[0].CreatedTS))
		}
	}
	all = append(all, otherConditions(filter)...)
	find := options.Find().SetProjection(projection).SetSort(newestRunFirst)
	runs, next, err := readPage(ctx, s.runs, allOf(all), find, page.Limit, func(run *record.Run) store.Position {
		return store.Position{List: list, Time: run.CreatedTS.UnixMilli(), Key: run.ID}
	})
	return runs, cmp.Or(next, rest), err
}

func equal(field string, value any) bson.D { return bson.D{{Key: field, Value: value}} }

func compared(field, operator string, value any) bson.D { return equal(field, equal(operator, value)) }

func allOf(conditions bson.A) bson.D {
	if len(conditions) == 0 {
		return bson.D{}
	}
	return equal("$and", conditions)
}

// indexedConditions returns the conditions of a filter that an index can evaluate without reading a run.
func indexedConditions(filter store.RunFilter) (all bson.A) {
	if filter.Cluster != "" {
		all = append(all, equal("cluster", filter.Cluster))
	}
	if filter.Playbook != "" {
		all = append(all, equal("playbook.name", filter.Playbook))
	}
	if !filter.Since.IsZero() {
		all = append(all, compared("created_ts", "$gte", filter.Since))
	}
	if !filter.Until.IsZero() {
		all = append(all, compared("created_ts", "$lt", filter.Until))
	}
	return all
}

// otherConditions returns the filter conditions that no index can evaluate.
func otherConditions(filter store.RunFilter) (all bson.A) {
	if len(filter.IDs) > 0 {
		all = append(all, compared("_id", "$in", filter.IDs))
	}
	if filter.Parent != "" {
		all = append(all, equal("parent.run_id", filter.Parent))
	}
	if filter.NoChildren {
		all = append(all, equal("parent", nil))
	}
	if len(filter.States) > 0 {
		all = append(all, compared("state", "$in", filter.States))
	}
	if filter.Unknown {
		all = append(all, equal("$or", bson.A{compared("unsettled", "$gt", 0), compared("counts.UNKNOWN", "$gt", 0)}))
	}
	if len(filter.For) > 0 {
		all = append(all, anyOf(filter.For))
	}
	if filter.RequestedBy != "" {
		all = append(all, equal("$or", containing(filter.RequestedBy, "requested_by", "also_requested_by")))
	}
	if filter.Reason != "" {
		all = append(all, containing(filter.Reason, "reason")...)
	}
	for _, word := range filter.Words {
		places := containing(word, "playbook.name", "cluster", "reason", "requested_by")
		if prefix, ok := store.IDPrefix(word); ok {
			places = append(places, equal("_id", bson.Regex{Pattern: "^" + prefix}))
		}
		all = append(all, equal("$or", places))
	}
	return all
}

// containing returns a case-insensitive substring condition for each named field.
func containing(part string, names ...string) (each bson.A) {
	for _, name := range names {
		each = append(each, equal(name, bson.Regex{Pattern: regexp.QuoteMeta(part), Options: "i"}))
	}
	return each
}

// anyOf selects the runs whose cluster and playbook match one of the bindings.
func anyOf(bindings []record.Binding) bson.D {
	alternatives := make(bson.A, len(bindings))
	for i := range bindings {
		alternatives[i] = bson.D{{Key: "cluster", Value: matchesAny(bindings[i].Clusters)}, {Key: "playbook.name", Value: matchesAny(bindings[i].Playbooks)}}
	}
	return bson.D{{Key: "$or", Value: alternatives}}
}

// matchesAny is the condition that a name matches one of the patterns, which may contain * and ?.
func matchesAny(patterns []string) bson.D {
	expressions := make(bson.A, len(patterns))
	for i, pattern := range patterns {
		text := strings.NewReplacer(`\*`, ".*", `\?`, ".").Replace(regexp.QuoteMeta(pattern))
		expressions[i] = bson.Regex{Pattern: "^" + text + "$"}
	}
	return equal("$in", expressions)
}

// failureOfNode is the projection for record.RunNode.FirstFailure.
var failureOfNode = fields("node", "history", "stages.name", "stages.state", "actions.stage", "actions.step", "actions.start_ts")

// NodeFailures implements store.Store.
func (s *database) NodeFailures(ctx context.Context, runID string, limit int) ([]record.NodeFailure, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	find := func() *options.FindOptionsBuilder {
		return options.Find().SetProjection(failureOfNode).SetLimit(int64(limit))
	}
	nodes, err := findAll[record.RunNode](ctx, s.agents, bson.D{{Key: "run_id", Value: runID}, everFailed}, find().SetSort(failedKeys).SetHint(failedKeys))
	if hasCode(err, codeBadValue) { // the index is not built yet
		nodes, err = findAll[record.RunNode](ctx, s.agents, bson.D{belongsTo(runID, ""), everFailed}, find().SetSort(byID(1)))
	}
	if err != nil {
		return nil, fmt.Errorf("list the failed nodes of run %s: %w", runID, translate(err))
	}
	failures := make([]record.NodeFailure, len(nodes))
	for i := range nodes {
		failures[i], _ = nodes[i].FirstFailure()
	}
	return failures, nil
}

// NodeInRuns implements store.Store.
func (s *database) NodeInRuns(ctx context.Context, node string, runIDs []string) ([]record.RunNode, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	ids := make([]string, len(runIDs))
	for i, runID := range runIDs {
		ids[i] = runNodeID(runID, node)
	}
	nodes, _, err := readPage[record.RunNode](ctx, s.agents, compared("_id", "$in", ids), options.Find(), 0, nil)
	if err != nil {
		return nil, fmt.Errorf("read node %s of several runs: %w", node, err)
	}
	return nodes, nil
}
