package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/replicante-io/playbooks/internal/etcd"
	"github.com/replicante-io/playbooks/internal/etcd/embedded"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// The test creates etcd users for running programs, and then enables authentication.
func TestEachProgramReachesOnlyItsKeysInEtcd(t *testing.T) {
	server, err := embedded.Start(t.Context(), filepath.Join(t.TempDir(), "etcd"), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Close)
	passwords := filepath.Join(t.TempDir(), "etcd")
	initAuth := func(args ...string) (string, error) {
		printed, err, _ := run(t, append([]string{"etcd", "init-auth", "--name=core-1", "--store-url=sqlite:///unused", "--etcd-endpoints=" + server.Endpoint, "--passwords=" + passwords}, args...)...)
		return printed, err
	}
	if printed, err := initAuth("--cluster=orders,shop", "--certificate=core-1.example,orders/db-1.example"); err != nil || strings.Count(printed, "below /replicante/") != 5 {
		t.Fatalf("%s: %v", printed, err)
	}
	dial := func(user string) *clientv3.Client {
		t.Helper()
		password, err := os.ReadFile(filepath.Join(passwords, user))
		if err != nil {
			t.Fatal(err)
		}
		client, err := etcd.Dial(etcd.DialConfig{Endpoints: []string{server.Endpoint}, Username: user, Password: strings.TrimSpace(string(password))})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = client.Close() })
		return client
	}
	replica, agent := dial("replicante"), dial("replicante-agents-orders")

	// This node and its watcher keep running while authentication is enabled.
	node := membership.Node{NodeID: "db-1", ClusterID: "orders", AgentURL: "http://db-1", JournalID: "j", Status: "HEALTHY"}
	registrar := membership.NewRegistrar(membership.RegistrarConfig{Client: agent, Prefix: "/replicante", TTL: 2 * time.Second, Node: node, Log: hclog.NewNullLogger()})
	watcher := membership.NewWatcher(membership.WatcherConfig{Client: replica, Prefix: "/replicante", Log: hclog.NewNullLogger()})
	seen := make(chan membership.Change, 100)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 2)
	go func() { ended <- registrar.Run(ctx) }()
	go func() {
		ended <- watcher.Run(ctx, func(u membership.Update) error {
			for _, change := range u.Changes {
				seen <- change
			}
			return nil
		})
	}()
	defer func() {
		stop()
		if err := errors.Join(<-ended, <-ended); err != nil {
			t.Error(err)
		}
	}()
	await := func(status string) {
		t.Helper()
		for deadline := time.After(time.Minute); ; {
			select {
			case change := <-seen:
				if !change.Gone && change.Node.Status == status {
					return
				}
			case <-deadline:
				t.Fatalf("the node is never seen %s", status)
			}
		}
	}
	await("HEALTHY")
	for range 2 { // the second call has to authenticate
		if printed, err := initAuth("--enable", "--cluster=orders"); err != nil {
			t.Fatalf("%s: %v", printed, err)
		}
	}
	node.Status = "UNHEALTHY"
	registrar.Update(node)
	await("UNHEALTHY")

	const own, denied = "/replicante/clusters/orders/nodes/", "permission denied"
	put := func(client *clientv3.Client, key string, options ...clientv3.OpOption) error {
		_, err := client.Put(t.Context(), key, "x", options...)
		return err
	}
	lease, err := replica.Grant(t.Context(), 60)
	if err != nil {
		t.Fatal(err)
	}
	revoke := func(client *clientv3.Client) error {
		_, err := client.Revoke(t.Context(), lease.ID)
		return err
	}
	for _, c := range []struct {
		name   string
		err    error
		denied bool
	}{
		{"a replica writes an election key", put(replica, "/replicante/election/controller/1", clientv3.WithLease(lease.ID)), false},
		{"a replica writes a key of another installation", put(replica, "/replicante2/installation"), true},
		{"an agent writes a key of its cluster", put(agent, own+"db-2"), false},
		{"an agent writes a key of another cluster", put(agent, "/replicante/clusters/shop/nodes/db-1"), true},
		{"an agent writes a key of a cluster whose name begins the same", put(agent, "/replicante/clusters/orders2/nodes/db-1"), true},
		{"an agent writes the id of the installation", put(agent, "/replicante/installation"), true},
		{"an agent writes an election key", put(agent, "/replicante/election/controller/2"), true},
		{"an agent puts a key on the leader's lease", put(agent, own+"db-3", clientv3.WithLease(lease.ID)), true},
		{"an agent ends the leader's lease", revoke(agent), true},
		{"an agent reads the election", func() error {
			_, err := agent.Get(t.Context(), "/replicante/election/", clientv3.WithPrefix())
			return err
		}(), true},
		{"an agent creates a user", func() error {
			_, err := agent.UserAdd(t.Context(), "me", "me")
			return err
		}(), true},
		{"a replica ends its lease", revoke(replica), false},
	} {
		if c.denied != errors.Is(c.err, rpctypes.ErrPermissionDenied) || !c.denied && c.err != nil {
			t.Errorf("%s: %v, wanted %s: %v", c.name, c.err, denied, c.denied)
		}
	}
	stranger, err := etcd.Dial(etcd.DialConfig{Endpoints: []string{server.Endpoint}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = stranger.Close() }()
	if err := put(stranger, own+"db-4"); err == nil {
		t.Error("a stranger writes keys")
	}

	if err := os.WriteFile(filepath.Join(passwords, "root"), []byte("another"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := initAuth(); err == nil || !strings.Contains(err.Error(), "Write the password of etcd's user root into") {
		t.Errorf("with a wrong password of root: %v", err)
	}
}

// A replica must be able to lead with only the permissions that init-auth gives its etcd user.
func TestAReplicaNeedsNoMoreThanItsUserMay(t *testing.T) {
	dir := t.TempDir()
	server, err := embedded.Start(t.Context(), filepath.Join(dir, "etcd"), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Close)
	store, endpoint := "--store-url=sqlite://"+filepath.Join(dir, "core.db"), "--etcd-endpoints="+server.Endpoint
	if printed, err, _ := run(t, "etcd", "init-auth", "--name=core-1", store, endpoint, "--passwords="+dir, "--enable"); err != nil {
		t.Fatalf("%s: %v", printed, err)
	}
	address := fmt.Sprintf("127.0.0.1:%d", testenv.FreePort(t))
	_, await := launch(t, "http://"+address, "server", "--name=core-1", "--api-listen="+address, store, endpoint,
		"--etcd-username=replicante", "--etcd-password-file="+filepath.Join(dir, "replicante"))
	await("with a user of its own")
}
