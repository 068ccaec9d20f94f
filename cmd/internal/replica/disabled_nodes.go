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

// watchNodes delivers the nodes that have a key or are disabled. It delivers all of them again whenever the set of disabled nodes changes. It
// returns nil when ctx ends, or the error of deliver.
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

// markDisabled marks the disabled nodes in an update. To a complete update it also adds the disabled nodes that have no key.
// One that was disabled as it joined has never had a key, and is not marked as gone, so that it is listed.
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

// refuseDisabled keeps the agents of disabled nodes from being called.
func (r *Replica) refuseDisabled(cluster, node string) error {
	disabled, _ := r.directory.Disabled()
	if why := disabled[record.NodeKey{Cluster: cluster, Node: node}]; why != nil {
		return errors.New(why.String())
	}
	return nil
}
