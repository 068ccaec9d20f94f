//go:build outside

// Package mongodb_test follows the example as a user would, while clients write and the control plane is killed.
package mongodb_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/writeconcern"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/example"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// pace leaves the machine time for the run: without it, the three servers take all there is.
const pace = 50 * time.Millisecond

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

func TestARollingRestartLosesNoWriteAndRestartsThePrimaryLast(t *testing.T) {
	t.Setenv("MONGOD", testenv.Mongod(t))
	testenv.Program(t, "mongosh", "mongosh")
	ports := example.Ports(t, 3)
	x := example.New(t, "mongodb", 3, "PORTS="+ports)
	members := make([]string, 3)
	for i, port := range strings.Fields(ports) {
		members[i] = "127.0.0.1:" + port
	}
	written := collection(t, strings.Join(members, ",")+"/?replicaSet=rs0")
	writer := example.StartWriter(t, func(ctx context.Context, value int) error {
		time.Sleep(pace)
		_, err := written.InsertOne(ctx, bson.M{"_id": value})
		return err
	})

	x.Start("rolling-restart.yaml", "mongodb-rolling-restart", nil)
	x.KillInAction("restart")
	x.KillInAction("step_down")
	x.Done(3)
	acknowledged := writer.Stop(t)

	var last, steppedDown string
	var latest record.Action
	for _, n := range x.Nodes() {
		for _, a := range n.Actions {
			if a.Step == "step_down" {
				steppedDown += n.Node
			}
			if a.StartTS.After(latest.StartTS) {
				latest, last = a, n.Node
			}
		}
	}
	if last != steppedDown {
		t.Errorf("the last restart was that of %s, and %q stepped down", last, steppedDown)
	}
	for _, member := range members {
		one := collection(t, member+"/?directConnection=true")
		x.Await(member+" to have all acknowledged values", func() error { return hasAll(t.Context(), one, acknowledged) })
	}
}

// collection is that of the values, on the servers that a URL names.
func collection(t *testing.T, servers string) *mongo.Collection {
	t.Helper()
	client, err := mongo.Connect(options.Client().ApplyURI("mongodb://" + servers).SetWriteConcern(writeconcern.Majority()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Disconnect(context.Background()) })
	return client.Database("example").Collection("written")
}

func hasAll(ctx context.Context, written *mongo.Collection, acknowledged []int) error {
	cursor, err := written.Find(ctx, bson.M{})
	if err != nil {
		return err
	}
	var found []struct {
		Value int `bson:"_id"`
	}
	if err := cursor.All(ctx, &found); err != nil {
		return err
	}
	there := map[int]bool{}
	for _, document := range found {
		there[document.Value] = true
	}
	var lost []error
	for _, value := range acknowledged {
		if !there[value] {
			lost = append(lost, fmt.Errorf("it lacks %d", value))
		}
	}
	return errors.Join(lost...)
}
