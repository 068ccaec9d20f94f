// Package cluster holds the state that the runs of a leader share. The Inventory knows the nodes, and asks their agents for facts.
// The Capacity decides which run may begin, and which run may act on a node.
package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/outage"
	"github.com/replicante-io/playbooks/internal/version"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// agents is the client that asks agents about their nodes. Package agent/client implements it, and agent/wire defines its errors.
type agents interface {
	NodeInfo(ctx context.Context, agent wire.Agent) (wire.NodeInfo, error)
	StoreInfo(ctx context.Context, agent wire.Agent) (wire.StoreInfo, error)
	ShardsInfo(ctx context.Context, agent wire.Agent) (wire.ShardsInfo, error)
	ActionsInfo(ctx context.Context, agent wire.Agent) (wire.ActionsInfo, error)
	RestartInfoAfter(ctx context.Context, agent wire.Agent, shown []record.UnpredictedChange) (record.StartReport, error)
	RestartInfoInPlace(ctx context.Context, agent wire.Agent, shown []record.UnpredictedChange) (record.StartReport, error)
	SeriesInfo(ctx context.Context, agent wire.Agent, from, to string) (record.SeriesCheck, error)
	SettingsInfo(ctx context.Context, agent wire.Agent) (record.Settings, error)
	AcceptMissedWrites(ctx context.Context, agent wire.Agent) (bool, error)
	DigestsInfo(ctx context.Context, agent wire.Agent, kinds []string) (wire.DigestsInfo, error)
}

// InventoryConfig holds the dependencies and settings of an Inventory.
type InventoryConfig struct {
	Store       store.Store
	Agents      agents
	Term        int64
	Clock       record.Clock  // the clock of the leader's term
	ForgetAfter time.Duration // how long a node stays known after its key in etcd is gone
	Concurrency int           // limits the concurrent queries to agents
	Log         hclog.Logger
	// Changed is called when nodes of a cluster appear, change or lose their keys. If complete is set, present lists all nodes with a
	// live key. Changed is called under the inventory's lock, and must not block.
	Changed func(cluster string, complete bool, present []record.Node, gone []string)
	// History is told of every change of a node. It may be nil.
	History recorder
	// WritesChanged is called like Changed when the writes of a cluster's shards change. Conditions is told of all changes. Both may be nil.
	WritesChanged func(cluster string, shards map[string]outage.Shard)
	// WantsWrites, unless it is nil, says for which clusters to call WritesChanged. That call copies the state of all shards.
	WantsWrites func(cluster string) bool
	Conditions  conditions
	// Disconnected is called like Changed with all nodes of a cluster that still have a key, but whose agents have lost the tunnel to their
	// replica and have not reconnected. The map has their status reasons, and must not be changed. The function may be nil.
	Disconnected func(cluster string, reasons map[string]string)
}

// Inventory is the leader's only source of node records. It builds them from the nodes' keys in etcd and from the responses of
// their agents. It is safe for concurrent use.
type Inventory struct {
	InventoryConfig
	limiter *Limiter                  // limits the queries to agents
	acted   atomic.Pointer[time.Time] // see Acted

	mu         sync.Mutex
	nodes      map[string]map[string]*record.Node // keyed by cluster name, then by node ID
	unreadable map[record.NodeKey]string          // the reason why a node's key is unreadable or ignored
	kinds      []string                           // the most recently seen list of actions; nodes with an equal list share it to save memory
	effects    map[string]record.Effect           // the most recently seen effects of actions, also shared between nodes
	took       map[record.NodeKey]time.Duration   // how long a status check waits for a slow or unresponsive agent
	due        map[record.NodeKey]time.Time       // when Refresh polls an agent next; zero during the query
	split      map[string]bool                    // the clusters that have a split shard
	confirming map[record.NodeKey]bool            // the nodes that confirmSide is asking
	writes     map[string]*outage.Tracker         // by cluster
	names      map[string]*memberNames            // by cluster; see namesIn
	reporters  map[record.NodeKey]bool            // the nodes that askReporter is asking
	dirty      map[record.NodeKey]struct{}
	save       chan struct{} // buffers one signal
	refresh    chan struct{} // wakes Refresh; buffers one signal
	writing    chan struct{} // a lock that is held while nodes are written to the store
	ready      chan struct{} // closed by the first complete snapshot
	once       sync.Once
	shared     sharedChecks
	tunnels    tunnels
}

// NewInventory makes an inventory that knows no node yet.
func NewInventory(config InventoryConfig) *Inventory {
	if config.History == nil {
		config.History = noHistory{}
	}
	return &Inventory{
		InventoryConfig: config, limiter: NewLimiter(config.Concurrency),
		nodes: map[string]map[string]*record.Node{}, unreadable: map[record.NodeKey]string{}, dirty: map[record.NodeKey]struct{}{}, took: map[record.NodeKey]time.Duration{},
		due: map[record.NodeKey]time.Time{}, split: map[string]bool{}, confirming: map[record.NodeKey]bool{},
		names:  map[string]*memberNames{},
		writes: map[string]*outage.Tracker{}, reporters: map[record.NodeKey]bool{},
		tunnels: tunnels{byInstance: map[string]*relay{}, byNode: map[record.NodeKey]*relay{}, heard: map[record.NodeKey]*time.Time{}},
		save:    make(chan struct{}, 1), refresh: make(chan struct{}, 1), writing: make(chan struct{}, 1), ready: make(chan struct{}),
	}
}

