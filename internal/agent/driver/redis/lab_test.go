//go:build integration

package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestMain(m *testing.M) {
	logging.Disable()
	drivertest.Main(m)
}

const adminPassword = "admin-password"

// lab is a set of Redis servers. The lab's clients do not use the driver.
type lab struct {
	*drivertest.Lab
	program   string
	base      string // the text with which each redis.conf begins
	noFile    bool   // true if the servers get their settings as arguments
	host      string // if set, servers and Sentinels know each other by this name
	servers   []*drivertest.Server
	ports     []int
	clients   []*goredis.Client
	sentinels []*goredis.Client
	slots     *goredis.ClusterClient // nil without Cluster
	keyTag    string                 // the prefix of the keys in a Cluster
	writeTo   atomic.Int32           // the server that has acknowledged the last write

	sentinelServers []*drivertest.Server
}

func (l *lab) connect(port int, password string) *goredis.Client {
	client := goredis.NewClient(&goredis.Options{Addr: fmt.Sprintf("127.0.0.1:%d", port), Password: password, TLSConfig: l.ClientTLS(),
		MinRetryBackoff: -1, DialerRetries: 1, PoolSize: 1000, ContextTimeoutEnabled: true})
	l.Cleanup(func() { _ = client.Close() })
	wait.For(l, "a server answers", func() error { return client.Ping(l.Context()).Err() })
	return client
}

func (l *lab) secured(port int) string {
	return fmt.Sprintf("bind 127.0.0.1\nport 0\ntls-port %d\ntls-cert-file %s\ntls-key-file %s\ntls-ca-cert-file %s\ntls-replication yes\n",
		port, l.TLS.CertFile, l.TLS.KeyFile, l.TLS.CAFile)
}

// add starts a server whose driver has only the rights that repliagent check prints.
func (l *lab) add(settings, datastore string) *drivertest.Server {
	name, port := "redis-"+strconv.Itoa(len(l.servers)+1), l.Port()
	text := l.base + l.secured(port) + fmt.Sprintf(
		"dir %s/%s\nrequirepass %s\nmasterauth %[3]s\nuser replicante on \">%s\" %s\nrepl-diskless-sync-delay 0\n%s\n",
		l.Dir, name, adminPassword, drivertest.Password, serverRights, settings)
	command := []string{l.program, l.WriteFile(name+"/redis.conf", text)}
	if l.noFile {
		command = append(command[:1], strings.Fields(strings.NewReplacer("\n", " --", `"`, "").Replace("\n"+strings.TrimSpace(text)))...)
	}
	s := l.Server(&drivertest.Server{Name: name, Command: command,
		Datastore: fmt.Sprintf("driver: redis, address: '127.0.0.1:%d', user: replicante, %s%s", port, l.Secured(), datastore)})
	l.servers, l.ports, l.clients = append(l.servers, s), append(l.ports, port), append(l.clients, l.connect(port, adminPassword))
	return s
}

// replicated starts a primary and its replicas. The arguments "primary" and "replicas" hold extra redis.conf lines for each server.
func replicated(in *drivertest.Lab, program, datastore, primary string, replicas ...string) *lab {
	return (&lab{Lab: in, program: program}).replicate(datastore, primary, replicas...)
}

func (l *lab) replicate(datastore, primary string, replicas ...string) *lab {
	l.add(primary, datastore)
	for _, settings := range replicas {
		l.add(fmt.Sprintf("replicaof %s %d\n%s", cmp.Or(l.host, "127.0.0.1"), l.ports[0], settings), datastore)
	}
	wait.Until(l, "the replicas are online", func() bool {
		return strings.Count(l.clients[0].Info(l.Context()).Val(), "state=online") == len(replicas)
	})
	return l
}

// watch gives each server a Sentinel.
func (l *lab) watch() *lab {
	var byName string
	if l.host != "" {
		byName = "sentinel resolve-hostnames yes\nsentinel announce-hostnames yes\n"
	}
	for i, s := range l.servers {
		name, port := "sentinel-"+strconv.Itoa(i+1), l.Port()
		file := l.WriteFile(name+"/sentinel.conf", l.secured(port)+fmt.Sprintf("dir %s/%s\nuser watcher on >sentinel-password %s\n"+
			"%ssentinel monitor orders %s %d 2\nsentinel auth-pass orders %s\nsentinel down-after-milliseconds orders 6000\nsentinel failover-timeout orders 10000\n",
			l.Dir, name, sentinelRights, byName, cmp.Or(l.host, "127.0.0.1"), l.ports[0], adminPassword))
		l.sentinelServers = append(l.sentinelServers, l.Server(&drivertest.Server{Name: name, Command: []string{l.program, file, "--sentinel"}}))
		l.sentinels = append(l.sentinels, l.connect(port, ""))
		s.Datastore += fmt.Sprintf(", sentinel: {address: '127.0.0.1:%d', user: watcher, password: {file: %s}}", port, l.WriteFile("sentinel.pw", "sentinel-password"))
	}
	for _, sentinel := range l.sentinels {
		wait.Until(l, "the Sentinels know each other", func() bool {
			return strings.Contains(sentinel.Info(l.Context()).Val(), fmt.Sprintf("slaves=%d,sentinels=%d", len(l.servers)-1, len(l.servers)))
		})
	}
	return l
}

// clustered starts a Redis Cluster with three primaries and no persistence. It adds one replica for each element of the "replicas"
// argument, with those settings, and assigns the replicas to the primaries round-robin.
func clustered(in *drivertest.Lab, program string, replicas ...string) *lab {
	return sharded(in, program, 3, shortNodeTimeout, replicas...)
}

