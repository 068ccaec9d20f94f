// Package redis is the driver of Redis and Valkey: plain replication, Sentinel, and Cluster.
package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// Kind describes the driver.
var Kind = driver.Kind{Name: "redis", Address: "127.0.0.1:6379", Programs: []string{"redis-server", "valkey-server"},
	Options: []string{"shard"}, Rights: rights, Open: open}

const (
	serverRights = "+ping +info +config|get +config|rewrite +pubsub|numsub +cluster|info +cluster|nodes +cluster|failover " +
		"+client|pause +client|unpause +replicaof"
	sentinelRights = "+ping +sentinel|masters +sentinel|replicas +sentinel|sentinels +sentinel|ckquorum +sentinel|get-master-addr-by-name +sentinel|failover"
)

// NoSentinel is what a look says is unsupported if the configuration lacks the Sentinel.
const NoSentinel = "Sentinel watches this server, and the driver has to ask it; set datastore.sentinel"

// IsSentinel reports whether a process with this name and title is a Sentinel.
func IsSentinel(program, title string) bool {
	return program == "redis-sentinel" || program == "valkey-sentinel" ||
		slices.Contains(Kind.Programs, program) && (strings.Contains(title, "[sentinel]") || strings.Contains(title, "--sentinel"))
}

func rights(c driver.Config) string {
	text := "# on each server\nACL SETUSER " + cmp.Or(c.User, "replicante") + " on >PASSWORD " + serverRights
	if c.Sentinel.Address != "" {
		text += "\n# on each Sentinel\nACL SETUSER " + cmp.Or(c.Sentinel.User, "replicante") + " on >PASSWORD " + sentinelRights
	}
	return text
}

const roleSecondary = "SECONDARY"

type redis struct {
	config   driver.Config
	servers  driver.Pool[*goredis.Client]
	sentinel *sentinel // nil: the file names none
	trail    driver.LagTracker[int64]
}

func open(c driver.Config) (driver.Driver, error) {
	logging.Disable() // it would print each refused connection
	r := &redis{config: c}
	r.servers.Open = func(address string) *goredis.Client {
		return newClient(c, driver.Login{Address: address, User: c.User, Password: c.Password})
	}
	r.servers.Close = func(client *goredis.Client) { _ = client.Close() }
	if c.Sentinel.Address != "" {
		r.sentinel = &sentinel{client: newClient(c, c.Sentinel), address: c.Sentinel.Address, name: c.SentinelName}
	}
	return r, nil
}

