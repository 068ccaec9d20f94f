package controller

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// rules are the stored freezes and documents of clusters, for the leader's decisions.
type rules struct {
	mu       sync.RWMutex // no other lock is taken under it
	freezes  map[string]choose.Freeze
	clusters map[string]*playbook.Cluster
}

// putRules makes documents known. With replace, they take the place of all earlier ones.
func (t *term) putRules(documents record.Documents, replace bool) {
	freezes, clusters := map[string]choose.Freeze{}, map[string]*playbook.Cluster{}
	for _, stored := range documents.Freezes {
		freezes[stored.Name] = choose.NewFreeze(stored)
	}
	for _, stored := range documents.Clusters {
		var err error
		if clusters[stored.Name], err = playbook.LoadCluster(stored); err != nil {
			t.log.Error("this version cannot read the rules of a cluster, and treats it as frozen; upgrade this replica", "cluster", stored.Name, "error", err)
		}
	}
	t.changeRules(func(r *rules) {
		if replace || r.freezes == nil {
			r.freezes, r.clusters = freezes, clusters
		}
		maps.Copy(r.freezes, freezes)
		maps.Copy(r.clusters, clusters)
	})
}

// changeRules changes the rules, and tells each open run those of its cluster.
func (t *term) changeRules(change func(*rules)) {
	t.rules.mu.Lock()
	change(&t.rules)
	t.rules.mu.Unlock()
	for _, r := range t.all() {
		r.Rules(t.rules.of(r.Cluster()))
	}
}

// of returns the rules of a cluster.
func (r *rules) of(cluster string) choose.Rules {
	r.mu.RLock()
	defer r.mu.RUnlock()
	of := choose.Rules{Document: r.clusters[cluster]}
	var labels map[string]string
	if of.Document != nil {
		labels = of.Document.Labels
	}
	if of.Document != nil && of.Document.Unreadable {
		of.Freezes = append(of.Freezes, choose.NewFreeze(record.Freeze{Name: cluster, Spec: record.FreezeSpec{Reason: "this leader cannot read the document of the cluster"}}))
	}
	for _, freeze := range r.freezes {
		if freeze.IsFor(cluster, labels) {
			of.Freezes = append(of.Freezes, freeze)
		}
	}
	return of
}

func (r *rules) labels(cluster string) map[string]string {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if document := r.clusters[cluster]; document != nil {
		return document.Labels
	}
	return nil
}

// described returns the clusters that have a document.
func (r *rules) described() []string {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return slices.Collect(maps.Keys(r.clusters))
}

// checkFreeze rejects the start of a run in a cluster that is frozen, unless the request overrides that. The event says which freeze was
// overridden; nil if none was.
func (t *term) checkFreeze(start record.RunRequest) (overridden *record.Event, err error) {
	held, until := t.rules.of(start.Cluster).Freezes.Holding(t.wall())
	if held == nil && !start.OverrideFreeze {
		return nil, nil
	}
	data := record.Document{}
	if held != nil {
		data["freeze"] = held.Name
		if held.Spec.Reason != "" {
			data["why"] = held.Spec.Reason
		}
		if until != nil {
			data["until"] = until.UTC().Format(time.RFC3339)
		}
	}
	if !start.OverrideFreeze {
		data["cluster"] = start.Cluster
		return nil, &record.RejectedError{Code: record.CodeFrozen, Data: data}
	}
	if start.Reason != "" {
		data["reason"] = start.Reason
	}
	return &record.Event{Type: record.EventFreezeOverridden, Data: data}, nil
}