// shortNodeTimeout is the cluster-node-timeout of most tests. It makes failovers quick.
const shortNodeTimeout = 4 * time.Second

// firstSlot divides the slots evenly among the shards, and returns where the range of one shard begins.
func firstSlot(shard, shards int) int { return shard * 16384 / shards }

// sharded is clustered() with any number of primaries.
func sharded(in *drivertest.Lab, program string, shards int, nodeTimeout time.Duration, replicas ...string) *lab {
	l, ctx := &lab{Lab: in, program: program}, in.Context()
	var addresses []string
	for i, settings := range append(make([]string, shards), replicas...) {
		bus := l.Port()
		l.add(fmt.Sprintf("save \"\"\ncluster-enabled yes\ntls-cluster yes\ncluster-port %d\ncluster-node-timeout %d\ncluster-allow-replica-migration no\n%s",
			bus, nodeTimeout.Milliseconds(), settings), "")
		addresses = append(addresses, fmt.Sprintf("127.0.0.1:%d", l.ports[i]))
		if i < shards {
			l.Must(l.clients[i].Do(ctx, "CLUSTER", "ADDSLOTSRANGE", firstSlot(i, shards), firstSlot(i+1, shards)-1).Err())
			l.Must(l.clients[i].Do(ctx, "CLUSTER", "SET-CONFIG-EPOCH", i+1).Err())
		}
		l.Must(l.clients[0].Do(ctx, "CLUSTER", "MEET", "127.0.0.1", l.ports[i], bus).Err())
	}
	for i, client := range l.clients[shards:] {
		wait.For(l, "a replica has joined", func() error { return client.ClusterReplicate(ctx, l.clients[i%shards].ClusterMyID(ctx).Val()).Err() })
	}
	for _, client := range l.clients {
		wait.Until(l, "all know the whole cluster", func() bool {
			return strings.Contains(client.ClusterInfo(ctx).Val(), "cluster_state:ok") && strings.Count(client.ClusterNodes(ctx).Val(), "slave") == len(replicas)
		})
	}
	l.slots = goredis.NewClusterClient(&goredis.ClusterOptions{Addrs: addresses, Password: adminPassword, TLSConfig: l.ClientTLS(), ContextTimeoutEnabled: true})
	l.Cleanup(func() { _ = l.slots.Close() })
	return l
}

// Write keeps using the same server until a write fails, as Sentinel clients do. If a failover left the old primary writable, the test
// would therefore see lost writes.
func (l *lab) Write(ctx context.Context, n int) error {
	if l.keyTag != "" { // try the servers in turn, because the library's cluster client can stay with a frozen primary
		at := l.writeTo.Load()
		err := l.WriteOn(ctx, l.servers[at], n)
		if err != nil {
			l.writeTo.CompareAndSwap(at, (at+1)%int32(len(l.clients)))
		}
		return err
	}
	if l.slots != nil {
		err := l.slots.Set(ctx, l.keyTag+strconv.Itoa(n), 1, 0).Err()
		if err != nil {
			l.slots.ReloadState(ctx)
		}
		return err
	}
	err := l.clients[l.writeTo.Load()].Set(ctx, strconv.Itoa(n), 1, 0).Err()
	if err != nil && l.sentinels != nil {
		asking, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		named, _ := l.sentinels[n%len(l.sentinels)].Do(asking, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "orders").StringSlice()
		for i, port := range l.ports {
			if len(named) == 2 && named[1] == strconv.Itoa(port) {
				l.writeTo.Store(int32(i))
			}
		}
	}
	return err
}

func (l *lab) WriteOn(ctx context.Context, s *drivertest.Server, n int) error {
	return l.client(s).Set(ctx, l.keyTag+strconv.Itoa(n), 1, 0).Err()
}

func (l *lab) client(s *drivertest.Server) *goredis.Client {
	return l.clients[slices.Index(l.servers, s)]
}

func (l *lab) Written(ctx context.Context) (map[int]bool, error) {
	stored := map[int]bool{}
	for _, s := range l.Primaries(ctx) {
		keys, err := l.client(s).Keys(ctx, "*").Result()
		if err != nil {
			return nil, err
		}
		for _, key := range keys {
			n, _ := strconv.Atoi(strings.TrimPrefix(key, l.keyTag))
			stored[n] = true
		}
	}
	return stored, nil
}

func (l *lab) Primaries(ctx context.Context) (primaries []*drivertest.Server) {
	for i, client := range l.clients {
		if strings.Contains(client.Info(ctx, "replication").Val(), "role:master") {
			primaries = append(primaries, l.servers[i])
		}
	}
	return primaries
}

func (l *lab) Elections(context.Context) (count int, err error) {
	for _, s := range l.servers {
		log := s.Log()
		count += strings.Count(log, "Failover election won") + strings.Count(log, " MODE enabled (user request")
	}
	return count, nil
}

// Lag pauses writes on a replica, which also keeps the replica from applying its primary's writes.
func (l *lab) Lag(replica *drivertest.Server) func() {
	client := l.client(replica)
	l.Must(client.Do(l.Context(), "CLIENT", "PAUSE", 600_000, "WRITE").Err())
	return func() { _ = client.Do(context.Background(), "CLIENT", "UNPAUSE").Err() }
}

// Paused returns an error if writes are paused on any server. It sends PUBLISH, which such a pause blocks.
func (l *lab) Paused(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	var errs []error
	for _, client := range l.clients {
		errs = append(errs, client.Publish(ctx, "test", 1).Err())
	}
	return errors.Join(errs...)
}
