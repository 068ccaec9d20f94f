package storetest

import (
	"errors"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

func conditionsAreSaved(t *testing.T, backend Backend) {
	type byCluster = map[string]*record.ConditionRecord
	s, ctx := open(t, backend), t.Context()
	term := beginTerm(t, s)
	findings := []record.ClusterFinding{{Code: record.FindingBadStart, Severity: record.SeverityError, Nodes: []string{"a", "b"}, Since: start, LaterMS: []int64{0, 5},
		Data: record.Document{"cause": "why", "count": int64(2), "named": []any{map[string]any{"node": "a"}}}}}
	full := &record.ConditionRecord{Condition: record.Condition{Cluster: "full", Findings: findings, Excused: []string{"c"}, Unchecked: 1}, Pending: findings,
		Outages: []record.ShardWrites{{Shard: "data", State: record.WritesDown, Since: &start, Alarm: true}},
		Announcements: []record.Announcement{{ID: "bad_start-1", BeganTS: start, Finding: findings[0], Revision: 1, TS: start, BetterSince: &start,
			Listeners: []record.Listener{{Hook: "pager", Revision: 1, Incident: "full/bad_start-1"}}}},
		Unsent: []record.UnsentEvent{{Hook: "pager", Event: record.Event{Type: record.EventClusterWritesDown, TS: start}}}}
	quiet, mark := &record.ConditionRecord{Condition: record.Condition{Cluster: "quiet"}}, &record.ConditionRecord{Condition: record.Condition{Cluster: record.AllClusters}, Term: term}
	want := func(cluster string, conditions byCluster) {
		t.Helper()
		found, err := store.Conditions(ctx, s, cluster)
		must(t, err)
		same(t, "the conditions", found, conditions)
	}
	must(t, store.SaveConditions(ctx, s, term, byCluster{"full": full, "quiet": quiet, record.AllClusters: mark}))
	want("", byCluster{"full": full, "quiet": quiet})
	want("full", byCluster{"full": full})
	must(t, store.SaveConditions(ctx, s, term, byCluster{"full": nil, "never stored": nil}))
	beginTerm(t, s)
	if err := store.SaveConditions(ctx, s, term, byCluster{"quiet": nil}); !errors.Is(err, store.ErrStaleTerm) {
		t.Errorf("want the earlier leader refused; got %v", err)
	}
	want("", byCluster{"quiet": quiet})
}
