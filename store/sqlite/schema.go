package sqlite

import (
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// table holds the records of one kind. The table <name>_data has the JSON of each record in doc, and beside it the columns
// that it is found by; the view <name> has every field of the JSON as a column, for people. Generated columns of the table
// itself would do the same, but SQLite computes even virtual ones whenever a row is written, which took longer than the rest
// of a commit.
type table struct {
	name    string
	keys    string // with their types
	primary string
	fields  []string          // of the record
	views   map[string]string // the expressions of fields that are not in doc
	options string
}

var tables = []table{
	{name: "terms", keys: "id INTEGER CHECK (id = 1)", primary: "id", fields: store.FieldNames[record.Term]()},
	{
		name:    "playbooks",
		keys:    "name TEXT, revision INTEGER",
		primary: "name, revision",
		fields:  store.FieldNames[record.Playbook](),
		options: "WITHOUT ROWID",
	},
	{
		// open, created_ms and finish_ms serve the lists. The playbook's text is in playbook_run_specs, so that a commit
		// does not write it again.
		name:    "playbook_runs",
		keys:    "id TEXT, cluster TEXT, state TEXT, open INTEGER, created_ms INTEGER, finish_ms INTEGER",
		primary: "id",
		fields:  store.FieldNames[record.Run](),
		views: map[string]string{"playbook": `json_set(json_extract(doc, '$.playbook'), '$.spec',
			json((SELECT doc FROM playbook_run_specs_data WHERE run_id = data.id)))`},
	},
	{name: "playbook_run_specs", keys: "run_id TEXT", primary: "run_id"},
	{
		name:    "playbook_run_agents",
		keys:    "run_id TEXT, node TEXT, state TEXT",
		primary: "run_id, node",
		fields:  store.FieldNames[record.RunNode](),
		options: "WITHOUT ROWID",
	},
	{
		name:    "playbook_run_events",
		keys:    "run_id TEXT, seq INTEGER",
		primary: "run_id, seq",
		fields:  store.FieldNames[record.Event](),
		options: "WITHOUT ROWID",
	},
	// What hooks have to be told of a run is deleted with the run.
	{name: "deliveries", keys: "run_id TEXT, hook TEXT", primary: "run_id, hook", fields: store.FieldNames[record.Delivery](), options: "WITHOUT ROWID"},
	{
		name:    "nodes",
		keys:    "cluster_id TEXT, node_id TEXT, present INTEGER",
		primary: "cluster_id, node_id",
		fields:  store.FieldNames[record.Node](),
		options: "WITHOUT ROWID",
	},
	{name: "schedules", keys: "name TEXT", primary: "name", fields: store.FieldNames[record.Schedule](), options: "WITHOUT ROWID"},
	{name: "freezes", keys: "name TEXT", primary: "name", fields: store.FieldNames[record.Freeze](), options: "WITHOUT ROWID"},
	{name: "clusters", keys: "name TEXT", primary: "name", fields: store.FieldNames[record.Cluster](), options: "WITHOUT ROWID"},
	{name: "bindings", keys: "id TEXT", primary: "id", fields: store.FieldNames[record.Binding](), options: "WITHOUT ROWID"},
	{name: "disabled_nodes", keys: "cluster_id TEXT, node_id TEXT", primary: "cluster_id, node_id", fields: store.FieldNames[record.DisabledNode](), options: "WITHOUT ROWID"},
	{name: "enrolments", keys: "id TEXT", primary: "id", fields: store.FieldNames[record.Enrolment](), options: "WITHOUT ROWID"},
	{name: "tokens", keys: "id TEXT, expire_ms INTEGER", primary: "id", fields: store.FieldNames[record.Token](), options: "WITHOUT ROWID"},
	{name: "audit", keys: "id TEXT, ts_ms INTEGER, expire_ms INTEGER", primary: "id", fields: store.FieldNames[record.AuditEntry]()},
	// The key of a run is deleted with the run; any other one has finish_ms.
	{
		name:    "idempotency_keys",
		keys:    "key TEXT, run_id TEXT, finish_ms INTEGER",
		primary: "key",
		fields:  store.FieldNames[record.IdempotencyRecord](),
	},
}

var indexes = []string{
	"audit_by_age ON audit_data (ts_ms, id)",
	"audit_expiring ON audit_data (expire_ms) WHERE expire_ms IS NOT NULL",
	"playbook_runs_by_age ON playbook_runs_data (created_ms, id)",
	"playbook_runs_by_cluster ON playbook_runs_data (cluster, created_ms, id)",
	"playbook_runs_by_playbook ON playbook_runs_data (" + playbookOfRun + ", created_ms, id, cluster)",
	"playbook_run_agents_failed ON playbook_run_agents_data (run_id, node) WHERE " + everFailed,
	"playbook_runs_open ON playbook_runs_data (id) WHERE open",
	"playbook_runs_finished ON playbook_runs_data (finish_ms) WHERE finish_ms IS NOT NULL",
	"idempotency_keys_by_run ON idempotency_keys_data (run_id) WHERE run_id IS NOT NULL",
	"idempotency_keys_finished ON idempotency_keys_data (finish_ms) WHERE finish_ms IS NOT NULL",
}

// definitions are the statements that create everything that is missing but the views.
func definitions() []string {
	var all []string
	for _, table := range tables {
		all = append(all, fmt.Sprintf("CREATE TABLE IF NOT EXISTS %s_data (%s, doc TEXT NOT NULL, PRIMARY KEY (%s)) %s", table.name, table.keys, table.primary, table.options))
	}
	for _, index := range indexes {
		all = append(all, "CREATE INDEX IF NOT EXISTS "+index)
	}
	// Runs that have expired, until Maintain has deleted all their records.
	return append(all, "CREATE TABLE IF NOT EXISTS expired_runs (run_id TEXT PRIMARY KEY)")
}

// view is the statement that creates the table's view. It has json_extract in place of ->>: sqlite3 before 3.38, which distributions still have, refuses
// a file in which any view has an operator that it does not know.
func (t *table) view() string {
	return fmt.Sprintf("CREATE VIEW %s AS SELECT %s FROM %s_data data", t.name, strings.Join(t.viewColumns(), ", "), t.name)
}

// viewColumns are the table's own columns, and one for each field of the record that is not among them.
func (t *table) viewColumns() []string {
	var keys []string
	for key := range strings.SplitSeq(t.keys, ", ") {
		name, _, _ := strings.Cut(key, " ")
		keys = append(keys, name)
	}
	columns := []string{"data.*"}
	for _, field := range t.fields {
		if slices.Contains(keys, field) {
			continue
		}
		expression := t.views[field]
		if expression == "" {
			expression = fmt.Sprintf("json_extract(doc, '$.%s')", field)
		}
		columns = append(columns, fmt.Sprintf("%s AS %q", expression, field))
	}
	return columns
}

// tuples is rows times (?, ?, …) with as many values as columns.
func tuples(rows, columns int) string {
	tuple := "(" + strings.Repeat("?,", columns-1) + "?)"
	return strings.Repeat(tuple+",", rows-1) + tuple
}
