// Package redis is the driver for Redis and Valkey. It supports plain replication, Sentinel and Cluster.
//
// A status check first collects the servers' answers (ask.go), and then turns them into facts without further requests (judge.go).
// On demand, the driver also predicts what a restart will do (predict.go), and checks what it did (snapshot.go).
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

	"github.com/replicante-io/playbooks/agent/internal/driver"
)

// Kind describes the driver.
var Kind = driver.Kind{Name: "redis", Address: "127.0.0.1:6379", Programs: serverPrograms,
	IsCompanion: isSentinel, Options: []string{"shard"}, Section: "sentinel", Rights: rights, Open: open,
	Rewrites: []string{"nodes*.conf", "sentinel.conf"}}

var serverPrograms = []string{"redis-server", "valkey-server"}

const (
	serverRights = "+ping +info +config|get +config|rewrite +pubsub|numsub +cluster|info +cluster|nodes +cluster|failover " +
		"+client|pause +client|unpause +replicaof"
	sentinelRights = "+ping +sentinel|masters +sentinel|replicas +sentinel|sentinels +sentinel|ckquorum +sentinel|get-master-addr-by-name +sentinel|failover"
)

func rights(c driver.Config) string {
	text := "# on each server\nACL SETUSER " + cmp.Or(c.User, "replicante") + " on >PASSWORD " + serverRights
	if login := sentinelLogin(c); login.Address != "" {
		text += "\n# on each Sentinel\nACL SETUSER " + cmp.Or(login.User, "replicante") + " on >PASSWORD " + sentinelRights
	}
	return text
}

const roleSecondary = "SECONDARY"

type redis struct {
	config   driver.Config
	servers  driver.Pool[*goredis.Client]
	sentinel *sentinel // nil if the config file names no Sentinel
	lag      driver.LagTracker[int64]
	// restored is set between a hand-over under Sentinel and the stop. Only HandOver, Prepare and Finish use it, and they never overlap.
	restored *restoredFile
}

func open(c driver.Config) (driver.Driver, error) {
	logging.Disable() // go-redis would log each refused connection
	r := &redis{config: c}
	r.servers.Open = func(address string) *goredis.Client {
		return newClient(c, driver.Login{Address: address, User: c.User, Password: c.Password})
	}
	r.servers.Close = func(client *goredis.Client) { _ = client.Close() }
	if login := sentinelLogin(c); login.Address != "" {
		r.sentinel = &sentinel{client: newClient(c, login), address: login.Address, name: c.Keys["sentinel.name"]}
	}
	return r, nil
}

// newClient returns a client that retries a command if the connection was closed. All commands of the driver are safe to retry.
func newClient(c driver.Config, login driver.Login) *goredis.Client {
	return goredis.NewClient(&goredis.Options{
		Addr: login.Address, Username: login.User, Password: login.Password, Protocol: 2, DisableIdentity: true,
		Dialer:     func(ctx context.Context, _, address string) (net.Conn, error) { return c.Dial(ctx, address) },
		MaxRetries: 2, MinRetryBackoff: -1, MaxRetryBackoff: -1, DialerRetries: 1, DialerRetryTimeout: time.Millisecond, ContextTimeoutEnabled: true, ReadTimeout: 30 * time.Second,
		// The pool is large because go-redis slows down to one dial per second after PoolSize consecutive dials have failed.
		PoolSize:                 1000,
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

func (r *redis) Status(ctx context.Context) (driver.Facts, error) {
	a, err := r.ask(ctx)
	if err != nil {
		return driver.Facts{}, err
	}
	return judge(r.config, a), nil
}

// These notes record the server's role before a stop. The role may have been set with REPLICAOF, so redis.conf may not have it.
const (
	noteFollows  = "follows"  // the address of the server's primary
	noteReplicas = "replicas" // the addresses of the server's replicas
)

// Prepare waits until the server would obey SIGTERM. In plain replication, it also records the server's primary or replicas.
// It does not run CONFIG REWRITE, which could overwrite the change in redis.conf that the restart is meant to apply.
func (r *redis) Prepare(ctx context.Context, notes driver.Notes) error {
	var own *server
	// Wait here while the server is JOINING, because a run does not wait before it stops such a server.
	err := driver.Await(ctx, time.Hour, func(ctx context.Context) (err error) {
		if own, err = readInfo(ctx, r.own()); err != nil {
			return nil // waiting would not fix this error
		}
		return own.refusesToExit()
	})
	if err == nil && own == nil {
		own, err = readInfo(ctx, r.own())
	}
	switch {
	case err != nil || own.Info.is("cluster_enabled"):
		return err
	case r.sentinel != nil:
		return r.restoreAgain(ctx)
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
	if err := r.restoreFile(ctx, notes); err != nil {
		return err
	}
	if notes.Get(noteFollows)+notes.Get(noteReplicas) == "" {
		return nil
	}
	own, err := readInfo(ctx, r.own())
	if err != nil || !own.isPrimary() {
		return err
	}
	if primary := notes.Get(noteFollows); primary != "" && len(own.replicas()) == 0 { // if the server has replicas, somebody promoted it on purpose
		if err := r.followAgain(ctx, primary); err != nil {
			return fmt.Errorf("it has started as a primary; add replicaof to its file: %w", err)
		}
		return nil
	}
	return r.checkOnlyPrimary(ctx, own, notes)
}

// followAgain makes the server a replica of its former primary. It fails while that primary is unreachable or loading its data.
func (r *redis) followAgain(ctx context.Context, primary string) error {
	switch theirs, err := readInfo(ctx, r.servers.Get(primary)); {
	case err != nil:
		return fmt.Errorf("its former primary %s cannot be queried: %w", primary, err)
	case theirs.Info.is("loading"):
		return fmt.Errorf("its former primary %s is loading its data", primary)
	}
	return follow(ctx, r.own(), primary)
}

// checkOnlyPrimary returns an error if a replica that Prepare recorded has become a primary. It warns if a replica's role is unknown.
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
		case err == nil, errors.Is(err, syscall.ECONNREFUSED), slices.Contains(own.replicaAddresses(), addresses[i]): // the replica is down or still a replica
		default:
			if err := driver.Warn(notes, "its replica %s cannot be queried (%s); check that it has not become a primary", addresses[i], err); err != nil {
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
		peers[r.sentinel.address] = nil
		if _, err := r.sentinel.group(ctx); errors.Is(err, ErrSentinelName) {
			peers[r.sentinel.address] = &driver.RequiredPeerError{Summary: errors.New("the primary's name in Sentinel is wrong or missing"), Err: err}
		} else if err != nil {
			cause := cmp.Or(errors.Unwrap(err), err) // drop the Sentinel's address, because the caller adds it
			peers[r.sentinel.address] = &driver.RequiredPeerError{Summary: ErrSentinel, Err: cause}
		}
	}
	return peers, nil
}
