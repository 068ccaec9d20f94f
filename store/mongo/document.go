package mongo

import (
	"bytes"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// maxDocument is MongoDB's size limit for a document.
	maxDocument = 16 << 20
	// maxNesting limits the nesting depth of a document. MongoDB allows 200 levels, but the enclosing command uses some of them.
	maxNesting = 180
)

// registry sets the Go types for untyped values: int64 for integers, []any for lists, and map[string]any for objects.
var registry = func() *bson.Registry {
	r := bson.NewRegistry()
	r.RegisterTypeMapEntry(bson.TypeInt32, reflect.TypeFor[int64]())
	r.RegisterTypeMapEntry(bson.TypeArray, reflect.TypeFor[[]any]())
	r.RegisterTypeMapEntry(bson.TypeEmbeddedDocument, reflect.TypeFor[map[string]any]())
	return r
}()

var bsonOptions = &options.BSONOptions{UseJSONStructTags: true, DefaultDocumentMap: true}

// Each document is a record plus an _id. The ids of a run's documents start with the run's id, so they form one sorted range.
type (
	runDocument struct {
		ID         string `bson:"_id"`
		record.Run `bson:",inline"`
		// IsOpen stores the result of Run.Open, so that OpenRuns can filter on it.
		IsOpen bool `bson:"open"`
	}
	nodeDocument struct {
		ID             string `bson:"_id"`
		record.RunNode `bson:",inline"`
	}
	eventDocument struct {
		ID           string `bson:"_id"`
		record.Event `bson:",inline"`
	}
	playbookDocument struct {
		ID              string `bson:"_id"`
		record.Playbook `bson:",inline"`
	}
	clusterNodeDocument struct {
		ID          clusterNodeID `bson:"_id"`
		record.Node `bson:",inline"`
	}
	clusterNodeID struct {
		ClusterID string `bson:"cluster_id"`
		NodeID    string `bson:"node_id"`
	}
	keyDocument struct {
		ID                       string `bson:"_id"`
		record.IdempotencyRecord `bson:",inline"`
		FinishTS                 *time.Time `bson:"finish_ts,omitempty"`
	}
	auditDocument struct {
		ID                string `bson:"_id"`
		record.AuditEntry `bson:",inline"`
		ExpireTS          *time.Time `bson:"expire_ts,omitempty"`
	}
	termDocument struct {
		ID          string `bson:"_id"`
		record.Term `bson:",inline"`
		// Format is the format of all records, see store.Format.
		Format int `bson:"format,omitempty"`
		// Fences counts the fenced transactions. It exists because a transaction must modify the document to conflict with a new term.
		Fences int64 `bson:"fences"`
		// Leaders lists the sessions of the most recent leaders, oldest first.
		Leaders []leaderSessions `bson:"leaders,omitempty"`
		// CopyID identifies the store.Copy that has filled this store, or is filling it.
		CopyID string `bson:"copy_id,omitempty"`
		// TermAfterCopy is the term that an unfinished copy would have, so that a repeated restore does not lower it.
		TermAfterCopy int64 `bson:"term_after_copy,omitempty"`
		// Former is set if a restore has kept a copy of the store that it has replaced.
		Former *formerCopy `bson:"former,omitempty"`
	}
	leaderSessions struct {
		Term     int64         `bson:"term"`
		Sessions []bson.Binary `bson:"sessions"`
	}
)

func runNodeID(run, node string) string { return run + "/" + node }

func eventID(run string, seq int64) string { return fmt.Sprintf("%s/%012d", run, seq) }

// runOfEvent extracts the run ID from an event's _id.
func runOfEvent(id string) string {
	run, _, _ := strings.Cut(id, "/")
	return run
}

func revisionID(name string, revision int64) string { return fmt.Sprintf("%s/%09d", name, revision) }

// belongsTo returns a filter for a run's documents. It matches only the ids that are greater than "<run>/<after>".
func belongsTo(run, after string) bson.E {
	return bson.E{Key: "_id", Value: bson.D{{Key: "$gt", Value: run + "/" + after}, {Key: "$lt", Value: run + "0"}}} // '0' is the ASCII character after '/'
}

func byID(id any) bson.D { return bson.D{{Key: "_id", Value: id}} }

// encoder is pooled to reuse its buffers.
type encoder struct {
	*bson.Encoder
	out bytes.Buffer
}

var encoders = sync.Pool{New: func() any {
	e := new(encoder)
	e.Encoder = bson.NewEncoder(bson.NewDocumentWriter(&e.out))
	e.SetRegistry(registry)
	e.UseJSONStructTags()
	return e
}}

// encode converts a value to BSON. Errors wrap ErrNotStorable. The argument "what" names the document in error messages.
func encode(what string, value any) (bson.Raw, error) {
	e := encoders.Get().(*encoder)
	// After an error the encoder is stuck in the middle of a document, so do not return the encoder to the pool.
	if err := e.Encode(value); err != nil {
		return nil, fmt.Errorf("%s: %w: %w", what, store.ErrNotStorable, err)
	}
	raw := e.out.Bytes()
	if len(raw) > maxDocument {
		return nil, fmt.Errorf("%s: %w: it takes %d bytes; MongoDB's documents hold at most 16 MiB", what, store.ErrNotStorable, len(raw))
	}
	e.out = bytes.Buffer{}
	encoders.Put(e)
	return raw, nil
}

// nesting returns how deep a document is nested.
func nesting(raw bson.Raw) int {
	deepest := 0
	elements, _ := raw.Elements()
	for _, element := range elements {
		switch value := element.Value(); value.Type {
		case bson.TypeEmbeddedDocument, bson.TypeArray:
			deepest = max(deepest, nesting(value.Value))
		}
	}
	return 1 + deepest
}

var mutableRunFields = store.MutableRunFields()

// runUpdate returns an update that sets the run's non-empty mutable fields and removes the empty ones. It also marks the run as
// open, because every commit writes records that still need a finish_ts from StampFinished.
func runUpdate(run record.Run) (bson.Raw, error) {
	run.Playbook, run.Params, run.Stamped = record.PlaybookCopy{}, nil, false
	raw, err := encode("run "+run.ID, run)
	if err != nil {
		return nil, err
	}
	fields, _ := raw.Elements() // cannot fail, because raw was just encoded
	values := make(map[string]bson.RawValue, len(fields))
	for _, field := range fields {
		values[field.Key()] = field.Value()
	}
	set, unset := bson.D{{Key: "open", Value: true}}, bson.D{}
	for _, name := range mutableRunFields {
		if value, ok := values[name]; ok {
			set = append(set, bson.E{Key: name, Value: value})
		} else {
			unset = append(unset, bson.E{Key: name, Value: ""})
		}
	}
	update := bson.D{{Key: "$set", Value: set}}
	if len(unset) > 0 {
		update = append(update, bson.E{Key: "$unset", Value: unset})
	}
	return encode("run "+run.ID, update)
}
