package store

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"

	"github.com/replicante-io/playbooks/record"
)

// Page selects one page of a list. Cursor is "" for the first page, and otherwise the cursor that came with the previous page. An
// invalid cursor causes ErrConflict.
type Page struct {
	Limit  int // 0 means no limit
	Cursor string
}

// Position is a decoded cursor. It names a list, and the last item of the previous page.
type Position struct {
	List string `json:"l"`
	Time int64  `json:"t,omitempty"` // a time in milliseconds, or another numeric sort key
	Key  string `json:"k,omitempty"`
	More string `json:"m,omitempty"`
}

// ParseCursor decodes a cursor for the named list. The result ok is false for the first page, which has no cursor.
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

// Compare orders positions by Time, and then by Key.
func (p Position) Compare(other Position) int {
	return cmp.Or(cmp.Compare(p.Time, other.Time), cmp.Compare(p.Key, other.Key))
}

// HistoryPosition returns the position of an entry in a cluster's history.
func HistoryPosition(e *record.HistoryEntry) Position {
	return Position{List: HistoryList, Time: e.TS.UnixMilli(), Key: e.ID}
}

// HistoryList names a cluster's history in a cursor.
const HistoryList = "history"

// HistoryEnd is later than every entry of a history.
var HistoryEnd = Position{Time: 1 << 47}

func (p Position) cursor() string {
	text, _ := json.Marshal(p) // encoding strings and numbers cannot fail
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
