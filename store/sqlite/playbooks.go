package sqlite

import (
	"context"
	"fmt"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// Playbook reads one revision of a playbook.
func (s *Store) Playbook(ctx context.Context, name string, revision int64) (record.Playbook, error) {
	what := fmt.Sprintf("read playbook %s, revision %d", name, revision)
	var found []record.Playbook
	err := s.read(ctx, what, "SELECT doc FROM playbooks_data WHERE name = ?1 AND (?2 = 0 OR revision = ?2) ORDER BY revision DESC LIMIT 1",
		[]any{name, revision}, appendJSON(&found))
	return first(s, what, found, err)
}

// Playbooks pages through the latest revision of every playbook.
func (s *Store) Playbooks(ctx context.Context, page store.Page) ([]record.Playbook, string, error) {
	var where conditions
	if page.Cursor != "" {
		var name string
		if err := parseCursor(page.Cursor, "playbooks", &name); err != nil {
			return nil, "", err
		}
		where.and("name > ?", name)
	}
	var found []record.Playbook
	err := s.read(ctx, "list playbooks", `SELECT doc FROM playbooks_data latest WHERE `+where.String()+` AND revision =
		(SELECT max(revision) FROM playbooks_data WHERE name = latest.name) ORDER BY name LIMIT ?`,
		append(where.args, limitOf(page)), appendJSON(&found))
	found, next := trim(found, page, func(last record.Playbook) string { return formatCursor("playbooks", last.Name) })
	return found, next, err
}

// Revisions pages through the revisions of the named playbook.
func (s *Store) Revisions(ctx context.Context, name string, page store.Page) ([]record.Playbook, string, error) {
	what := "list revisions of playbook " + name
	where := conditions{terms: []string{"name = ?"}, args: []any{name}}
	if page.Cursor != "" {
		var revision int64
		if err := parseCursor(page.Cursor, "revisions", &revision); err != nil {
			return nil, "", err
		}
		where.and("revision < ?", revision)
	}
	var found []record.Playbook
	err := s.read(ctx, what, "SELECT doc FROM playbooks_data WHERE "+where.String()+" ORDER BY revision DESC LIMIT ?",
		append(where.args, limitOf(page)), appendJSON(&found))
	if err == nil && len(found) == 0 {
		err = s.wrap(what, store.ErrNotFound)
	}
	found, next := trim(found, page, func(last record.Playbook) string { return formatCursor("revisions", last.Revision) })
	return found, next, err
}
