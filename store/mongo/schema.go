package mongo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/google/uuid"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// index is an index that a collection needs.
type index struct {
	name    string
	keys    bson.D
	unique  bool
	partial bson.D
	expires int32 // the TTL in seconds; 0 if this is not a TTL index
	// earlier, if set, is the first release's definition of this index. Init replaces such an index.
	earlier *index
	// late is true if Maintain may build the index in the background, instead of Init. See late_indexes.go.
	late bool
}

// collectionSchema is a collection that the database must have.
type collectionSchema struct {
	collection *mongo.Collection
	indexes    []index
}

// schema returns the required collections and indexes. The TTL comes from the terms record.
func (s *database) schema(term record.Term) []collectionSchema {
	finished := bson.E{Key: "finish_ts", Value: bson.D{{Key: "$exists", Value: true}}} // unfinished runs need no index entries
	expiry := index{
		name: "expiry", keys: bson.D{{Key: "finish_ts", Value: 1}}, expires: expireAfter(term.FinishedTTLSeconds), partial: bson.D{finished},
	}
	// A run must not expire before finish_ts is set on its related records. Otherwise those records would never expire.
	runExpiry := expiry
	runExpiry.partial, runExpiry.earlier = bson.D{finished, {Key: "open", Value: false}}, &expiry
	open := bson.D{{Key: "open", Value: true}}
	return []collectionSchema{
		{s.playbooks, []index{{name: "revisions", keys: newestFirst, unique: true}}},
		{s.runs, []index{
			runExpiry,
			{name: "newest", keys: bson.D{{Key: "created_ts", Value: -1}, {Key: "_id", Value: -1}}},
			{name: "newest_of_cluster", keys: bson.D{{Key: "cluster", Value: 1}, {Key: "created_ts", Value: -1}, {Key: "_id", Value: -1}}},
			{name: "newest_of_playbook", late: true,
				keys: bson.D{{Key: "playbook.name", Value: 1}, {Key: "created_ts", Value: -1}, {Key: "_id", Value: -1}, {Key: "cluster", Value: 1}}},
			{name: "open", keys: bson.D{{Key: "open", Value: 1}}, partial: open,
				earlier: &index{keys: bson.D{{Key: "open", Value: 1}, {Key: "created_ts", Value: 1}, {Key: "_id", Value: 1}}, partial: open}},
		}},
		{s.agents, []index{expiry, {name: "failed", keys: failedKeys, partial: bson.D{everFailed}, late: true}}},
		{s.events, []index{expiry}},
		{s.deliveries, []index{expiry}},
		{s.nodes, []index{{name: "by_name", keys: bson.D{{Key: "cluster_id", Value: 1}, {Key: "node_id", Value: 1}}, unique: true}}},
		{s.history(), []index{
			expiry,
			{name: "newest", late: true, keys: bson.D{{Key: "ts", Value: -1}, {Key: "_id", Value: -1}, {Key: "cluster", Value: 1}}},
			{name: "newest_of_cluster", keys: bson.D{{Key: "cluster", Value: 1}, {Key: "ts", Value: -1}, {Key: "_id", Value: -1}}},
		}},
		{s.schedules, nil},
		{s.freezes, nil},
		{s.table(store.TableClusters), nil},
		{s.audit, []index{
			{name: "expiry", keys: bson.D{{Key: "expire_ts", Value: 1}}, expires: 1},
			{name: "newest", keys: bson.D{{Key: "ts", Value: -1}, {Key: "_id", Value: -1}}},
		}},
		{s.tokens, []index{{name: "expiry", keys: bson.D{{Key: "expire_ts", Value: 1}}, expires: int32(store.TokenKept / time.Second)}}},
		{s.bindings, nil},
		{s.disabled, nil},
		{s.table(store.TableEnrolments), nil},
		{s.terms, nil},
		{s.keys, []index{expiry, {name: "of_run", keys: bson.D{{Key: "run_id", Value: 1}}, partial: bson.D{{Key: "run_id", Value: bson.D{{Key: "$exists", Value: true}}}}}}},
	}
}

// expireAfter converts a TTL to an index's expireAfterSeconds. A TTL of 0 (forever) becomes the largest value allowed.
func expireAfter(seconds int64) int32 {
	if seconds <= 0 {
		return math.MaxInt32
	}
	return int32(min(seconds, math.MaxInt32))
}

// Init implements store.Store.
func (s *database) Init(ctx context.Context) error {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	if err := s.RequireServer(ctx); err != nil {
		return fmt.Errorf("set up the store: %w", err)
	}
	if err := s.init(ctx); err != nil {
		return fmt.Errorf("set up the store: %w", translate(err))
	}
	return nil
}

