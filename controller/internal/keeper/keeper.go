// Package keeper keeps the stored condition of each cluster current during one term. It passes the changes on to the history and to hooks.
package keeper

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/controller/cluster"
	"github.com/replicante-io/playbooks/controller/internal/announce"
	"github.com/replicante-io/playbooks/controller/internal/history"
	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/internal/condition"
	"github.com/replicante-io/playbooks/internal/outage"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// A cluster is evaluated after each change. The passing of time can cause a finding too, so a cluster is also evaluated once per tick
	// while a problem is pending or work is under way, and otherwise after one of the longer intervals.
	tick, withProblems, withoutProblems = time.Second, 5 * time.Second, time.Minute
	// A cluster with more than largeCluster nodes is not evaluated again for a while, so that evaluations take a small share of the leader's
	// time. The rest can delay a finding twice: before its problem is first seen, and once that has lasted long enough.
	largeCluster, restPerNode = 500, 100 * time.Microsecond
	// saveMax limits the conditions in one write.
	saveMax = 100
)

// Config holds the dependencies of a Keeper.
type Config struct {
	Store     store.Store
	Term      int64
	Clock     record.Clock
	Version   string
	Inventory *cluster.Inventory
	History   *history.Recorder
	Notifier  *notify.Notifier
	Work      func() map[string]*condition.Work
	// Restored reports whether this term is the first after a restore of the store.
	Restored func() bool
	// ShownCertificate returns the expired certificate with which a node that is gone has tried to connect, or nil. It may be nil.
	ShownCertificate func(*record.Node) *record.Certificate
	Log              hclog.Logger
}

// Keeper keeps the conditions. It is safe for concurrent use.
type Keeper struct {
	Config
	began   time.Time
	saving  chan struct{} // a lock that keeps the writes in order; it is taken first
	marked  bool          // true once the store says that this term keeps the conditions; guarded by saving
	failing bool          // true once a refusal of the store has been logged; guarded by saving

	mu       sync.Mutex // it is taken before the inventory's lock
	running  bool       // true once Work knows the runs of the previous leader
	clusters map[string]*kept

	touching sync.Mutex // it is taken after the inventory's lock
	touched  map[string][]outage.Ended
}

// kept is the state of one cluster.
type kept struct {
	// latest is nil if the cluster needs no record. It is the same pointer as saved once the store has it.
	latest, saved  *record.ConditionRecord
	gone           bool // true if the cluster has no nodes
	due, restUntil time.Time
	takenOver      time.Time
	workedAt       time.Time // when a run or a hold last had a node
	// beforeWork has the beginnings of the current outages that began while no run or hold had a node, by shard.
	beforeWork map[string]time.Time
}

// New returns a Keeper.
func New(config Config) *Keeper {
	return &Keeper{Config: config, began: config.Clock.Now(), saving: make(chan struct{}, 1), clusters: map[string]*kept{}, touched: map[string][]outage.Ended{}}
}

// Load reads the conditions that earlier leaders have stored. Call it after the inventory has loaded, and before it gets any update.
func (k *Keeper) Load(ctx context.Context) error {
	stored, err := store.Conditions(ctx, k.Store, "")
	k.mu.Lock()
	defer k.mu.Unlock()
	for id, c := range stored {
		k.clusters[id] = &kept{latest: announce.Converted(c), saved: c, takenOver: k.Clock.Now()}
		k.Inventory.ContinueWrites(id, c.Outages, nil)
	}
	return err
}

// Touch notes that the facts of a cluster have changed, and which outages have ended. It does not block.
func (k *Keeper) Touch(cluster string, ended []outage.Ended) {
	k.touching.Lock()
	defer k.touching.Unlock()
	k.touched[cluster] = append(k.touched[cluster], ended...)
}

// Run keeps the conditions current, and sends their events, until ctx ends. Call it after the takeover. It fails only if a later term
// has begun.
func (k *Keeper) Run(ctx context.Context) error {
	k.mu.Lock()
	k.running = true
	k.mu.Unlock()

	var background sync.WaitGroup
	defer background.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, hook := range k.Notifier.FindingHooks(record.AllClusters) {
		background.Go(func() { k.sendFindings(ctx, hook) })
	}
	background.Go(func() { // a separate goroutine keeps the metrics current while the store hangs
		for retry.Sleep(ctx, tick) {
			k.judgeDue()
		}
	})
	for ctx.Err() == nil {
		if err := k.Update(ctx); errors.Is(err, store.ErrStaleTerm) {
			return err
		}
		retry.Sleep(ctx, tick)
	}
	return nil
}

// Update judges the clusters that are due, and stores what has changed. It fails only if the store is unavailable or a later term has begun.
func (k *Keeper) Update(ctx context.Context) error {
	select {
	case k.saving <- struct{}{}:
		defer func() { <-k.saving }()
	case <-ctx.Done():
		return ctx.Err()
	}
	unsaved := k.judgeDue()
	if unsaved == nil {
		return nil
	}
	ids := slices.Collect(maps.Keys(unsaved))
	if !k.marked { // save the AllClusters record last, because it tells a follower of release 1 that all conditions are current
		ids = append(ids, record.AllClusters)
		unsaved[record.AllClusters] = &record.ConditionRecord{Condition: record.Condition{Cluster: record.AllClusters}, Term: k.Term}
	}
	if err := k.History.Save(ctx); err != nil { // save the history first, so that a crash loses none of its entries
		return err
	}
	for chunk := range slices.Chunk(ids, saveMax) {
		switch err := k.save(ctx, chunk, unsaved); {
		case err == nil:
		case ctx.Err() != nil, errors.Is(err, store.ErrUnavailable), errors.Is(err, store.ErrStaleTerm):
			return err
		default: // a failure to store conditions must not keep the nodes from being saved
			if !k.failing {
				k.Log.Error("cannot store the conditions of clusters, so the views may be outdated; trying again until it works", "error", err)
			}
			k.failing = true
			return nil
		}
	}
	k.marked, k.failing = true, false
	return nil
}

