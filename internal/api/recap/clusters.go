// Package recap summarises a run's progress and history as a timeline, a report or, for a campaign, a table of clusters.
package recap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/api/auth"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// Reader builds recaps, leaving out what the caller may not see. It does not check that the caller may read the run itself.
type Reader struct {
	Store  store.Store
	Rights *auth.Rights
	// Turns asks the controller what each cluster of a campaign is waiting for. It fails if this replica is not the leader.
	Turns func(ctx context.Context, runID string) (map[string]record.Turn, error)

	digests digests

	mu     sync.Mutex
	sorted map[string][]standing // briefly caches the sorted clusters of large campaigns, by run and progress
}

const (
	// A node or cluster counts as slow if its duration exceeds both usual*slowFactor and usual+slowBy.
	slowFactor = 3
	slowBy     = 2 * time.Second
	// maxLookups is the maximum number of child runs per page whose current action is read from the store.
	maxLookups = 50
	// If sorting a campaign's clusters took longer than cheapSort, the result is cached. Its lifetime is the sorting time multiplied
	// by sortReuse.
	cheapSort = 200 * time.Millisecond
	sortReuse = 5
	maxSorted = 8
)

func isSlow(took, usual time.Duration) bool {
	return usual > 0 && took > slowFactor*usual && took > usual+slowBy
}

// median returns the median of durations, or 0 if there are none. It sorts the slice in place.
func median(durations []time.Duration) time.Duration {
	if len(durations) == 0 {
		return 0
	}
	slices.Sort(durations)
	return durations[(len(durations)-1)/2]
}

// rank determines the order of clusters in the table, with the most urgent first.
type rank int

const (
	needsPerson rank = iota
	failed
	slow
	blocked
	working // from this rank on, a cluster does not block the campaign
	toCome
	unfinished
	done
	skipped
)

// standing is the status of a cluster in a campaign, before it is filtered for a caller.
type standing struct {
	record.CampaignCluster // without Message and Run
	rank                   rank
	node                   *record.RunNode
	turn                   record.Turn // Stage is empty if no further child run is planned, or the leader could not be asked
}

// ClusterQuery selects clusters of a campaign. Empty fields select all.
type ClusterQuery struct {
	Cluster, Find string
	// Stage selects the clusters of one stage. States then refers to their state in that stage.
	Stage         string
	States        []record.NodeState
	Offset, Limit int
}

func (q *ClusterQuery) selects(s *standing) bool {
	state := s.State
	if at := slices.IndexFunc(s.node.Stages, func(e record.NodeStage) bool { return e.Name == q.Stage }); at >= 0 {
		state = record.NodeState(s.node.Stages[at].State)
		if s.node.Stages[at].State.InBatch() {
			state = record.NodeRunning
		}
	} else if q.Stage != "" {
		state = record.NodePending
		if s.turn.Stage != q.Stage {
			return false
		}
	}
	return (q.Cluster == "" || q.Cluster == s.Cluster) && has(s.Cluster, q.Find) && (len(q.States) == 0 || slices.Contains(q.States, state))
}

// has is a case-insensitive strings.Contains.
func has(name, part string) bool {
	return part == "" || strings.Contains(strings.ToLower(name), strings.ToLower(part))
}

// page returns the items that the given offset and limit select.
func page[T any](items []T, offset, limit int) []T {
	items = items[min(offset, len(items)):]
	return items[:min(limit, len(items))]
}

// Clusters returns a page of a campaign's clusters, and the total number that match the query. Clusters that block the campaign come
// first. The child runs in the rows have no messages yet.
func (r *Reader) Clusters(ctx context.Context, run *record.Run, query ClusterQuery) (rows []record.CampaignCluster, total int, err error) {
	all, err := r.standings(ctx, run)
	if err != nil {
		return nil, 0, err
	}
	selected := slices.DeleteFunc(slices.Clone(all), func(s standing) bool { return !query.selects(&s) })
	shown, sees := page(selected, query.Offset, query.Limit), r.Rights.Sees(ctx)
	var ids []string
	for i := range shown {
		if child := shown[i].node.Child(); child != nil && sees(shown[i].Cluster, child.Playbook) {
			ids = append(ids, child.RunID)
		}
	}
	children := map[string]*record.Run{}
	if len(ids) > 0 {
		if children, err = r.children(ctx, store.RunFilter{IDs: ids}); err != nil {
			return nil, 0, err
		}
	}
	rows, lookups := make([]record.CampaignCluster, len(shown)), 0
	for i := range shown {
		s, row := &shown[i], &rows[i]
		*row = s.CampaignCluster
		if child := s.node.Child(); child != nil && child.Stage == s.Stage {
			row.Run = children[child.RunID]
		}
		row.Message = s.reason(run, text.AudienceOf(run.Playbook.Name).ForNode(r.Rights.VisibleNode(ctx, *s.node)), row.Run)
		if row.Message == "" && s.node.Followed() && row.Run != nil && lookups < maxLookups {
			lookups++
			if row.Message, err = r.work(ctx, row.Run); err != nil {
				return nil, 0, err
			}
		}
		if s.rank == slow {
			row.Message = strings.TrimSuffix("takes much longer than the others did: "+row.Message, ": ")
		}
	}
	return rows, len(selected), nil
}

