package ledger

import (
	"reflect"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// This file changes the records of a campaign. A campaign is stored as a run in which each node record stands for a cluster.
// It has only the main pass, which a retry rewinds.

// CreateCampaign gives a new campaign its stages, and a record for each cluster. The callback meantFor returns the first stage for a
// cluster, or "".
func CreateCampaign(create *record.Commit, spec *playbook.Spec, clusters []string, meantFor func(cluster string) string) {
	run := &create.Run
	run.Stages, run.Kept, run.Counts = MainPass(spec).NewRecords(), true, map[record.NodeState]int{}
	for _, cluster := range clusters {
		n := record.RunNode{RunID: run.ID, Cluster: run.Cluster, Node: cluster, State: record.NodePending, Membership: record.MemberKnown, MeantFor: meantFor(cluster)}
		if n.MeantFor == "" {
			n.State = record.NodeSkipped
			n.History = []record.NodeChange{{State: n.State, TS: run.CreatedTS, Cause: &record.Error{Code: record.CauseUnselected}}}
		}
		run.Counts[n.State]++
		create.Nodes = append(create.Nodes, n)
	}
}

// EntryIn returns a cluster's entry in a stage, or nil.
func (n *Node) EntryIn(stage string) *record.NodeStage {
	if at := slices.IndexFunc(n.Stages, func(entry record.NodeStage) bool { return entry.Name == stage }); at >= 0 {
		return &n.Stages[at]
	}
	return nil
}

// SetCampaign replaces the campaign-specific part of the run's record, if it has changed.
func (l *runWriter) SetCampaign(campaign record.Campaign) {
	if !reflect.DeepEqual(*l.Run.Campaign, campaign) {
		l.change().Campaign = &campaign
	}
}

// Keep sets whether the run is protected from expiry. A protected run gets no finish_ts, even after it has ended.
func (l *runWriter) Keep(kept bool) {
	if l.Run.Kept != kept {
		l.change().Kept = kept
	}
}

// SelectCluster makes a cluster pending in the current stage. It records the labels by which the cluster was selected.
func (l *Ledger) SelectCluster(n *Node, labels map[string]string) {
	n.Labels = labels
	st := l.changeStage()
	if st.Counts == nil {
		st.Counts = map[record.NodeState]int{}
	}
	st.Total++
	st.Counts[record.NodePending]++
	n.Stages = append(n.Stages, record.NodeStage{Name: st.Name, Pass: st.Pass, PassNumber: st.PassNumber, State: record.NodeStagePending})
	l.mark(n)
}

// OpenClusterStage opens the current stage, for the first time or after a retry. Its clusters must already have been selected.
func (l *runWriter) OpenClusterStage() {
	st := l.changeStage()
	st.State, st.Waiting, st.EndTS, st.Error = record.StageRunning, nil, nil, nil
	if st.StartTS == nil {
		st.StartTS = new(l.Now)
	}
	l.AddEvent(record.Event{Type: record.EventStageStarted, Stage: st.Name, Data: record.Document{"nodes": int64(st.Total)}})
}

// CloseClusterStage ends the current stage in the given state, and moves on to the next stage.
func (l *runWriter) CloseClusterStage(state record.StageState) {
	if st := l.changeStage(); st.StartTS != nil && st.EndTS == nil {
		l.endStage(st, state)
	} else {
		st.State, st.Waiting = state, nil
	}
	l.Run.StageIndex++
}

// SetStageState corrects the state of a stage that has ended.
func (l *runWriter) SetStageState(stage int, state record.StageState) {
	l.change().Stages[stage].State = state
}

// SetWave records the wave in which a cluster starts. Waves follow the at_once list, and are counted across retries.
// Wave 0 means that the cluster has to start again.
func (l *Ledger) SetWave(n *Node, entry *record.NodeStage, wave int) {
	st := l.StageRecord(entry.Name, entry.Pass, entry.PassNumber)
	entry.Batch, st.Batch, n.entered = wave, max(st.Batch, wave), wave > 0
	st.Batches, l.runChanged = st.Batch, true
	l.mark(n)
}

// AcceptFailedClusters records how many failures of a stage do not count against its budget.
func (l *runWriter) AcceptFailedClusters(stage, accepted int) {
	l.change().Stages[stage].AcceptedFailures = accepted
}

// AddChild records a child run before that run is created.
func (l *nodeWriter) AddChild(n *Node, child record.Child) {
	n.Children = append(n.Children, child)
	l.mark(n)
}

// DropChild removes the record of the latest child, which was never created.
func (l *nodeWriter) DropChild(n *Node) {
	n.Children = n.Children[:len(n.Children)-1]
	l.mark(n)
}

// SetChild replaces the record of the latest child, if it differs.
func (l *nodeWriter) SetChild(n *Node, child record.Child) {
	if !reflect.DeepEqual(*n.Child(), child) {
		*n.Child() = child
		l.mark(n)
	}
}

// SetWatch replaces the campaign's health watch on a cluster, if it has changed. The watch may be nil.
func (l *nodeWriter) SetWatch(n *Node, watch *record.Watch) {
	if !reflect.DeepEqual(n.Watch, watch) {
		n.Watch = watch
		l.mark(n)
	}
}

// CommitEvery forces a commit if at least d has passed since the last commit.
func (l *runWriter) CommitEvery(d time.Duration) {
	l.runChanged = l.runChanged || l.Due(new(l.Run.UpdateTS.Add(d)))
}

// Rewind makes a campaign run again from its first stage. If unapprove is true, its stages need their approvals again.
func (l *runWriter) Rewind(unapprove bool) {
	run := l.change()
	l.fence = l.fence || l.Ended()
	run.State, run.EndTS, run.Outcome, run.Error, run.Kill, run.Kept, run.StageIndex = record.RunRunning, nil, "", nil, false, true, 0
	run.Conclusion = nil
	for i := range run.Stages {
		st := &run.Stages[i]
		st.State, st.Waiting, st.Approved = record.StagePending, nil, st.Approved && !unapprove
	}
}

// Preapprove marks a stage of a new child run as approved.
func (l *runWriter) Preapprove(stage int) { l.change().Stages[stage].Approved = true }
