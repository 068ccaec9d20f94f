package storetest

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// Upgrade migrates the runs and their node records to the given schema.
func (m *Memory) Upgrade(ctx context.Context, term int64, schema int) (record.Term, error) {
	var upgraded record.Term
	err := m.write(ctx, "Upgrade", func() error {
		if err := m.fence(term); err != nil {
			return err
		}
		for m.term.Schema < schema {
			changes := m.config.StepTo(m.term.Schema + 1).Changes
			for collection, change := range changes {
				if err := m.changeAll(collection, change); err != nil {
					return err
				}
			}
			m.term.Schema++
		}
		upgraded = *m.term
		return nil
	})
	return upgraded, err
}

func (m *Memory) changeAll(collection string, change store.Change) error {
	for _, run := range m.runs {
		switch collection {
		case "playbook_runs":
			if err := changeRecord(&run.run, change); err != nil {
				return err
			}
		case "playbook_run_agents":
			for name, node := range run.nodes {
				if err := changeRecord(&node, change); err != nil {
					return err
				}
				run.nodes[name] = node
			}
		default:
			return fmt.Errorf("collection %s cannot be changed: %w", collection, store.ErrUnusable)
		}
	}
	return nil
}

// changeRecord applies a migration to the JSON form of a record, like a store that keeps records as JSON.
func changeRecord[T any](value *T, change store.Change) error {
	var document record.Document
	text, err := json.Marshal(value)
	if err == nil {
		err = json.Unmarshal(text, &document)
	}
	if err != nil {
		return err
	}
	for name, field := range change(document) {
		if document[name] = field; field == nil {
			delete(document, name)
		}
	}
	if text, err = json.Marshal(document); err != nil {
		return err
	}
	var changed T
	err = json.Unmarshal(text, &changed)
	*value = changed
	return err
}