func (s *database) init(ctx context.Context) error {
	doc, err := s.readTerms(ctx)
	switch {
	case errors.Is(err, store.ErrNotFound):
		doc.Term = s.config.NewTerm(uuid.NewString())
	case err != nil:
		return err
	case s.config.ChangeTTL(&doc.Term):
		if err := s.setTTL(ctx, doc.FinishedTTLSeconds); err != nil {
			return err
		}
	}
	return s.createMissing(ctx, doc.Term)
}

// createMissing creates the collections, their indexes and the terms record, as far as they do not exist.
func (s *database) createMissing(ctx context.Context, term record.Term) error {
	for _, want := range s.schema(term) {
		if err := s.createCollection(ctx, want); err != nil {
			return err
		}
	}
	// Create the terms record last, so that its presence proves that the setup is complete.
	for _, created := range []struct {
		id     string
		fields any
	}{
		{barrierID, bson.D{{Key: "reads", Value: 0}}},
		{termsID, struct {
			record.Term `bson:",inline"`
			Format      int `bson:"format"`
		}{term, store.Format}},
	} {
		_, err := s.terms.UpdateOne(ctx, byID(created.id), bson.D{{Key: "$setOnInsert", Value: created.fields}}, options.UpdateOne().SetUpsert(true))
		if err != nil && !mongo.IsDuplicateKeyError(err) {
			return fmt.Errorf("create the terms record: %w", err)
		}
	}
	return nil
}

// setTTL records the TTL of the installation. The indexes are changed afterwards; if that is interrupted, the next Init finishes it.
func (s *database) setTTL(ctx context.Context, seconds int64) error {
	_, err := s.terms.UpdateOne(ctx, byID(termsID), bson.D{{Key: "$set", Value: bson.D{{Key: "finished_ttl_seconds", Value: seconds}}}})
	if err != nil {
		return fmt.Errorf("record how long finished runs are kept: %w", err)
	}
	return nil
}

// createCollection creates a collection and its indexes, or corrects them. If a conflicting index was created by somebody else, it
// fails rather than change that index.
func (s *database) createCollection(ctx context.Context, want collectionSchema) error {
	name := want.collection.Name()
	differences, err := s.compare(ctx, want)
	if err != nil {
		return err
	}
	var missing []mongo.IndexModel
	for _, d := range differences {
		switch {
		case d.missing != nil:
			// An interruption after the drop is harmless, because the next Init creates the missing index.
			if d.replaces {
				if err := want.collection.Indexes().DropOne(ctx, d.missing.name); err != nil {
					return fmt.Errorf("drop the earlier index %s of collection %s: %w", d.missing.name, name, err)
				}
			}
			missing = append(missing, indexModel(*d.missing))
		case d.expiry != nil:
			if err := s.changeExpiry(ctx, want.collection, d.want, *d.expiry); err != nil {
				return fmt.Errorf("change the expiry of collection %s: %w", name, err)
			}
		default:
			return fmt.Errorf("%w: %s", store.ErrUnusable, d.text)
		}
	}
	if len(missing) > 0 { // creating an index also creates its collection
		if err := createIndexes(ctx, want.collection, missing...); err != nil {
			return fmt.Errorf("create the indexes of collection %s: %w", name, err)
		}
	}
	if len(want.indexes) == 0 {
		if err := s.db.CreateCollection(ctx, name); err != nil && !hasCode(err, codeNamespaceExists) {
			return fmt.Errorf("create collection %s: %w", name, err)
		}
	}
	return nil
}

// createIndexes builds indexes and waits for a majority of the members. By default MongoDB would wait even for members that are down.
func createIndexes(ctx context.Context, collection *mongo.Collection, indexes ...mongo.IndexModel) error {
	_, err := collection.Indexes().CreateMany(ctx, indexes, options.CreateIndexes().SetCommitQuorumMajority())
	return err
}

// indexModel converts an index to the MongoDB driver's format.
func indexModel(want index) mongo.IndexModel {
	opts := options.Index().SetName(want.name)
	if want.unique {
		opts.SetUnique(true)
	}
	if want.partial != nil {
		opts.SetPartialFilterExpression(want.partial)
	}
	if want.expires > 0 {
		opts.SetExpireAfterSeconds(want.expires)
	}
	return mongo.IndexModel{Keys: want.keys, Options: opts}
}

// difference describes an index that is missing, has the wrong TTL, or was not created by this program.
type difference struct {
	text     string // the problem and its remedy
	missing  *index
	replaces bool // true if an earlier version's index must be dropped first
	expiry   *existingIndex
	want     index
}

