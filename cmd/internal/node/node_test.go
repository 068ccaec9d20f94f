package node_test

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/cmd/internal/node"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/tests/etcdtest"
)

// The test restarts a datastore, and gives it more shards than fit into the node's key.
func TestTheKeyOfANodeSaysWhatItsProbeAndItsMachineReport(t *testing.T) {
	etcd, _ := etcdtest.Dial(t, etcdtest.Start(t, 1))
	facts := make(chan agent.Info, 1)
	next := func(startID string, shards ...agent.Shard) {
		facts <- agent.Info{Status: wire.StatusHealthy, StartID: startID, Shards: shards, UnsafeToStop: "busy", MinHealthyCopies: 3}
	}
	var last agent.Info
	config := node.Config{Etcd: etcd, Prefix: "/p", URL: "http://n", TTL: 10 * time.Second, Log: hclog.NewNullLogger(), Agent: agent.Config{
		Actions: map[string]agent.Command{"halt": {Command: []string{"true"}, Effect: "stop"}, "other": {Command: []string{"true"}}},
		NodeID:  "n", ClusterID: "c", BootID: "boot", MachineID: "machine", ProbeInterval: 10 * time.Millisecond, Probe: func(context.Context) (agent.Info, error) {
			select {
			case last = <-facts:
			default:
			}
			return last, nil
		},
	}}
	next("1", agent.Shard{ID: "s", MinHealthyCopies: 2})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- node.New(config).Run(ctx) }()
	defer func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()

	watched := etcd.Watch(ctx, "/p/clusters/c/nodes/n", clientv3.WithRev(1))
	shows := func(want membership.Node) {
		t.Helper()
		for {
			select {
			case seen := <-watched:
				for _, event := range seen.Events {
					var key membership.Node
					if err := json.Unmarshal(event.Kv.Value, &key); err != nil {
						t.Fatal(err)
					}
					if key.MachineID != "machine" || key.Machine == "" {
						t.Errorf("the key does not say on which machine the agent runs: %s", event.Kv.Value)
					}
					if key.Status != wire.StatusHealthy {
						t.Errorf("want no key before the first status check; got %s", event.Kv.Value)
					}
					if key.StartID == want.StartID {
						if key.UnsafeToStop != "busy" || key.MinHealthyCopies != 3 || fmt.Sprint(key.Effects) != "map[halt:stop]" {
							t.Errorf("want the probe's objection and need, and one effect; got %s", event.Kv.Value)
						}
						if diff := cmp.Diff(want, membership.Node{StartID: key.StartID, BootID: key.BootID, NoProbe: key.NoProbe, Shards: key.Shards}); diff != "" {
							t.Error(diff)
						}
						return
					}
				}
			case <-time.After(time.Minute):
				t.Fatalf("the key never says %+v", want)
			}
		}
	}
	shows(membership.Node{StartID: "1", BootID: "boot", Shards: []membership.Shard{{ID: "s", MinHealthyCopies: 2}}})
	next("2", agent.Shard{ID: "s"})
	shows(membership.Node{StartID: "2", BootID: "boot", Shards: []membership.Shard{{ID: "s"}}})
	var many []agent.Shard
	for i := range 10_000 {
		many = append(many, agent.Shard{ID: fmt.Sprintf("topic-with-a-name-%d", i)})
	}
	next("3", many...)
	shows(membership.Node{StartID: "3", BootID: "boot"})
}
