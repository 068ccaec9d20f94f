package replica

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
)

// watchNodes calls deliver() with each update about registered and disabled nodes. Whenever the set of disabled nodes changes, it
// delivers the complete list again. It returns nil when ctx ends, and fails if deliver() fails.
func (r *Replica) watchNodes(ctx context.Context, deliver func(membership.Update) error) error {
	for !r.directory.Read(ctx) { // never admit a node that an earlier leader has disabled
		if !retry.Sleep(ctx, time.Second) {
			return nil
		}
	}
	defer r.hub.Unfollow()
	for ctx.Err() == nil {
		if err := r.watchOnce(ctx, deliver); err != nil {
			return err
		}
	}
	return nil
}

// watchOnce watches until the set of disabled nodes changes.
func (r *Replica) watchOnce(ctx context.Context, deliver func(membership.Update) error) error {
	disabled, others := r.directory.Disabled()
	ctx, cancel := context.WithCancel(ctx)
	var waiting sync.WaitGroup
	waiting.Go(func() {
		select {
		case <-others:
			cancel()
		case <-ctx.Done():
		}
	})
	defer waiting.Wait()
	defer cancel()
	watcher := membership.NewWatcher(membership.WatcherConfig{Client: r.etcd, Prefix: r.config.Etcd.Prefix, Log: r.config.Log})
	return watcher.Run(ctx, func(update membership.Update) error {
		r.hub.Follow(&update)
		markDisabled(&update, disabled)
		return deliver(update)
	})
}

// markDisabled marks the disabled nodes in an update. If the update is a full snapshot, it also adds the disabled nodes that have
// no etcd key, and marks them as gone. The exception is a node that was disabled while joining. That node never had a key, and
// would not be listed at all if it were marked as gone.
func markDisabled(update *membership.Update, disabled map[record.NodeKey]*record.DisabledNode) {
	if len(disabled) == 0 {
		return
	}
	seen := map[record.NodeKey]bool{}
	for i := range update.Changes {
		change := &update.Changes[i]
		key := record.NodeKey{Cluster: change.Node.ClusterID, Node: change.Node.NodeID}
		if node := disabled[key]; node != nil {
			change.Disabled, seen[key] = node.String(), true
		}
	}
	if !update.Complete {
		return
	}
	for key, node := range disabled {
		if !seen[key] {
			gone := membership.Node{ClusterID: key.Cluster, NodeID: key.Node}
			update.Changes = append(update.Changes, membership.Change{Node: gone, Gone: !node.AtJoin, Disabled: node.String()})
		}
	}
}

// refuseDisabled returns an error if the node is disabled. The agent client checks it before each call.
func (r *Replica) refuseDisabled(cluster, node string) error {
	disabled, _ := r.directory.Disabled()
	if why := disabled[record.NodeKey{Cluster: cluster, Node: node}]; why != nil {
		return errors.New(why.String())
	}
	return nil
}
