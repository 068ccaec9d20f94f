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
	// Parent selects the children of a campaign's run. NoChildren leaves out the children of all.
	Parent     string
	NoChildren bool
	// Unknown selects the runs with a node that is UNKNOWN, or with an unsettled action.
	Unknown bool
	// For selects the runs whose cluster and playbook the patterns of one of these bindings match.
	For []record.Binding
	// Since selects the runs that were created at this time or later, and Until those before it.
	Since, Until time.Time

	// The texts below ignore case. RequestedBy is a part of the name of anybody who has requested the run, and Reason a part of its reason.
	RequestedBy string
	Reason      string
	// Each of Words is a part of the run's playbook, cluster, reason or requested_by, or else a prefix of its id: see IDPrefix.
	Words []string

	// Scan bounds the work for a page, because no index finds a part of a text. Of the runs that Cluster, Playbook, the times and the cursor
	// select, the store looks at the newest Scan, and at others of the same millisecond. If there are more, the page has a cursor even if it
	// is short or empty. 0 is no bound.
	Scan int
}

// minIDPrefix is the length from which a word may be the prefix of an id. Ids begin with their time, so a shorter one would match all runs.
const minIDPrefix = 6

// IDPrefix returns a word as the prefix of an id. It returns false if the word cannot be one.
func IDPrefix(word string) (string, bool) {
	word = strings.ToLower(word)
	return word, len(word) >= minIDPrefix && strings.Trim(word, "0123456789abcdef-") == ""
}

// HasText reports whether the filter looks for a part of a text.
func (f *RunFilter) HasText() bool { return f.RequestedBy != "" || f.Reason != "" || len(f.Words) > 0 }

// Matches reports whether the filter selects a run. It ignores For and Scan.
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

// anyContains reports whether one of the texts contains part, in any case.
func anyContains(part string, texts ...string) bool {
	fold := func(text string) string { return strings.Map(func(r rune) rune { return slices.Min(Cases(r)) }, text) }
	return slices.ContainsFunc(texts, func(text string) bool { return part == "" || strings.Contains(fold(text), fold(part)) })
}

// Cases returns a character in all its cases.
func Cases(r rune) []rune {
	cases := []rune{r}
	for other := unicode.SimpleFold(r); other != r; other = unicode.SimpleFold(other) {
		cases = append(cases, other)
	}
	return cases
}