// newClient returns a client that repeats a command if its connection has been closed. All commands of the driver are safe to repeat.
func newClient(c driver.Config, login driver.Login) *goredis.Client {
	return goredis.NewClient(&goredis.Options{
		Addr: login.Address, Username: login.User, Password: login.Password, Protocol: 2, DisableIdentity: true,
		Dialer:     func(ctx context.Context, _, address string) (net.Conn, error) { return c.Dial(ctx, address) },
		MaxRetries: 2, MinRetryBackoff: -1, MaxRetryBackoff: -1, DialerRetries: 1, DialerRetryTimeout: time.Millisecond, ContextTimeoutEnabled: true, ReadTimeout: 30 * time.Second,
		PoolSize:                 1000, // after this many failed dials in a row, it would dial only once a second
		MaxIdleConns:             2,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
}

func (r *redis) own() *goredis.Client { return r.servers.Get(r.config.Address) }

func (r *redis) Close() {
	r.servers.CloseAll()
	if r.sentinel != nil {
		_ = r.sentinel.client.Close()
	}
}

func (r *redis) Status(ctx context.Context) (f driver.Facts, err error) {
	own, err := readServer(ctx, r.own())
	if err != nil {
		return f, err
	}
	if own.text("redis_mode") == "sentinel" || own.text("server_mode") == "sentinel" {
		return driver.Facts{Unsupported: "this is a Sentinel; write its server into datastore.address, and it into datastore.sentinel"}, nil
	}
	f.Info = agent.Info{Status: wire.StatusHealthy, Role: roleSecondary, StartID: own.text("run_id"), StoreID: r.config.Address,
		StoreVersion: cmp.Or(own.text("valkey_version"), own.text("redis_version")),
		Shards:       []agent.Shard{{ID: cmp.Or(r.config.Options["shard"], "data")}},
		Attributes:   map[string]any{"topology": "replication", "persistence": own.persistence()}}
	if own.isPrimary() {
		f.Role, f.Shards[0].Lag = record.RolePrimary, driver.Seconds(0)
	}
	f.Shards[0].Role = f.Role
	if own.is("loading") {
		f.Degrade(wire.StatusJoining, "it is loading its data")
	}
	own.judgePersistence(&f)

	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	primary := own
	if own.isPrimary() {
		own.judgePrimary(&f)
	} else {
		primary = r.judgeReplica(ctx, own, &f)
	}
	r.identify(own, primary, &f)
	missing := 0
	switch {
	case own.is("cluster_enabled"):
		missing, err = r.judgeCluster(ctx, &f)
	case r.sentinel != nil:
		missing = r.judgeSentinel(ctx, own, primary, &f)
	case own.watched:
		f.Unsupported = NoSentinel
	case own.watchUnknown != nil && f.Duty == driver.CannotHandOver:
		f.Loss = agent.JoinReasons(f.Loss,
			fmt.Sprintf("nobody knows whether a Sentinel would replace this primary (%s); allow PUBSUB NUMSUB for the driver", own.watchUnknown))
	}
	if primary != nil && !own.isPrimary() && f.Status == wire.StatusHealthy {
		primary.judgeSpare(&f, missing, r.config.MaxLag)
	}
	return f, err
}

func (r *redis) HandOver(ctx context.Context, notes driver.Notes) error {
	own, err := readInfo(ctx, r.own())
	switch {
	case err != nil:
		return err
	case own.is("cluster_enabled"):
		return r.handOverInCluster(ctx, own)
	case r.sentinel != nil:
		return r.handOverBySentinel(ctx, own, notes)
	}
	return errors.New("without Sentinel or Cluster, clients would not find the new primary")
}

// The notes about a stop. The role of a server may have been set by a command, and its file may not know of that.
const (
	noteFollows  = "follows"  // the address of its primary
	noteReplicas = "replicas" // the addresses of its replicas
)

// Prepare notes the server's place in plain replication. It does not rewrite the server's file, which may have the change that the restart is for.
func (r *redis) Prepare(ctx context.Context, notes driver.Notes) error {
	var own *server
	err := driver.Await(ctx, time.Hour, func(ctx context.Context) (err error) { // a run holds no stop of a server that is JOINING
		if own, err = readInfo(ctx, r.own()); err != nil {
			return nil // waiting would not cure that
		}
		return own.refusesToExit()
	})
	if err == nil && own == nil {
		own, err = readInfo(ctx, r.own())
	}
	switch {
	case err != nil || own.is("cluster_enabled") || r.sentinel != nil:
		return err
	case own.isPrimary():
		return notes.Set(noteReplicas, strings.Join(own.replicaAddresses(), " "))
	}
	return notes.Set(noteFollows, own.upstream())
}

func (r *redis) Finish(ctx context.Context, notes driver.Notes) error {
	if notes.Get(notePaused) != "" {
		if err := r.endPause(ctx, notes); err != nil {
			return err
		}
	}
	if notes.Get(noteFollows)+notes.Get(noteReplicas) == "" {
		return nil
	}
	own, err := readInfo(ctx, r.own())
	if err != nil || !own.isPrimary() {
		return err
	}
	if primary := notes.Get(noteFollows); primary != "" && len(own.replicas()) == 0 { // with replicas, somebody has promoted it since
		if err := r.followAgain(ctx, primary); err != nil {
			return fmt.Errorf("it has started as a primary; add replicaof to its file: %w", err)
		}
		return nil
	}
	return r.checkOnlyPrimary(ctx, own, notes)
}

// followAgain makes the server a replica of a primary that has loaded its data.
func (r *redis) followAgain(ctx context.Context, primary string) error {
	switch theirs, err := readInfo(ctx, r.servers.Get(primary)); {
	case err != nil:
		return fmt.Errorf("%s, which it followed, cannot be asked: %w", primary, err)
	case theirs.is("loading"):
		return fmt.Errorf("%s, which it followed, is loading its data", primary)
	}
	return follow(ctx, r.own(), primary)
}

// checkOnlyPrimary returns an error if one of the noted replicas has become a primary. It warns of those that may have.
func (r *redis) checkOnlyPrimary(ctx context.Context, own *server, notes driver.Notes) error {
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	addresses := strings.Fields(notes.Get(noteReplicas))
	twoPrimaries := errors.New("make one of the two a replica of the other")
	for i, err := range driver.Each(addresses, func(address string) error {
		theirs, err := readInfo(ctx, r.servers.Get(address))
		if err == nil && theirs.isPrimary() {
			return twoPrimaries
		}
		return err
	}) {
		switch {
		case errors.Is(err, twoPrimaries):
			return fmt.Errorf("its replica %s has become a primary too; %w", addresses[i], err)
		case err == nil, errors.Is(err, syscall.ECONNREFUSED), slices.Contains(own.replicaAddresses(), addresses[i]): // it is down, or follows
		default:
			if err := driver.Warn(notes, "its replica %s cannot be asked (%s); check that it has not become a primary", addresses[i], err); err != nil {
				return err
			}
		}
	}
	return nil
}

func follow(ctx context.Context, client *goredis.Client, primary string) error {
	host, port, err := net.SplitHostPort(primary)
	if err == nil {
		err = client.Do(ctx, "REPLICAOF", host, port).Err()
	}
	if err != nil {
		return fmt.Errorf("make it a replica of %s: %w", primary, err)
	}
	return nil
}

func (r *redis) Peers(ctx context.Context) (map[string]error, error) {
	own, err := readInfo(ctx, r.own())
	if err != nil {
		return nil, err
	}
	addresses := own.replicaAddresses()
	if !own.isPrimary() {
		addresses = append(addresses, own.upstream())
	}
	peers := driver.Try(addresses, func(address string) error {
		_, err := readInfo(ctx, r.servers.Get(address))
		return err
	})
	if r.sentinel != nil {
		_, err := r.sentinel.group(ctx)
		peers[r.sentinel.address] = cmp.Or(errors.Unwrap(err), err) // the caller names it
	}
	return peers, nil
}
