package membership

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/replicante-io/playbooks/internal/etcd"
)

// Change describes a node that has appeared, changed or gone. If Gone is true, Node has only its IDs.
type Change struct {
	Node Node
	Gone bool
	// NoLease is true if the node's key has no lease. Such a key outlives its agent until somebody deletes it.
	NoLease bool
	// Unreadable is the error from decoding the node's key. Such a node counts as gone.
	Unreadable error
	// Disabled is the reason why the node is disabled, or "". A disabled node counts as gone even if it has a key. A Watcher never
	// sets this field.
	Disabled string
}

// Update is an ordered list of changes. If Complete is true, it is a snapshot of all nodes that have a key at Revision, and every
// other node is gone.
type Update struct {
	Complete bool
	Changes  []Change
	Refusals []Refusal // the refusals that began or ended; in a snapshot, all current refusals
	Revision int64
	// Missed is how long the watch was broken before this snapshot. It is 0 for the first snapshot.
	Missed time.Duration
}

// WatcherConfig configures a Watcher.
type WatcherConfig struct {
	Client *clientv3.Client
	Prefix string // the installation's key prefix in etcd
	Log    hclog.Logger
}

// Watcher watches the nodes of all clusters.
type Watcher struct {
	client     *clientv3.Client
	prefix     string
	log        hclog.Logger
	unreadable map[string]bool // the invalid keys that have already been logged
}

// NewWatcher returns a Watcher that does not watch yet.
func NewWatcher(c WatcherConfig) *Watcher {
	return &Watcher{client: c.Client, prefix: c.Prefix, log: c.Log.Named("membership"), unreadable: map[string]bool{}}
}

// Run delivers a snapshot and then the changes. It returns nil when ctx ends, or deliver's error. Call it only once.
//
// Whenever changes may have been missed, Run delivers a new snapshot. If etcd was restored from a backup, that snapshot may have a
// lower Revision than before. A key with an invalid value counts as absent. deliver() is never called concurrently, and changes wait
// while it blocks.
func (w *Watcher) Run(ctx context.Context, deliver func(Update) error) error {
	follower := etcd.Follower{Client: w.client, Key: keysPrefix(w.prefix), Prefix: true, Log: w.log}
	return follower.Run(ctx, func(b etcd.Batch) error {
		update := Update{Complete: b.Complete, Revision: b.Revision, Missed: b.Missed, Changes: make([]Change, 0, len(b.Events))}
		logged := w.unreadable
		if b.Complete {
			w.unreadable = map[string]bool{}
		}
		for _, e := range b.Events {
			if refusal, ok := w.refusal(e); ok {
				update.Refusals = append(update.Refusals, refusal)
				continue
			}
			change, ok := w.change(e, logged)
			if !ok || b.Complete && change.Gone && change.Unreadable == nil {
				continue
			}
			update.Changes = append(update.Changes, change)
		}
		if !update.Complete && len(update.Changes)+len(update.Refusals) == 0 {
			return nil
		}
		return deliver(update)
	})
}

// refusal converts a watch event to a Refusal. It returns false if the key does not belong to a refused agent.
func (w *Watcher) refusal(e *clientv3.Event) (Refusal, bool) {
	key := string(e.Kv.Key)
	cluster, node, ok := refusedIDs(w.prefix, key)
	if !ok {
		return Refusal{}, false
	}
	over := Refusal{Key: key, Agent: Node{ClusterID: cluster, NodeID: node}, Over: true}
	if e.Type == clientv3.EventTypeDelete {
		return over, true
	}
	agent, err := decode(cluster, node, e.Kv.Value)
	if err != nil {
		w.log.Warn("the key of a refused agent cannot be read", "key", key, "error", err)
		return over, true
	}
	return Refusal{Key: key, Agent: agent}, true
}

// change converts a watch event to a Change. It returns false if the key is not a node key. logged holds the invalid keys that have
// already been logged.
func (w *Watcher) change(e *clientv3.Event, logged map[string]bool) (Change, bool) {
	key := string(e.Kv.Key)
	cluster, node, err := ids(w.prefix, key)
	if err != nil {
		if e.Type == clientv3.EventTypeDelete {
			delete(w.unreadable, key)
			return Change{}, false
		}
		if !logged[key] {
			w.log.Warn("ignoring an etcd key that is not a valid node key", "key", key, "error", err)
		}
		w.unreadable[key] = true
		return Change{}, false
	}
	gone := Change{Node: Node{ClusterID: cluster, NodeID: node}, Gone: true}
	if e.Type == clientv3.EventTypeDelete {
		delete(w.unreadable, key)
		return gone, true
	}
	n, err := decode(cluster, node, e.Kv.Value)
	if err != nil {
		if !logged[key] {
			w.log.Warn("the value of a node's key cannot be read; the node counts as absent until it is corrected", "key", key, "error", err)
		}
		w.unreadable[key] = true
		gone.Unreadable = err
		return gone, true
	}
	delete(w.unreadable, key)
	return Change{Node: n, NoLease: e.Kv.Lease == 0}, true
}
