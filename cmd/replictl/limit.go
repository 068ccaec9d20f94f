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

// oneMore returns limit+1, so that the extra item reveals whether the list is truncated. A limit of 0 means no limit, and stays 0.
func oneMore(limit int) int {
	if limit == 0 {
		return 0
	}
	return limit + 1
}

// cutList truncates the list to the limit, and prints a note if it drops any items.
func cutList[T any](t *tool, items []T, limit int, what string) []T {
	if limit == 0 || len(items) <= limit {
		return items
	}
	t.Note("replictl: there are more %s than the %d that are listed; --limit 0 lists all", what, limit)
	return items[:limit]
}