// Ready returns a channel that is closed once the inventory knows which nodes have a live key.
func (v *Inventory) Ready() <-chan struct{} { return v.ready }

// Load reads the nodes that earlier leaders knew.
func (v *Inventory) Load(ctx context.Context) error {
	known, _, err := v.Store.Nodes(ctx, "", store.Page{})
	if err != nil {
		return fmt.Errorf("read the known nodes: %w", err)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	for i := range known {
		known[i].Effects = v.sharedEffects(known[i].Effects)
		known[i].AgentTooOld = version.TooOld(known[i].AgentRelease, known[i].AgentVersion) // a run may continue before the keys arrive
		v.cluster(known[i].ClusterID)[known[i].NodeID] = &known[i]
		v.History.Know(&known[i])
	}
	for i := range known {
		if v.tracks(&known[i]) {
			v.tracker(known[i].ClusterID)
		}
	}
	return nil
}

// cluster returns the nodes of a cluster, and creates the map if necessary. The caller holds mu.
func (v *Inventory) cluster(id string) map[string]*record.Node {
	nodes := v.nodes[id]
	if nodes == nil {
		nodes = map[string]*record.Node{}
		v.nodes[id] = nodes
	}
	return nodes
}

// Known returns the nodes of a cluster, sorted by ID.
func (v *Inventory) Known(cluster string) []record.Node {
	v.mu.Lock()
	defer v.mu.Unlock()
	known := make([]record.Node, 0, len(v.nodes[cluster]))
	for _, id := range slices.Sorted(maps.Keys(v.nodes[cluster])) {
		known = append(known, *v.nodes[cluster][id])
	}
	return known
}

// Lookup returns those of the nodes that are known.
func (v *Inventory) Lookup(keys []record.NodeKey) map[record.NodeKey]*record.Node {
	v.mu.Lock()
	defer v.mu.Unlock()
	found := make(map[record.NodeKey]*record.Node, len(keys))
	for _, key := range keys {
		if n := v.nodes[key.Cluster][key.Node]; n != nil {
			found[key] = new(*n)
		}
	}
	return found
}

// Size returns the number of a cluster's known nodes.
func (v *Inventory) Size(cluster string) int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.nodes[cluster])
}

// BesideControlPlane returns the nodes whose machines run a part of the control plane.
func (v *Inventory) BesideControlPlane() (found []record.Node) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, nodes := range v.nodes {
		for _, n := range nodes {
			if n.Upkeep != nil && n.Upkeep.ControlPlane {
				found = append(found, *n)
			}
		}
	}
	return found
}

// LeftForHolds returns the nodes whose agents report that they have left service for a hold.
func (v *Inventory) LeftForHolds() (left []record.NodeKey) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, nodes := range v.nodes {
		for _, n := range nodes {
			if n.LeftFor() != "" {
				left = append(left, n.Key())
			}
		}
	}
	return left
}

// unsorted returns the nodes of a cluster in any order. It holds the lock for less time than Known.
func (v *Inventory) unsorted(cluster string) []record.Node {
	v.mu.Lock()
	defer v.mu.Unlock()
	known := make([]record.Node, 0, len(v.nodes[cluster]))
	for _, n := range v.nodes[cluster] {
		known = append(known, *n)
	}
	return known
}

// WithPresent calls do() with the nodes of a cluster that have a live key. The Changed callback is delayed until do() returns, so
// the caller misses no change.
func (v *Inventory) WithPresent(cluster string, do func(present []record.Node)) {
	v.mu.Lock()
	defer v.mu.Unlock()
	present := make([]record.Node, 0, len(v.nodes[cluster]))
	for _, known := range v.nodes[cluster] {
		if known.Present {
			present = append(present, *known)
		}
	}
	do(present)
}

