//go:build integration

package mongo_test

import (
	"context"
	"errors"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestAStoreOfAnEarlierVersionGetsItsIndexWhileItIsUsed(t *testing.T) {
	a := newDatabase(t)
	s, db, ctx := a.open(t), a.raw(t), soon(t)
	term, err := s.BeginTerm(ctx, 0)
	must(t, err)
	commit := newRun(300)
	commit.Run.State = record.RunFailed
	commit.Nodes[200].History = []record.NodeChange{{State: record.NodeFailed, TS: record.Now()}}
	must(t, s.Create(ctx, term.Term, commit))
	agents := db.Collection("playbook_run_agents")
	must(t, agents.Indexes().DropOne(ctx, "failed"))
	indexed := func() bool {
		_, err := agents.Find(ctx, bson.D{}, options.Find().SetHint("failed").SetLimit(1))
		return err == nil
	}
	// examined computes the statistics, and returns how many node records the server examined.
	examined := func() (records int) {
		t.Helper()
		must(t, db.Collection("system.profile").Drop(ctx))
		must(t, db.RunCommand(ctx, bson.D{{Key: "profile", Value: 2}}).Err())
		stats, err := store.PlaybookStats(ctx, s, store.StatsQuery{Playbook: "restart", Limit: 50})
		if err != nil || len(stats.Nodes) != 1 || stats.Nodes[0].Node != "node-00200" {
			t.Fatalf("the statistics are %+v, %v", stats, err)
		}
		must(t, db.RunCommand(ctx, bson.D{{Key: "profile", Value: 0}}).Err())
		var reads []struct {
			Docs int `bson:"docsExamined"`
		}
		cursor, err := db.Collection("system.profile").Find(ctx, bson.D{{Key: "command.find", Value: agents.Name()}})
		must(t, err)
		must(t, cursor.All(ctx, &reads))
		for _, read := range reads {
			records += read.Docs
		}
		return records
	}

	must(t, s.Init(ctx))
	if wrong, err := s.Check(ctx); err != nil || len(wrong) > 0 || indexed() {
		t.Errorf("init has built the index of a store with records, or check reports %q, %v", wrong, err)
	}
	if n := examined(); n != 300 {
		t.Errorf("without the index, %d records were read instead of those of the run", n)
	}
	maintaining, stop := context.WithCancel(ctx)
	ended := make(chan error)
	go func() { ended <- s.Maintain(maintaining) }()
	wait.Until(t, "the index is built", indexed)
	stop()
	must(t, <-ended)
	if n := examined(); n != 1 {
		t.Errorf("with the index, %d records were read instead of the one that failed", n)
	}
}

func TestIndexesAreBuiltWhileAMemberIsDown(t *testing.T) {
	set := testenv.MongoSet(t, 3)
	a := address{set.URL, "member-down"}
	s, ctx := a.open(t), soon(t)
	term, err := s.BeginTerm(ctx, 0)
	must(t, err)
	must(t, s.Create(ctx, term.Term, newRun(3)))
	runs := a.raw(t).Collection("playbook_runs")
	must(t, errors.Join(runs.Indexes().DropOne(ctx, "newest"), runs.Indexes().DropOne(ctx, "newest_of_playbook")))
	set.Kill((set.Primary(t) + 1) % 3)

	must(t, s.Init(ctx))
	maintaining, stop := context.WithCancel(ctx)
	ended := make(chan error)
	go func() { ended <- s.Maintain(maintaining) }()
	for _, index := range []string{"newest", "newest_of_playbook"} {
		wait.For(t, "the index "+index, func() error {
			_, err := runs.Find(ctx, bson.D{}, options.Find().SetHint(index).SetLimit(1))
			return err
		})
	}
	stop()
	must(t, <-ended)
}