// reason explains the status of a cluster. n is the cluster's record, with its messages filled in. The argument child is nil if the
// caller may not read the child run.
func (s *standing) reason(campaign *record.Run, n record.RunNode, child *record.Run) string {
	switch {
	case n.Worse():
		return text.Worse(n.Watch)
	case n.Followed() && child != nil && len(child.Writes.Down()) > 0:
		return text.Outages(text.ForRun(*child).Writes)[0]
	case n.Followed() && child != nil && child.Waiting != nil:
		wait := text.AudienceOf(child.Playbook.Name).ForWait(child.Waiting)
		if needs := child.NeedsOperator(); needs != "" {
			return text.ChildNeeds(needs) + ": " + cmp.Or(wait.Brief, wait.Message)
		}
		return cmp.Or(wait.Brief, wait.Message)
	case n.NeedsPerson():
		return text.ChildNeeds(n.Child().Needs)
	case n.Followed() && child != nil && child.Error != nil:
		return text.AudienceOf(child.Playbook.Name).ForError(child.Error).Message
	case n.Followed():
		return ""
	case n.State == record.NodeDone && child != nil && child.Conclusion != nil:
		return text.ForConclusion(child.Conclusion).Message
	case s.turn.Stage != "":
		return text.Turn(s.turn, campaign.State)
	case !n.State.Final() && n.State != record.NodeWaiting:
		return "no leader says what it waits for"
	}
	return endReason(&n)
}

// endReason explains why a node is in its state. The messages of n must be filled in.
func endReason(n *record.RunNode) string {
	if n.Error != nil {
		return n.Error.Message
	}
	if len(n.History) == 0 {
		return ""
	}
	return n.History[len(n.History)-1].Reason
}

// work describes the oldest action in flight in a run, or returns "" if there is none. It reads only the first few running nodes.
func (r *Reader) work(ctx context.Context, run *record.Run) (string, error) {
	const nodesRead = 10
	nodes, _, err := r.Store.RunNodes(ctx, run.ID, []record.NodeState{record.NodeRunning}, store.Page{Limit: nodesRead})
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return "", fmt.Errorf("read the nodes of run %s: %w", run.ID, err)
	}
	said, oldest := "", (*record.Action)(nil)
	for i := range nodes {
		for j := range nodes[i].Actions {
			if a := &nodes[i].Actions[j]; a.State.InFlight() && (oldest == nil || a.StartTS.Before(oldest.StartTS)) {
				said, oldest = text.InFlight(nodes[i].Node, a, run.Counts[record.NodeRunning]), a
			}
		}
	}
	return said, nil
}

func (r *Reader) children(ctx context.Context, filter store.RunFilter) (map[string]*record.Run, error) {
	runs, _, err := r.Store.Runs(ctx, filter, store.Page{})
	if err != nil {
		return nil, fmt.Errorf("read the children of a campaign: %w", err)
	}
	byID := make(map[string]*record.Run, len(runs))
	for i := range runs {
		byID[runs[i].ID] = &runs[i]
	}
	return byID, nil
}

// standings returns all clusters of a campaign, sorted by rank. The caller must not change the result.
func (r *Reader) standings(ctx context.Context, run *record.Run) ([]standing, error) {
	key := fmt.Sprint(run.ID, run.State, run.StageIndex, run.LastCommand)
	r.mu.Lock()
	all, found := r.sorted[key]
	r.mu.Unlock()
	if found {
		return all, nil
	}
	began := time.Now()
	all, err := r.readStandings(ctx, run)
	r.mu.Lock()
	defer r.mu.Unlock()
	if took := time.Since(began); err == nil && took > cheapSort && len(all) > maxListed && len(r.sorted) < maxSorted {
		if r.sorted == nil {
			r.sorted = map[string][]standing{}
		}
		r.sorted[key] = all
		time.AfterFunc(sortReuse*took, func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			delete(r.sorted, key)
		})
	}
	return all, err
}

