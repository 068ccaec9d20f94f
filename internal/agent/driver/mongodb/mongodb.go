// Package mongodb is the driver of MongoDB: replica sets, including those of a sharded cluster, and standalone servers.
package mongodb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

// Kind describes the driver.
var Kind = driver.Kind{Name: "mongodb", Address: "127.0.0.1:27017", Programs: []string{"mongod"}, Routers: []string{"mongos"},
	LogName: regexp.MustCompile(`\.log$`), Log: dialect,
	Options: []string{"auth_source"}, Elects: true, Rights: rights, Open: open, OwnLogin: ownLogin,
	Logins:     []driver.LoginVariables{{User: "MONGO_INITDB_ROOT_USERNAME", Password: "MONGO_INITDB_ROOT_PASSWORD"}},
	ReleaseIn:  releaseIn,
	Individual: []string{"net.port", "net.bindIp"}}

const actions = `["replSetGetStatus", "replSetGetConfig", "replSetStateChange", "getCmdLineOpts", "getDefaultRWConcern"]`

func rights(c driver.Config) string {
	return fmt.Sprintf(`// in mongosh, on the primary
db.getSiblingDB("admin").createRole({role: "replicante", roles: [], privileges: [{resource: {cluster: true},
  actions: %s}]})
db.getSiblingDB(%q).createUser({user: %q, pwd: "PASSWORD", roles: [{role: "replicante", db: "admin"}]})
// optional action: "getParameter" shows changed parameters, a successor's ttlMonitorEnabled and the feature compatibility version, and an upgrade to another series needs it
// optional action: "serverStatus" (standalone: also "listDatabases") detects an empty start, a short oplog, and parameters that were set at run time
// optional action: "find" on admin.system.profile shows a slow-query threshold that was set at run time
// optional action: "inprog" lets a run wait for mongodump, for backup cursors and for chunk migrations
// in a sharded cluster, create the user in each replica set, and grant "inprog" in each shard; from MongoDB 8.0, also on the config servers
// on the config servers, so that a campaign knows all shards and the balancer's state: %s`,
		actions, authSource(c), cmp.Or(c.User, "replicante"), configRights)
}

const (
	roleSecondary  = "SECONDARY"
	roleArbiter    = "ARBITER"
	roleRecovering = "RECOVERING"
	roleObserver   = "OBSERVER" // the shard role of a member whose copy does not count towards majority writes
)

type mongodb struct {
	driver.Base
	config driver.Config
	// Arbiters and new members have no users, so the driver sends hello without a login. It needs no other command from most members.
	anonymous, loggedIn driver.Pool[*client]
	trackers            map[string]*driver.LagTracker[position] // by host; only Status uses them
	writes              writesHistory                           // only Status uses it
	membership          membership                              // only Status uses it
	concernRefused      time.Time                               // only Status uses it; see askConcern
	fcv                 compatibility                           // only Status uses it
	shardSets           shardSets                               // only Status uses it
	oplog               oplogWatch                              // only Status uses it
	fcvRefused          time.Time                               // only Status uses it

	reportedWork      atomic.Pointer[[]record.NodeReason] // from the last status check
	operationsRefused atomic.Pointer[time.Time]           // see readOperations
}

var (
	_ driver.Switcher    = (*mongodb)(nil)
	_ driver.Predictor   = (*mongodb)(nil)
	_ driver.Snapshotter = (*mongodb)(nil)
	_ driver.Upgrader    = (*mongodb)(nil)
)

func open(c driver.Config) (driver.Driver, error) {
	if c.User == "" && c.Password != "" {
		return nil, errors.New("datastore.password needs datastore.user")
	}
	m := &mongodb{config: c, membership: driver.Recall[membership](c)}
	m.reportedWork.Store(new([]record.NodeReason))
	m.anonymous.Open = func(address string) *client { return &client{config: c, address: address} }
	m.loggedIn.Open = func(address string) *client { return &client{config: c, address: address, login: true} }
	m.anonymous.Close, m.loggedIn.Close = (*client).close, (*client).close
	return m, nil
}

func (m *mongodb) own() *client { return m.loggedIn.Get(m.config.Address) }

func (m *mongodb) Certificates(ctx context.Context) []driver.Presented {
	return m.config.Presented(ctx, driver.ClientPort, nil)
}

func (m *mongodb) Close() {
	m.anonymous.CloseAll()
	m.loggedIn.CloseAll()
}

func (m *mongodb) Status(ctx context.Context) (driver.Facts, error) {
	asked := time.Now()
	a, err := m.ask(ctx)
	if err != nil {
		return driver.Facts{}, err
	}
	f := judge(a, m.config)
	m.membership.note(a)
	f.Remember(m.membership)
	judgeWrites(a, &m.writes, m.config.Notes != nil && m.config.Notes.Get(noteSteppedDown) == a.Own.startID(), asked, &f)
	if a.Activity.TimedOut && f.OtherWork() == nil { // a backup can slow its server, so a timeout does not show that the backup is over
		f.Add(*m.reportedWork.Load()...)
	}
	m.reportedWork.Store(new(f.OtherWork()))
	return f, nil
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
