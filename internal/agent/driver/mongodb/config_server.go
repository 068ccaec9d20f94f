package mongodb

import (
	"context"
	"slices"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// Only the config servers know which replica sets make up a sharded cluster, and whether its balancer is on.

const (
	configServer = "configsvr"
	configRights = `db.getSiblingDB("admin").grantPrivilegesToRole("replicante", ["shards", "settings"].map(c => ({resource: {db: "config", collection: c}, actions: ["find"]})))`
)

// findInConfig returns the documents of a collection in the database "config".
func findInConfig[T any](ctx context.Context, from *client, collection string, filter bson.M) ([]T, error) {
	const all = 100_000
	var answer struct {
		Cursor struct {
			Documents []T `bson:"firstBatch"`
		} `bson:"cursor"`
	}
	err := from.runOnce(ctx, &answer, "find", collection, bson.E{Key: "filter", Value: filter}, bson.E{Key: "batchSize", Value: all},
		bson.E{Key: "singleBatch", Value: true}, bson.E{Key: databaseKey, Value: "config"})
	if hasCode(err, codeUnauthorized) {
		err = reason.New(record.ReasonMissingRight, "the driver's user may not read config.%s", collection).Advise("run this on the primary of the config servers: %s", configRights)
	}
	return answer.Cursor.Documents, err
}

// shardSets caches the names of the shards' replica sets.
type shardSets struct {
	names string // separated by spaces; empty if they are unknown
	due   time.Time
}

// read keeps the last result after an error. The server logs each refusal of this optional right, so it is asked less often then.
func (s *shardSets) read(ctx context.Context, from *client) string {
	if time.Now().Before(s.due) {
		return s.names
	}
	shards, err := findInConfig[struct{ Host string }](ctx, from, "shards", bson.M{})
	if err != nil {
		s.due = time.Now().Add(time.Minute)
		return s.names
	}
	var names []string
	for _, shard := range shards {
		name, _, _ := strings.Cut(shard.Host, "/")
		names = append(names, name)
	}
	slices.Sort(names)
	*s = shardSets{strings.Join(names, " "), time.Now().Add(10 * time.Second)}
	return s.names
}

// checkShardedUpgrade returns why a config server must not begin the upgrade of its sharded cluster.
func (m *mongodb) checkShardedUpgrade(ctx context.Context) error {
	if _, err := findInConfig[bson.M](ctx, m.own(), "shards", bson.M{}); err != nil { // a campaign could otherwise miss a shard
		return err
	}
	balancer, err := findInConfig[struct {
		Stopped bool
		Mode    string
	}](ctx, m.own(), "settings", bson.M{"_id": "balancer"})
	if err == nil && (len(balancer) == 0 || !balancer[0].Stopped && balancer[0].Mode != "off") {
		return reason.Errorf("the balancer is on, and must not move chunks between servers of different series").Advise("run sh.stopBalancer() on a router")
	}
	return err
}
