//go:build outside

package neighbours

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	goredis "github.com/redis/go-redis/v9"

	"github.com/replicante-io/playbooks/record"
)

// Flags of join.
const (
	allowAll   = "--allow restart,upgrade,upgrade_series,patch,reboot "
	redisAt    = allowAll + "--driver redis --address 127.0.0.1:"
	postgresAt = allowAll + "--driver postgresql --user replicante --password-file /root/pw --address 127.0.0.1:"
	inPlace    = " --primary in_place"
)

// writingRedis runs the work under a client that adds numbers to several sets, so that all shards get some.
func writingRedis(t *testing.T, client goredis.UniversalClient, work func()) {
	t.Helper()
	defer func() { _ = client.Close() }()
	const sets = 8
	write := func(ctx context.Context, n int) error { return client.SAdd(ctx, fmt.Sprint("set-", n%sets), n).Err() }
	whileWriting(t, write, func() (all []int, err error) {
		for i := 0; i < sets && err == nil; i++ {
			var some []int
			err = client.SMembers(t.Context(), fmt.Sprint("set-", i)).ScanSlice(&some)
			all = append(all, some...)
		}
		return all, err
	}, work)
}

func writingPostgres(m machine, port int, work func()) {
	m.t.Helper()
	query := func(ctx context.Context, sql string, args ...any) ([]int, error) {
		conn, err := pgx.Connect(ctx, fmt.Sprintf("postgres://postgres@%s:%d?sslmode=disable", m.Address, port))
		if err != nil {
			return nil, err
		}
		defer func() { _ = conn.Close(ctx) }()
		rows, _ := conn.Query(ctx, sql, args...) // CollectRows returns the error
		return pgx.CollectRows(rows, pgx.RowTo[int])
	}
	write := func(ctx context.Context, n int) error {
		_, err := query(ctx, "insert into numbers values ($1)", n)
		return err
	}
	whileWriting(m.t, write, func() ([]int, error) { return query(m.t.Context(), "select n from numbers") }, work)
}

func TestRedisClusterWithTwoInstancesOnEachMachineIsRebootedAndUpgraded(t *testing.T) {
	t.Parallel()
	core := controlPlane(t)
	all := []machine{boot(t, "redis-a"), boot(t, "redis-b"), boot(t, "redis-c")}
	var primaries []string
	for _, m := range all {
		m.do("for port in 6379 6380; do start_redis $port 'cluster-enabled yes' 'cluster-allow-replica-migration no'; done")
		primaries = append(primaries, m.Address+":6379")
	}
	all[0].do("redis-cli --cluster create " + strings.Join(primaries, " ") + " --cluster-yes")
	follow := func(distance int) {
		for i, m := range all {
			id := all[(i+distance)%len(all)].do("redis cluster myid")
			m.do("PORT=6380; redis cluster meet $ADDRESS 6379; within 60 redis cluster replicate " + id + "; within 60 answers")
		}
	}
	follow(0)
	core.join("sessions", redisAt+"6379", all...)
	core.join("sessions", redisAt+"6380", all...)
	core.await("sessions", "paired nodes", paired)
	core.says("replictl plan builtin.reboot -c sessions", refused, record.CodeSharedMachine, "two copies of the same data")

	follow(1)
	core.do(`within 60 eval 'plan=$(replictl plan builtin.reboot -c sessions 2>&1) && [[ $plan != *"without a hand-over"* ]]'`)
	core.says("replictl plan builtin.reboot -c sessions", done, "ALSO STOPS")
	writingRedis(t, goredis.NewClusterClient(&goredis.ClusterOptions{Addrs: primaries}), func() {
		rebootsOnce(func() { core.says(start("builtin.reboot", "sessions"), done) }, all...)
		core.wantHeld("sessions", all...)

		for _, m := range all { // the package restarts only redis-server, and leaves the instance on the old program
			m.do("publish 'redis_again 7.0.15 7.0.99'")
		}
		core.says(start("builtin.upgrade", "sessions"), done)
		core.wantHeld("sessions", all...)
	})
	for _, m := range all {
		m.want("version; PORT=6380 version", "7.0.99\n7.0.99")
	}
	core.says("replictl plan builtin.upgrade-series -c sessions -p from=7.0 -p to=7.2", refused, "its packages are also those of sessions/redis-")
}

