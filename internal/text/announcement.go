package text

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// FindingNews is what one hook has yet to hear of an announcement.
type FindingNews struct {
	Cluster string
	*record.Announcement
	// Begins is true if the hook has not heard of the finding. Ends is true if it is over, or no longer has a rank that the hook asks for.
	Begins, Ends bool
}

// Happened returns the change as the hook sees it.
func (n *FindingNews) Happened() record.FindingChange {
	if n.Begins && !n.Ends {
		return record.FindingBegan
	}
	return n.Change
}

// label precedes the headline or the summary of a finding.
func (n *FindingNews) label() string {
	switch change := n.Happened(); {
	case change == record.FindingEnded && n.Begins:
		return "came and went: "
	case change == record.FindingEnded, change == record.FindingBetter:
		return string(change) + ": "
	case n.Returned:
		return "again: "
	}
	return ""
}

// Explain returns the message about one finding.
func (n *FindingNews) Explain() *record.Explanation {
	e := *n.Finding.Explanation
	e.Headline = n.label() + e.Headline
	switch change := n.Happened(); {
	case change == record.FindingEnded:
		if !n.Begins {
			e.Cause = nil
		}
		end := "It has lasted " + RoughAge(n.Finding.Since, n.TS) + "."
		if n.NodesLeft {
			end = "It is no longer checked, because somebody has disabled or forgotten the node."
		}
		e.Cause, e.Advice, e.Command = append(slices.Clip(e.Cause), end), "", ""
	case change == record.FindingBetter:
		e.Cause = append([]string{"Before: " + n.Before + "."}, e.Cause...)
	case n.Returned:
		e.Cause = append(slices.Clip(e.Cause), "It comes and goes, so its end is announced only after it has stayed away for a while.")
	}
	return &e
}

// SummarizeNews returns one message about several findings, the worst first.
func SummarizeNews(news []FindingNews) *record.Explanation {
	const maxApart, maxLines = 5, 12
	news = slices.Clone(news)
	slices.SortStableFunc(news, func(a, b FindingNews) int {
		return cmp.Or(strings.Compare(when(a.Ends, "ends"), when(b.Ends, "ends")), a.Finding.Rank.Compare(b.Finding.Rank), record.CompareIDs(a.Cluster, b.Cluster))
	})
	var kinds []string
	ofKind, open, over := map[string][]string{}, map[string]bool{}, map[string]bool{}
	outages := true
	for _, n := range news {
		kind := n.label() + n.Finding.Summary
		if ofKind[kind] == nil {
			kinds = append(kinds, kind)
		}
		ofKind[kind] = append(ofKind[kind], n.Cluster)
		if n.Happened() == record.FindingEnded {
			over[n.Cluster] = true
		} else {
			open[n.Cluster] = true
		}
		outages = outages && n.IsOutage() && !n.Ends
	}
	e := &record.Explanation{Headline: "findings have ended in " + clustersText(over)}
	switch {
	case outages:
		e.Headline = "writes are down in " + clustersText(open)
	case len(open) > 0:
		e.Headline = "there are findings in " + clustersText(open) + when(len(over) > 0, ", and some have ended in "+clustersText(over))
	}
	if len(news) <= maxApart {
		for _, n := range news {
			e.Cause = append(e.Cause, n.Cluster+": "+n.Explain().Summary())
		}
		return e
	}
	for _, kind := range kinds[:min(len(kinds), maxLines)] {
		e.Cause = append(e.Cause, kind+": "+List(slices.Compact(ofKind[kind])))
	}
	if more := len(kinds) - maxLines; more > 0 {
		e.Cause = append(e.Cause, "and "+Plural(more, "more kind"))
	}
	return e
}

func clustersText(clusters map[string]bool) string {
	if len(clusters) == 1 {
		return "cluster " + slices.Collect(maps.Keys(clusters))[0]
	}
	return Plural(len(clusters), "cluster")
}
