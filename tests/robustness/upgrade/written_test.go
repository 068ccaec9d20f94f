//go:build outside

package upgrade

import (
	"bytes"
	"compress/gzip"
	"context"
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	_ "modernc.org/sqlite"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// written contains the documents from which the test data in cmd/internal/replica is generated.
const written = `
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: ping, version: "1.0", labels: {team: data}}
spec:
  params: [{name: note, type: string, default: "012"}]
  stages:
    - name: ping
      batch: [1, "50%"]
      steps: [{name: ping, action: agent.replicante.io/test.success}]
---
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: approved}
spec:
  stages:
    - name: first
      steps: [{name: ping, action: agent.replicante.io/test.success}]
    - name: second
      approval: {message: "continue?"}
      steps: [{name: ping, action: agent.replicante.io/test.success}]
---
apiVersion: replicante.io/v1
kind: Schedule
metadata: {name: nightly}
spec: {playbook: ping, cluster: c, cron: "0 2 * * *", suspended: true}
---
apiVersion: replicante.io/v1
kind: Freeze
metadata: {name: friday}
spec: {clusters: ["orders*"], from: 2026-11-27T00:00:00Z, to: 2026-11-30T00:00:00Z, reason: peak sales}
`

// With $RECORD set to a tag or commit, this test lets that release write the stores and backups that the tests of cmd/internal/replica
// load. Each has a finished run, a run that waits for an approval, and a third run that is queued behind the second.
func TestTheStoresOfAReleaseAreRecorded(t *testing.T) {
	release := os.Getenv("RECORD")
	if release == "" {
		t.Skip("it only writes test data, with make snapshot")
	}
	previous := build(t, release)
	to := filepath.Join("..", "..", "..", "cmd", "internal", "replica", "testdata", "written-by-"+release)
	file := filepath.Join(t.TempDir(), "core.db")
	url, database := testenv.Mongo(t), "written-"+uuid.NewString()
	in := testenv.Plane{T: t}
	in.Must(os.MkdirAll(to, 0o755))
	for name, store := range map[string]string{"sqlite": "sqlite://" + file, "mongo": url} {
		in.Must(os.WriteFile(filepath.Join(to, name+".backup.gz"), compress(t, writeWith(t, previous, store, database)), 0o644))
	}
	in.Must(os.WriteFile(filepath.Join(to, "sqlite.sql"), []byte(dumpSQLite(t, file)), 0o644))
	in.Must(os.WriteFile(filepath.Join(to, "mongo.json"), dumpMongo(t, url, database), 0o644))
}

// writeWith fills a store, and returns its backup.
func writeWith(t *testing.T, previous, store, database string) []byte {
	t.Helper()
	in := testenv.Start(t, cluster.Config{
		Previous: previous, Store: store, Database: database, Agents: 2, LeaseTTL: lease,
		Cluster: "c", ReplicaYAML: "runs: {finished_ttl: 500000h}", // the test data must never expire
		AgentYAML: func(string) string { return healthy },
	})
	defer in.Stop()
	in.Apply(written)
	var runs []string
	for _, playbook := range []string{"ping", "approved", "ping"} {
		run, err := in.Client.Start(t.Context(), record.RunRequest{Playbook: playbook, Cluster: in.Cluster, Reason: "written by " + filepath.Base(previous)})
		in.Must(err)
		if runs = append(runs, run.ID); len(runs) == 1 {
			in.AwaitState(run.ID, record.RunDone)
		}
	}
	wait.Until(in.T, "a run waits for its approval", func() bool {
		run := in.Run(runs[1])
		return run.Waiting != nil && run.Waiting.For == record.WaitApproval
	})
	path := filepath.Join(t.TempDir(), "backup")
	command := exec.CommandContext(t.Context(), filepath.Join(previous, "replicore"), "store", "backup", path, "--config", filepath.Join(in.Dir, in.Replicas[0].Name+".yaml"))
	command.Stderr = t.Output()
	in.Must(command.Run())
	in.Must(in.Replicas[0].Terminate(stopTimeout))
	backup, err := os.ReadFile(path)
	in.Must(err)
	return backup
}

func compress(t *testing.T, data []byte) []byte {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	if _, err := w.Write(data); err != nil || w.Close() != nil {
		t.Fatalf("compress a backup: %v", err)
	}
	return packed.Bytes()
}

// dumpSQLite returns the SQL statements that recreate a database.
func dumpSQLite(t *testing.T, file string) string {
	in := testenv.Plane{T: t}
	db, err := sql.Open("sqlite", file)
	in.Must(err)
	defer db.Close()
	texts := func(query string) (found []string) {
		rows, err := db.Query(query)
		in.Must(err)
		defer rows.Close()
		for rows.Next() {
			var text string
			in.Must(rows.Scan(&text))
			found = append(found, text)
		}
		in.Must(rows.Err())
		return found
	}
	dump := texts("SELECT 'PRAGMA application_id = ' || application_id FROM pragma_application_id")
	dump = append(dump, texts("SELECT sql FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite_%' ORDER BY name")...)
	for _, table := range texts("SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite_%' ORDER BY name") {
		columns := texts("SELECT 'quote(' || name || ')' FROM pragma_table_info('" + table + "')")
		dump = append(dump, texts(fmt.Sprintf("SELECT 'INSERT INTO %s VALUES (' || %s || ')' FROM %s", table, strings.Join(columns, " || ', ' || "), table))...)
	}
	dump = append(dump, texts("SELECT sql FROM sqlite_schema WHERE type IN ('index', 'view') AND sql IS NOT NULL ORDER BY type, name")...)
	return strings.Join(dump, ";\n") + ";\n"
}

// dumpMongo writes the indexes and documents of each collection as MongoDB's extended JSON.
func dumpMongo(t *testing.T, url, database string) []byte {
	in := testenv.Plane{T: t}
	client, err := mongo.Connect(options.Client().ApplyURI(url))
	in.Must(err)
	defer func() { _ = client.Disconnect(context.Background()) }()
	db := client.Database(database)
	names, err := db.ListCollectionNames(t.Context(), bson.D{})
	in.Must(err)
	slices.Sort(names)
	var all bson.A
	for _, name := range names {
		var indexes, documents []bson.D
		cursor, err := db.Collection(name).Indexes().List(t.Context())
		in.Must(err)
		in.Must(cursor.All(t.Context(), &indexes))
		cursor, err = db.Collection(name).Find(t.Context(), bson.D{}, options.Find().SetSort(bson.D{{Key: "_id", Value: 1}}))
		in.Must(err)
		in.Must(cursor.All(t.Context(), &documents))
		all = append(all, bson.D{{Key: "name", Value: name}, {Key: "indexes", Value: indexes}, {Key: "documents", Value: documents}})
	}
	text, err := bson.MarshalExtJSONIndent(bson.D{{Key: "collections", Value: all}}, true, false, "", " ")
	in.Must(err)
	return append(text, '\n')
}
