package campaign

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/record"
)

// A child checks its cluster's health only until it ends. After that, the campaign watches the cluster. It uses the leader's cached
// node statuses, and calls no agents. A cluster is "worse" if it has lost a healthy node since its child ended.

const (
	// watchEvery is how often the statuses are read while nothing else happens. They are also read before each child starts.
	watchEvery = 2 * time.Second
	// heartbeat is how often a campaign commits while it waits for a cluster to recover. From the last commit, a new leader can tell
	// how long there was no leader.
	heartbeat = time.Minute
)

// Unwell is an enabled node that was once HEALTHY and is now unhealthy.
type Unwell struct {
	record.Node
	InBatch bool // whether the node is in an open batch of any run
}

func failedToRecover(n *ledger.Node) bool {
	return n.Failed() && n.Error != nil && n.Error.Code == record.CodeClusterWorse
}

// watch checks all watched clusters, and fails those that have not recovered in time. It returns a wait if any cluster is still
// recovering, and otherwise nil.
func (e *Engine) watch() *record.Wait {
	var first record.Wait
	worse := 0
	for _, n := range e.ledger.Filter((*ledger.Node).Watched) {
		e.wakeAt(e.ledger.After(watchEvery))
		w, data := e.checkCluster(n)
		e.ledger.SetWatch(n, &w)
		if w.SinceTS == nil {
			continue
		}
		until := w.SinceTS.Add(time.Duration(w.TimeoutMS) * time.Millisecond)
		if len(w.Lost) > 0 && e.ledger.Due(&until) {
			e.failUnrecovered(n, data)
			continue
		}
		worse++
		if worse == 1 || until.Before(*first.Until) {
			first = record.Wait{For: record.WaitHealth, Stage: w.Stage, Node: n.ID(), Until: &until, Data: data}
		}
	}
	if worse == 0 {
		return nil
	}
	data := first.Data
	data["campaign"], data["clusters"] = true, int64(worse)
	e.ledger.CommitEvery(heartbeat)
	return &first
}

// checkCluster returns a cluster's updated health watch. It also returns the data for a message about the first node that became
// unhealthy.
func (e *Engine) checkCluster(n *ledger.Node) (record.Watch, record.Document) {
	w := *n.Watch
	w.Down, w.Lost = nil, nil
	data := record.Document{}
	for _, u := range e.fleet.Unwell(n.ID()) {
		switch id := u.NodeID; {
		case has(w.Stopped, id):
		case has(n.Watch.Down, id):
			w.Down = append(w.Down, id)
		case !u.InBatch || has(n.Watch.Lost, id): // a lost node stays lost during a repair, until it is healthy again
			w.Lost = append(w.Lost, id)
			if len(w.Lost) == 1 {
				data = choose.WithStatus(record.Document{"node": id}, &u.Node)
			}
			data["nodes"] = int64(len(w.Lost))
		}
	}
	switch {
	case !e.ledger.Running():
		w.SinceTS, w.WellTS = nil, nil
	case len(w.Lost) > 0:
		w.WellTS = nil
		if w.SinceTS == nil {
			w.SinceTS = new(e.ledger.Now)
		}
	case w.SinceTS != nil && w.WellTS == nil:
		w.WellTS = new(e.ledger.Now)
	}
	if w.WellTS != nil && e.ledger.Due(new(w.WellTS.Add(time.Duration(w.SettleMS)*time.Millisecond))) {
		w.SinceTS, w.WellTS = nil, nil
	}
	return w, data
}

func has(sorted []string, id string) bool {
	_, found := slices.BinarySearch(sorted, id)
	return found
}

// failUnrecovered fails a cluster that has not recovered. The failure counts in the cluster's latest stage, even if that stage has ended.
func (e *Engine) failUnrecovered(n *ledger.Node, data record.Document) {
	data["stage"], data["timeout"] = n.Watch.Stage, (time.Duration(n.Watch.TimeoutMS) * time.Millisecond).String()
	e.failCluster(n, &record.Error{Code: record.CodeClusterWorse, Data: data})
	if at := e.ledger.SpecIndex(n.LastEntry().Name); e.ledger.Run.Stages[at].State == record.StageDone {
		e.ledger.SetStageState(at, e.stageEnd(at))
	}
}

// undoHealthFailure undoes failUnrecovered. The cluster does not repeat a stage that it has already passed.
func (e *Engine) undoHealthFailure(n *ledger.Node, cause *record.Error) {
	if n.LastEntry().Name == n.Watch.Stage {
		e.passCluster(n, cause)
		return
	}
	e.requeue(n, cause)
	e.forgetFailure(n)
	if e.ledger.Ended() {
		e.ledger.SetNode(n, record.NodeIncomplete, cause)
	}
}

// changeWatch updates a copy of the cluster's watch, if there is one, and stores it. The callback must replace slices rather than
// modify them.
func (e *Engine) changeWatch(n *ledger.Node, change func(*record.Watch)) {
	if n.Watch != nil {
		w := *n.Watch
		change(&w)
		e.ledger.SetWatch(n, &w)
	}
}

// resetHealthBaseline accepts the cluster's current health as the baseline for later comparisons.
func (e *Engine) resetHealthBaseline(n *ledger.Node) {
	e.changeWatch(n, func(w *record.Watch) {
		w.Down, w.Lost, w.SinceTS, w.WellTS = e.unhealthyIDs(n), nil, nil, nil
	})
}

// unhealthyIDs returns the ids of a cluster's unhealthy nodes. The result is never nil.
func (e *Engine) unhealthyIDs(n *ledger.Node) []string {
	ids := []string{}
	for _, u := range e.fleet.Unwell(n.ID()) {
		ids = append(ids, u.NodeID)
	}
	return ids
}

// restartWatch restarts a cluster's recovery timeout.
func restartWatch(w *record.Watch) { w.SinceTS, w.WellTS = nil, nil }

// extendAfterTakeover extends the recovery timeouts by the time without a leader. It also restarts the settle periods, because nobody
// watched the clusters meanwhile.
func (e *Engine) extendAfterTakeover() {
	absence := max(0, e.ledger.Now.Sub(e.ledger.Run.UpdateTS))
	for _, n := range e.ledger.Nodes {
		e.changeWatch(n, func(w *record.Watch) {
			if w.SinceTS != nil {
				w.SinceTS, w.WellTS = new(w.SinceTS.Add(absence)), nil
			}
		})
	}
}
