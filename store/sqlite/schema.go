package sqlite

import (
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// table describes how one kind of record is stored. The table <name>_data has each record's JSON in the column doc, plus the columns
// that queries search by. For manual queries, the view <name> shows every JSON field as a column.
//
// Generated columns could replace the view. But SQLite computes even virtual columns on every write, which takes longer than the
// rest of a commit.
type table struct {
	name    string
	keys    string // the search columns, with their SQL types
	primary string
	fields  []string          // the record's JSON fields
	views   map[string]string // SQL expressions for the fields that are not stored in the doc column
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
		// List queries use the columns open, created_ms and finish_ms. The playbook's text is in playbook_run_specs, so that a
		// commit does not write it again.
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
	// A run's deliveries are deleted with the run.
	{name: "deliveries", keys: "run_id TEXT, hook TEXT", primary: "run_id, hook", fields: store.FieldNames[record.Delivery](), options: "WITHOUT ROWID"},
	{
		name:    "nodes",
		keys:    "cluster_id TEXT, node_id TEXT, present INTEGER",
		primary: "cluster_id, node_id",
		fields:  store.FieldNames[record.Node](),
		options: "WITHOUT ROWID",
	},
	{name: "cluster_history", keys: "id TEXT, cluster TEXT, ts_ms INTEGER, finish_ms INTEGER", primary: "id", fields: store.FieldNames[record.HistoryEntry]()},
	{name: "schedules", keys: "name TEXT", primary: "name", fields: store.FieldNames[record.Schedule](), options: "WITHOUT ROWID"},
	{name: "freezes", keys: "name TEXT", primary: "name", fields: store.FieldNames[record.Freeze](), options: "WITHOUT ROWID"},
	{name: "clusters", keys: "name TEXT", primary: "name", fields: store.FieldNames[record.Cluster](), options: "WITHOUT ROWID"},
	{name: "conditions", keys: "cluster TEXT", primary: "cluster", fields: store.FieldNames[record.ConditionRecord]()},
	{name: "bindings", keys: "id TEXT", primary: "id", fields: store.FieldNames[record.Binding](), options: "WITHOUT ROWID"},
	{name: "disabled_nodes", keys: "cluster_id TEXT, node_id TEXT", primary: "cluster_id, node_id", fields: store.FieldNames[record.DisabledNode](), options: "WITHOUT ROWID"},
	{name: "enrolments", keys: "id TEXT", primary: "id", fields: store.FieldNames[record.Enrolment](), options: "WITHOUT ROWID"},
	{name: "tokens", keys: "id TEXT, expire_ms INTEGER", primary: "id", fields: store.FieldNames[record.Token](), options: "WITHOUT ROWID"},
	{name: "audit", keys: "id TEXT, ts_ms INTEGER, expire_ms INTEGER", primary: "id", fields: store.FieldNames[record.AuditEntry]()},
	// An idempotency key that belongs to a run is deleted with the run. Other keys expire by finish_ms.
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
	"cluster_history_by_age ON cluster_history_data (ts_ms, id, cluster)",
	"cluster_history_by_cluster ON cluster_history_data (cluster, ts_ms, id)",
	"cluster_history_finished ON cluster_history_data (finish_ms)",
	"playbook_runs_by_age ON playbook_runs_data (created_ms, id)",
	"playbook_runs_by_cluster ON playbook_runs_data (cluster, created_ms, id)",
	"playbook_runs_by_playbook ON playbook_runs_data (" + playbookOfRun + ", created_ms, id, cluster)",
	"playbook_run_agents_failed ON playbook_run_agents_data (run_id, node) WHERE " + everFailed,
	"playbook_runs_open ON playbook_runs_data (id) WHERE open",
	"playbook_runs_finished ON playbook_runs_data (finish_ms) WHERE finish_ms IS NOT NULL",
	"idempotency_keys_by_run ON idempotency_keys_data (run_id) WHERE run_id IS NOT NULL",
	"idempotency_keys_finished ON idempotency_keys_data (finish_ms) WHERE finish_ms IS NOT NULL",
}

// definitions returns the statements that create any missing tables and indexes. It does not cover the views.
func definitions() []string {
	var all []string
	for _, table := range tables {
		all = append(all, table.definition())
	}
	for _, index := range indexes {
		all = append(all, "CREATE INDEX IF NOT EXISTS "+index)
	}
	// expired_runs lists each expired run until Maintain has deleted all its records.
	return append(all, "CREATE TABLE IF NOT EXISTS expired_runs (run_id TEXT PRIMARY KEY)")
}

func (t *table) definition() string {
	return fmt.Sprintf("CREATE TABLE IF NOT EXISTS %s_data (%s, doc TEXT NOT NULL, PRIMARY KEY (%s)) %s", t.name, t.keys, t.primary, t.options)
}

// view returns the statement that creates the table's view. It uses json_extract rather than ->>, because some distributions still
// ship a sqlite3 older than 3.38. Such a version refuses the whole file if a view uses an unknown operator.
func (t *table) view() string {
	return fmt.Sprintf("CREATE VIEW %s AS SELECT %s FROM %s_data data", t.name, strings.Join(t.viewColumns(), ", "), t.name)
}

// viewColumns returns the table's own columns, plus a column for each remaining field of the record.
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

// tuples returns SQL placeholders. For example, tuples(2, 3) is "(?,?,?),(?,?,?)".
func tuples(rows, columns int) string {
	tuple := "(" + strings.Repeat("?,", columns-1) + "?)"
	return strings.Repeat(tuple+",", rows-1) + tuple
}
