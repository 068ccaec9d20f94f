package controller

import (
	"sync"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/record"
)

// freezes are those that are stored, for the leader's decisions.
type freezes struct {
	mu     sync.RWMutex // no other lock is taken under it
	byName map[string]choose.Freeze
}

// set makes all freezes known, in the place of those before.
func (f *freezes) set(all []record.Freeze) {
	byName := map[string]choose.Freeze{}
	for _, stored := range all {
		byName[stored.Name] = choose.NewFreeze(stored)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.byName = byName
}

// put makes freezes known beside the others.
func (f *freezes) put(some []record.Freeze) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byName == nil {
		f.byName = map[string]choose.Freeze{}
	}
	for _, stored := range some {
		f.byName[stored.Name] = choose.NewFreeze(stored)
	}
}

func (f *freezes) remove(name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.byName, name)
}

// of are the freezes of a cluster.
func (f *freezes) of(cluster string) choose.Freezes {
	f.mu.RLock()
	defer f.mu.RUnlock()
	var all choose.Freezes
	for _, one := range f.byName {
		if record.MatchesCluster(one.Spec.Clusters, cluster) {
			all = append(all, one)
		}
	}
	return all
}

// freezesChanged tells the open runs the freezes of their clusters.
func (t *term) freezesChanged() {
	for _, r := range t.all() {
		r.Freezes(t.freezes.of(r.Cluster()))
	}
}

// checkFreeze rejects the start of a run in a cluster that is frozen, unless the request overrides that. The event says which freeze was
// overridden; nil where none was.
func (t *term) checkFreeze(start record.RunRequest) (overridden *record.Event, err error) {
	held, until := t.freezes.of(start.Cluster).Holding(t.wall())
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
