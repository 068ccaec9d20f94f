package mongo

import (
	"context"
	"errors"
	"sync"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// List implements store.Store.
func (s *database) List(ctx context.Context, query store.Query, each func(store.Decode) error) error {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	where := bson.D{}
	if query.Name != "" {
		where = byID(query.Name)
	} else if query.After != "" {
		where = byID(bson.D{{Key: "$gt", Value: query.After}})
	}
	if query.ExpiresAfter != nil {
		where = append(where, bson.E{Key: "expire_ts", Value: bson.D{{Key: "$gt", Value: *query.ExpiresAfter}}})
	}
	cursor, err := s.table(query.Table).Find(ctx, where, options.Find().SetSort(byID(1)).SetLimit(int64(query.Limit)))
	if err != nil {
		return translate(err)
	}
	defer cursor.Close(ctx)
	for cursor.Next(ctx) {
		if err := each(cursor.Decode); err != nil {
			return err
		}
	}
	return translate(cursor.Err())
}

func (s *database) table(table store.Table) *mongo.Collection { return s.db.Collection(string(table)) }

// Write implements store.Store. It also writes to the terms record, so it cannot commit after a new term has begun. That matters
// because a new leader caches schedules and freezes, and would miss a late write of the old leader.
func (s *Store) Write(ctx context.Context, write store.Write) error {
	return s.writeFenced(ctx, write.Term, write.Shared, func(t *tx) error { return write.Do(t) })
}

// writeFenced runs do() in a transaction that is refused unless the given term is the latest.
func (s *Store) writeFenced(ctx context.Context, term int64, shared bool, do func(*tx) error) error {
	// This mutex keeps do() from running after this call has returned, even if a shared transaction is still in progress.
	var running sync.Mutex
	defer running.Lock()
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	t := &tx{s: &s.database}
	c := &change{term: term, fenced: true, shared: shared, more: func(inside context.Context) error {
		if !running.TryLock() {
			return errRefused
		}
		defer running.Unlock()
		var stop context.CancelFunc
		t.ctx, stop = context.WithCancel(inside)
		defer stop()
		defer context.AfterFunc(ctx, stop)()
		return do(t)
	}}
	return s.writeOrExplain(ctx, func() error { return s.write(ctx, c) }, func(ctx context.Context) error {
		if err := s.explainFence(ctx, term); err != nil {
			return err
		}
		return s.explainRequest(ctx, t.request, c.inDoubt)
	})
}

// tx implements store.Tx.
type tx struct {
	s       *database
	ctx     context.Context
	request *record.RequestRecord
}

func byKey(key store.Key) bson.D {
	if len(key.Parts) == 2 {
		return byID(clusterNodeID{ClusterID: key.Parts[0], NodeID: key.Parts[1]})
	}
	return byID(key.Parts[0])
}

func (t *tx) Get(key store.Key, into any) error {
	return notFound(t.s.table(key.Table).FindOne(t.ctx, byKey(key)).Decode(into))
}

func (t *tx) Put(key store.Key, value any) error {
	raw, err := encode("the record", value)
	if err == nil {
		_, err = t.s.table(key.Table).ReplaceOne(t.ctx, byKey(key), raw, options.Replace().SetUpsert(true))
	}
	return refuseDuplicate(err)
}

func (t *tx) Delete(key store.Key) error {
	result, err := t.s.table(key.Table).DeleteOne(t.ctx, byKey(key))
	if err == nil && result.DeletedCount == 0 {
		err = store.ErrNotFound
	}
	return err
}

func (t *tx) LatestPlaybook(name string) (latest record.Playbook, err error) {
	err = t.s.playbooks.FindOne(t.ctx, bson.D{{Key: "name", Value: name}}, options.FindOne().SetSort(newestFirst)).Decode(&latest)
	return latest, notFound(err)
}

func (t *tx) AddPlaybook(playbook record.Playbook) error {
	raw, err := encode("the playbook", playbookDocument{ID: revisionID(playbook.Name, playbook.Revision), Playbook: playbook})
	if err == nil {
		_, err = t.s.playbooks.InsertOne(t.ctx, raw)
	}
	return refuseDuplicate(err)
}

func (t *tx) SetPlaybookText(name string, revision int64, text string) error {
	_, err := t.s.playbooks.UpdateOne(t.ctx, bson.D{{Key: "name", Value: name}, {Key: "revision", Value: revision}},
		bson.D{{Key: "$set", Value: bson.D{{Key: "text", Value: text}}}})
	return err
}

func (t *tx) Record(request *record.RequestRecord) error {
	t.request = request
	encoded, err := t.s.encodeRequests(store.RequestList(request))
	if err != nil {
		return err
	}
	return t.s.insertRequests(t.ctx, encoded)
}

func (t *tx) AccessChanged() error {
	_, err := t.s.terms.UpdateOne(t.ctx, byID(termsID), bson.D{{Key: "$inc", Value: bson.D{{Key: "access_revision", Value: 1}}}})
	return err
}

// notFound converts ErrNoDocuments to store.ErrNotFound. Other errors abort the transaction, and are translated after the abort.
func notFound(err error) error {
	if errors.Is(err, mongo.ErrNoDocuments) {
		return store.ErrNotFound
	}
	return err
}
