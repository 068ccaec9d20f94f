//go:build outside

package mongodb

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

const shardedPage = "datastores/sharded-mongodb"

// addSet starts a replica set of a sharded cluster as the cluster orders-NAME, and creates its local users. It returns the set's seed list.
func (l *lab) addSet(name, role string) (seeds string) {
	var members bson.A
	first := len(l.Servers)
	for i := range 3 {
		s := l.add(role, "--replSet", name, "--oplogSize", "64")
		s.Cluster = "orders-" + name
		members = append(members, bson.M{"_id": i, "host": l.address(s)})
	}
	for _, s := range l.Servers[first:] {
		l.do(s, nil, "hello", 1, nil)
	}
	l.do(l.Servers[first], nil, "replSetInitiate", bson.M{"_id": name, "members": members,
		"settings": bson.M{"electionTimeoutMillis": 2 * electionTimeout.Milliseconds(), "heartbeatIntervalMillis": 500}}, nil)
	l.addUsers(l.Servers[first])
	return name + "/" + strings.Join(l.addresses[first:], ",")
}

// addRouter starts a mongos whose agent has the page's reading. A PID file stands in for the unit.
func (l *lab) addRouter(configServers string) *drivertest.Server {
	program, err := filepath.EvalSymlinks(testenv.Mongod(l))
	l.Must(err)
	pid := filepath.Join(l.Dir, fmt.Sprint("pid-", len(l.Servers)))
	s := l.run(testenv.Program(l, "mongo", filepath.Join(filepath.Dir(program), "mongos")), "--configdb", configServers, "--pidfilepath", pid,
		"--setParameter", "mongosShutdownTimeoutMillisForSignaledShutdown=2000")
	_, health, _ := strings.Cut(l.Blocks(shardedPage, "Routers", "yaml", "127.0.0.1:27017", l.address(s), "/etc/mongodb/tls/ca.crt", l.TLS.CAFile,
		"/etc/replicante/mongodb.crt", l.TLS.CertFile, "/etc/replicante/mongodb.key", l.TLS.KeyFile,
		"  readings:", "  start_id: pid.text\n  readings:\n    pid: {file: "+pid+"}")[0], "health:")
	s.Datastore, s.More = "driver: service", "health:"+health
	return s
}

