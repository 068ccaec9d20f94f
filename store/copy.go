package store

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// Collection is a collection that Copy copies.
type Collection struct {
	Name string
	New  func() any // returns a pointer to an empty record
}

func collectionOf[T any](name Table) Collection {
	return Collection{string(name), func() any { return new(T) }}
}

// Collections lists all collections but terms, whose only record completes a copy.
var Collections = []Collection{
	collectionOf[record.Playbook]("playbooks"),
	collectionOf[record.Run]("playbook_runs"),
	collectionOf[record.RunNode]("playbook_run_agents"),
	collectionOf[record.Event]("playbook_run_events"),
	collectionOf[record.Delivery]("deliveries"),
	collectionOf[record.IdempotencyRecord]("idempotency_keys"),
	collectionOf[record.HistoryEntry]("cluster_history"),
	collectionOf[record.AuditEntry]("audit"),
	collectionOf[record.Node](TableNodes),
	collectionOf[record.Schedule](TableSchedules),
	collectionOf[record.Freeze](TableFreezes),
	collectionOf[record.Cluster](TableClusters),
	collectionOf[record.ConditionRecord](TableConditions),
	collectionOf[record.Token](TableTokens),
	collectionOf[record.Binding](TableBindings),
	collectionOf[record.DisabledNode](TableDisabled),
	collectionOf[record.Enrolment](TableEnrolments),
}

// CopiedRecord is a record on its way to another store.
type CopiedRecord struct {
	Key    Key
	Record any // see Collection.New
	// ExpiryTS is the time on which the record's expiry is based, if that is not one of its fields: the expire_ts of an audit entry, or the
	// finish_ts of a delivery or an idempotency key.
	ExpiryTS *time.Time
}

// CopySource is a store that nobody else can change.
type CopySource interface {
	Term() record.Term
	// MovedBy returns the ID that MarkMoved has stored, or "".
	MovedBy() string
	Count(ctx context.Context, c Collection) (int, error)
	// Read passes all records to each(), in batches of a bounded size.
	Read(ctx context.Context, c Collection, each func([]CopiedRecord) error) error
	// MarkMoved makes every version of replicore refuse the store. The target's name is for messages.
	MarkMoved(copyID, target string) error
}

// CopyTarget is a store that can take the records of another. Its methods are called in this order.
type CopyTarget interface {
	// BeginCopy makes every version of replicore refuse the store, and empties it. It refuses a store that has had a leader.
	BeginCopy(ctx context.Context, copyID string, term record.Term) error
	InsertCopied(ctx context.Context, c Collection, batch []CopiedRecord) error
	// CompareCopied fails if a record is missing or differs.
	CompareCopied(ctx context.Context, c Collection, batch []CopiedRecord) error
	CountCopied(ctx context.Context, c Collection) (int, error)
	// IndexCopied builds the indexes. No record expires before that, so both sides can be compared exactly.
	IndexCopied(ctx context.Context, term record.Term) error
	// FinishCopy makes the store usable, if it holds that copy. It can be repeated until the store has had a leader.
	FinishCopy(ctx context.Context, copyID string, term record.Term) error
}

// Copy moves an installation to another store. At no moment can both stores have a leader.
type Copy struct {
	From       CopySource
	To         CopyTarget
	TargetName string // without a password
	// Progress is called after each batch. The verb is "copied" or "compared".
	Progress func(verb, collection string, done, total int)
}

// Run copies and compares all records, retires the source, and only then makes the target usable.
//
// It can be repeated after any failure. Until the source is retired, a repeat starts over, because the source may have been used since.
func (c *Copy) Run(ctx context.Context) error {
	id := c.From.MovedBy()
	if id == "" {
		id = rand.Text()
		if err := c.fill(ctx, id); err != nil {
			return err
		}
		if err := c.From.MarkMoved(id, c.TargetName); err != nil {
			return err
		}
	}
	return c.To.FinishCopy(ctx, id, c.From.Term())
}

func (c *Copy) fill(ctx context.Context, id string) error {
	if err := c.To.BeginCopy(ctx, id, c.From.Term()); err != nil {
		return err
	}
	for _, collection := range Collections {
		if _, err := c.pass(ctx, "copied", collection, c.To.InsertCopied); err != nil {
			return fmt.Errorf("copy %s: %w", collection.Name, err)
		}
	}
	for _, collection := range Collections {
		if err := c.compare(ctx, collection); err != nil {
			return fmt.Errorf("compare %s: %w", collection.Name, err)
		}
	}
	return c.To.IndexCopied(ctx, c.From.Term())
}

func (c *Copy) compare(ctx context.Context, collection Collection) error {
	want, err := c.pass(ctx, "compared", collection, c.To.CompareCopied)
	if err != nil {
		return err
	}
	got, err := c.To.CountCopied(ctx, collection)
	if err == nil && got != want {
		return fmt.Errorf("the source has %d records, and the target has %d", want, got)
	}
	return err
}

// pass calls do() for each batch of a collection, and returns the number of records.
func (c *Copy) pass(ctx context.Context, verb string, collection Collection, do func(context.Context, Collection, []CopiedRecord) error) (int, error) {
	total, err := c.From.Count(ctx, collection)
	if err != nil || total == 0 {
		return 0, err
	}
	done := 0
	return total, c.From.Read(ctx, collection, func(batch []CopiedRecord) error {
		if err := do(ctx, collection, batch); err != nil {
			return err
		}
		done += len(batch)
		c.Progress(verb, collection.Name, done, total)
		return nil
	})
}
