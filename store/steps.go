package store

import (
	"fmt"

	"github.com/replicante-io/playbooks/record"
)

// Steps lead from schema 1 on: the first to schema 2, the next to schema 3. A step that was released is never changed.
//
// What older versions can live with needs no step, and none can be taken back: a new collection, index or field is only added. A step is for
// what an older version would misread, or lose when it writes a record again. The leader takes it once all replicas know it (see
// Store.Upgrade); until then record.Term.Schema says what must not be written yet.
var Steps []Step

// Step takes all records of a store from one schema to the next.
type Step struct {
	Name string // what changes, for the log
	// Changes are by collection; the terms record has none.
	Changes map[string]Change
}

// Change returns which fields of a record have to change, each with its value, nil for one that has to go; none if the record is as it has
// to be: it is called again for records that it has changed. Whole numbers are int64, and times are what the store has in their place.
type Change func(stored record.Document) record.Document

// Schema is the latest schema that is known.
func (c *Config) Schema() int { return 1 + len(c.steps()) }

// StepTo is the step that leads to a schema.
func (c *Config) StepTo(schema int) Step { return c.steps()[schema-2] }

func (c *Config) steps() []Step {
	if c.Steps != nil {
		return c.Steps
	}
	return Steps
}

// NewerSchema is why a version that knows schemas up to known cannot use a store.
func NewerSchema(found, known int) error {
	return fmt.Errorf("%w: a newer version has changed it to schema %d, and this version knows schema %d: use that version or a later one, or "+
		"restore a backup from before: see docs/operations/upgrade.md", ErrUnusable, found, known)
}