func TestAnUpgradeOfPostgreSQLHoldsBothClustersOfItsPackage(t *testing.T) {
	t.Parallel()
	core := controlPlane(t)
	primaries, replicas := boot(t, "pg-a"), boot(t, "pg-b")
	primaries.do("start_postgres orders 5432; start_postgres users 5433; rebuild postgresql-15")
	replicas.do(fmt.Sprintf("start_postgres orders 5432 %s; start_postgres users 5433 %[1]s; rebuild postgresql-15", primaries.Address))
	core.join("orders", postgresAt+"5432"+inPlace, primaries, replicas)
	core.join("users", postgresAt+"5433", primaries, replicas)
	core.await("orders", "paired nodes", paired)
	core.await("users", "paired nodes", paired)

	const state = "installed postgresql-15; pids postgresql@15-{orders,users}"
	before, old := primaries.do(state), replicas.do("installed postgresql-15")
	writingPostgres(primaries, 5432, func() {
		writingPostgres(primaries, 5433, func() {
			core.says(start("builtin.upgrade", "orders"), leftOut, "users/pg-a", "mixed versions")
			core.wantHeld("users", replicas)
			replicas.want("installed postgresql-15", old+".1")
			primaries.want(state, before)

			primaries.do("sed -i '/^datastore:/a\\  primary: in_place' /etc/replicante/nodes/users-pg-a/repliagent.yaml; systemctl restart repliagent@users-pg-a")
			core.await("users", "a primary that may stop", func(n record.Node) bool {
				return n.Status == "HEALTHY" && !slices.ContainsFunc(n.Upkeep.AllCaveats(), func(c record.Caveat) bool { return c.ExcludesNode() })
			})
			core.says(start("builtin.upgrade", "users"), done)
			core.wantHeld("orders", primaries)
			primaries.want("installed postgresql-15", old+".1")
		})
	})
}

// offerRuntime offers an update that restarts Docker, as Docker's own packages do. It first records the running containers.
const offerRuntime = `publish "own moby-engine 1 true"; apt-get install -y moby-engine
	publish "own moby-engine 2 'docker ps -q >/var/running; systemctl restart docker'"`

// These start a Redis that loses its data if the engine stops it. After any other stop, no boot starts it.
const (
	startContainer = "systemctl -q enable --now docker.socket docker; STOP_TIMEOUT=1 POLICY=unless-stopped; start; write"
	startSlow      = "slow_save 4; " + startContainer
	startInShell   = `ARGS="sh -c 'redis-server --protected-mode no --save 3600 1; true'"; ` + startContainer
)

func TestTwoContainersStopTogetherOnlyForTheirRuntimeAndTheirMachine(t *testing.T) {
	t.Parallel()
	core, m := controlPlane(t), boot(t, "docker-a")
	m.do("use shop; " + startSlow + "; use cart; PORT=6380; " + startSlow)
	core.join("shop", redisAt+"6379"+inPlace, m)
	core.join("cart", redisAt+"6380"+inPlace, m)
	core.await("shop", "paired nodes", paired)
	const write, outcomes = "write; use cart; write", "outcome; use cart; outcome"

	cart := m.do("IMAGE=redis:7.2.11; define; use cart; process")
	core.says(start("builtin.upgrade", "shop"), done)
	m.want("version; use cart; process", "7.2.11\n"+cart)
	if holds := core.grants("cart"); len(holds) > 0 {
		t.Errorf("want no hold for the upgrade of another image; got %d", len(holds))
	}

	m.do(offerRuntime + "; " + write)
	core.says(start("builtin.patch", "shop"), done)
	core.wantHeld("cart", m)
	m.want("installed moby-engine; cat /var/running; "+outcomes, "2\nkept\nkept")

	m.do(write)
	rebootsOnce(func() { core.says(start("builtin.reboot", "shop"), done) }, m)
	core.wantHeld("cart", m)
	m.want(outcomes, "kept\nkept")
}

func TestThePatchOfAPackagedServerLeavesTheRuntimeUntilItsNeighbourIsHeld(t *testing.T) {
	t.Parallel()
	core, m := controlPlane(t), boot(t, "docker-b")
	m.do("start_postgres ledger 5432; " + startInShell + "; " + offerRuntime)
	core.join("ledger", postgresAt+"5432"+inPlace, m)
	core.join("quotes", redisAt+"6379"+inPlace, m)
	core.await("ledger", "paired nodes", paired)
	writingPostgres(m, 5432, func() { core.says(start("builtin.patch", "ledger"), done) })
	core.wantHeld("quotes", m)
	m.want("installed moby-engine; cat /var/running; outcome", "2\nkept")
}

