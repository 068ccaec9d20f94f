//go:build outside

package docs_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestTheProbeOfMongoDBReportsAnArbiterWhereEverybodyElseLogsIn(t *testing.T) {
	testenv.Program(t, "mongosh", "mongosh")
	key := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte("secretOfTheMembers"), 0o400); err != nil {
		t.Fatal(err)
	}
	var servers []*cluster.Mongod
	members := bson.A{}
	for i := range 3 {
		servers = append(servers, testenv.NewMongod(t, "--replSet", "rs0", "--keyFile", key))
		members = append(members, bson.D{{Key: "_id", Value: i}, {Key: "host", Value: servers[i].Addr}, {Key: "arbiterOnly", Value: i == 2},
			{Key: "priority", Value: map[bool]int{true: 1}[i == 0]}})
	}
	client, err := mongo.Connect(options.Client().ApplyURI("mongodb://" + servers[0].Addr + "/?directConnection=true"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Disconnect(context.Background()) }()
	admin := client.Database("admin")
	wait.For(t, "the replica set to begin", func() error {
		err := admin.RunCommand(t.Context(), bson.D{{Key: "replSetInitiate", Value: bson.D{{Key: "_id", Value: "rs0"}, {Key: "members", Value: members}}}}).Err()
		const alreadyInitialized = 23
		if failure, ok := err.(mongo.CommandError); ok && failure.Code == alreadyInitialized {
			return nil
		}
		return err
	})
	wait.For(t, "the primary to have the user of the probe", func() error { // creating the first user needs no login
		return admin.RunCommand(t.Context(), bson.D{{Key: "createUser", Value: "probe"}, {Key: "pwd", Value: "secret"}, {Key: "roles", Value: bson.A{"clusterMonitor"}}}).Err()
	})

	const query = "/?directConnection=true&serverSelectionTimeoutMS=5000"
	for role, uri := range map[string]string{
		"PRIMARY": "probe:secret@" + servers[0].Addr, "SECONDARY": "probe:secret@" + servers[1].Addr, "ARBITER": servers[2].Addr,
	} {
		wait.For(t, "a healthy "+role, func() error {
			info, _ := observe(t, role, "/usr/bin/env", "MONGODB_URI=mongodb://"+uri+query, "../examples/probes/mongodb-probe")
			if info.Status != wire.StatusHealthy || info.Role != role || copies(info) != "rs0:2 rs0-votes:2" || len(info.Warnings) > 0 {
				return fmt.Errorf("%+v", info)
			}
			if role != "ARBITER" && !caughtUp("mongodb", info) {
				return fmt.Errorf("the member lags: %+v", info)
			}
			return nil
		})
	}
}