func TestACampaignRestartsAShardedClusterWithoutAnError(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t))
	configServers := l.addSet("config", "--configsvr")
	shards := []string{l.addSet("a", "--shardsvr"), l.addSet("b", "--shardsvr")}
	donor, recipient := l.Servers[3], l.Servers[6]
	router := l.addRouter(configServers)
	l.addRouter(configServers)
	for _, seeds := range shards {
		l.do(router, &root, "addShard", seeds, nil)
	}
	config := l.open(l.Servers[0])
	wantUpgrade := func(refusal string) {
		wait.For(t, "the check of an upgrade says "+refusal, func() error {
			f := l.await(config, "answers", func(f driver.Facts) bool { return f.Attributes["shard_sets"] != nil })
			if err := config.(driver.Upgrader).CheckUpgrade(t.Context(), f, at("")); !strings.Contains(fmt.Sprint(err), refusal) {
				return fmt.Errorf("it says %v", err)
			}
			return nil
		})
	}
	l.do(l.Servers[0], &root, "grantPrivilegesToRole", "replicante", privilege("getParameter"))
	wantUpgrade("may not read config.shards")
	for _, collection := range []string{"shards", "settings"} {
		l.do(l.Servers[0], &root, "grantPrivilegesToRole", "replicante",
			bson.M{"privileges": bson.A{bson.M{"resource": bson.M{"db": "config", "collection": collection}, "actions": bson.A{"find"}}}})
	}
	wantUpgrade("the balancer is on")
	l.do(router, &root, "balancerStop", 1, nil)
	wantUpgrade("<nil>")
	l.do(router, &root, "enableSharding", "test", bson.M{"primaryShard": "a"})
	l.do(router, &root, "shardCollection", "test.numbers", bson.M{"key": bson.M{"_id": "hashed"}})
	l.do(router, &root, "shardCollection", "test.moving", bson.M{"key": bson.M{"_id": 1}})

	l.await(l.open(router), "a router is refused", func(f driver.Facts) bool { return strings.Contains(f.Cause(driver.Unsupported), "driver service") })
	l.await(l.open(donor), "the right is missed", func(f driver.Facts) bool { return strings.Contains(f.Cause(record.ObstacleRisk), "chunk migrations") })
	for _, s := range []*drivertest.Server{donor, recipient} {
		l.do(s, &root, "grantPrivilegesToRole", "replicante", privilege("inprog"))
	}

	f := l.Attach()
	f.Timeout = wait.Within(5 * time.Minute)
	defer f.ShowIfFailed()
	f.AwaitHealthy()
	thaw := router.Freeze()
	f.AwaitNode(router, "does not answer", func(n record.Node) bool { return n.Status != record.StatusHealthy })
	thaw()
	f.AwaitHealthy()
	starts := map[string]string{}
	for _, n := range f.Nodes() {
		starts[n.NodeID] = n.StartID
	}

	l.set = l.connect(options.Client().SetHosts(slices.Clone(l.addresses[9:])).SetAuth(root))
	defer disconnect(l.set)
	client := drivertest.StartClient(l.Write)
	defer client.Stop()
	f.AwaitWrites(client)

	// A migration hangs half-way.
	failpoint := func(mode string) {
		l.do(recipient, &root, "configureFailPoint", "migrateThreadHangAtStep4", bson.M{"mode": mode})
	}
	failpoint("alwaysOn")
	migrated := make(chan error, 1)
	go func() {
		_, err := l.try(router, &root, time.Minute, bson.D{{Key: "moveChunk", Value: "test.moving"}, {Key: "find", Value: bson.M{"_id": 0}}, {Key: "to", Value: "b"}})
		migrated <- err
	}()
	for s, want := range map[*drivertest.Server]string{donor: "from this shard", recipient: "to this shard"} {
		f.AwaitNode(s, "reports the migration", func(n record.Node) bool { return strings.Contains(fmt.Sprint(n.Upkeep.AllOtherWork()), want) })
	}

	campaign := filepath.Join(l.Recipes(), "restart-sharded-mongodb.yaml")
	text, err := os.ReadFile(campaign)
	l.Must(err)
	l.Must(os.WriteFile(campaign, []byte(strings.ReplaceAll(string(text), "builtin.restart", drivertest.Quick)), 0o644))
	const heading = "Restart all of it"
	labels := l.WriteFile("clusters.yaml", l.Blocks(shardedPage, heading, "yaml", "orders-routers", drivertest.ClusterID)[0])
	f.Apply(strings.Replace(l.Blocks(shardedPage, heading, "yaml", "orders-routers", drivertest.ClusterID)[0], "orders-b, labels: {mongodb: orders,", "orders-b, labels: {", 1))
	f.Do("apply", "-f", campaign)
	const leftOut = "leaves out these shards of orders-config: b"
	plan := func() string {
		return strings.Join(strings.Fields(f.Do("plan", "restart-sharded-mongodb", "--cluster", "*", "-p", "name=orders")), " ")
	}
	if printed := plan(); !strings.Contains(printed, leftOut) {
		t.Errorf("want the shard without a label named; got:\n%s", printed)
	}
	f.Do("apply", "-f", labels)
	if printed := plan(); strings.Contains(printed, "leaves out these shards") {
		t.Errorf("want no warning if all shards have labels; got:\n%s", printed)
	}
	run := f.FollowCommands(l.Blocks(shardedPage, heading, "", "clusters.yaml", labels, "run start", "run start --cluster *")[0])
	f.Timeout.Until(t, "the first shard waits for the migration", func() bool {
		if now := f.Run(run); now.State.Final() {
			t.Fatalf("want the campaign to wait; got:\n%s", f.Do("run", "get", run))
		}
		time.Sleep(time.Second) // this sleep only saves CPU time
		return strings.Contains(f.Do("run", "nodes", run), "data migration")
	})
	f.Agents[donor.Name].Kill()
	f.Must(f.Agents[donor.Name].Start(t.Context()))
	f.AwaitWrites(client)
	failpoint("off")
	l.Must(<-migrated)
	f.AwaitDone(run)

	for _, n := range f.Nodes() {
		if n.StartID == starts[n.NodeID] {
			t.Errorf("want %s restarted", n.NodeID)
		}
	}
	f.WantNoErrors(client)
	if lost := f.Lost(client, l.Written); len(lost) > 0 {
		t.Errorf("want no write lost; got %v", lost)
	}
	t.Logf("%d writes; their longest pause was %s", client.Count(), client.LongestPause())
}
