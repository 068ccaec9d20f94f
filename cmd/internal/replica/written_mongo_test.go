//go:build integration

package replica_test

import (
	"context"
	"fmt"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/internal/config"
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
		continues(t, i, c)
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
