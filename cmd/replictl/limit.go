package main

import (
	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
)

// errNegativeLimit rejects a --limit that is no number of items.
var errNegativeLimit = exit.Usagef("--limit cannot be negative; 0 lists all")

// limitOf returns how many items a list shows; 0 is all. JSON and YAML have no default limit: a program would take a part for the whole.
func (t *tool) limitOf(cmd *cobra.Command, limit int) int {
	if !t.ForPeople() && !cmd.Flags().Changed("limit") {
		return 0
	}
	return limit
}

// oneMore is the limit that finds out whether there are more items than limit; 0 is no limit.
func oneMore(limit int) int {
	if limit == 0 {
		return 0
	}
	return limit + 1
}

// cutList is items without those above limit. It says that there are more.
func cutList[T any](t *tool, items []T, limit int, what string) []T {
	if limit == 0 || len(items) <= limit {
		return items
	}
	t.Note("replictl: there are more %s than the %d that are listed; --limit 0 lists all", what, limit)
	return items[:limit]
}
