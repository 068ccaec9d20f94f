//go:build integration

package mongo_test

import (
	"compress/gzip"
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/store/mongo"
)

// firstVersion returns a database with data that the first release wrote.
func firstVersion(t *testing.T) address {
	t.Helper()
	file, err := os.Open(filepath.Join("testdata", "first-version.json.gz"))
	must(t, err)
	defer file.Close()
	unzipped, err := gzip.NewReader(file)
	must(t, err)
	text, err := io.ReadAll(unzipped)
	must(t, err)
	var dump struct {
		Collections []struct {
			Name      string   `bson:"name"`
			Indexes   []bson.D `bson:"indexes"`
			Documents []any    `bson:"documents"`
		} `bson:"collections"`
	}
	must(t, bson.UnmarshalExtJSON(text, true, &dump))
	a := newDatabase(t)
	db := a.raw(t)
	for _, c := range dump.Collections {
		if len(c.Documents) > 0 {
			_, err := db.Collection(c.Name).InsertMany(t.Context(), c.Documents)
			must(t, err)
		}
		// With their recorded dates, the TTL indexes would delete the finished records during the test.
		_, err := db.Collection(c.Name).UpdateMany(t.Context(), bson.M{"finish_ts": bson.M{"$type": "date"}}, bson.M{"$currentDate": bson.M{"finish_ts": true}})
		must(t, err)
		must(t, db.RunCommand(t.Context(), bson.D{{Key: "createIndexes", Value: c.Name}, {Key: "indexes", Value: c.Indexes}}).Err())
	}
	return a
}

func TestADatabaseOfTheFirstVersionIsTakenOver(t *testing.T) {
	a := firstVersion(t)
	s, err := mongo.Open(a.config(0))
	must(t, err)
	defer s.Close()
	ctx := soon(t)
	if wrong, err := s.Check(ctx); err != nil || !strings.Contains(strings.Join(wrong, "\n"), `index "open" of collection playbook_runs is that of an earlier version: run `+"`replicore store init`") {
		t.Errorf("check before init: %q, %v", wrong, err)
	}
	for range 2 {
		must(t, s.Init(ctx))
	}
	if wrong, err := s.Check(ctx); err != nil || len(wrong) > 0 {
		t.Errorf("check after init: %q, %v", wrong, err)
	}

	term, err := s.BeginTerm(ctx, 0)
	must(t, err)
	if !term.Upgrading {
		t.Error("nobody is told to convert the records")
	}
	interrupted, stop := context.WithCancel(ctx)
	stop()
	if _, err := s.Upgrade(interrupted, term.Term, term.Schema); err == nil {
		t.Error("an upgrade without time succeeds")
	}
	if term, err = s.BeginTerm(ctx, 0); err != nil || !term.Upgrading {
		t.Errorf("after an upgrade that was interrupted: %+v, %v", term, err)
	}
	upgraded, err := s.Upgrade(ctx, term.Term, term.Schema)
	if err != nil || upgraded.Upgrading || upgraded.Schema != 1 {
		t.Fatalf("upgraded: %+v, %v", upgraded, err)
	}
	if again, err := s.BeginTerm(ctx, 0); err != nil || again.Upgrading {
		t.Errorf("the next term: %+v, %v", again, err)
	} else {
		term = again
	}

	runs, _, err := s.Runs(ctx, store.RunFilter{}, store.Page{})
	must(t, err)
	open, err := s.OpenRuns(ctx)
	must(t, err)
	if len(runs) != 12 || len(open) != 8 {
		t.Fatalf("%d runs, %d of them open", len(runs), len(open))
	}
	states := map[record.NodeStageState]bool{}
	for _, head := range runs {
		run, nodes, err := s.Claim(ctx, term.Term, head.ID)
		must(t, err)
		counts := map[record.NodeState]int{}
		for _, n := range nodes {
			counts[n.State]++
			for i, e := range n.Stages {
				if e.PassNumber != 1 || e.State.InBatch() && i < len(n.Stages)-1 {
					t.Errorf("run of %s: node %s has %+v", run.Playbook.Name, n.Node, n.Stages)
				}
				states[e.State] = true
			}
			for _, action := range n.Actions {
				if action.PassNumber != 1 || action.Timeout != "10m0s" {
					t.Errorf("run of %s: node %s has the action %+v", run.Playbook.Name, n.Node, action)
				}
			}
		}
		for state, n := range counts {
			if run.Counts[state] != n {
				t.Errorf("run of %s counts %v, and its nodes are %v", run.Playbook.Name, run.Counts, counts)
				break
			}
		}
		for _, st := range run.Stages {
			if st.PassNumber != 1 || st.State == record.StageRunning && len(st.Groups) != 1 {
				t.Errorf("run of %s has the stage %+v", run.Playbook.Name, st)
			}
		}
		if run.State.Final() && (run.EndTS == nil || !run.Stamped) || run.State == record.RunCancelling && run.Outcome != record.RunCancelled {
			t.Errorf("run of %s is %+v", run.Playbook.Name, run)
		}
	}
	for _, state := range []record.NodeStageState{record.NodeStageActing, record.NodeStageBackoff, record.NodeStagePassed, record.NodeStageDone} {
		if !states[state] {
			t.Errorf("no node is %s", state)
		}
	}
}
