package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
)

// datastore simulates what drivers report. Each shard has a primary and one replica. The last primary of a cluster with an odd size has
// no replica.
type datastore struct {
	cluster         string
	nodes, clusters int
}

// shard has the numbers of the two nodes of a shard.
type shard struct{ primary, replica int }

func (d datastore) shardOf(i int) shard {
	if i/d.clusters%2 == 1 {
		i -= d.clusters
	}
	return shard{primary: i, replica: i + d.clusters}
}

// failing returns the shards that are lost when that many nodes fail. It spreads them over as many clusters as possible, and returns
// fewer if the fleet is too small.
func (d datastore) failing(nodes int) (shards []shard) {
	for i := 0; i < d.nodes && len(shards) < nodes/2; i++ {
		if s := d.shardOf(i); s.primary == i && s.replica < d.nodes {
			shards = append(shards, s)
		}
	}
	return shards
}

func (d datastore) clusterOf(i int) string { return clusterOf(i, d.cluster, d.clusters) }

func memberID(i int) string { return fmt.Sprintf("%040x", i+1) }

func memberAddress(i int) string { return fmt.Sprintf("db-%d.example:6379", i+1) }

// report returns the facts of a node. If the node has failed, the primary of its shard is dead.
func (d datastore) report(i int, failed bool) agent.Info {
	s, size := d.shardOf(i), (d.nodes-i%d.clusters+d.clusters-1)/d.clusters
	shardID := "shard-" + strconv.Itoa(s.primary+1)
	info := agent.Info{StoreID: "bench", StoreVersion: "1.0.0", StartID: "1", Status: wire.StatusHealthy, Role: role,
		Upkeep: &record.Upkeep{Driver: "bench", Aliases: []string{memberID(i), memberAddress(i)}}}
	writesDown := record.NodeReason{Kind: record.ReasonNoWrites, Advice: "Writes resume when the primary is back."}
	if failed && i == s.primary {
		writesDown.Key, writesDown.Cause = record.ReasonServerDown, "The primary is down."
		info.Status, info.Role, info.StartID = wire.StatusUnavailable, "", ""
		info.SetReasons([]record.NodeReason{{Kind: record.ReasonUnhealthy, Key: record.ReasonServerDown, Cause: "nothing listens at " + memberAddress(i)}, writesDown})
		return info
	}

	u := info.Upkeep
	u.Marks, u.MemberID, u.MemberCount = []string{d.clusterOf(i)}, memberID(i), size
	for n := 1; n < min(size, record.MaxMembers+1); n++ {
		other := i%d.clusters + (i/d.clusters+n)%size*d.clusters
		u.Members = append(u.Members, record.Member{ID: memberID(other), Address: memberAddress(other)})
	}
	u.Writes, u.NextStart = &record.WritesReport{State: record.WritesUp}, &record.NextStart{}
	if i == s.primary {
		info.Role, u.Side = record.RolePrimary, &record.Side{Shard: shardID, ID: memberID(i), Size: 2, Origins: []string{shardID}, Settled: true}
	}
	info.Shards = []agent.Shard{{ID: shardID, Role: info.Role}}
	if failed {
		primary := memberAddress(s.primary)
		down := []record.NamedMember{{Name: primary, State: record.MemberDown}}
		writesDown.Key, writesDown.Members, writesDown.Cause = record.ReasonPrimaryLost, down, "The primary "+primary+" is down."
		info.Status = wire.StatusUnhealthy
		info.SetReasons([]record.NodeReason{
			{Kind: record.ReasonUnhealthy, Key: record.ReasonPrimaryLost, Members: down, Cause: "its primary " + primary + " does not answer"}, writesDown,
		})
	}
	return info
}

// failingAtOnce is how many keys of failed nodes are written at a time.
const failingAtOnce = 64

// serveFailure handles POST /fail with the body {"nodes": N}. Each failed node gets its own write to etcd, as it does from its agent.
func (f *fleet) serveFailure(client *clientv3.Client, url string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var asked struct {
			Nodes int `json:"nodes"`
		}
		err := json.NewDecoder(r.Body).Decode(&asked)
		shards := f.datastore().failing(asked.Nodes)
		if err != nil || 2*len(shards) != asked.Nodes {
			http.Error(w, "nodes must be an even number, and at most the number of nodes in shards with a replica", http.StatusBadRequest)
			return
		}
		writing, ctx := errgroup.WithContext(r.Context())
		writing.SetLimit(failingAtOnce)
		for _, s := range shards {
			for _, i := range []int{s.primary, s.replica} {
				writing.Go(func() error {
					f.failed[i].Store(true)
					put, err := f.putNode(i, url, clientv3.WithIgnoreLease())
					if err == nil {
						_, err = client.Do(ctx, put)
					}
					return err
				})
			}
		}
		if err := writing.Wait(); err != nil {
			http.Error(w, "write the keys of the failed nodes: "+err.Error(), http.StatusInternalServerError)
		}
	}
}

// fail makes nodes of a fleet without TLS fail, and returns when their keys are written.
func (f Fleet) fail(ctx context.Context, nodes int) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, f.URL+"/fail", strings.NewReader(fmt.Sprintf(`{"nodes": %d}`, nodes)))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := transport.NewClient(transport.ClientConfig{NewConnections: true}).Do(request)
	if err != nil {
		return fmt.Errorf("make nodes fail: %w", err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		why, _ := io.ReadAll(response.Body)
		return fmt.Errorf("make nodes fail: %s: %s", response.Status, bytes.TrimSpace(why))
	}
	return nil
}
