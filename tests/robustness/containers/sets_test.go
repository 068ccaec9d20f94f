//go:build outside

package containers

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
)

// set is the machines of one datastore.
type set []machine

func bootThree(t *testing.T, k kind) set { return set{boot(t, k), boot(t, k), boot(t, k)} }

func (s set) do(script string) {
	for _, m := range s {
		m.t.Helper()
		m.do(script)
	}
}

func (s set) addresses(port string) (all []string) {
	for _, m := range s {
		all = append(all, m.Address+port)
	}
	return all
}

// upgrade runs builtin.upgrade, and kills the agent of the first node during that node's upgrade.
func (s set) upgrade(c cluster) {
	run := c.start("builtin.upgrade")
	var first string
	patient.Until(c.core.t, "a node is upgrading, or has failed", func() bool {
		return slices.ContainsFunc(c.nodes(run), func(n record.RunNode) bool {
			first = n.Node
			return n.State == record.NodeFailed || slices.ContainsFunc(n.Actions, func(a record.Action) bool { return a.Kind == record.ActionUpgrade })
		})
	})
	s[slices.IndexFunc(s, func(m machine) bool { return m.Name == first })].do("systemctl kill -s KILL --kill-who main repliagent")
	c.await(run, done)
}

// whileWriting fails the test if an acknowledged write is missing after the work.
func whileWriting(t *testing.T, write func(context.Context, int) error, written func() ([]int, error), work func()) {
	t.Helper()
	client := drivertest.StartClient(func(ctx context.Context, n int) error {
		time.Sleep(20 * time.Millisecond) // this sleep only saves processor time
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		return write(ctx, n)
	})
	defer client.Stop()
	awaitWrites := func() {
		before := client.Count()
		patient.Until(t, "writes are acknowledged", func() bool { return client.Count() > before+20 })
	}
	awaitWrites()
	work()
	awaitWrites()
	client.Stop()
	stored := map[int]bool{}
	patient.For(t, "the writes can be read", func() error {
		numbers, err := written()
		for _, n := range numbers {
			stored[n] = true
		}
		return err
	})
	if lost := client.Lost(stored, func(time.Time) bool { return false }); len(lost) > 0 {
		t.Errorf("want no acknowledged write lost; got %d of %d: %v", len(lost), client.Count(), lost)
	}
	t.Logf("%d writes were acknowledged, and %d failed; the longest pause was %s", client.Count(), len(client.Errors()), client.LongestPause().Round(time.Millisecond))
}

func TestRedisWithSentinelIsUpgradedUnderComposeWithoutALoss(t *testing.T) {
	t.Parallel()
	s := bootThree(t, compose)
	s[:2].do("start_with_sentinel " + s[0].Address)
	s[2].do("start_with_sentinel " + s[0].Address + " /sentinel.conf") // this Sentinel would forget what it knows, so it must be left
	s.do(`within 120 eval 'redis-cli -p 26379 info sentinel | grep -q slaves=2,sentinels=3'`)
	client := goredis.NewFailoverClient(&goredis.FailoverOptions{MasterName: "orders", SentinelAddrs: s.addresses(":26379")})
	defer func() { _ = client.Close() }()
	write := func(ctx context.Context, n int) error { return client.SAdd(ctx, "numbers", n).Err() }
	written := func() (all []int, err error) {
		err = client.SMembers(t.Context(), "numbers").ScanSlice(&all)
		return all, err
	}
	wantVersion := func(version string) {
		t.Helper()
		for _, m := range s[:2] { // of Redis and of its Sentinel
			m.want("{ version; PORT=26379 version; } | grep -c ^"+version, "2")
		}
		s[2].want("version | grep -c ^"+version+"; PORT=26379 version", "1\n7.2.8")
	}
	whileWriting(t, write, written, func() {
		c := join(allowAll, s...)
		const edit = "sed -i s/7.2.8/7.2.11/ $home/compose.yaml"
		s[:2].do(edit)
		c.wantRefusal("builtin.upgrade", s...) // the nodes would get different images
		s[2].do(edit)
		s.upgrade(c)
		wantVersion("7.2.11")
		if shown := c.core.do("replictl run get last -c " + c.name + " 2>&1"); !strings.Contains(shown, "Sentinel is left on its image") {
			t.Errorf("want the run to say that it has left a Sentinel; got %s", shown)
		}

		s.do("sed -i s/7.2.11/8.8/ $home/compose.yaml")
		c.await(c.start("builtin.upgrade-series -p from=7.2 -p to=8.8"), done)
		wantVersion("8.8")
	})
}

func TestMongoDBIsUpgradedUnderQuadletsWithoutALoss(t *testing.T) {
	t.Parallel()
	s := bootThree(t, quadlet)
	s.do(`IMAGE=mongo:6.0 PORT=27017 MOUNTS=data:/data/db
		ARGS='--replSet rs --wiredTigerCacheSizeGB 0.25 --oplogSize 64 --setParameter shutdownTimeoutMillisForSignaledShutdown=500'; start`)
	connect := func(hosts []string, settings string) *mongo.Client {
		client, err := mongo.Connect(options.Client().ApplyURI("mongodb://" + strings.Join(hosts, ",") + "/?" + settings))
		must(t, err)
		t.Cleanup(func() { _ = client.Disconnect(context.Background()) })
		return client
	}
	hosts := s.addresses(":27017")
	var members bson.A
	for i, host := range hosts {
		members = append(members, bson.M{"_id": i, "host": host})
	}
	first := connect(hosts[:1], "directConnection=true").Database("admin")
	patient.For(t, "the set is initiated", func() error {
		return first.RunCommand(t.Context(), bson.M{"replSetInitiate": bson.M{"_id": "rs", "members": members}}).Err()
	})
	numbers := connect(hosts, "replicaSet=rs&w=majority").Database("test").Collection("numbers")
	write := func(ctx context.Context, n int) error { _, err := numbers.InsertOne(ctx, bson.M{"_id": n}); return err }
	written := func() (all []int, err error) {
		err = numbers.Distinct(t.Context(), "_id", bson.M{}).Decode(&all)
		return all, err
	}
	whileWriting(t, write, written, func() {
		c := join(allowAll, s...)
		s.do("move-tag mongo 6.0 6.0.16")
		s.upgrade(c)
	})
	for _, m := range s {
		m.want("podman exec $container mongo --quiet --eval 'db.version()'", "6.0.16")
	}
}
