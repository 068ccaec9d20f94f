// Package redis is the driver for Redis and Valkey. It supports plain replication, Sentinel and Cluster.
//
// A status check first collects the servers' answers (ask.go), and then turns them into facts without further requests (judge.go).
// On demand, the driver also predicts what a restart will do (predict.go), and checks what it did (snapshot.go).
package redis

import (
	"cmp"
	"context"
	"errors"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// Kind describes the driver.
var Kind = driver.Kind{Name: "redis", Address: "127.0.0.1:6379", Programs: serverPrograms, Companion: companion, Log: dialect,
	Socket: regexp.MustCompile(``), OwnLogin: ownLogin, LoginHarm: otherPassword, Volatile: volatileCause, ReleaseIn: releaseIn,
	Options: []string{"shard"}, Sections: []string{"sentinel", "renamed_commands"}, Rights: rights, IsFull: isFull, Open: open,
	Rewrites: []string{"nodes*.conf", "sentinel.conf"},
	Individual: []string{"primary", "replicaof", "bind", "bind-source-addr", "port", "tls-port", "cluster-port", "cluster-announce-ip", "cluster-announce-port",
		"cluster-announce-tls-port", "cluster-announce-bus-port", "cluster-announce-hostname", "replica-announce-ip", "replica-announce-port"}}

// The IDs in products.yaml.
const flavorRedis, flavorValkey = "redis", "valkey"

var serverPrograms = []string{"redis-server", "valkey-server"}

const (
	serverRights = "+ping +info +config|get +config|rewrite +pubsub|numsub +cluster|info +cluster|nodes +cluster|failover " +
		"+client|list +client|pause +client|unpause +replicaof +acl|dryrun"
	sentinelRights = "+ping +sentinel|masters +sentinel|replicas +sentinel|sentinels +sentinel|ckquorum +sentinel|get-master-addr-by-name +sentinel|failover " +
		"+info +acl|dryrun"
)

func rights(c driver.Config) string {
	text := "# on each server\nACL SETUSER " + cmp.Or(c.User, "replicante") + " on >PASSWORD " + serverRights +
		"\n# then run ACL SAVE if the server has an aclfile; otherwise add the same line to its config file, with user in place of ACL SETUSER"
	if login := sentinelLogin(c); login.Address != "" {
		text += "\n# on each Sentinel\nACL SETUSER " + cmp.Or(login.User, "replicante") + " on >PASSWORD " + sentinelRights +
			"\n# then run ACL SAVE if the Sentinel has an aclfile, and otherwise SENTINEL FLUSHCONFIG"
	}
	return text
}

const roleSecondary = "SECONDARY"

type redis struct {
	driver.Base
	config     driver.Config
	servers    driver.Pool[*goredis.Client]
	sentinel   *sentinel // nil if the config file names no Sentinel
	lag        driver.LagTracker[int64]
	names      renames
	findings   findings
	work       workWatch
	heartbeat  heartbeat             // only Status uses it
	rivalSince time.Time             // only Status uses it; see detectStray
	link       linkWatch             // only Status uses it
	backlog    driver.SpanMeter      // only Status uses it
	listed     listing               // only Status uses it
	changes    changeCount           // only Status uses it
	promoted   map[string]time.Time  // when a former replica last answered as a primary; only Finish uses it
	stall      atomic.Pointer[stall] // the latest reason to keep writes paused
	known      atomic.Pointer[knownProcess]

	// The remaining fields are used only under Sentinel.
	otherSentinels driver.Pool[*goredis.Client]
	// quietSince is when a requested failover first seemed to be over. Only HandOver and Finish use it, and they never overlap.
	quietSince    time.Time
	copied        atomic.Pointer[fileCopy] // caches the note; see lastCopy
	uncopied      atomic.Value             // the ID of a run whose file the driver cannot replace; see mainFile
	astray        atomic.Bool              // the last result of mayBeAstray
	returnChecked time.Time                // only Status uses it; see addReturnCaveat
}

var (
	_ driver.Switcher         = (*redis)(nil)
	_ driver.CompanionSparer  = (*redis)(nil)
	_ driver.Mender           = (*redis)(nil)
	_ driver.LogFinder        = (*redis)(nil)
	_ driver.Predictor        = (*redis)(nil)
	_ driver.Snapshotter      = (*redis)(nil)
	_ driver.Upgrader         = (*redis)(nil)
	_ driver.SuccessorChecker = (*redis)(nil)
)

func open(c driver.Config) (driver.Driver, error) {
	logging.Disable() // go-redis would log each refused connection
	r := &redis{config: c, names: renamesOf(c), rivalSince: recall(c).RivalSince, promoted: map[string]time.Time{}}
	r.servers.Open = func(address string) *goredis.Client {
		if c.Borrowed != nil && address != c.Address { // the new names of commands are secrets too
			return newClient(c, driver.Login{Address: address}, nil)
		}
		return newClient(c, driver.Login{Address: address, User: c.User, Password: c.Password}, r.names)
	}
	r.servers.Close = func(client *goredis.Client) { _ = client.Close() }
	if login := sentinelLogin(c); login.Address != "" {
		r.sentinel = &sentinel{client: newClient(c, login, nil), address: login.Address, name: c.Keys["sentinel.name"]}
		r.otherSentinels.Open = func(address string) *goredis.Client {
			other := driver.Login{Address: address, User: login.User, Password: login.Password}
			if c.Borrowed != nil {
				other.Password = ""
			}
			return newClient(c, other, nil)
		}
		r.otherSentinels.Close = r.servers.Close
	}
	return r, nil
}

// newClient returns a client that retries a command if the connection was closed. All commands of the driver are safe to retry.
func newClient(c driver.Config, login driver.Login, names renames) *goredis.Client {
	client := goredis.NewClient(&goredis.Options{
		Addr: login.Address, Username: login.User, Password: login.Password, Protocol: 2, DisableIdentity: true,
		Dialer:     func(ctx context.Context, _, address string) (net.Conn, error) { return c.Dial(ctx, address) },
		MaxRetries: 2, MinRetryBackoff: -1, MaxRetryBackoff: -1, DialerRetries: 1, DialerRetryTimeout: time.Millisecond, ContextTimeoutEnabled: true, ReadTimeout: 30 * time.Second,
		// The pool is large because go-redis slows down to one dial per second after PoolSize consecutive dials have failed.
		PoolSize:                 1000,
		MaxConcurrentDials:       3, // a handshake with a hung server outlasts the command that has begun it
		MaxIdleConns:             2,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
	client.AddHook(bounded(login.Address))
	client.AddHook(names)
	return client
}

func (r *redis) own() *goredis.Client { return r.servers.Get(r.config.Address) }

func (r *redis) Certificates(ctx context.Context) []driver.Presented {
	return r.config.Presented(ctx, driver.ClientPort, nil)
}

func (r *redis) Close() {
	r.servers.CloseAll()
	r.otherSentinels.CloseAll()
	if r.sentinel != nil {
		_ = r.sentinel.client.Close()
	}
}

func (r *redis) Status(ctx context.Context) (driver.Facts, error) {
	asked := time.Now()
	a, err := r.ask(ctx)
	if err != nil {
		return driver.Facts{}, err
	}
	f, paused := judge(r.config, a), notedPause(r.config.Notes)
	if f.Unknown != "" {
		return f, nil
	}
	f.Add(r.otherWork(ctx, a.Own, a.Cluster)...)
	if a.Cluster != nil {
		judgeElectionWrites(notedElection(r.config.Notes), r.stall.Load(), a.Own, asked, &f)
		judgeStream(a, &r.heartbeat, asked, &f)
		if a.Own.isPrimary() {
			f.WatchFor = reshardingQuiet
		}
	}
	if a.Sentinel != nil {
		if primary := a.primary(); primary != nil {
			r.heartbeat.observe(primary, asked)
		}
		judgeSentinelWrites(a, &r.heartbeat, paused, r.stall.Load(), &f)
		r.addReturnCaveat(ctx, a.Own, &f)
		r.astray.Store(a.mayBeAstray())
	}
	judgeSide(a, &f)
	a.Former.Judge(&f, followAgain)
	f.Revision = a.Own.revision()
	if r.handsOver(&f) && paused == nil {
		if err := r.unmet(ctx, a); err != nil {
			f.Mark(record.ObstacleUnsupported, reason.Of(err))
		}
	}
	return f, nil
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
	if err == nil {
		err = driver.UnknownIn(own.checkValues)
	}
	switch {
	case err != nil || own.Info.is("cluster_enabled"):
		return err
	case r.sentinel != nil:
		if err := r.Mend(ctx, notes); err != nil {
			return err
		}
		if own.isPrimary() {
			return nil
		}
		return notes.Set(noteDemoted, "yes")
	case own.isPrimary():
		return notes.Set(noteReplicas, strings.Join(own.replicaAddresses(), " "))
	}
	return notes.Set(noteFollows, own.upstream())
}

func (r *redis) Finish(ctx context.Context, notes driver.Notes) error {
	if e := notedElection(notes); e != nil {
		_, err := r.settleElection(ctx, e, notes)
		return err
	}
	if p := notedPause(notes); p != nil {
		if err := r.endPause(ctx, p, notes); err != nil {
			return err
		}
	}
	if err := r.restoreFile(ctx, notes); err != nil {
		return err
	}
	if r.sentinel != nil {
		return driver.Harmless(r.restoreRole(ctx, notes))
	}
	if notes.Get(noteFollows)+notes.Get(noteReplicas) == "" {
		return nil
	}
	own, err := readStatistics(ctx, r.own())
	if err != nil || !own.isPrimary() {
		return err
	}
	if primary := notes.Get(noteFollows); primary != "" && len(own.replicas()) == 0 { // if the server has replicas, somebody promoted it on purpose
		if own.successes("replicaof", "slaveof") > 0 {
			return driver.Warn(notes, reason.Errorf("it was a replica of %s, but somebody has made it a primary since its start, so the driver has left it so", reason.Named(primary)))
		}
		if err := r.followAgain(ctx, primary); err != nil {
			return reason.Errorf("it has started as a primary: %w", err).Advise("add replicaof to its configuration file")
		}
		return nil
	}
	return r.checkOnlyPrimary(ctx, own, notes)
}

// followAgain makes the server a replica of its former primary. It fails while that primary is unreachable or loading its data.
func (r *redis) followAgain(ctx context.Context, primary string) error {
	switch theirs, err := readInfo(ctx, r.servers.Get(primary)); {
	case err != nil:
		return unreachable("its former primary", primary, err)
	case theirs.Info.is("loading"):
		return reason.Errorf("its former primary %s is loading its data", reason.Unfit(primary))
	}
	return driver.Harmless(follow(ctx, r.own(), primary)) // a restart with replicaof in the file has the same result
}

// promotedTTL is how long a promoted replica that falls silent still counts as a primary. One query can time out for many reasons,
// such as the deadline of the step.
const promotedTTL = time.Minute

// checkOnlyPrimary returns an error if a replica that Prepare recorded has become a primary. It warns if a replica's role is unknown.
func (r *redis) checkOnlyPrimary(ctx context.Context, own *server, notes driver.Notes) error {
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	addresses := strings.Fields(notes.Get(noteReplicas))
	twoPrimaries := errors.New("it is a primary")
	for i, err := range driver.Each(addresses, func(address string) error {
		theirs, err := readInfo(ctx, r.servers.Get(address))
		if err == nil && theirs.isPrimary() {
			return twoPrimaries
		}
		return err
	}) {
		if errors.Is(err, twoPrimaries) {
			r.promoted[addresses[i]] = time.Now()
		} else if err == nil || errors.Is(err, syscall.ECONNREFUSED) || slices.Contains(own.replicaAddresses(), addresses[i]) {
			delete(r.promoted, addresses[i]) // the server is down, or is not a primary
			continue
		}
		if time.Since(r.promoted[addresses[i]]) < promotedTTL {
			return reason.New(record.ReasonSecondPrimary, "its replica %s has become a primary too", reason.Named(addresses[i])).
				Advise("make one of the two a replica of the other")
		}
		if err := driver.Warn(notes, reason.Errorf("its replica %s cannot be queried (%s)", reason.Named(addresses[i]), driver.Brief(err)).
			Advise("check that it has not become a primary")); err != nil {
			return err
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
		return reason.Errorf("make it a replica of %s: %w", reason.Named(primary), err)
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
		if rejectsLogin(err) || goredis.HasErrorPrefix(err, "NOPERM") {
			return &driver.LoginError{Err: err}
		}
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

// Stopping implements driver.Driver.
func (r *redis) Stopping(ctx context.Context, _ int) *reason.Reason {
	ctx, cancel := briefContext(ctx)
	defer cancel()
	own, err := readInfo(ctx, r.own())
	if err != nil {
		return nil
	}
	return own.awaitedAtStop()
}
