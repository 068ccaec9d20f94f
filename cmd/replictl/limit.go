package main

import (
	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
)

// errNegativeLimit rejects a --limit below 0.
var errNegativeLimit = exit.Usagef("--limit cannot be negative; 0 lists all")

// limitOf returns how many items to list, or 0 for all. The default limit does not apply to -o json, yaml and name, because
// a script would not notice that the list is truncated.
func (t *tool) limitOf(cmd *cobra.Command, limit int) int {
	if (!t.ForPeople() || t.OnlyNames()) && !cmd.Flags().Changed("limit") {
		return 0
	}
	return limit
}

// oneMore returns the limit to ask the server for: one extra item shows whether there are more. 0 stays 0, which is no limit.
func oneMore(limit int) int {
	if limit == 0 {
		return 0
	}
	return limit + 1
}

// cutList returns the first limit items. If there are more, it prints a note.
func cutList[T any](t *tool, items []T, limit int, what string) []T {
	if limit == 0 || len(items) <= limit {
		return items
	}
	t.Note("replictl: there are more %s than the %d that are listed; --limit 0 lists all", what, limit)
	return items[:limit]
}
