package mongo

import (
	"context"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// The terms record of an unfinished copy has this schema and term. Versions that know nothing of copies refuse such a schema too. The
	// term stops a process that has just read term 0, and is about to begin term 1.
	unfinishedSchema = math.MaxInt32
	unfinishedTerm   = -1
	// scanTimeout limits the counting or indexing of a whole copy.
	scanTimeout = time.Hour
)

// ErrUnfinishedCopy means that the store awaits a copy, or holds a part of one.
var ErrUnfinishedCopy = fmt.Errorf("%w: it is an unfinished copy: run `replicore store restore` to its end, or `replicore apply` or `replicore store copy` on the machine with the old store", store.ErrUnusable)

var _ store.CopyTarget = (*Store)(nil)

// ReserveCopy makes every version of replicore refuse the store until an installation has been copied into it. It does not disturb a
// copy that has begun. An empty installation stands for any, as before a restore.
func (s *database) ReserveCopy(ctx context.Context, installation string) (err error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	for range 2 { // another machine may make the same reservation just now
		var found termDocument
		if found, err = s.checkTarget(ctx, installation); found.Schema == unfinishedSchema && installation == "" {
			return nil
		} else if err != nil || found.Schema == unfinishedSchema {
			break
		}
		if err = s.markUnfinished(ctx, &found, termDocument{Term: record.Term{Installation: installation}, CopyID: "reserved"}); err == nil {
			break
		}
	}
	return err
}

// checkTarget returns the terms record, if there is one. It fails unless a copy may replace all records.
func (s *database) checkTarget(ctx context.Context, installation string) (termDocument, error) {
	found, err := s.readTerms(ctx)
	switch {
	case errors.Is(err, store.ErrNotFound):
		err = s.requireEmpty(ctx)
	case errors.Is(err, ErrUnfinishedCopy) && found.Installation == installation:
		err = nil
	case errors.Is(err, ErrUnfinishedCopy):
		err = s.occupied("an unfinished copy of another installation")
	case err != nil:
	case found.CopyID != "":
		err = s.occupied("a complete copy of a store")
	case found.Term.Term != 0:
		err = s.occupied(fmt.Sprintf("a store that has had a leader (term %d)", found.Term.Term))
	default:
		err = s.requireEmpty(ctx)
	}
	return found, err
}

// markUnfinished replaces the terms record that was found. The argument next is the record that will finish the copy.
func (s *database) markUnfinished(ctx context.Context, found *termDocument, next termDocument) error {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	marked := termDocument{ID: termsID, Term: next.Term, CopyID: next.CopyID, TermAfterCopy: next.Term.Term, Former: next.Former}
	marked.Term.Term, marked.Schema = unfinishedTerm, unfinishedSchema
	_, err := s.terms.ReplaceOne(ctx, unchangedTerms(found), marked, options.Replace().SetUpsert(true))
	if mongo.IsDuplicateKeyError(err) {
		return s.occupied("a store that another process has just begun to use")
	}
	if err != nil {
		return fmt.Errorf("begin the copy: %w", translate(err))
	}
	return nil
}

// BeginCopy implements store.CopyTarget.
func (s *database) BeginCopy(ctx context.Context, copyID string, term record.Term) error {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	if err := s.RequireServer(ctx); err != nil {
		return err
	}
	found, err := s.checkTarget(ctx, term.Installation)
	if err != nil {
		return err
	}
	if err := s.markUnfinished(ctx, &found, termDocument{Term: term, CopyID: copyID}); err != nil {
		return err
	}
	return s.dropCollections(ctx)
}

func (s *database) dropCollections(ctx context.Context) error {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	for _, c := range store.Collections {
		if err := s.db.Collection(c.Name).Drop(ctx); err != nil {
			return fmt.Errorf("empty collection %s: %w", c.Name, translate(err))
		}
	}
	return nil
}

// unchangedTerms returns a filter that matches the terms record until a term or a copy begins, or a copy ends.
func unchangedTerms(found *termDocument) bson.M {
	filter := bson.M{"_id": termsID, "term": found.Term.Term, "copy_id": nil}
	if found.CopyID != "" {
		filter["copy_id"] = found.CopyID
	}
	return filter
}

func (s *database) occupied(by string) error {
	return fmt.Errorf("database %s holds %s: name an empty database in store.database", s.config.Database, by)
}

// requireEmpty protects another program's collections that happen to have one of our names.
func (s *database) requireEmpty(ctx context.Context) error {
	for _, c := range store.Collections {
		if used, err := hasRecords(ctx, s.db.Collection(c.Name)); err != nil {
			return translate(err)
		} else if used {
			return s.occupied("other data, in collection " + c.Name)
		}
	}
	return nil
}

// InsertCopied implements store.CopyTarget.
func (s *database) InsertCopied(ctx context.Context, c store.Collection, batch []store.CopiedRecord) error {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	docs, err := encodeCopied(batch)
	if err == nil {
		_, err = s.db.Collection(c.Name).InsertMany(ctx, docs)
	}
	return translate(err)
}

