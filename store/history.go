package store

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// History is computed from run records, so it reaches back only as far as runs are retained. The cost of a read does not depend on
// the number of nodes in a run.

const (
	// StatsRuns is how many runs the statistics of a playbook cover by default.
	StatsRuns = 50
	// FailuresPerRun limits how many failed nodes per run are included in the statistics.
	FailuresPerRun = 100
	// topFailures limits the statistics' lists of the steps and nodes that fail most often.
	topFailures = 10

	summaryPage    = 50   // the number of runs to read per page
	maxSummaries   = 1000 // the most runs that one call scans
	maxSuggestions = 50   // the most suggestions of each kind
	maxSuggestion  = 200  // the longest suggestion, in bytes
)

// SummariesList is the list name in the cursors of Store.RunSummaries.
const SummariesList = "run summaries"

// SummaryPosition returns the cursor position of a run in Store.RunSummaries.
func SummaryPosition(run *record.RunSummary) Position {
	return Position{List: SummariesList, Time: run.CreatedTS.UnixMilli(), Key: run.ID}
}

// Reader limits history to the runs that a caller may read. The zero value allows all runs.
type Reader struct {
	// For holds the caller's bindings. They let the database filter out most of the runs that the caller may not read. See
	// RunFilter.For.
	For []record.Binding
	// Sees is an optional callback that makes the final decision on whether the caller may read a run.
	Sees func(cluster, playbook string) bool
}

// summaries reads a page, and leaves out the runs that the reader may not see.
func (r Reader) summaries(ctx context.Context, s Store, filter RunFilter, page Page) ([]record.RunSummary, string, error) {
	filter.For = r.For
	runs, next, err := s.RunSummaries(ctx, filter, page)
	if r.Sees != nil {
		runs = slices.DeleteFunc(runs, func(run record.RunSummary) bool { return !r.Sees(run.Cluster, run.Playbook) })
	}
	return runs, next, err
}

// StatsQuery selects the runs for a playbook's statistics. It selects the newest ended runs, up to Limit. Cluster is optional.
type StatsQuery struct {
	Reader
	Playbook string
	Cluster  string
	Limit    int
	// Brief omits the lists of failing steps and nodes, which cost one read per run.
	Brief bool
}

// PlaybookStats computes the statistics of a playbook. They are empty if the playbook has no runs or does not exist.
func PlaybookStats(ctx context.Context, s Store, query StatsQuery) (record.PlaybookStats, error) {
	stats := record.PlaybookStats{Playbook: query.Playbook, Cluster: query.Cluster,
		Runs: []record.RunSummary{}, Steps: []record.FailingStep{}, Nodes: []record.FailingNode{}}
	filter := RunFilter{Playbook: query.Playbook, Cluster: query.Cluster, States: []record.RunState{record.RunDone, record.RunFailed, record.RunCancelled}}
	page := Page{Limit: max(query.Limit, summaryPage)}
	for read := 0; read < maxSummaries && len(stats.Runs) < query.Limit; read += page.Limit {
		runs, next, err := query.summaries(ctx, s, filter, page)
		if err != nil {
			return stats, fmt.Errorf("read the runs of playbook %s: %w", query.Playbook, err)
		}
		stats.Runs = append(stats.Runs, runs[:min(len(runs), query.Limit-len(stats.Runs))]...)
		page.Cursor = next
		if next == "" {
			break
		}
	}
	ends := map[record.RunState]int{}
	for i := range stats.Runs {
		ends[stats.Runs[i].State]++
	}
	stats.Done, stats.Failed, stats.Cancelled = ends[record.RunDone], ends[record.RunFailed], ends[record.RunCancelled]
	stats.FailedShare = float64(stats.Failed) / float64(max(1, len(stats.Runs)))
	stats.Usual = usualDuration(stats.Runs)
	if query.Brief {
		return stats, nil
	}
	var ranking failureRanking
	for i := range stats.Runs {
		failures, err := s.NodeFailures(ctx, stats.Runs[i].ID, FailuresPerRun+1)
		if err != nil {
			return stats, fmt.Errorf("read the failures of playbook %s: %w", query.Playbook, err)
		}
		stats.Truncated = stats.Truncated || len(failures) > FailuresPerRun
		ranking.add(&stats.Runs[i], failures[:min(len(failures), FailuresPerRun)])
	}
	stats.Steps, stats.Nodes = ranking.top()
	return stats, nil
}

// usualDuration summarizes the durations of the DONE runs, or returns nil if there are none. A retried run includes the wait for the
// retry, and a run on a subset of the nodes is unusually short. Such runs count only if there are no others.
func usualDuration(runs []record.RunSummary) *record.UsualDuration {
	var ordinary, others []time.Duration
	for i := range runs {
		switch took, ok := runs[i].Duration(); {
		case !ok || runs[i].State != record.RunDone:
		case runs[i].Retried || runs[i].Subset:
			others = append(others, took)
		default:
			ordinary = append(ordinary, took)
		}
	}
	if len(ordinary) == 0 {
		ordinary = others
	}
	n := len(ordinary)
	if n == 0 {
		return nil
	}
	slices.Sort(ordinary)
	median := (ordinary[(n-1)/2] + ordinary[n/2]) / 2
	return &record.UsualDuration{MedianMS: median.Milliseconds(), ShortestMS: ordinary[0].Milliseconds(), LongestMS: ordinary[n-1].Milliseconds(), Runs: n}
}

