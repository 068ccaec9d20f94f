package sqlite

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// formatCursor encodes a cursor from the list's name and the sort keys of the last item on the page.
func formatCursor(list string, keys ...any) string {
	text, _ := json.Marshal(append([]any{list}, keys...))
	return base64.RawURLEncoding.EncodeToString(text)
}

// parseCursor checks that a cursor belongs to the named list, and decodes its sort keys into the given pointers.
func parseCursor(cursor, list string, keys ...any) error {
	var parts []json.RawMessage
	raw, err := base64.RawURLEncoding.DecodeString(cursor)
	if err == nil {
		err = json.Unmarshal(raw, &parts)
	}
	if err == nil && len(parts) != len(keys)+1 {
		err = errOtherList
	}
	for i, key := range append([]any{new(string)}, keys...) {
		if err == nil {
			err = json.Unmarshal(parts[i], key)
		}
		if name, ok := key.(*string); i == 0 && ok && err == nil && *name != list {
			err = errOtherList
		}
	}
	if err != nil {
		return fmt.Errorf("cursor %q: %w: %w", cursor, err, store.ErrConflict)
	}
	return nil
}

var errOtherList = errors.New("it is of another list")

// limitOf returns the SQL LIMIT for a page. It asks for one extra row, which shows whether there is a next page.
func limitOf(page store.Page) int {
	if page.Limit <= 0 {
		return -1
	}
	return page.Limit + 1
}

// trim removes the items beyond the page limit, and returns the cursor of the next page, if there is one.
func trim[T any](items []T, page store.Page, cursorAfter func(last T) string) ([]T, string) {
	if page.Limit <= 0 || len(items) <= page.Limit {
		return items, ""
	}
	items = items[:page.Limit]
	return items, cursorAfter(items[page.Limit-1])
}

// conditions builds a WHERE clause whose terms are joined by AND.
type conditions struct {
	terms []string
	args  []any
}

func (c *conditions) and(term string, args ...any) {
	c.terms = append(c.terms, term)
	c.args = append(c.args, args...)
}

// andOneOf requires the column to have one of the given values. It adds no condition if there are no values.
func andOneOf[T ~string](c *conditions, column string, values []T) {
	if len(values) > 0 {
		c.terms = append(c.terms, column+" IN "+tuples(1, len(values)))
		for _, value := range values {
			c.args = append(c.args, string(value))
		}
	}
}

// andFor requires the run's cluster and playbook to match one of the bindings. It adds nothing if bindings is empty.
func andFor(c *conditions, bindings []record.Binding) {
	var alternatives []string
	for i := range bindings {
		matches := func(column string, patterns []string) string {
			for _, pattern := range patterns {
				c.args = append(c.args, pattern)
			}
			return "(" + strings.TrimSuffix(strings.Repeat(column+" GLOB ? OR ", len(patterns)), " OR ") + ")"
		}
		alternatives = append(alternatives, matches("cluster", bindings[i].Clusters)+" AND "+matches(playbookOfRun, bindings[i].Playbooks))
	}
	if len(alternatives) > 0 {
		c.terms = append(c.terms, "("+strings.Join(alternatives, " OR ")+")")
	}
}

func (c *conditions) String() string {
	return strings.Join(append([]string{"true"}, c.terms...), " AND ")
}