func (k *Keeper) save(ctx context.Context, ids []string, unsaved map[string]*record.ConditionRecord) error {
	batch := map[string]*record.ConditionRecord{}
	for _, id := range ids {
		batch[id] = unsaved[id]
	}
	switch err := store.SaveConditions(ctx, k.Store, k.Term, batch); {
	case err == nil:
	case !errors.Is(err, store.ErrNotStorable):
		return err
	case len(ids) > 1:
		return errors.Join(k.save(ctx, ids[:len(ids)/2], unsaved), k.save(ctx, ids[len(ids)/2:], unsaved))
	default: // delete the outdated record, so that the views compute the condition from the stored nodes
		k.Log.Error("cannot store the condition of a cluster", "cluster", ids[0], "error", err)
		if err := store.SaveConditions(ctx, k.Store, k.Term, map[string]*record.ConditionRecord{ids[0]: nil}); err != nil {
			return err
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for id, saved := range batch {
		if c := k.clusters[id]; c != nil {
			c.saved = saved
			if c.latest == nil && saved == nil {
				delete(k.clusters, id)
			}
		}
	}
	return nil
}

// judgeDue judges the clusters that are due, and returns all conditions that the store lacks. It returns nil before the takeover.
func (k *Keeper) judgeDue() map[string]*record.ConditionRecord {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.running {
		return nil
	}
	k.touching.Lock()
	for id := range k.touched {
		k.clusters[id] = cmp.Or(k.clusters[id], &kept{})
		k.clusters[id].due = time.Time{}
	}
	k.touching.Unlock()

	now, work, unsaved := k.Clock.Now(), k.Work(), map[string]*record.ConditionRecord{}
	for id, c := range k.clusters {
		if work[id] != nil && c.due.Sub(now) > tick {
			c.due = now
		}
		if !now.Before(c.due) && !now.Before(c.restUntil) {
			k.judge(id, c, work[id])
		}
		if c.gone && c.latest != nil && !announce.HasListeners(c.latest.Announcements) {
			c.latest = nil
		}
		if c.latest != c.saved || c.latest == nil {
			unsaved[id] = c.latest
		}
	}
	return unsaved
}

// judge updates the condition of one cluster. The work is nil if the cluster has no run. The caller holds mu.
func (k *Keeper) judge(id string, c *kept, work *condition.Work) {
	previous := cmp.Or(c.latest, &record.ConditionRecord{})
	facts := condition.Facts{Cluster: id, Work: *cmp.Or(work, &condition.Work{}), Version: k.Version, TakenOver: c.takenOver}
	var ended []outage.Ended
	k.Inventory.Inspect(id, func(nodes []*record.Node, shards map[string]outage.Shard) {
		k.touching.Lock()
		ended = k.touched[id]
		delete(k.touched, id)
		k.touching.Unlock()
		facts.Nodes, facts.Shards, facts.At = nodes, shards, k.Clock.Now()
	})
	k.addShownCertificates(facts.Nodes)
	next := condition.Judge(&facts, previous)
	if work != nil && work.Busy {
		c.workedAt = facts.At
	}
	k.History.ObserveCondition(&previous.Condition, &next.Condition)
	next.Failover = k.History.RecentFailover(id, previous.Failover)
	k.reportOutages(previous, &next, ended, c.mayBeDueToWork)
	c.noteOutages(next.Outages)
	k.announceFindings(&facts, previous, &next, ended)
	if !reflect.DeepEqual(previous, &next) {
		c.latest = &next
	}

	c.gone = len(facts.Nodes) == 0
	switch {
	case work != nil || len(next.Pending)+len(next.Excused)+len(next.Outages) > 0 || announce.Waits(next.Announcements):
		c.due = facts.At.Add(tick / 2) // not later than the next tick
	case len(next.Problems()) > 0:
		c.due = facts.At.Add(withProblems)
	default:
		c.due = facts.At.Add(withoutProblems)
	}
	if len(facts.Nodes) > largeCluster {
		c.restUntil = facts.At.Add(time.Duration(len(facts.Nodes)) * restPerNode)
	}
}

func (k *Keeper) addShownCertificates(nodes []*record.Node) {
	for _, n := range nodes {
		if k.ShownCertificate == nil || n.Present {
			continue
		}
		if shown := k.ShownCertificate(n); shown != nil {
			n.Certificate = shown
		}
	}
}

// All returns the current condition of each cluster, even if it is not stored yet.
func (k *Keeper) All() map[string]*record.Condition {
	k.mu.Lock()
	defer k.mu.Unlock()
	all := make(map[string]*record.Condition, len(k.clusters))
	for id, c := range k.clusters {
		if c.latest != nil && !c.gone {
			all[id] = &c.latest.Condition
		}
	}
	return all
}
