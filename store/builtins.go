package store

import (
	"context"
	"fmt"

	"github.com/replicante-io/playbooks/record"
)

// WithBuiltins wraps a Store so that its Playbook and Revisions methods also find the built-in playbooks. The Playbooks method does
// not list them.
type WithBuiltins struct {
	Store
	Builtins []record.Playbook // all revisions, sorted newest first for each playbook
}

// Playbook implements Store.
func (s WithBuiltins) Playbook(ctx context.Context, name string, revision int64) (record.Playbook, error) {
	if !record.IsBuiltin(name) {
		return s.Store.Playbook(ctx, name, revision)
	}
	for _, p := range s.revisions(name) {
		if revision == 0 || p.Revision == revision {
			return p, nil
		}
	}
	return record.Playbook{}, fmt.Errorf("playbook %s: %w", name, ErrNotFound)
}

// Revisions implements Store. All revisions of a built-in playbook are returned in one page.
func (s WithBuiltins) Revisions(ctx context.Context, name string, page Page) ([]record.Playbook, string, error) {
	if !record.IsBuiltin(name) {
		return s.Store.Revisions(ctx, name, page)
	}
	return s.revisions(name), "", nil
}

func (s WithBuiltins) revisions(name string) (found []record.Playbook) {
	for _, p := range s.Builtins {
		if p.Name == name {
			found = append(found, p)
		}
	}
	return found
}
