package campaign

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/record"
)

// A child checks health only until it ends. From then on its campaign watches the cluster, by the statuses that the leader has: it asks no agent.

const (
	// watchEvery is how often the statuses are read while nothing else happens. They are also read before each child starts.
	watchEvery = 2 * time.Second
	// heartbeat is how often a campaign commits while a cluster has time to recover. The last commit tells a new leader how long nobody led.
	heartbeat = time.Minute
)

// Unwell is a node that has been HEALTHY, is not now, and is not disabled.
type Unwell struct {
	record.Node
	InBatch bool // of any run
}

func failedForWorse(n *ledger.Node) bool {
	return n.Failed() && n.Error != nil && n.Error.Code == record.CodeClusterWorse
}

// watch looks at all watched clusters, and fails those whose time is over. It returns the wait for the others that are worse, or nil.
func (e *Engine) watch() *record.Wait {
	var first record.Wait
	worse := 0
	for _, n := range e.ledger.Filter((*ledger.Node).Watched) {
		e.wakeAt(e.ledger.After(watchEvery))
		w, data := e.look(n)
		e.ledger.SetWatch(n, &w)
		if w.SinceTS == nil {
			continue
		}
		until := w.SinceTS.Add(time.Duration(w.TimeoutMS) * time.Millisecond)
		if len(w.Lost) > 0 && e.ledger.Due(&until) {
			e.failWorse(n, data)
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

// look returns the watch of a cluster as of now, and data about the first node that is lost.
func (e *Engine) look(n *ledger.Node) (record.Watch, record.Document) {
	w := *n.Watch
	w.Down, w.Lost = nil, nil
	data := record.Document{}
	for _, u := range e.fleet.Unwell(n.ID()) {
		switch id := u.NodeID; {
		case has(w.Stopped, id):
		case has(n.Watch.Down, id):
			w.Down = append(w.Down, id)
		case !u.InBatch || has(n.Watch.Lost, id): // a repair has not helped until the node is back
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

// failWorse fails a cluster in the last stage that has selected it. That stage may have ended.
func (e *Engine) failWorse(n *ledger.Node, data record.Document) {
	data["stage"], data["timeout"] = n.Watch.Stage, (time.Duration(n.Watch.TimeoutMS) * time.Millisecond).String()
	e.failCluster(n, &record.Error{Code: record.CodeClusterWorse, Data: data})
	if at := e.ledger.SpecIndex(n.LastEntry().Name); e.ledger.Run.Stages[at].State == record.StageDone {
		e.ledger.SetStageState(at, e.stageEnd(at))
	}
}

// takeBack undoes failWorse. The cluster gets no child for a stage that it has passed.
func (e *Engine) takeBack(n *ledger.Node, cause *record.Error) {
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

// changeWatch replaces the watch of a cluster, if it has one. Change must replace its slices, not change them.
func (e *Engine) changeWatch(n *ledger.Node, change func(*record.Watch)) {
	if n.Watch != nil {
		w := *n.Watch
		change(&w)
		e.ledger.SetWatch(n, &w)
	}
}

// acceptAsItIs makes the watch expect no more of a cluster than what it is like now.
func (e *Engine) acceptAsItIs(n *ledger.Node) {
	e.changeWatch(n, func(w *record.Watch) {
		w.Down, w.Lost, w.SinceTS, w.WellTS = e.unwell(n), nil, nil, nil
	})
}

// unwell returns the ids of a cluster's unwell nodes, never nil.
func (e *Engine) unwell(n *ledger.Node) []string {
	ids := []string{}
	for _, u := range e.fleet.Unwell(n.ID()) {
		ids = append(ids, u.NodeID)
	}
	return ids
}

// restartWatch gives a cluster its whole time to recover again.
func restartWatch(w *record.Watch) { w.SinceTS, w.WellTS = nil, nil }

// forgiveAbsence gives clusters back the time in which nobody watched them. That time does not count as settle either.
func (e *Engine) forgiveAbsence() {
	absence := max(0, e.ledger.Now.Sub(e.ledger.Run.UpdateTS))
	for _, n := range e.ledger.Nodes {
		e.changeWatch(n, func(w *record.Watch) {
			if w.SinceTS != nil {
				w.SinceTS, w.WellTS = new(w.SinceTS.Add(absence)), nil
			}
		})
	}
}
