package view

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/api/internal/limit"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// SurveyTimeout bounds the read of all nodes.
	SurveyTimeout = 25 * time.Second
	// A survey is used for surveyRest times as long as it took, and at least for minSurveyLife. So a replica spends at most 2% of a processor on
	// surveys, however many people look.
	surveyRest    = 50
	minSurveyLife = 2 * time.Second
	maxSurveyLife = 5 * time.Minute
)

// Survey has a little of each enabled node, by cluster. It never changes.
type Survey struct {
	clusters []*surveyed
	readTS   time.Time
	until    time.Time
}

type surveyed struct {
	id       string
	nodes    []surveyedNode
	releases map[release]int // nodes
}

type surveyedNode struct {
	record.BehindNode
	lacks []string // those of helps that its agent is known not to allow
}

// release is a version of a datastore.
type release struct{ datastore, version string }

// comparedIn is the same for all versions that can be compared. Without a driver, nothing says that two clusters run the same datastore.
func (r release) comparedIn(cluster string) string {
	if r.datastore == "" {
		return "/" + cluster
	}
	return r.datastore
}

// series is the same for all versions between which builtin.upgrade moves: 7.0 of 7.0.15, and 15 of 15.8.
func (r release) series() string {
	parts := strings.Split(numbers(r.version), ".")
	return r.datastore + " " + strings.Join(parts[:max(1, min(len(parts), 3)-1)], ".")
}

// Surveyor keeps one survey for all callers.
type Surveyor struct {
	store   store.Store
	reading limit.Places
	last    atomic.Pointer[Survey]
}

// NewSurveyor returns a surveyor that has read nothing yet.
func NewSurveyor(s store.Store) *Surveyor {
	return &Surveyor{store: s, reading: make(limit.Places, 1)}
}

// Survey returns the latest survey. One caller renews it when it is due, and the others get the earlier one meanwhile.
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
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), SurveyTimeout) // a caller who gives up gets it at the next try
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

// add takes nodes in the order of their clusters.
func (s *Survey) add(n *record.Node) {
	if n.Disabled {
		return
	}
	if len(s.clusters) == 0 || s.clusters[len(s.clusters)-1].id != n.ClusterID {
		s.clusters = append(s.clusters, &surveyed{id: n.ClusterID, releases: map[release]int{}})
	}
	cluster := s.clusters[len(s.clusters)-1]
	short := surveyedNode{BehindNode: record.BehindNode{ClusterID: cluster.id, NodeID: n.NodeID, Datastore: Datastore(n), Version: n.StoreVersion,
		Primary: n.Role == record.RolePrimary, ObservedTS: n.ObservedTS}}
	if n.Upkeep != nil {
		short.NeedsRestart, short.NeedsReboot = n.Upkeep.NeedsRestart, n.Upkeep.NeedsReboot
	}
	for _, shard := range n.Shards {
		short.Primary = short.Primary || shard.Role == record.RolePrimary
		if Lags(shard) && (short.Lag == nil || shard.Lag.Unit == short.Lag.Unit && shard.Lag.Value > short.Lag.Value) {
			short.Lag = shard.Lag
		}
	}
	for _, action := range helps {
		if n.Kinds != nil && !slices.Contains(n.Kinds, action) {
			short.lacks = append(short.lacks, action)
		}
	}
	if short.Version != "" {
		cluster.releases[release{short.Datastore, short.Version}]++
	}
	cluster.nodes = append(cluster.nodes, short)
}