// CompareCopied implements store.CopyTarget.
func (s *database) CompareCopied(ctx context.Context, c store.Collection, batch []store.CopiedRecord) error {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	docs, err := encodeCopied(batch)
	if err != nil {
		return err
	}
	var ids bson.A
	for _, doc := range docs {
		ids = append(ids, doc.Lookup("_id"))
	}
	found, err := findAll[bson.Raw](ctx, s.db.Collection(c.Name), byID(bson.M{"$in": ids}), options.Find())
	if err != nil {
		return translate(err)
	}
	stored := map[string]bson.Raw{}
	for _, doc := range found {
		stored[string(doc.Lookup("_id").Value)] = doc
	}
	for _, doc := range docs {
		if id := doc.Lookup("_id"); !sameDocument(doc, stored[string(id.Value)]) {
			return fmt.Errorf("record %s is missing or different in the target", id)
		}
	}
	return nil
}

// sameDocument ignores the order of fields, because a Go map is encoded in a random order.
func sameDocument(a, b bson.Raw) bool {
	var values [2]map[string]any
	for i, raw := range []bson.Raw{a, b} {
		if err := (bson.RawValue{Type: bson.TypeEmbeddedDocument, Value: raw}).UnmarshalWithRegistry(registry, &values[i]); err != nil {
			return false
		}
	}
	return reflect.DeepEqual(values[0], values[1])
}

// CountCopied implements store.CopyTarget.
func (s *database) CountCopied(ctx context.Context, c store.Collection) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, scanTimeout)
	defer cancel()
	count, err := s.db.Collection(c.Name).CountDocuments(ctx, bson.D{})
	return int(count), translate(err)
}

// IndexCopied implements store.CopyTarget.
func (s *database) IndexCopied(ctx context.Context, term record.Term) error {
	ctx, cancel := context.WithTimeout(ctx, scanTimeout)
	defer cancel()
	return translate(s.createMissing(ctx, term))
}

// FinishCopy implements store.CopyTarget.
func (s *database) FinishCopy(ctx context.Context, copyID string, term record.Term) error {
	return s.finishCopy(ctx, termDocument{ID: termsID, Term: term, Format: store.Format, CopyID: copyID})
}

func (s *database) finishCopy(ctx context.Context, terms termDocument) error {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	copyID, term := terms.CopyID, terms.Term
	unfinished := bson.M{"_id": termsID, "term": unfinishedTerm, "copy_id": copyID}
	result, err := s.terms.ReplaceOne(ctx, unfinished, terms)
	if err != nil || result.MatchedCount == 1 {
		return translate(err)
	}
	switch found, err := s.readTerms(ctx); {
	case err != nil && !errors.Is(err, store.ErrNotFound) && !errors.Is(err, ErrUnfinishedCopy):
		return err
	case found.CopyID != copyID:
		return fmt.Errorf("the source has been moved already, and database %s does not hold that copy: check store.url and store.database, "+
			"or see \"Go back\" in docs/install/grow.md", s.config.Database)
	case found.Term.Term != term.Term:
		return fmt.Errorf("the store has been copied already, and database %s has had a leader since: nothing was changed", s.config.Database)
	}
	return nil
}

func encodeCopied(batch []store.CopiedRecord) (docs []bson.Raw, err error) {
	docs = make([]bson.Raw, len(batch))
	for i, copied := range batch {
		what := "record " + strings.Join(copied.Key.Parts, "/")
		if doc := ownDocument(copied); doc != nil {
			docs[i], err = encode(what, doc)
		} else {
			docs[i], err = encodeWithKey(what, copied)
		}
		if err != nil {
			return nil, err
		}
	}
	return docs, nil
}

// ownDocument returns a record in its document type. It returns nil for the records of a store.Table, which need only their key.
func ownDocument(copied store.CopiedRecord) any {
	switch r := copied.Record.(type) {
	case *record.Playbook:
		return playbookDocument{revisionID(r.Name, r.Revision), *r}
	case *record.Run:
		return runDocument{r.ID, *r, r.Open()}
	case *record.RunNode:
		return nodeDocument{runNodeID(copied.Key.Parts[0], copied.Key.Parts[1]), *r}
	case *record.Event:
		return eventDocument{eventID(copied.Key.Parts[0], r.Seq), *r}
	case *record.Delivery:
		return deliveryDocument{deliveryID(r.RunID, r.Hook), *r, copied.ExpiryTS}
	case *record.IdempotencyRecord:
		return keyDocument{r.Key, *r, copied.ExpiryTS}
	case *record.HistoryEntry:
		return historyDocument{r.ID, *r, r.LastTS}
	case *record.AuditEntry:
		return auditDocument{r.ID, *r, copied.ExpiryTS}
	}
	return nil
}

func encodeWithKey(what string, copied store.CopiedRecord) (bson.Raw, error) {
	raw, err := encode(what, copied.Record)
	if err != nil {
		return nil, err
	}
	doc := byKey(copied.Key)
	fields, _ := raw.Elements() // cannot fail, because raw was just encoded
	for _, field := range fields {
		doc = append(doc, bson.E{Key: field.Key(), Value: field.Value()})
	}
	return encode(what, doc)
}
