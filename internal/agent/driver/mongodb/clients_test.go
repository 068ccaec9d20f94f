//go:build outside

package mongodb

import (
	"context"
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/tests/drivertest"
)

// Clients uses the set's default write concern. That is a majority, unless the set has an arbiter.
func (l *lab) Clients() []drivertest.Client {
	client := l.connect(options.Client().SetHosts(slices.Clone(l.addresses)).SetReplicaSet("rs0").SetAuth(root))
	l.Cleanup(func() { disconnect(client) })
	return []drivertest.Client{{Name: "MongoDB's Go driver", Write: func(ctx context.Context, n int) error {
		_, err := client.Database("test").Collection("numbers").InsertOne(ctx, bson.M{"_id": n})
		return err
	}}}
}

func (l *lab) ByHand() drivertest.ByHand {
	return drivertest.ByHand{Name: "rs.stepDown()", Servers: l.Primaries(l.Context()), Restart: func(s *drivertest.Server) {
		l.do(s, &root, "replSetStepDown", 60, nil)
		l.Must(l.set.Ping(l.Context(), nil)) // waits for the new primary
		l.Restart(s)
	}}
}
