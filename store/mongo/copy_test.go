//go:build integration

package mongo_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	driver "go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/store/mongo"
	"github.com/replicante-io/playbooks/store/sqlite"
	"github.com/replicante-io/playbooks/tests/storetest"
)

var longRetention = store.Config{FinishedTTL: 90 * 24 * time.Hour, AuditTTL: 400 * 24 * time.Hour}

func wantError(t *testing.T, err error, words string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), words) {
		t.Fatalf("want an error with %q; got %v", words, err)
	}
}

// populate writes to every collection, with every field set.
func populate(t *testing.T, s store.Store) {
	ctx := t.Context()
	must(t, s.Init(ctx))
	_, err := s.BeginTerm(ctx, 0)
	must(t, err)
	for _, id := range []string{"open", "unstamped", "stamped"} {
		run, node, event := storetest.Filled[record.Run](), storetest.Filled[record.RunNode](), storetest.Filled[record.Event]()
		delivery := storetest.Filled[record.Delivery]()
		run.ID, node.RunID, event.RunID, delivery.RunID = id, id, id, id
		run.Rev, run.Seq, event.Seq, node.FinishTS, event.FinishTS = 1, 1, 1, nil, nil
		if id == "open" {
			run.FinishTS = nil
		}
		must(t, s.Create(ctx, 1, record.Commit{ID: id, Run: run, Nodes: []record.RunNode{node}, Events: []record.Event{event},
			Deliveries: []record.Delivery{delivery}, Requests: []record.RequestRecord{{Idempotency: &record.IdempotencyRecord{Key: id, RunID: id}}}}))
	}
	must(t, s.StampFinished(ctx, 1, "stamped"), s.SaveNodes(ctx, 1, []record.Node{storetest.Filled[record.Node]()}),
		s.SaveHistory(ctx, 1, []record.HistoryEntry{storetest.Filled[record.HistoryEntry]()}))
	must(t, s.Write(ctx, store.Write{Term: 1, Do: func(tx store.Tx) error {
		put := func(table store.Table, value any, key ...string) error {
			return tx.Put(store.Key{Table: table, Parts: key}, value)
		}
		token := storetest.Filled[record.Token]()
		return errors.Join(tx.AddPlaybook(storetest.Filled[record.Playbook]()), tx.AccessChanged(),
			tx.Record(&record.RequestRecord{Idempotency: &record.IdempotencyRecord{Key: "without a run"}, Audit: new(storetest.Filled[record.AuditEntry]())}),
			put(store.TableSchedules, storetest.Filled[record.Schedule](), "a"), put(store.TableFreezes, storetest.Filled[record.Freeze](), "a"),
			put(store.TableClusters, storetest.Filled[record.Cluster](), "a"), put(store.TableConditions, storetest.Filled[record.ConditionRecord](), "a"),
			put(store.TableTokens, token, token.ID), put(store.TableBindings, storetest.Filled[record.Binding](), "a"),
			put(store.TableDisabled, storetest.Filled[record.DisabledNode](), "a", "b"), put(store.TableEnrolments, storetest.Filled[record.Enrolment](), "a/b"))
	}}))
}

// withFile opens a SQLite store as replicore does.
func withFile(t *testing.T, path string, do func(store.Store)) {
	config := longRetention
	config.URL = "sqlite://" + path
	s, err := sqlite.Open(t.Context(), sqlite.Config{Config: config})
	must(t, err)
	defer s.Close()
	do(s)
}

func populatedFile(t *testing.T) string {
	path := filepath.Join(t.TempDir(), "core.db")
	withFile(t, path, func(s store.Store) { populate(t, s) })
	return path
}

func emptyTarget(t *testing.T, config store.Config) (*mongo.Store, *driver.Database) {
	a := newDatabase(t)
	s, err := mongo.Open(a.configured(config))
	must(t, err)
	t.Cleanup(func() { _ = s.Close() })
	return s, a.raw(t)
}

func copyFile(ctx context.Context, path string, to store.CopyTarget, progress ...func(at string)) error {
	from, err := sqlite.OpenSource(ctx, path)
	if err != nil {
		return err
	}
	defer from.Close()
	return (&store.Copy{From: from, To: to, TargetName: "the target", Progress: func(verb, collection string, _, _ int) {
		for _, call := range progress {
			call(verb + " " + collection)
		}
	}}).Run(ctx)
}

// contents returns the documents of a collection. A time that a store takes from its clock becomes a number of hours from now.
func contents(t *testing.T, db *driver.Database, name string) (docs []bson.M) {
	c := db.Collection(name, options.Collection().SetBSONOptions(&options.BSONOptions{DefaultDocumentM: true}))
	cursor, err := c.Find(t.Context(), bson.M{}, options.Find().SetSort(bson.M{"_id": 1}))
	must(t, err)
	must(t, cursor.All(t.Context(), &docs))
	for _, doc := range docs {
		delete(doc, "stamps") // only serves to make transactions conflict
		for _, field := range []string{"expire_ts", "finish_ts"} {
			if ts, has := doc[field].(bson.DateTime); has && (name == "audit" || doc["_id"] == "without a run") {
				doc[field] = time.Until(ts.Time()).Round(time.Hour)
			}
		}
	}
	return docs
}

