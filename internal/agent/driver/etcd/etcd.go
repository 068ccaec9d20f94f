// Package etcd is the driver of etcd 3.4 and later.
package etcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"strings"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/escape"
)

// Kind describes the driver.
var Kind = driver.Kind{Name: "etcd", Address: "127.0.0.1:2379", Programs: []string{"etcd"},
	LogName: regexp.MustCompile(`\.log$`), Log: dialect,
	Options: []string{"voters"}, Elects: true, Rights: rights, Open: open, OwnLogin: ownLogin, PeersVerify: true,
	Individual: []string{"db_bytes", "member"}}

func rights(c driver.Config) string {
	password := "--new-user-password PASSWORD"
	if c.User == "" {
		password = "--no-password"
	}
	return fmt.Sprintf("# only if authentication is on; etcd lets no lesser role move the leader\netcdctl user add %s %s\netcdctl user grant-role %[1]s root",
		userName(c), password)
}

// userName returns the driver's user for an etcdctl command. It is a placeholder if the driver logs in with its certificate.
func userName(c driver.Config) string {
	return escape.Shell(cmp.Or(c.User, "COMMON_NAME_OF_THE_CERTIFICATE"))
}

const (
	roleSecondary = "SECONDARY"
	roleLearner   = "LEARNER"
)

type etcd struct {
	driver.Base
	config    driver.Config
	own       *client
	peers     driver.Pool[*client]
	trackers  map[uint64]*driver.LagTracker[uint64] // by member ID; only Status uses them
	removal   removalWatch                          // only Status and Joining use it
	snapshots snapshotWatch                         // only Status uses it

	// lastCluster is from the last status check that found this member in the member list.
	lastCluster atomic.Pointer[cluster]
	started     atomic.Pointer[startOptions]
}

var (
	_ driver.Switcher    = (*etcd)(nil)
	_ driver.Predictor   = (*etcd)(nil)
	_ driver.Snapshotter = (*etcd)(nil)
)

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
	e := &etcd{config: c, own: &client{config: c, address: c.Address}, removal: removalWatch{known: driver.Recall[membership](c)}}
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

func (e *etcd) Status(ctx context.Context) (driver.Facts, error) {
	a, err := e.ask(ctx)
	if err != nil {
		return driver.Facts{}, err
	}
	f := judge(a)
	e.removal.note(a)
	f.Remember(e.removal.known)
	return f, nil
}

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
	for i, r := range driver.Each(c.others, func(m *pb.Member) reply { return e.askMember(ctx, m) }) {
		results[cmp.Or(r.Address, name(c.others[i]))] = r.checkIdentity(c.others[i])
	}
	return results, nil
}
