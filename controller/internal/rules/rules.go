// Package rules keeps the freezes and cluster documents in memory, so that the leader can decide without reading the store.
package rules

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// Cache holds the stored freezes and cluster documents. It is safe for concurrent use.
type Cache struct {
	wall    func() time.Time
	log     hclog.Logger
	changed func()

	mu       sync.RWMutex // no other lock is taken while mu is held
	freezes  map[string]choose.Freeze
	clusters map[string]*playbook.Cluster
}

// New returns an empty Cache. The cache calls changed() after each change, without holding its lock.
func New(wall func() time.Time, log hclog.Logger, changed func()) *Cache {
	return &Cache{wall: wall, log: log, changed: changed}
}

// Put adds or updates documents. If replace is set, it drops all other documents.
func (r *Cache) Put(documents record.Documents, replace bool) {
	freezes, clusters := map[string]choose.Freeze{}, map[string]*playbook.Cluster{}
	for _, stored := range documents.Freezes {
		freezes[stored.Name] = choose.NewFreeze(stored)
	}
	for _, stored := range documents.Clusters {
		var err error
		if clusters[stored.Name], err = playbook.LoadCluster(stored); err != nil {
			r.log.Error("this version cannot read the rules of a cluster, and treats it as frozen; upgrade this replicore process", "cluster", stored.Name, "error", err)
		}
	}
	r.change(func() {
		if replace || r.freezes == nil {
			r.freezes, r.clusters = freezes, clusters
		}
		maps.Copy(r.freezes, freezes)
		maps.Copy(r.clusters, clusters)
	})
}

// DeleteFreeze drops a freeze.
func (r *Cache) DeleteFreeze(name string) { r.change(func() { delete(r.freezes, name) }) }

// DeleteCluster drops the document of a cluster.
func (r *Cache) DeleteCluster(name string) { r.change(func() { delete(r.clusters, name) }) }

func (r *Cache) change(apply func()) {
	r.mu.Lock()
	apply()
	r.mu.Unlock()
	r.changed()
}

// ActiveFreeze returns the freeze that applies to a cluster now, or nil. The returned end time is nil if the freeze has no end.
func (r *Cache) ActiveFreeze(cluster string) (freeze *choose.Freeze, until *time.Time) {
	return r.For(cluster).Freezes.Holding(r.wall())
}

// For returns the rules of a cluster.
func (r *Cache) For(cluster string) choose.Rules {
	r.mu.RLock()
	defer r.mu.RUnlock()
	rules := choose.Rules{Document: r.clusters[cluster]}
	var labels map[string]string
	if rules.Document != nil {
		labels = rules.Document.Labels
	}
	if rules.Document != nil && rules.Document.Unreadable {
		rules.Freezes = append(rules.Freezes, choose.NewFreeze(record.Freeze{Name: cluster, Spec: record.FreezeSpec{Reason: "this leader cannot read the document of the cluster"}}))
	}
	for _, freeze := range r.freezes {
		if freeze.IsFor(cluster, labels) {
			rules.Freezes = append(rules.Freezes, freeze)
		}
	}
	return rules
}

// Labels returns the labels of a cluster.
func (r *Cache) Labels(cluster string) map[string]string {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if document := r.clusters[cluster]; document != nil {
		return document.Labels
	}
	return nil
}

// Described returns the clusters that have a document.
func (r *Cache) Described() []string {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return slices.Collect(maps.Keys(r.clusters))
}
