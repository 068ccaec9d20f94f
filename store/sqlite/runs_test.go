package sqlite

import (
	"database/sql"
	"math"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/store"
)

func TestQueriesOfHistoryUseTheirIndexes(t *testing.T) {
	s, err := Open(t.Context(), Config{Config: store.Config{URL: "sqlite://" + filepath.Join(t.TempDir(), "core.db")}})
	if err == nil {
		err = s.Init(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	check := func(want, query string, args ...any) {
		t.Helper()
		plan := ""
		err := s.read(t.Context(), "explain", "EXPLAIN QUERY PLAN "+query, args, func(row *sql.Rows) error {
			var line string
			err := row.Scan(new(int), new(int), new(int), &line)
			plan += line + "\n"
			return err
		})
		if err != nil || !strings.Contains(plan, want) || strings.Contains(plan, "TEMP B-TREE") {
			t.Errorf("%s\nlacks %q, or sorts: %v\n%s", query, want, err, plan)
		}
	}
	check("INDEX playbook_run_agents_failed (run_id=?)", failedNodes, "run", 10)
	for want, filter := range map[string]store.RunFilter{
		"INDEX playbook_runs_by_age ((created_ms,id)<(?,?))":                   {Until: time.Now()},
		"INDEX playbook_runs_by_cluster (cluster=? AND (created_ms,id)<(?,?))": {Cluster: "orders", Until: time.Now()},
		"INDEX playbook_runs_by_playbook (<expr>=?)":                           {Playbook: "restart"},
		"INDEX playbook_runs_by_playbook (<expr>=? AND (created_ms,id)<(?,?))": {Playbook: "restart", Cluster: "orders", Until: time.Now()},
	} {
		where := indexedConditions(filter, math.MinInt64, nil)
		andTexts(&where, store.RunFilter{Words: []string{"01a298c5"}})
		check(want, "SELECT doc FROM playbook_runs_data WHERE "+where.String()+" ORDER BY created_ms DESC, id DESC", where.args...)
	}

	err = s.write(t.Context(), "make it the file of an earlier version", func(w *writer) error {
		_, err := w.exec("DROP INDEX playbook_run_agents_failed")
		return err
	})
	if _, failed := s.NodeFailures(t.Context(), "run", 10); err != nil || failed != nil {
		t.Errorf("without the index: %v, %v", err, failed)
	}
	if err := s.Init(t.Context()); err != nil {
		t.Fatal(err)
	}
	check("INDEX playbook_run_agents_failed (run_id=?)", failedNodes, "run", 10)
}
