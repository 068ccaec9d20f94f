// Package etcd is the driver of etcd 3.4 and later.
package etcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// Kind describes the driver.
var Kind = driver.Kind{Name: "etcd", Address: "127.0.0.1:2379", Programs: []string{"etcd"},
	Options: []string{"voters"}, Rights: rights, Open: open}

func rights(c driver.Config) string {
	user, password := c.User, "--new-user-password PASSWORD"
	if user == "" {
		user, password = "COMMON_NAME_OF_THE_CERTIFICATE", "--no-password"
	}
	return fmt.Sprintf("# only if authentication is on; etcd lets no lesser role move the leader\netcdctl user add %s %s\netcdctl user grant-role %[1]s root",
		user, password)
}

const (
	roleSecondary = "SECONDARY"
	roleLearner   = "LEARNER"
)

// tooOld matches the versions that do not report what they have applied.
var tooOld = regexp.MustCompile(`^3\.[0-3]\.`)

type etcd struct {
	driver.Plain
	config driver.Config
	own    *client
	peers  driver.Pool[*client]
	trails map[uint64]*driver.LagTracker[uint64] // by member; only for Status
}

func open(c driver.Config) (driver.Driver, error) {
	if c.User == "" && c.Password != "" {
		return nil, errors.New("datastore.password needs datastore.user")
	}
	voters := strings.FieldsFunc(c.Options["voters"], func(r rune) bool { return r == ',' || r == ' ' })
	for _, address := range voters {
		if _, _, err := net.SplitHostPort(address); err != nil || strings.Contains(address, "/") {
			return nil, fmt.Errorf("datastore.options.voters must have addresses such as 10.0.0.1:2379, not %q", address)
		}
	}
	e := &etcd{config: c, own: &client{config: c, address: c.Address}}
	e.peers.Open = func(address string) *client { return &client{config: c, address: address} }
	e.peers.Close = (*client).close
	e.own.voters = func() (clients []*client) {
		for _, address := range voters {
			clients = append(clients, e.peers.Get(address))
		}
		return clients
	}
	return e, nil
}

func (e *etcd) Close() {
	e.own.close()
	e.peers.CloseAll()
}

func (e *etcd) Status(ctx context.Context) (f driver.Facts, err error) {
	asked := time.Now()
	own, err := e.identify(ctx, &f)
	if errors.As(err, new(loginError)) {
		f.Degrade(wire.StatusUnhealthy, "%s", err)
		f.MarkUnsafe("the other members cannot be asked without a login")
		return f, nil
	}
	if err != nil {
		return f, err
	}
	if tooOld.MatchString(own.Version) {
		return driver.Facts{Unsupported: "this is etcd " + own.Version + ", and the driver needs 3.4 or later"}, nil
	}
	describe(own, &f)

	peers, cancel := driver.PeerContext(ctx)
	defer cancel()
	c, err := e.readCluster(peers, own)
	switch {
	case err != nil && own.IsLearner:
		f.Degrade(wire.StatusUnhealthy, "its lag cannot be measured: %s", err)
	case err != nil:
		return f, err
	case c.self == nil:
		f.Degrade(wire.StatusNotInCluster, "it is not in the list of members")
	default:
		c.describe(&f)
		for _, m := range c.all {
			f.Members = append(f.Members, record.Member{ID: hex(m.ID), Address: cmp.Or(e.addressOf(m), m.Name)})
		}
		e.judge(peers, c, asked, &f)
	}
	return f, nil
}

// identify returns the member's status, and gives the facts the start id of the process that has answered. It tries the password once for
// each process, also if the status needs none: a wrong one should not first show at a hand-over.
func (e *etcd) identify(ctx context.Context, f *driver.Facts) (*pb.StatusResponse, error) {
	own, s, err := e.own.status(ctx)
	if err != nil && !errors.As(err, new(loginError)) {
		return nil, err
	}
	if s.startID == "" {
		id, unknown := e.own.readStartID(ctx)
		if unknown != nil {
			return nil, unknown
		}
		if err == nil { // the id must not be that of a later process
			var same *session
			if own, same, err = e.own.status(ctx); same != s {
				return nil, cmp.Or(err, errors.New("it has closed the connection"))
			}
		}
		s.startID = id
	}
	f.StartID = s.startID
	if err == nil && e.config.User != "" && s.token.Load() == nil {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if err := e.own.logIn(ctx, s); errors.Is(err, rpctypes.ErrAuthFailed) {
			return nil, err
		}
	}
	return own, err
}

// describe adds what a member says about itself.
func describe(own *pb.StatusResponse, f *driver.Facts) {
	f.Status, f.Role, f.StoreID, f.StoreVersion = wire.StatusHealthy, roleSecondary, hex(own.Header.GetMemberId()), own.Version
	f.SetProduct("etcd", driver.Release(own.Version))
	f.MemberID, f.Marks = f.StoreID, []string{hex(own.Header.GetClusterId())}
	switch {
	case own.IsLearner:
		f.Role = roleLearner
	case leads(own):
		f.Role = record.RolePrimary
	}
	f.Shards = []agent.Shard{{ID: "raft", Role: f.Role}}
	f.Attributes = map[string]any{"cluster_id": hex(own.Header.GetClusterId()), "db_bytes": own.DbSize, "has_leader": own.Leader != 0}
	if own.Leader == 0 {
		f.Degrade(wire.StatusUnhealthy, "it has no leader")
	}
	var alarms []string
	for _, text := range own.Errors {
		if _, alarm, found := strings.Cut(text, "alarm:"); found {
			alarms = append(alarms, strings.TrimSpace(alarm))
		}
	}
	slices.Sort(alarms)
	for _, alarm := range slices.Compact(alarms) {
		f.Degrade(wire.StatusUnhealthy, "the cluster has the alarm %s, and refuses writes; see etcdctl alarm list", alarm)
	}
}

func leads(s *pb.StatusResponse) bool { return s.Leader != 0 && s.Leader == s.Header.GetMemberId() }

func hex(id uint64) string { return strconv.FormatUint(id, 16) }

func (e *etcd) Peers(ctx context.Context) (map[string]error, error) {
	own, _, err := e.own.status(ctx)
	if err != nil {
		return nil, err
	}
	c, err := e.readCluster(ctx, own)
	if err != nil {
		return nil, err
	}
	results := map[string]error{}
	for i, err := range driver.Each(c.others, func(m *pb.Member) error {
		_, err := e.ask(ctx, m)
		return err
	}) {
		results[cmp.Or(e.addressOf(c.others[i]), name(c.others[i]))] = err
	}
	return results, nil
}
