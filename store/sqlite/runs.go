package sqlite

import (
	"context"
	"database/sql"
	"encoding/json"
	"math"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// SQLite uses an expression index only if the query spells the expression exactly as the index does.
const (
	playbookOfRun = "json_extract(doc, '$.playbook.name')"
	// everFailed is an SQL condition that is true if a node's history contains FAILED, ROLLBACK_FAILED or UNKNOWN. Every write of a
	// node record evaluates the condition, so it must be fast. GLOB parses no JSON, and is three times as fast as instr(). A payload
	// could contain the same text, so readers must still check the history.
	everFailed = `(doc GLOB '*FAILED","ts":*' OR doc GLOB '*UNKNOWN","ts":*')`
)

// Runs pages through runs, newest first.
func (s *Store) Runs(ctx context.Context, filter store.RunFilter, page store.Page) ([]record.Run, string, error) {
	var after *store.Position
	if page.Cursor != "" {
		after = &store.Position{}
		if err := parseCursor(page.Cursor, "runs", &after.Time, &after.Key); err != nil {
			return nil, "", err
		}
	}
	var runs []record.Run
	rest, err := s.readRuns(ctx, "doc", filter, after, page, appendJSON(&runs))
	runs, next := trim(runs, page, func(last record.Run) string { return formatCursor("runs", last.CreatedTS.UnixMilli(), last.ID) })
	if next == "" && rest != nil {
		next = formatCursor("runs", *rest, "")
	}
	return runs, next, err
}

// summaryOfRun is the SQL expression that builds the JSON of a record.RunSummary.
const summaryOfRun = `json_object('id', id, 'cluster', cluster, 'state', state,
	'playbook', doc -> '$.playbook.name', 'revision', doc -> '$.playbook.revision', 'requested_by', doc -> '$.requested_by',
	'reason', doc -> '$.reason', 'counts', doc -> '$.counts',
	'created_ts', doc -> '$.created_ts', 'start_ts', doc -> '$.start_ts', 'end_ts', doc -> '$.end_ts',
	'subset', json(iif(doc ->> '$.where' != '' OR json_array_length(doc, '$.nodes') > 0, 'true', 'false')),
	'retried', json(iif(EXISTS (SELECT 1 FROM json_each(doc, '$.stages') WHERE value ->> 'pass' = 'retry'), 'true', 'false')))`

// RunSummaries pages through the summaries of runs, newest first.
func (s *Store) RunSummaries(ctx context.Context, filter store.RunFilter, page store.Page) ([]record.RunSummary, string, error) {
	position, ok, err := store.ParseCursor(store.SummariesList, page.Cursor)
	if err != nil {
		return nil, "", err
	}
	var after *store.Position
	if ok {
		after = &position
	}
	var runs []record.RunSummary
	filter.Scan = 0
	_, err = s.readRuns(ctx, summaryOfRun, filter, after, page, appendJSON(&runs))
	runs, next := store.Trim(runs, page.Limit, store.SummaryPosition)
	return runs, next, err
}

// readRuns reads one column for a page of runs, plus one extra row. If filter.Scan cut the search short, the result "rest" is a time
// in milliseconds, and the runs created before that time were not examined.
func (s *Store) readRuns(ctx context.Context, column string, filter store.RunFilter, after *store.Position, page store.Page,
	each func(*sql.Rows) error) (rest *int64, err error) {
	const order = " ORDER BY created_ms DESC, id DESC"
	since := int64(math.MinInt64)
	if !filter.Since.IsZero() {
		since = filter.Since.UnixMilli()
	}
	if filter.Scan > 0 {
		where := indexedConditions(filter, since, after)
		var times []int64
		err := s.read(ctx, "list runs", "SELECT created_ms FROM playbook_runs_data WHERE "+where.String()+order+" LIMIT 2 OFFSET ?",
			append(where.args, filter.Scan-1), appendJSON(&times))
		if err != nil {
			return nil, err
		}
		if len(times) == 2 {
			since, rest = times[0], &times[0]
		}
	}
	where := indexedConditions(filter, since, after)
	if filter.Parent != "" {
		where.and("doc ->> '$.parent.run_id' = ?", filter.Parent)
	}
	if filter.NoChildren {
		where.and("doc ->> '$.parent.run_id' IS NULL")
	}
	andFor(&where, filter.For)
	andOneOf(&where, "id", filter.IDs)
	andOneOf(&where, "state", filter.States)
	if filter.Unknown {
		where.and("(doc ->> '$.unsettled' > 0 OR doc ->> '$.counts.UNKNOWN' > 0)")
	}
	andTexts(&where, filter)
	return rest, s.read(ctx, "list runs", "SELECT "+column+" FROM playbook_runs_data WHERE "+where.String()+order+" LIMIT ?",
		append(where.args, limitOf(page)), each)
}

// indexedConditions returns the conditions that an index can evaluate without reading a run.
func indexedConditions(filter store.RunFilter, since int64, after *store.Position) conditions {
	var where conditions
	if since != math.MinInt64 {
		where.and("created_ms >= ?", since)
	}
	// An index scan uses only one upper bound, so choose the tighter of Until and the cursor.
	if until := filter.Until.UnixMilli(); !filter.Until.IsZero() && (after == nil || until <= after.Time) {
		after = &store.Position{Time: until}
	}
	if after != nil {
		where.and("(created_ms, id) < (?, ?)", after.Time, after.Key)
	}
	switch {
	// The playbook index also covers the cluster. The unary + keeps SQLite from choosing the cluster index.
	case filter.Playbook != "" && filter.Cluster != "":
		where.and(playbookOfRun+" = ? AND +cluster = ?", filter.Playbook, filter.Cluster)
	case filter.Playbook != "":
		where.and(playbookOfRun+" = ?", filter.Playbook)
	case filter.Cluster != "":
		where.and("cluster = ?", filter.Cluster)
	}
	return where
}

// andTexts adds the substring conditions of a filter.
func andTexts(where *conditions, filter store.RunFilter) {
	if filter.RequestedBy != "" {
		part := containing(filter.RequestedBy)
		where.and("(doc ->> '$.requested_by' GLOB ? OR EXISTS (SELECT 1 FROM json_each(doc, '$.also_requested_by') WHERE value GLOB ?))", part, part)
	}
	if filter.Reason != "" {
		where.and("doc ->> '$.reason' GLOB ?", containing(filter.Reason))
	}
	for _, word := range filter.Words {
		var id any // NULL matches nothing
		if prefix, ok := store.IDPrefix(word); ok {
			id = prefix + "*"
		}
		where.and("(+id GLOB ? OR cluster GLOB ? OR "+playbookOfRun+" GLOB ? OR doc ->> '$.reason' GLOB ? OR doc ->> '$.requested_by' GLOB ?)",
			append([]any{id}, slices.Repeat([]any{containing(word)}, 4)...)...)
	}
}

// containing returns a GLOB pattern that matches a substring, ignoring case. LIKE would ignore case only for ASCII.
func containing(part string) string {
	var pattern strings.Builder
	for _, r := range part {
		if cases := store.Cases(r); len(cases) > 1 || strings.ContainsRune("*?[", r) {
			pattern.WriteString("[" + string(cases) + "]")
		} else {
			pattern.WriteRune(r)
		}
	}
	return "*" + pattern.String() + "*"
}

// failedNodes is the query for those nodes of a run that may have failed. Without failedIndex, SQLite reads all records of the run.
const (
	failedIndex = "INDEXED BY playbook_run_agents_failed"
	failedNodes = "SELECT doc FROM playbook_run_agents_data " + failedIndex + " WHERE run_id = ? AND " + everFailed + " ORDER BY node LIMIT ?"
)

// NodeFailures reads the first failures of a run's nodes.
func (s *Store) NodeFailures(ctx context.Context, runID string, limit int) ([]record.NodeFailure, error) {
	var failures []record.NodeFailure
	read := func(query string) error {
		return s.read(ctx, "list the failed nodes of run "+runID, query, []any{runID, limit}, func(row *sql.Rows) error {
			var node record.RunNode
			err := scanJSON(row, &node)
			if failure, failed := node.FirstFailure(); failed {
				failures = append(failures, failure)
			}
			return err
		})
	}
	err := read(failedNodes)
	if err != nil && strings.Contains(err.Error(), "no such index") { // an earlier version's file lacks the index until Init runs
		err = read(strings.Replace(failedNodes, failedIndex, "", 1))
	}
	return failures, err
}

// NodeInRuns reads the records of one node in some runs.
func (s *Store) NodeInRuns(ctx context.Context, node string, runIDs []string) ([]record.RunNode, error) {
	ids, _ := json.Marshal(runIDs) // encoding strings cannot fail
	var nodes []record.RunNode
	err := s.read(ctx, "read node "+node+" of several runs",
		"SELECT doc FROM playbook_run_agents_data WHERE run_id IN (SELECT value FROM json_each(?)) AND node = ?", []any{string(ids), node}, appendJSON(&nodes))
	return nodes, err
}
