package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// saveEvery is the minimum interval between saves. Each write is limited to saveMax nodes and roughly saveBytes bytes.
	saveEvery = 100 * time.Millisecond
	saveMax   = 1000
	saveBytes = 4 << 20
	// forgetEvery is the interval between checks for nodes that have had no key for too long.
	forgetEvery = time.Minute
)

func (v *Inventory) wakeSaver() { wake(v.save) }

// wake sends a signal, unless one is pending.
func wake(signals chan<- struct{}) {
	select {
	case signals <- struct{}{}:
	default:
	}
}

// Save writes changed nodes to the store in batches, and returns nil when ctx ends. It retries failed writes, and returns an
// error only if a later term has begun.
func (v *Inventory) Save(ctx context.Context) error {
	for {
		select {
		case <-v.save:
		case <-ctx.Done():
			return nil
		}
		if err := v.saveDirty(ctx); err != nil {
			return err
		}
		if !retry.Sleep(ctx, saveEvery) {
			return nil
		}
	}
}

func (v *Inventory) saveDirty(ctx context.Context) error {
	backoff, failing := store.Backoff(), false
	for {
		saved, err := v.saveSome(ctx)
		switch {
		case saved == 0:
			return nil
		case err == nil:
			backoff.Reset()
			failing = false
			continue
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, store.ErrStaleTerm):
			return fmt.Errorf("save known nodes: %w", err)
		case !failing:
			v.Log.Warn("cannot save known nodes; trying again until it works", "error", err)
		}
		failing = true
		if !backoff.Wait(ctx) {
			return nil
		}
	}
}

// saveSome saves nodes that have changed, and returns how many it tried.
func (v *Inventory) saveSome(ctx context.Context) (int, error) {
	v.writing <- struct{}{} // cannot block for ever, because any holder of the lock ends with the term
	defer func() { <-v.writing }()
	batch := v.takeDirty()
	if len(batch) == 0 {
		return 0, nil
	}
	err := v.History.Save(ctx)
	if err == nil && v.Conditions != nil { // a reader that sees a node's change then also sees its finding
		for i := range batch {
			v.Conditions.Touch(batch[i].ClusterID, nil)
		}
		err = v.Conditions.Update(ctx)
	}
	if err == nil {
		err = v.saveBatch(ctx, batch)
	}
	if err != nil {
		v.putBack(batch)
	}
	return len(batch), err
}

// saveBatch saves nodes. If the store refuses a node, that node is saved without its facts, so that it does not block the others.
func (v *Inventory) saveBatch(ctx context.Context, batch []record.Node) error {
	err := v.Store.SaveNodes(ctx, v.Term, batch)
	if !errors.Is(err, store.ErrNotStorable) {
		return err
	}
	if half := len(batch) / 2; half > 0 {
		if err := v.saveBatch(ctx, batch[:half]); err != nil {
			return err
		}
		return v.saveBatch(ctx, batch[half:])
	}
	bare := batch[0]
	v.Log.Error("cannot store a node's record; dropping its facts", "cluster", bare.ClusterID, "node", bare.NodeID, "error", err)
	bare.DropFacts("the facts of the node cannot be stored: " + err.Error())
	if err := v.Store.SaveNodes(ctx, v.Term, []record.Node{bare}); !errors.Is(err, store.ErrNotStorable) {
		return err
	}
	return nil // the node stays in memory without being stored
}

func (v *Inventory) takeDirty() []record.Node {
	v.mu.Lock()
	defer v.mu.Unlock()
	var batch []record.Node
	bytes := 0
	for key := range v.dirty {
		if len(batch) == saveMax || bytes > saveBytes {
			break
		}
		delete(v.dirty, key)
		if known := v.nodes[key.Cluster][key.Node]; known != nil {
			batch = append(batch, *v.shown(known))
			bytes += known.Size() + 64*(len(known.LastShards)+len(known.Effects)+len(known.KnownServers))
		}
	}
	return batch
}

func (v *Inventory) putBack(batch []record.Node) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for i := range batch {
		v.dirty[batch[i].Key()] = struct{}{}
	}
}

// Expire forgets nodes that have had no key for longer than ForgetAfter, and returns nil when ctx ends.
//
// It keeps locked nodes, because an action may still be running on them. It keeps disabled nodes, so that an operator can enable
// them. It also keeps nodes that hold a copy of a shard, because the shard would otherwise appear to have all its copies.
func (v *Inventory) Expire(ctx context.Context, capacity *Capacity) error {
	ticker := time.NewTicker(forgetEvery)
	defer ticker.Stop()
	for {
		for _, key := range v.expired(v.Clock.Now()) {
			if capacity.locked(key.Cluster)[key.Node] {
				continue
			}
			err := v.Forget(ctx, key, nil, nil)
			switch {
			case err == nil, errors.Is(err, store.ErrNotFound):
				v.Log.Info("forgot a node whose agent was unregistered for too long", "cluster", key.Cluster, "node", key.Node)
			case ctx.Err() != nil:
				return nil
			case errors.Is(err, store.ErrStaleTerm):
				return fmt.Errorf("forget node %s: %w", key.Node, err)
			}
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return nil
		}
	}
}

func (v *Inventory) expired(now time.Time) []record.NodeKey {
	v.mu.Lock()
	defer v.mu.Unlock()
	var keys []record.NodeKey
	for _, nodes := range v.nodes {
		for _, known := range nodes {
			if !known.Present && !known.Disabled && known.GoneTS != nil && now.Sub(*known.GoneTS) > v.ForgetAfter && !known.HoldsCopy() {
				keys = append(keys, known.Key())
			}
		}
	}
	return keys
}
