package store

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
)

// Page selects a part of a list. Cursor is "" or what the previous part returned; any other cursor is ErrConflict.
type Page struct {
	Limit  int // 0: everything
	Cursor string
}

// Position is what a cursor holds: the list that it belongs to, and the last item of the page before.
type Position struct {
	List string `json:"l"`
	Time int64  `json:"t,omitempty"` // milliseconds, or another number
	Key  string `json:"k,omitempty"`
	More string `json:"m,omitempty"`
}

// ParseCursor reads a cursor of list; ok is false for the first page.
func ParseCursor(list, cursor string) (after Position, ok bool, err error) {
	if cursor == "" {
		return Position{}, false, nil
	}
	text, err := base64.RawURLEncoding.DecodeString(cursor)
	if err == nil {
		err = json.Unmarshal(text, &after)
	}
	if err != nil || after.List != list {
		return Position{}, false, fmt.Errorf("%w: %q is not a cursor of this list", ErrConflict, cursor)
	}
	return after, true, nil
}

func (p Position) cursor() string {
	text, _ := json.Marshal(p) // strings and numbers
	return base64.RawURLEncoding.EncodeToString(text)
}

// Trim removes the items beyond the limit, and then returns the cursor of the next page.
func Trim[T any](items []T, limit int, positionOf func(*T) Position) ([]T, string) {
	if limit <= 0 || len(items) <= limit {
		return items, ""
	}
	items = items[:limit]
	return items, positionOf(&items[limit-1]).cursor()
}
