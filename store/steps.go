package store

import (
	"fmt"

	"github.com/replicante-io/playbooks/record"
)

// Steps lists the schema migrations. The first step leads from schema 1 to schema 2, and so on. Never change a released step.
//
// A step cannot be undone, so add one only if an older version would misread a record, or lose data when it rewrites the record. A
// new collection, index or field that older versions tolerate needs no step.
//
// The leader runs a step once all replicas support it (see Store.Upgrade). Until then, writers must keep to the schema in
// record.Term.Schema.
var Steps []Step

// Step migrates all records of a store from one schema to the next.
type Step struct {
	Name string // describes the change in the log
	// Changes maps a collection's name to its migration. The terms record cannot be migrated this way.
	Changes map[string]Change
}

// Change migrates one record. It returns the fields to update, with a nil value for each field to remove. It may be called again for
// a record that it has already migrated, and must then return no fields. Integers are int64, and times have the database's own
// representation.
type Change func(stored record.Document) record.Document

// Schema returns the latest schema that this version supports.
func (c *Config) Schema() int { return 1 + len(c.steps()) }

// StepTo returns the step that migrates a store to the given schema.
func (c *Config) StepTo(schema int) Step { return c.steps()[schema-2] }

func (c *Config) steps() []Step {
	if c.Steps != nil {
		return c.Steps
	}
	return Steps
}

// NewerSchema returns the error for a store whose schema is newer than this version supports.
func NewerSchema(found, known int) error {
	return fmt.Errorf("%w: a newer version has changed it to schema %d, and this version knows schema %d: use that version or a later one, or "+
		"restore a backup from before: see docs/operations/upgrade.md", ErrUnusable, found, known)
}
