// Package mongodb is the driver of MongoDB: replica sets, and standalone servers.
package mongodb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// Kind describes the driver.
var Kind = driver.Kind{Name: "mongodb", Address: "127.0.0.1:27017", Programs: []string{"mongod"},
	Options: []string{"auth_source"}, Rights: rights, Open: open}

const actions = `["replSetGetStatus", "replSetGetConfig", "replSetStateChange", "getCmdLineOpts"]`

func rights(c driver.Config) string {
	return fmt.Sprintf(`// in mongosh, on the primary
db.getSiblingDB("admin").createRole({role: "replicante", roles: [], privileges: [{resource: {cluster: true},
  actions: %s}]})
db.getSiblingDB(%q).createUser({user: %q, pwd: "PASSWORD", roles: [{role: "replicante", db: "admin"}]})`,
		actions, authSource(c), cmp.Or(c.User, "replicante"))
}

const (
	roleSecondary  = "SECONDARY"
	roleArbiter    = "ARBITER"
	roleRecovering = "RECOVERING"
	roleObserver   = "OBSERVER" // in a shard: its copy does not count
)

type mongodb struct {
	config driver.Config
	// An arbiter has no users, and neither has a new member. So hello, which is all that the driver needs of most members, goes without a login.
	anonymous, loggedIn driver.Pool[*client]
	trails              map[string]*driver.LagTracker[position] // by member; only for Status
}

func open(c driver.Config) (driver.Driver, error) {
	if c.User == "" && c.Password != "" {
		return nil, errors.New("datastore.password needs datastore.user")
	}
	m := &mongodb{config: c}
	m.anonymous.Open = func(address string) *client { return &client{config: c, address: address} }
	m.loggedIn.Open = func(address string) *client { return &client{config: c, address: address, login: true} }
	m.anonymous.Close, m.loggedIn.Close = (*client).close, (*client).close
	return m, nil
}

func (m *mongodb) own() *client { return m.loggedIn.Get(m.config.Address) }

func (m *mongodb) Close() {
	m.anonymous.CloseAll()
	m.loggedIn.CloseAll()
}

func sharded(what string) driver.Facts {
	return driver.Facts{Unsupported: "this is " + what + " of a sharded cluster, and the driver knows only replica sets and standalone servers"}
}

func (m *mongodb) Status(ctx context.Context) (f driver.Facts, err error) {
	asked := time.Now()
	own, err := m.hello(ctx, m.config.Address)
	switch {
	case err != nil:
		return f, err
	case own.Msg == "isdbgrid":
		return sharded("a mongos"), nil
	case own.ConfigServer != 0:
		return sharded("a config server"), nil
	}
	f.Info = agent.Info{Status: wire.StatusHealthy, Role: own.role(), StartID: own.startID(), StoreID: cmp.Or(own.Me, m.config.Address)}

	peers, cancel := driver.PeerContext(ctx)
	defer cancel()
	var seen *view
	switch {
	case own.Arbiter && own.Primary == "":
		err = errors.New("it sees no primary")
	case own.Arbiter:
		if seen, err = read(peers, m.loggedIn.Get(own.Primary), own); err != nil {
			err = fmt.Errorf("its primary %s cannot be asked: %w", own.Primary, err)
		}
	case own.serves():
		if seen, err = read(ctx, m.own(), own); err != nil {
			return f, err
		}
	default:
		seen, err = read(peers, m.own(), own)
	}
	if seen != nil && seen.clusterRole != "" {
		return sharded(map[bool]string{true: "a config server", false: "a shard server"}[seen.clusterRole == "configsvr"]), nil
	}
	f.StoreVersion = m.version(peers, own)
	f.SetProduct("MongoDB", driver.Release(f.StoreVersion))
	if !own.standalone() {
		f.SetProduct(f.Product, "replica set", own.SetName)
	}
	switch {
	case err != nil:
		explain(own, err, &f)
	case own.standalone():
		f.Duty, f.Shards = driver.Alone, []agent.Shard{{ID: "data", Role: f.Role, Lag: driver.Seconds(0)}}
	default:
		seen.describe(own, &f)
		m.judge(peers, own, seen.set, asked, &f)
	}
	return f, nil
}

func (h *hello) role() string {
	switch {
	case h.Writable || h.leads():
		return record.RolePrimary
	case h.Arbiter:
		return roleArbiter
	case h.Secondary:
		return roleSecondary
	}
	return roleRecovering
}

// version returns "" if the server does not tell it. From 8.1 on, that needs a login.
func (m *mongodb) version(ctx context.Context, own *hello) string {
	from := m.own()
	if own.Arbiter || !own.serves() {
		from = m.anonymous.Get(m.config.Address)
	}
	var build struct {
		Version string `bson:"version"`
	}
	_ = from.run(ctx, &build, "buildInfo", 1)
	return build.Version
}

// explain judges a member that answers, but whose set cannot be read.
func explain(own *hello, err error, f *driver.Facts) {
	switch {
	case own.Arbiter:
		f.Degrade(wire.StatusUnhealthy, "%s", err)
		f.MarkUnsafe("%s", err)
	case hasCode(err, codeRemoved):
		f.Degrade(wire.StatusNotInCluster, "it is not in the configuration of its set")
	case own.WithoutConfig:
		f.Degrade(wire.StatusJoining, "it has no configuration of a replica set yet")
	default:
		f.Degrade(wire.StatusJoining, "it is copying data or recovering, and may have no users yet: %s", err)
		f.MarkUnsafe("it is copying data or recovering")
	}
}

// view is what a member tells only after a login. An arbiter has it from the primary.
type view struct {
	clusterRole string
	status      status
	set         *set // nil for a standalone, and in a sharded cluster
}

// read returns as much as it could read, also with an error.
func read(ctx context.Context, from *client, own *hello) (v *view, err error) {
	var started struct {
		Parsed struct {
			Sharding struct {
				ClusterRole string `bson:"clusterRole"`
			} `bson:"sharding"`
		} `bson:"parsed"`
	}
	err = from.run(ctx, &started, "getCmdLineOpts", 1)
	v = &view{clusterRole: started.Parsed.Sharding.ClusterRole}
	if err != nil || v.clusterRole != "" || own.standalone() {
		return v, err
	}
	if err := from.run(ctx, &v.status, "replSetGetStatus", 1); err != nil {
		return v, err
	}
	v.set, err = readSet(ctx, from, own.Me)
	return v, err
}

func (m *mongodb) Peers(ctx context.Context) (map[string]error, error) {
	own, err := m.hello(ctx, m.config.Address)
	if err != nil || own.SetName == "" {
		return nil, err
	}
	from := m.own()
	if own.Arbiter && own.Primary != "" {
		from = m.loggedIn.Get(own.Primary)
	}
	s, err := readSet(ctx, from, own.Me)
	if err != nil {
		return nil, err
	}
	var voters []string
	for _, other := range s.others {
		if other.votes() {
			voters = append(voters, other.Host)
		}
	}
	return driver.Try(voters, func(host string) error {
		_, err := m.hello(ctx, host)
		return err
	}), nil
}