// existingIndex is an index as the server describes it.
type existingIndex struct {
	Name    string   `bson:"name"`
	Key     bson.D   `bson:"key"`
	Unique  bool     `bson:"unique"`
	Partial bson.Raw `bson:"partialFilterExpression"`
	Expires *float64 `bson:"expireAfterSeconds"`
}

// compare lists how the indexes of a collection differ from the schema. It ignores missing late indexes if the collection has records.
func (s *database) compare(ctx context.Context, want collectionSchema) ([]difference, error) {
	all, err := listIndexes(ctx, want.collection)
	if err != nil {
		return nil, err
	}
	var differences []difference
	for _, index := range want.indexes {
		d, differs := compareIndex(want.collection, index, all)
		if d.missing != nil && index.late {
			used, err := hasRecords(ctx, want.collection)
			if err != nil {
				return nil, err
			}
			differs = !used
		}
		if differs {
			differences = append(differences, d)
		}
	}
	return differences, nil
}

func listIndexes(ctx context.Context, collection *mongo.Collection) ([]existingIndex, error) {
	var all []existingIndex
	cursor, err := collection.Indexes().List(ctx)
	if err == nil {
		err = cursor.All(ctx, &all)
	}
	if err != nil {
		return nil, fmt.Errorf("list the indexes of %s: %w", collection.Name(), err)
	}
	return all, nil
}

// compareIndex reports whether an existing index differs from its wanted definition, and how.
func compareIndex(collection *mongo.Collection, want index, all []existingIndex) (difference, bool) {
	name := collection.Name()
	for _, have := range all {
		same := formatKeys(have.Key) == formatKeys(want.keys)
		switch {
		case !same && have.Name != want.name:
			continue
		case want.earlier != nil && have.Name == want.name && have.is(*want.earlier):
			text := fmt.Sprintf("index %q of collection %s is that of an earlier version: run `replicore store init`", want.name, name)
			return difference{text: text, missing: &want, replaces: true}, true
		case !same, have.Unique != want.unique, (len(have.Partial) > 0) != (len(want.partial) > 0):
			text := fmt.Sprintf("index %q of collection %s is not ours: it has keys %s, unique %t, partial %t instead of keys %s, unique %t, partial %t: drop it with db.%s.dropIndex(%q), then run `replicore store init`",
				have.Name, name, formatKeys(have.Key), have.Unique, len(have.Partial) > 0, formatKeys(want.keys), want.unique, len(want.partial) > 0, name, have.Name)
			return difference{text: text}, true
		case want.expires > 0 && (have.Expires == nil || int32(*have.Expires) != want.expires):
			text := fmt.Sprintf("finished records expire from collection %s after %s instead of %d s: run `replicore store init`", name, formatExpiry(have.Expires), want.expires)
			return difference{text: text, expiry: &have, want: want}, true
		default:
			return difference{}, false
		}
	}
	return difference{text: fmt.Sprintf("index %q of collection %s is missing: run `replicore store init`", want.name, name), missing: &want}, true
}

// is reports whether two indexes have the same keys and the same partial filter.
func (i *existingIndex) is(other index) bool {
	partial, err := bson.Marshal(other.partial)
	return err == nil && formatKeys(i.Key) == formatKeys(other.keys) && bytes.Equal(i.Partial, partial)
}

func formatExpiry(seconds *float64) string {
	if seconds == nil {
		return "no time"
	}
	return fmt.Sprintf("%.0f s", *seconds)
}

// changeExpiry changes the TTL of an index with collMod. If the user has only the readWrite role, it drops and recreates the index.
func (s *database) changeExpiry(ctx context.Context, collection *mongo.Collection, want index, have existingIndex) error {
	err := s.db.RunCommand(ctx, bson.D{{Key: "collMod", Value: collection.Name()}, {Key: "index", Value: bson.D{
		{Key: "name", Value: have.Name}, {Key: "expireAfterSeconds", Value: want.expires},
	}}}).Err()
	if !hasCode(err, codeUnauthorized) {
		return err
	}
	if err := collection.Indexes().DropOne(ctx, have.Name); err != nil {
		return err
	}
	_, err = collection.Indexes().CreateOne(ctx, indexModel(want))
	return err
}

// formatKeys formats an index's keys in the syntax of the MongoDB shell.
func formatKeys(of bson.D) string {
	texts := make([]string, len(of))
	for i, e := range of {
		texts[i] = fmt.Sprintf("%s: %v", e.Key, e.Value)
	}
	return "{" + strings.Join(texts, ", ") + "}"
}
