package store

import (
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/replicante-io/playbooks/record"
)

// RunFilter selects runs; empty fields select all.
type RunFilter struct {
	IDs      []string
	Cluster  string
	Playbook string
	States   []record.RunState
	// Parent selects the child runs of one campaign run. NoChildren excludes all child runs.
	Parent     string
	NoChildren bool
	// Unknown selects the runs with a node that is UNKNOWN, or with an unsettled action.
	Unknown bool
	// For is a list of bindings. It selects the runs whose cluster and playbook match one of these bindings.
	For []record.Binding
	// Since (inclusive) and Until (exclusive) limit the creation time of the runs.
	Since, Until time.Time

	// The text filters below match substrings and ignore case. RequestedBy matches the name of any of the run's requesters, and
	// Reason matches the run's reason.
	RequestedBy string
	Reason      string
	// Every word in Words must occur in the run's playbook, cluster, reason or requested_by, or be a prefix of its id. See IDPrefix.
	Words []string

	// Scan limits how many runs the store examines for one page, because substring searches cannot use an index. 0 means no limit. A
	// run counts towards the limit only if it matches Cluster, Playbook, the time range and the cursor. The store examines the
	// newest runs first, and exceeds the limit only for runs created in the same millisecond as the last examined run. If runs
	// remain, the page has a cursor even if it is short or empty.
	Scan int
}

// minIDPrefix is the shortest word that is treated as an id prefix. Ids begin with a timestamp, so a shorter prefix would match all runs.
const minIDPrefix = 6

// IDPrefix returns the word in lower case, and whether it can be the prefix of a run id.
func IDPrefix(word string) (string, bool) {
	word = strings.ToLower(word)
	return word, len(word) >= minIDPrefix && strings.Trim(word, "0123456789abcdef-") == ""
}

// HasText reports whether the filter needs a substring search.
func (f *RunFilter) HasText() bool { return f.RequestedBy != "" || f.Reason != "" || len(f.Words) > 0 }

// Matches reports whether the filter selects a run. It ignores the fields For and Scan.
func (f *RunFilter) Matches(run *record.Run) bool {
	lacks := func(word string) bool {
		prefix, ok := IDPrefix(word)
		return !anyContains(word, run.Playbook.Name, run.Cluster, run.Reason, run.RequestedBy) && !(ok && strings.HasPrefix(run.ID, prefix))
	}
	return (len(f.IDs) == 0 || slices.Contains(f.IDs, run.ID)) &&
		(f.Cluster == "" || f.Cluster == run.Cluster) &&
		(f.Playbook == "" || f.Playbook == run.Playbook.Name) &&
		(len(f.States) == 0 || slices.Contains(f.States, run.State)) &&
		(f.Parent == "" || run.Parent != nil && run.Parent.RunID == f.Parent) &&
		(!f.NoChildren || run.Parent == nil) &&
		(!f.Unknown || run.Unsettled > 0 || run.Counts[record.NodeUnknown] > 0) &&
		(f.Since.IsZero() || !run.CreatedTS.Before(record.Time(f.Since))) &&
		(f.Until.IsZero() || run.CreatedTS.Before(record.Time(f.Until))) &&
		(anyContains(f.RequestedBy, run.RequestedBy) || anyContains(f.RequestedBy, run.AlsoRequestedBy...)) &&
		anyContains(f.Reason, run.Reason) &&
		!slices.ContainsFunc(f.Words, lacks)
}

// anyContains reports whether any of the texts contains the substring, ignoring case.
func anyContains(part string, texts ...string) bool {
	fold := func(text string) string { return strings.Map(func(r rune) rune { return slices.Min(Cases(r)) }, text) }
	return slices.ContainsFunc(texts, func(text string) bool { return part == "" || strings.Contains(fold(text), fold(part)) })
}

// Cases returns all upper-case and lower-case forms of a character.
func Cases(r rune) []rune {
	cases := []rune{r}
	for other := unicode.SimpleFold(r); other != r; other = unicode.SimpleFold(other) {
		cases = append(cases, other)
	}
	return cases
}