func (r *Reader) readStandings(ctx context.Context, run *record.Run) ([]standing, error) {
	nodes, _, err := r.Store.RunNodes(ctx, run.ID, nil, store.Page{})
	if err != nil {
		return nil, fmt.Errorf("read the clusters of run %s: %w", run.ID, err)
	}
	open, err := r.children(ctx, store.RunFilter{Parent: run.ID, States: slices.DeleteFunc(slices.Clone(record.RunStates), record.RunState.Final)})
	if err != nil {
		return nil, err
	}
	var turns map[string]record.Turn
	if !run.State.Final() {
		turns, _ = r.Turns(ctx, run.ID) // on an error, the affected rows say that the leader has not answered
	}
	return rankClusters(nodes, open, turns, record.Now()), nil
}

// rankClusters sorts the clusters of a campaign by rank. The map open holds the unfinished child runs by ID.
func rankClusters(nodes []record.RunNode, open map[string]*record.Run, turns map[string]record.Turn, now time.Time) []standing {
	all, took := make([]standing, len(nodes)), map[string][]time.Duration{}
	for i := range nodes {
		n, s := &nodes[i], &all[i]
		s.node, s.Cluster, s.State, s.Activity = n, n.Node, n.State, string(n.State)
		// The variable `turns` was read separately, so it may be newer or older than this record.
		if !n.State.Final() && !n.Followed() {
			s.turn = turns[n.Node]
		}
		if entry := n.LastEntry(); entry != nil {
			s.Stage = entry.Name
			if worked := turnsOf(n); len(worked) > 0 {
				last := worked[len(worked)-1]
				if entry.State == record.NodeStageDone && last.end != nil {
					took[entry.Name] = append(took[entry.Name], last.end.TS.Sub(last.start))
				}
				if s.turn.Stage == "" && (entry.Batch > 0 || n.Followed()) {
					s.StartTS = &last.start
					if last.end != nil {
						s.EndTS = &last.end.TS
					}
				}
			}
		}
		s.Stage = cmp.Or(s.turn.Stage, s.Stage)
		s.rank = s.judge(open)
	}
	usual := map[string]time.Duration{}
	for stage := range took {
		usual[stage] = median(took[stage])
	}
	for i := range all {
		s := &all[i]
		if s.rank == working && s.StartTS != nil && isSlow(now.Sub(*s.StartTS), usual[s.Stage]) {
			s.rank = slow
		}
		s.Obstacle = s.rank < working
	}
	slices.SortFunc(all, func(a, b standing) int {
		if a.rank == b.rank && (a.rank == slow || a.rank == working) && a.StartTS != nil && b.StartTS != nil && !a.StartTS.Equal(*b.StartTS) {
			return a.StartTS.Compare(*b.StartTS)
		}
		return cmp.Or(cmp.Compare(a.rank, b.rank), record.CompareIDs(a.Cluster, b.Cluster))
	})
	return all
}

// judge returns the rank of a cluster, and sets its activity.
func (s *standing) judge(open map[string]*record.Run) rank {
	switch n := s.node; {
	case n.Worse():
		s.Activity = string(record.ActivityWaiting)
		return failed
	case n.Followed():
		child := open[n.Child().RunID]
		if child == nil { // the child run is being created, or has just ended
			return working
		}
		s.Activity = cmp.Or(string(child.Doing()), string(child.State))
		switch {
		case child.NeedsOperator() != "", child.Writes.Alarmed():
			return needsPerson
		case child.Outcome == record.RunFailed:
			return failed
		case child.State == record.RunPending, child.Doing() == record.ActivityWaiting:
			s.Activity = string(record.ActivityWaiting)
			return blocked
		}
		return working
	case n.State.Failed():
		return failed
	case s.turn.Wait != nil:
		s.Activity = string(record.ActivityWaiting)
		return blocked
	case !n.State.Final():
		s.Activity = string(record.NodePending)
		return toCome
	case n.State.Retried():
		return unfinished
	case n.State == record.NodeDone:
		return done
	}
	return skipped
}

// turn is a period in which a node was in a batch, or a cluster had a child run. The field end is nil while the turn is in progress.
type turn struct {
	start time.Time
	end   *record.NodeChange
}

// turnsOf returns the turns in the retained history of a node, oldest first.
func turnsOf(n *record.RunNode) (turns []turn) {
	for i := range n.History {
		change, isOpen := &n.History[i], len(turns) > 0 && turns[len(turns)-1].end == nil
		if running := change.State == record.NodeRunning; running && !isOpen {
			turns = append(turns, turn{start: change.TS})
		} else if !running && isOpen {
			turns[len(turns)-1].end = change
		}
	}
	return turns
}