// failureRanking counts failures by step and by node. Runs are added newest first.
type failureRanking struct {
	steps  []record.FailingStep
	nodes  []record.FailingNode
	stepAt map[stepKey]int
	nodeAt map[record.NodeKey]int
}

type stepKey struct{ stage, step, code string }

func (r *failureRanking) add(run *record.RunSummary, failures []record.NodeFailure) {
	if r.stepAt == nil {
		r.stepAt, r.nodeAt = map[stepKey]int{}, map[record.NodeKey]int{}
	}
	inRun := map[stepKey]bool{}
	for _, failure := range failures {
		last := record.LastFailure{RunID: run.ID, Node: failure.Node, Error: failure.Error}
		step := stepKey{stage: failure.Stage, step: failure.Step}
		if failure.Step == "" && failure.Error != nil {
			step.code = failure.Error.Code
		}
		if _, known := r.stepAt[step]; !known {
			r.stepAt[step] = len(r.steps)
			r.steps = append(r.steps, record.FailingStep{Stage: step.stage, Step: step.step, Code: step.code, Last: last})
		}
		r.steps[r.stepAt[step]].Nodes++
		if !inRun[step] {
			inRun[step] = true
			r.steps[r.stepAt[step]].Runs++
		}
		node := record.NodeKey{Cluster: run.Cluster, Node: failure.Node}
		if _, known := r.nodeAt[node]; !known {
			r.nodeAt[node] = len(r.nodes)
			r.nodes = append(r.nodes, record.FailingNode{Cluster: node.Cluster, Node: node.Node, Last: last})
		}
		r.nodes[r.nodeAt[node]].Runs++
	}
}

// top returns the steps and the nodes that failed in the most runs. In a tie, the most recent failure comes first.
func (r *failureRanking) top() ([]record.FailingStep, []record.FailingNode) {
	steps, nodes := append([]record.FailingStep{}, r.steps...), append([]record.FailingNode{}, r.nodes...)
	slices.SortStableFunc(steps, func(a, b record.FailingStep) int { return cmp.Or(b.Runs-a.Runs, b.Nodes-a.Nodes) })
	slices.SortStableFunc(nodes, func(a, b record.FailingNode) int { return b.Runs - a.Runs })
	return slices.Clone(steps[:min(len(steps), topFailures)]), slices.Clone(nodes[:min(len(nodes), topFailures)])
}

// NodeRuns pages through the runs that touched a node, newest first. Each call scans at most maxSummaries runs of the cluster, so a
// page may be short or empty and still have a cursor.
func NodeRuns(ctx context.Context, s Store, reader Reader, node record.NodeKey, page Page) ([]record.NodeRun, string, error) {
	var found []record.NodeRun
	cursor := page.Cursor
	for read := 0; read < maxSummaries; read += summaryPage {
		runs, next, err := reader.summaries(ctx, s, RunFilter{Cluster: node.Cluster}, Page{Limit: summaryPage, Cursor: cursor})
		if err != nil {
			return nil, "", fmt.Errorf("read the runs of cluster %s: %w", node.Cluster, err)
		}
		ids := make([]string, len(runs))
		for i := range runs {
			ids[i] = runs[i].ID
		}
		records, err := s.NodeInRuns(ctx, node.Node, ids)
		if err != nil {
			return nil, "", err
		}
		for i := range runs {
			at := slices.IndexFunc(records, func(n record.RunNode) bool { return n.RunID == runs[i].ID })
			if at < 0 {
				continue
			}
			done, touched := record.NewNodeRun(&runs[i], &records[at])
			if !touched {
				continue
			}
			if page.Limit > 0 && len(found) == page.Limit {
				last := found[len(found)-1]
				return found, SummaryPosition(&record.RunSummary{ID: last.RunID, CreatedTS: last.CreatedTS}).cursor(), nil
			}
			found = append(found, done)
		}
		cursor = next
		if next == "" {
			break
		}
	}
	return found, cursor, nil
}

// RunSuggestions collects the requesters and the reasons of the newest runs.
func RunSuggestions(ctx context.Context, s Store, reader Reader, filter RunFilter) (record.RunSuggestions, error) {
	suggestions := record.RunSuggestions{RequestedBy: []string{}, Reasons: []string{}}
	runs, _, err := reader.summaries(ctx, s, filter, Page{Limit: maxSummaries})
	if err != nil {
		return suggestions, fmt.Errorf("read the newest runs: %w", err)
	}
	add := func(values []string, value string) []string {
		if value == "" || len(value) > maxSuggestion || len(values) == maxSuggestions || slices.Contains(values, value) {
			return values
		}
		return append(values, value)
	}
	for i := range runs {
		suggestions.RequestedBy = add(suggestions.RequestedBy, runs[i].RequestedBy)
		suggestions.Reasons = add(suggestions.Reasons, runs[i].Reason)
	}
	return suggestions, nil
}