// Deliver applies an update of the nodes' keys in etcd.
func (v *Inventory) Deliver(update membership.Update) error {
	now := v.Clock.Now()
	present := map[string][]record.Node{}
	gone := map[string][]string{}
	seen, newSides := map[record.NodeKey]bool{}, map[string]map[string]bool{}
	v.mu.Lock()
	defer v.mu.Unlock()
	late := update.Complete && v.History.Resume(update.Missed)
	for _, change := range update.Changes {
		key := record.NodeKey{Cluster: change.Node.ClusterID, Node: change.Node.NodeID}
		known, unreadable := nodeOf(&change.Node), change.Unreadable
		v.nameMembers(&known)
		known.NoLease = change.NoLease
		if unreadable == nil && !change.Gone {
			unreadable = checkAddress(&known)
		}
		var before, shown record.Node
		if n := v.nodes[key.Cluster][key.Node]; n != nil {
			before, shown = *n, *v.shown(n)
		}
		switch {
		case change.Disabled != "":
			seen[key] = true
			v.disable(&known, change.Disabled, change.Gone, now)
			gone[key.Cluster] = append(gone[key.Cluster], key.Node)
		case unreadable != nil:
			seen[key] = true
			v.ignoreKey(key, "the node's key in etcd cannot be read: "+unreadable.Error(), now)
			gone[key.Cluster] = append(gone[key.Cluster], key.Node)
		case change.Gone:
			v.vanish(key, now)
			gone[key.Cluster] = append(gone[key.Cluster], key.Node)
		default:
			seen[key] = true
			n := v.appear(known, now)
			v.noteTunnel(&shown, n, change.Node.Connection, update.Complete)
			present[key.Cluster] = append(present[key.Cluster], *n)
			if !update.Complete && hasNewSide(n, &before) { // only the newest side counts, and a snapshot does not show which side that is
				newSides[key.Cluster] = map[string]bool{key.Node: true}
			}
		}
		if n := v.nodes[key.Cluster][key.Node]; n != nil {
			v.noteKey(&shown, n, late, now)
		}
	}
	if update.Complete {
		for cluster, nodes := range v.nodes {
			if present[cluster] == nil {
				present[cluster] = []record.Node{}
			}
			for id, n := range nodes {
				if key := (record.NodeKey{Cluster: cluster, Node: id}); !seen[key] {
					before := *v.shown(n)
					v.vanish(key, now)
					v.noteKey(&before, n, late, now)
				}
			}
		}
	}
	v.refuse(&update)
	v.wakeSaver()
	clusters := map[string]bool{}
	for cluster := range present {
		clusters[cluster] = true
	}
	for cluster := range gone {
		clusters[cluster] = true
	}
	for cluster := range clusters {
		v.judgeWrites(cluster, true)
		v.Changed(cluster, update.Complete, v.noteSplits(cluster, present[cluster], newSides[cluster]), gone[cluster])
	}
	if update.Complete {
		v.once.Do(func() { close(v.ready) })
	}
	return nil
}

// Forget removes a node from the store and from the inventory. If the argument disabled is not nil, it also disables the node. A
// node that has regained its key in the meantime stays known, and is saved again. The request may be nil.
//
// Forget returns the store's errors. After store.ErrNotFound, it still removes the node from the inventory.
func (v *Inventory) Forget(ctx context.Context, key record.NodeKey, disabled *record.DisabledNode, request *record.RequestRecord) error {
	select {
	case v.writing <- struct{}{}: // wait for any save in progress, which could otherwise store the node again
		defer func() { <-v.writing }()
	case <-ctx.Done():
		return fmt.Errorf("wait until known nodes are saved: %w", ctx.Err())
	}
	err := store.ForgetNode(ctx, v.Store, v.Term, key, disabled, request)
	if err == nil || errors.Is(err, store.ErrNotFound) {
		v.drop(key)
	}
	return err
}

func (v *Inventory) drop(key record.NodeKey) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if known := v.nodes[key.Cluster][key.Node]; known != nil && known.Present {
		v.dirty[key] = struct{}{}
		v.wakeSaver()
		return
	}
	delete(v.nodes[key.Cluster], key.Node)
	if names := v.names[key.Cluster]; names != nil {
		names.set(key.Node, nil)
	}
	if t := v.writes[key.Cluster]; t != nil {
		t.Forget(key.Node)
	}
	v.judgeWrites(key.Cluster, true)
	if len(v.nodes[key.Cluster]) == 0 {
		delete(v.writes, key.Cluster)
		delete(v.nodes, key.Cluster)
		delete(v.names, key.Cluster)
	}
	delete(v.dirty, key)
	delete(v.unreadable, key)
	delete(v.took, key)
	delete(v.tunnels.heard, key)
	v.notifyRuns(key.Cluster, v.noteSplits(key.Cluster, nil, nil))
}

// Present reports whether a node has a live key.
func (v *Inventory) Present(key record.NodeKey) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	known := v.nodes[key.Cluster][key.Node]
	return known != nil && known.Present
}

// Clusters returns the clusters that have known nodes.
func (v *Inventory) Clusters() (clusters []string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for cluster, nodes := range v.nodes {
		if len(nodes) > 0 {
			clusters = append(clusters, cluster)
		}
	}
	return clusters
}

// Names returns the sorted IDs of a cluster's known nodes.
func (v *Inventory) Names(cluster string) []string {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.Sorted(maps.Keys(v.nodes[cluster]))
}

// Unhealthy returns the enabled nodes of a cluster that were once HEALTHY but are not now, sorted by ID. It asks no agent.
func (v *Inventory) Unhealthy(cluster string) (nodes []record.Node) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, n := range v.nodes[cluster] {
		if n.Status != record.StatusHealthy && !n.Disabled && !n.NeverHealthy {
			nodes = append(nodes, *n)
		}
	}
	slices.SortFunc(nodes, func(a, b record.Node) int { return cmp.Compare(a.NodeID, b.NodeID) })
	return nodes
}