func TestAPatchKeepsThePackagesOfTheOtherServers(t *testing.T) {
	t.Parallel()
	core, m := controlPlane(t), boot(t, "mixed")
	const state = "installed redis-server redis-tools etcd-server; pids redis-server etcd postgresql@15-stock"
	m.do("start_postgres stock 5432; start_redis 6379; systemctl start etcd; rebuild redis-server redis-tools etcd-server liblzf1")
	core.join("stock", postgresAt+"5432"+inPlace, m)
	core.join("cache", redisAt+"6379"+inPlace, m)
	for _, cluster := range []string{"stock", "cache"} {
		core.await(cluster, "only the library is pending", func(n record.Node) bool {
			return len(n.Neighbours()) == 1 && n.Upkeep.Updates != nil && n.Upkeep.Updates.Count != nil && *n.Upkeep.Updates.Count == 1
		})
	}
	before, library := m.do(state), m.do("installed liblzf1")
	const restart = "builtin.restart -c cache -p only_needed=true"
	core.says(start("builtin.patch", "stock"), done, "also runs etcd, which has not joined", "replictl node invite", restart)
	m.want(state+"; installed liblzf1", before+"\n"+library+".1")
	if holds := core.grants("cache"); len(holds) > 0 {
		t.Errorf("want no hold for a patch; got %d", len(holds))
	}
	redis := m.do("process")
	core.await("cache", "the neighbour's agent has noticed the update", func(n record.Node) bool { return n.Upkeep.NeedsRestart != "" })
	core.says(start("builtin.restart -p only_needed=true", "cache"), done)
	if m.do("process") == redis {
		t.Errorf("want the advice to restart the neighbour; %s has left it running", restart)
	}
}

const (
	beforeNeighbours = "df978fb5" // the last release that knows no neighbours
	holdRefused      = 125        // an exit code of repliagent hold
	notAlone         = "is not alone on its machine"
)

func TestAnOlderAgentOrLeaderRefusesTheRebootOfASharedMachine(t *testing.T) {
	t.Parallel()
	core, oldCore := controlPlane(t), boot(t, "old-core")
	previous, err := exec.CommandContext(t.Context(), "env", "PREVIOUS="+beforeNeighbours, "../../../tools/previous").Output()
	must(t, err)
	old := site.network.Shared() + "/old"
	must(t, exec.CommandContext(t.Context(), "cp", "-rT", strings.TrimSpace(string(previous)), old).Run())
	oldCore.do("cp " + old + "/repli{core,ctl} /usr/bin; replicore init --host $ADDRESS")

	for _, c := range []struct {
		name      string
		core      machine
		upgrading string // happens to the first agent after the second has joined
		refusal   string // of a hold on the machine
	}{
		{"old-agent", core, "true", notAlone},
		{"old-leader", oldCore, "systemctl restart repliagent", "too old"},
	} {
		m := boot(t, c.name)
		m.do("start_redis 6379; start_postgres plain 5432; cp " + old + "/repliagent /usr/bin")
		c.core.join("first", redisAt+"6379"+inPlace, m)
		m.do("cp --remove-destination /srv/replicante/repliagent /usr/bin")
		c.core.join("second", postgresAt+"5432"+inPlace, m)
		m.do(c.upgrading)
		dirs := map[string]string{"first": "/etc/replicante", "second": "/etc/replicante/nodes/second-" + c.name}
		for cluster := range dirs {
			c.core.await(cluster, "healthy nodes", func(n record.Node) bool { return n.Status == "HEALTHY" })
			document := fmt.Sprintf("{apiVersion: replicante.io/v1, kind: Cluster, metadata: {name: %s}, spec: {nodes_may_hold: true}}", cluster)
			c.core.do("echo '" + document + "' | replictl apply -f -")
		}
		for cluster, dir := range dirs {
			c.core.says(start("builtin.reboot", cluster), refused, record.CodeSharedMachine)
			hold := "repliagent hold --timeout 20s --config " + dir + "/repliagent.yaml "
			m.says(hold+"--reboot -- false", holdRefused, notAlone)
			m.says(hold+"--machine -- false", holdRefused, c.refusal)
		}
	}
}
