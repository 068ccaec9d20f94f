package view

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/internal/api/limit"
	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// SurveyTimeout is the timeout for reading all nodes.
	SurveyTimeout = 25 * time.Second
	// A survey is cached for the time that it took multiplied by surveyRest, but at least for minSurveyLife. A replica therefore
	// spends at most 2% of a CPU on surveys, regardless of the number of users.
	surveyRest    = 50
	minSurveyLife = 2 * time.Second
	maxSurveyLife = 5 * time.Minute
)

// Survey is an immutable summary of all enabled nodes, grouped by cluster.
type Survey struct {
	clusters []*surveyed
	readTS   time.Time
	until    time.Time
}

type surveyed struct {
	id       string
	nodes    []surveyedNode
	releases map[release.Release]int // the number of nodes per release
	// oldest has the time of the oldest fact about each need.
	oldest         map[record.Need]time.Time
	updatesUnknown int
}

type surveyedNode struct {
	record.BehindNode
	lacks []string // the remedy actions that the node's agent is known not to allow
}

// comparedIn returns a key that is equal for releases whose versions can be compared. Nodes without a driver are compared only
// within their cluster, because another cluster may run a different datastore.
func comparedIn(r release.Release, cluster string) string { return cmp.Or(r.Product, "/"+cluster) }

// Surveyor caches one survey for all callers.
type Surveyor struct {
	store   store.Store
	reading limit.Slots
	last    atomic.Pointer[Survey]
}

// NewSurveyor returns a surveyor that has read nothing yet.
func NewSurveyor(s store.Store) *Surveyor {
	return &Surveyor{store: s, reading: make(limit.Slots, 1)}
}

// Survey returns the cached survey. When the survey expires, one caller refreshes it while other callers still get the old survey.
func (s *Surveyor) Survey(ctx context.Context) (*Survey, error) {
	switch last := s.last.Load(); {
	case last != nil && (time.Now().Before(last.until) || !s.reading.TryTake()):
		return last, nil
	case last == nil && !s.reading.Take(ctx):
		return nil, ctx.Err()
	}
	defer s.reading.Leave()
	if last := s.last.Load(); last != nil && time.Now().Before(last.until) {
		return last, nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), SurveyTimeout) // finish even if the caller gives up, so that a retry finds the result
	defer cancel()
	survey, began := &Survey{readTS: record.Now()}, time.Now()
	for page := (store.Page{Limit: 1000}); ; {
		nodes, next, err := s.store.Nodes(ctx, "", page)
		if err != nil {
			return nil, err
		}
		for i := range nodes {
			survey.add(&nodes[i])
		}
		page.Cursor = next
		if next == "" {
			break
		}
	}
	for _, cluster := range survey.clusters {
		slices.SortFunc(cluster.nodes, func(a, b surveyedNode) int { return record.CompareIDs(a.NodeID, b.NodeID) })
	}
	survey.until = time.Now().Add(min(max(surveyRest*time.Since(began), minSurveyLife), maxSurveyLife))
	s.last.Store(survey)
	return survey, nil
}

// add adds a node to the survey. Nodes must arrive grouped by cluster.
func (s *Survey) add(n *record.Node) {
	if n.Disabled {
		return
	}
	if len(s.clusters) == 0 || s.clusters[len(s.clusters)-1].id != n.ClusterID {
		s.clusters = append(s.clusters, &surveyed{id: n.ClusterID, releases: map[release.Release]int{}, oldest: map[record.Need]time.Time{}})
	}
	cluster := s.clusters[len(s.clusters)-1]
	runs := release.Of(n)
	short := surveyedNode{BehindNode: record.BehindNode{ClusterID: cluster.id, NodeID: n.NodeID, Datastore: runs.Product, Version: runs.Version,
		Primary: n.IsPrimary(), ObservedTS: n.ObservedTS, Updates: uncounted}}
	if n.Upkeep != nil {
		short.NeedsRestart, short.NeedsReboot = n.Upkeep.NeedsRestart, n.Upkeep.NeedsReboot
		short.Updates = cmp.Or(n.Upkeep.Updates, uncounted)
	} else if n.Status == record.StatusUnknown && n.AgentSilent() {
		short.Updates = notCountedYet
	}
	cluster.dateFacts(n, s.readTS)
	for _, shard := range n.Shards {
		if shard.Lag.IsFar() && (short.Lag == nil || shard.Lag.Unit == short.Lag.Unit && shard.Lag.Value > short.Lag.Value) {
			short.Lag = shard.Lag
		}
	}
	for _, action := range remedyActions {
		if n.Kinds != nil && !slices.Contains(n.Kinds, action) {
			short.lacks = append(short.lacks, action)
		}
	}
	if short.Version != "" {
		cluster.releases[runs]++
	}
	cluster.nodes = append(cluster.nodes, short)
}

var (
	uncounted     = &record.Updates{Unknown: "its agent may not patch the system itself"}
	notCountedYet = &record.Updates{Unknown: "its agent is about to make its first status check"}
)

// dateFacts notes the age of a node's facts. A connected agent reports each change, so its facts are as old as the survey. Only its lag
// and its package lists can be older.
func (c *surveyed) dateFacts(n *record.Node, readTS time.Time) {
	observed := *cmp.Or(n.ObservedTS, &readTS)
	current := *cmp.Or(n.GoneTS, &readTS)
	if n.NoLease {
		current = observed
	}
	if n.StoreVersion != "" {
		keepOldest(c.oldest, record.NeedVersion, current)
	}
	if n.Upkeep != nil {
		keepOldest(c.oldest, record.NeedRestart, current)
		keepOldest(c.oldest, record.NeedReboot, current)
	}
	if slices.ContainsFunc(n.Shards, func(s record.Shard) bool { return s.Lag != nil }) {
		keepOldest(c.oldest, record.NeedLag, slices.MaxFunc([]time.Time{observed, current.Add(-record.MaxLagAge)}, time.Time.Compare))
	}
	if _, known := n.Upkeep.PendingUpdates(); known {
		keepOldest(c.oldest, record.NeedUpdates, *cmp.Or(n.Upkeep.Updates.ListsTS, &current))
	} else {
		c.updatesUnknown++
	}
}

func keepOldest(oldest map[record.Need]time.Time, need record.Need, at time.Time) {
	if known, has := oldest[need]; !has || at.Before(known) {
		oldest[need] = at
	}
}
