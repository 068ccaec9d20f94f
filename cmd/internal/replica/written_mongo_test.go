//go:build integration

package replica_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/store/sqlite"
	"github.com/replicante-io/playbooks/tests/etcdtest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestAMongoDBThatAnEarlierVersionHasWrittenIsContinued(t *testing.T) {
	written := writtenBefore(t, "mongo.json")
	// This call must come first, because etcdtest.Start changes the working directory.
	set := testenv.MongoSet(t, 1)
	cluster := etcdtest.Start(t, 1)
	etcd, _ := etcdtest.Dial(t, cluster)
	client, err := mongo.Connect(options.Client().ApplyURI(set.URL))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Disconnect(context.Background()) }()
	for n, text := range written {
		i := &installation{t: t, cluster: cluster, etcd: etcd, prefix: fmt.Sprintf("/written-%d", n)}
		c := i.config("core-1", "")
		c.Store = config.Store{URL: set.URL, Database: fmt.Sprintf("written-%d", n)}
		restore(t, client.Database(c.Store.Database), text)
		continues(t, i, c, false)
	}
}

func TestABackupOfMongoDBThatAnEarlierVersionHasWrittenIsRestored(t *testing.T) {
	backups, set := writtenBefore(t, "mongo.backup.gz"), testenv.MongoSet(t, 1)
	cluster := etcdtest.Start(t, 1)
	etcd, _ := etcdtest.Dial(t, cluster)
	for n, backup := range backups {
		i := &installation{t: t, cluster: cluster, etcd: etcd, prefix: fmt.Sprintf("/restored-%d", n)}
		c := i.config("core-1", "")
		c.Store = config.Store{URL: set.URL, Database: fmt.Sprintf("restored-%d", n)}
		restoreAndContinue(t, i, c, backup)
	}
}

func TestAFileThatAnEarlierVersionHasWrittenIsContinuedInMongoDB(t *testing.T) {
	written, set := writtenBefore(t, "sqlite.sql"), testenv.MongoSet(t, 1)
	cluster := etcdtest.Start(t, 1)
	etcd, _ := etcdtest.Dial(t, cluster)
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	for n, statements := range written {
		path := filepath.Join(t.TempDir(), "core.db")
		db, err := sql.Open("sqlite", path)
		must(err)
		_, err = db.Exec(statements)
		must(err, db.Close())
		i := &installation{t: t, cluster: cluster, etcd: etcd, prefix: fmt.Sprintf("/copied-%d", n)}
		c := i.config("core-1", "")
		c.Store = config.Store{URL: set.URL, Database: fmt.Sprintf("copied-%d", n)}
		from, err := sqlite.OpenSource(t.Context(), path)
		must(err)
		to, err := replica.OpenStore(c.Core, store.Config{}, nil, etcdtest.Log(t, "store"))
		must(err)
		moving := store.Copy{From: from, To: to.(store.CopyTarget), Progress: func(string, string, int, int) {}}
		must(moving.Run(t.Context()), from.Close(), to.Close())
		continues(t, i, c, false)
	}
}

// restore writes collections with their indexes and documents.
func restore(t *testing.T, db *mongo.Database, text string) {
	t.Helper()
	var dump struct {
		Collections []struct {
			Name      string   `bson:"name"`
			Indexes   []bson.D `bson:"indexes"`
			Documents []any    `bson:"documents"`
		} `bson:"collections"`
	}
	if err := bson.UnmarshalExtJSON([]byte(text), true, &dump); err != nil {
		t.Fatal(err)
	}
	for _, c := range dump.Collections {
		if err := db.RunCommand(t.Context(), bson.D{{Key: "createIndexes", Value: c.Name}, {Key: "indexes", Value: c.Indexes}}).Err(); err != nil {
			t.Fatalf("the indexes of %s: %v", c.Name, err)
		}
		if len(c.Documents) == 0 {
			continue
		}
		if _, err := db.Collection(c.Name).InsertMany(t.Context(), c.Documents); err != nil {
			t.Fatalf("the documents of %s: %v", c.Name, err)
		}
	}
}