func TestACopyEqualsAStoreThatWasInMongoDBAllAlong(t *testing.T) {
	t.Parallel()
	ctx, path := t.Context(), populatedFile(t)
	native, want := emptyTarget(t, longRetention)
	populate(t, native)
	var before record.Term
	withFile(t, path, func(s store.Store) { before, _ = s.Term(ctx) })
	target, got := emptyTarget(t, store.Config{FinishedTTL: time.Hour, AuditTTL: time.Hour})
	must(t, target.Init(ctx), copyFile(ctx, path, target))

	names, err := want.ListCollectionNames(ctx, bson.M{"name": bson.M{"$ne": "terms"}})
	if err != nil || len(names) != len(store.Collections) {
		t.Errorf("want the collections of store.Collections; got %v, %v", names, err)
	}
	for _, name := range names {
		if want, got := contents(t, want, name), contents(t, got, name); len(want) == 0 || !reflect.DeepEqual(want, got) {
			t.Errorf("%s: want some documents, %v; got %v", name, want, got)
		}
	}
	if after, err := target.Term(ctx); err != nil || after != before {
		t.Errorf("want the terms record %+v; got %+v, %v", before, after, err)
	}
	if wrong, err := target.Check(ctx); err != nil || len(wrong) > 0 {
		t.Errorf("want all indexes, with the source's retention; got %v, %v", wrong, err)
	}
}

// unfinishing is a target that is lost just before the last step.
type unfinishing struct{ store.CopyTarget }

func (unfinishing) FinishCopy(context.Context, string, record.Term) error { return errors.New("lost") }

func TestAnInterruptedCopyNeverLetsBothStoresLead(t *testing.T) {
	t.Parallel()
	ctx, path := t.Context(), populatedFile(t)
	target, db := emptyTarget(t, store.Config{})
	lead := func(s store.Store) error {
		_, err := s.BeginTerm(ctx, 0)
		return err
	}
	for _, last := range []string{"copied playbooks", "copied enrolments", "compared enrolments"} {
		running, interrupt := context.WithCancel(ctx)
		wantError(t, copyFile(running, path, target, func(at string) {
			if at == last {
				interrupt()
			}
		}), "canceled")
		interrupt()
		wantError(t, target.Init(ctx), "unfinished copy")
		wantError(t, lead(target), "unfinished copy")
		withFile(t, path, func(s store.Store) { must(t, lead(s)) })
	}
	wantError(t, copyFile(ctx, populatedFile(t), target), "another installation")
	withFile(t, path, func(s store.Store) { must(t, store.DeleteBinding(ctx, s, 4, "a", nil)) })

	wantError(t, copyFile(ctx, path, unfinishing{target}), "lost")
	wantError(t, lead(target), "unfinished copy")
	withFile(t, path, func(s store.Store) { wantError(t, lead(s), "was moved to the target") })
	other, _ := emptyTarget(t, store.Config{})
	wantError(t, copyFile(ctx, path, other), "moved already")

	must(t, copyFile(ctx, path, target), copyFile(ctx, path, target), lead(target))
	wantError(t, copyFile(ctx, path, target), "has had a leader")
	if term, _ := target.Term(ctx); term.Term != 5 || len(contents(t, db, "bindings")) != 0 {
		t.Errorf("want term 5, and no binding from an earlier attempt; got term %d, %v", term.Term, contents(t, db, "bindings"))
	}
}

func TestARefusedCopyLeavesTheSourceAsItWas(t *testing.T) {
	t.Parallel()
	ctx, path := t.Context(), populatedFile(t)
	before, err := os.ReadFile(path)
	must(t, err)

	led, _ := emptyTarget(t, longRetention)
	populate(t, led)
	wantError(t, copyFile(ctx, path, led), "has had a leader")

	target, db := emptyTarget(t, store.Config{})
	withFile(t, path, func(s store.Store) {
		must(t, s.Ping(ctx))
		wantError(t, copyFile(ctx, path, target), "in use")
	})
	audit := db.Collection("audit")
	add := func() { _, _ = audit.InsertOne(ctx, bson.M{}) }
	add()
	wantError(t, copyFile(ctx, path, target), "other data")
	must(t, target.Init(ctx))
	wantError(t, copyFile(ctx, path, target), "other data")
	wantError(t, target.ReserveCopy(ctx, "any"), "other data")
	wantError(t, led.ReserveCopy(ctx, "any"), "has had a leader")
	must(t, audit.Drop(ctx))

	for _, damage := range []func(){add,
		func() { _, _ = audit.DeleteOne(ctx, bson.M{}) },
		func() { _, _ = audit.UpdateOne(ctx, bson.M{}, bson.M{"$set": bson.M{"caller.name": "other"}}) },
	} {
		wantError(t, copyFile(ctx, path, target, func(at string) {
			if at == "copied audit" {
				damage()
			}
		}), "compare audit")
	}
	if after, _ := os.ReadFile(path); !slices.Equal(before, after) {
		t.Error("want the file unchanged")
	}
}

func TestAReservationKeepsLeadersOutAndDoesNotDisturbItsCopy(t *testing.T) {
	t.Parallel()
	ctx, path := t.Context(), populatedFile(t)
	var id string
	withFile(t, path, func(s store.Store) {
		term, err := s.Term(ctx)
		must(t, err)
		id = term.Installation
	})
	target, _ := emptyTarget(t, store.Config{})
	must(t, target.ReserveCopy(ctx, id))
	wantError(t, target.Init(ctx), "unfinished copy")
	wantError(t, target.ReserveCopy(ctx, "other"), "another installation")
	must(t, copyFile(ctx, path, target, func(at string) {
		if at == "copied audit" {
			must(t, target.ReserveCopy(ctx, id))
		}
	}))
	wantError(t, target.ReserveCopy(ctx, id), "complete copy")
	must(t, target.Ping(ctx))
}
