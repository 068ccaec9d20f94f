package campaign

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// maxAttention limits how many waiting children the campaign's record lists.
const maxAttention = 20

// progresses reports whether a cluster has an unfinished child run that can proceed without an operator.
func progresses(n *ledger.Node) bool {
	return n.Followed() && !n.NeedsPerson()
}

// hadChild reports whether the campaign has ever created a child run in the cluster.
func hadChild(n *ledger.Node) bool {
	return len(n.Children) > 1 || n.Child() != nil && n.Child().State != ""
}

// startChild retries a cluster's child run, or creates a new child. If that is not possible, it marks the cluster as failed and
// returns false.
func (e *Engine) startChild(stage *playbook.Stage, n *ledger.Node, wave int) bool {
	revision, last := e.ledger.Run.Campaign.Revisions[stage.Run.Playbook], n.Child()
	if last != nil && last.Stage != stage.Name {
		last = nil
	}
	params, err := e.params(stage, n)
	if err != nil {
		e.failCluster(n, err)
		return false
	}
	next := record.Child{
		RunID: record.ActionID(e.ledger.Run.ID, n.ID(), stage.Name, record.PassMain, "run", len(n.Children)+1),
		Stage: stage.Name, Playbook: stage.Run.Playbook, Revision: revision, Params: params, Down: e.unhealthyIDs(n),
	}
	order := record.OrderStart
	switch {
	case last == nil:
		e.ledger.AddChild(n, next)
	case last.State == "": // the child was never created
		next.RunID, next.From, next.Orders = last.RunID, last.From, last.Orders
		e.ledger.SetChild(n, next)
	case last.Begun && last.Revision == revision:
		order = record.OrderRetry
	case !last.State.Final(): // cancel the old child first; the cluster then gets another turn
		replaced := *last
		replaced.Replaced, order = true, record.OrderCancel
		e.ledger.SetChild(n, replaced)
	default:
		next.From = last.From
		if last.Begun {
			next.From = last.RunID
		}
		e.ledger.AddChild(n, next)
	}
	e.ledger.SetWave(n, n.LastEntry(), wave)
	e.follow(n)
	e.addOrder(n, order)
	return true
}

// follow makes the campaign wait until the child run in a cluster has ended.
func (e *Engine) follow(n *ledger.Node) {
	e.ledger.SetEntry(n, n.LastEntry(), record.NodeStageActing, nil)
	e.ledger.SetNodeError(n, nil)
	e.ledger.SetNode(n, record.NodeRunning, nil)
	e.changeWatch(n, restartWatch)
}

// addOrder records an order for a cluster's child. If an earlier order may be in flight, the new order is queued behind it.
func (e *Engine) addOrder(n *ledger.Node, order record.ChildOrder) {
	child := *n.Child()
	if child.Order == "" || child.Order == record.OrderPause && e.sent[child.RunID] != child.Orders {
		child.Order, child.Orders = order, child.Orders+1
	} else {
		child.Then = order
	}
	e.ledger.SetChild(n, child)
}

// emitOrders emits an effect for each order that is not yet in flight. It delays a pause order while the child is queued, because a
// queued run cannot be paused.
func (e *Engine) emitOrders() {
	for _, n := range e.ledger.Nodes {
		child := n.Child()
		if child == nil || child.Order == "" || e.sent[child.RunID] == child.Orders || child.Order == record.OrderPause && child.State == record.RunPending {
			continue
		}
		e.sent[child.RunID] = child.Orders
		e.effects.Orders = append(e.effects.Orders, Order{Cluster: n.ID(), Child: *child, Withdrawn: begins(child.Order) && !e.stillWanted(n)})
	}
}

// stillWanted reports whether the start or retry of a cluster's child may go ahead. An earlier leader may have issued the order long ago.
func (e *Engine) stillWanted(n *ledger.Node) bool {
	return e.ledger.Running() && e.worse == nil && e.relabelled(&e.ledger.Spec.Stages[e.ledger.SpecIndex(n.Child().Stage)], n) == nil
}

func begins(order record.ChildOrder) bool {
	return order == record.OrderStart || order == record.OrderRetry
}

// onResult handles the result of an order.
func (e *Engine) onResult(result Result) {
	n := e.ledger.Node(result.Cluster)
	child := *n.Child()
	if child.RunID != result.Child.RunID || child.Orders != result.Child.Orders {
		return
	}
	order, then := child.Order, child.Then
	child.Order, child.Then = "", ""
	e.remember(result.Run)
	if result.Refusal != nil || result.Deferred {
		child.PausedWith = false
	}
	e.ledger.SetChild(n, child)
	switch run := e.children[child.RunID]; {
	case !begins(order):
	case result.Deferred && (then == "" || run == nil || run.State.Final()):
		e.requeue(n, nil)
		return
	case result.Deferred:
	case result.Refusal == nil:
		data := record.Document{"run": child.RunID, "playbook": child.Playbook, "revision": child.Revision}
		if order == record.OrderRetry {
			data["retried"] = true
		}
		e.ledger.AddEvent(record.Event{Type: record.EventChildStarted, Node: n.ID(), Stage: child.Stage, Data: data})
	case result.Refusal.Code == record.CodeNothingToRetry && repaired(cmp.Or(run, e.children[child.From])):
		if run == nil { // the new revision has never run in this cluster
			e.ledger.DropChild(n)
			e.ledger.SetWave(n, n.LastEntry(), 0)
		}
		e.passCluster(n, nil)
		return
	case result.Refusal.Code == record.CodeNoneSelected && e.ledger.Run.Campaign.StartedBy != nil: // the nodes were fixed after the campaign started
		why := &record.Error{Code: record.CauseNoneLeft}
		e.ledger.DropChild(n)
		e.ledger.SetWave(n, n.LastEntry(), 0)
		e.ledger.SetEntry(n, n.LastEntry(), record.NodeStageSkipped, why)
		e.ledger.SetNode(n, record.NodeSkipped, why)
		return
	case run == nil || run.State.Final() && run.State != record.RunDone:
		e.failCluster(n, &record.Error{Code: record.CodeChildRefused, Data: record.Document{"playbook": child.Playbook, "error": ledger.ErrorData(result.Refusal)}})
		return
	}
	if then != "" {
		e.addOrder(n, then)
	}
	e.sync(n)
}

// repaired reports whether operators have resolved all nodes that a run left unfinished, and nothing else went wrong. The run may be nil.
func repaired(run *record.Run) bool {
	if run == nil {
		return false
	}
	for state, count := range run.Counts {
		if count > 0 && state != record.NodeDone && state != record.NodeSkipped {
			return false
		}
	}
	forNodes := []string{record.CodeMaxFailures, record.CodeNodesFailed, record.CodeNodesLeft, record.CodeCancelled}
	return run.State.Final() && run.Counts[record.NodeDone] > 0 && run.Unsettled == 0 && (run.Error == nil || slices.Contains(forNodes, run.Error.Code))
}

// remember caches the latest state of a child run, which may be nil.
func (e *Engine) remember(run *record.Run) {
	if run != nil && (e.children[run.ID] == nil || e.children[run.ID].Rev < run.Rev) {
		e.children[run.ID] = run
	}
}

// observe handles a new commit of a child.
func (e *Engine) observe(run *record.Run) {
	e.remember(run)
	if n := e.ledger.Node(run.Cluster); n != nil && n.Child() != nil && n.Child().RunID == run.ID {
		e.sync(n)
	}
}

// sync updates a cluster's record to match its child run, whoever changed the child. So the campaign also notices if an operator
// repairs the child directly.
func (e *Engine) sync(n *ledger.Node) {
	child, entry := *n.Child(), n.LastEntry()
	run := e.children[child.RunID]
	if run == nil || e.ledger.Ended() || begins(child.Order) || entry.Name != child.Stage || entry.State == record.NodeStageDone || failedToRecover(n) {
		return
	}
	if child.State != run.State {
		child.Canary = nil
	}
	if needs := run.NeedsOperator(); needs != "" && needs != child.Needs && (!child.PausedWith || run.Error != nil) {
		e.ledger.AddEvent(record.Event{Type: record.EventChildWaiting, Node: n.ID(), Stage: child.Stage, Data: record.Document{"run": run.ID, "needs": string(needs)}})
	}
	stopped := run.State == record.RunPausing || run.State == record.RunPaused
	child.PausedWith = child.PausedWith && (child.Order != "" || stopped && run.Error == nil)
	child.State, child.Begun, child.Needs = run.State, run.StartTS != nil, run.NeedsOperator()
	child.LeftOut, child.Unchanged = omissions(run)
	child.Unfinalized = cmp.Or(run.Conclusion, &record.Conclusion{}).Unfinalized
	e.ledger.SetChild(n, child)
	switch {
	case child.Order != "" && (child.Order != record.OrderPause || !run.State.Final()): // wait for the order's result
	case run.State == record.RunDone:
		e.dropOrders(n)
		e.passCluster(n, nil)
	case !run.State.Final():
		if !n.Followed() && run.State != record.RunPaused {
			e.follow(n)
		}
	case n.Followed():
		e.dropOrders(n)
		e.childEnded(n, run)
	}
}

// omissions returns why a run has left nodes out, and which announced changes it has not made.
func omissions(run *record.Run) (reasons []record.OmissionReason, unchanged []string) {
	if run.Conclusion != nil {
		for _, o := range run.Conclusion.LeftOut {
			reasons = append(reasons, o.OmissionReason)
		}
		for _, setting := range run.Conclusion.Unchanged {
			unchanged = append(unchanged, setting.Name)
		}
	}
	return reasons, unchanged
}

// conclusion lists the clusters in which child runs have left nodes out, or settings unchanged. It returns nil if there are none.
func (e *Engine) conclusion() *record.Conclusion {
	c, commands := &record.Conclusion{Clusters: true}, map[string]bool{}
	for _, n := range e.ledger.Nodes {
		listed := map[record.OmissionReason]bool{}
		var unchanged []string
		for _, child := range n.Children {
			unchanged = append(unchanged, child.Unchanged...)
			if u := child.Unfinalized; u != nil {
				c.Unfinalized, commands[u.Command] = u, true
			}
			for _, why := range child.LeftOut {
				if doneEarlier := child.From != "" && why.Code == record.CauseSubset; !doneEarlier && !listed[why] {
					listed[why] = true
					c.Add(n.ID(), why)
				}
			}
		}
		slices.Sort(unchanged)
		c.AddUnchanged(n.ID(), slices.Compact(unchanged))
	}
	if len(commands) > 1 || len(c.LeftOut) > 0 { // doctor has each cluster's own command
		c.Unfinalized = nil
	}
	if len(c.LeftOut)+len(c.Unchanged) == 0 && c.Unfinalized == nil {
		return nil
	}
	return c
}

// dropOrders withdraws a pause order that came after the child had ended.
func (e *Engine) dropOrders(n *ledger.Node) {
	child := *n.Child()
	child.Order, child.Then, child.PausedWith = "", "", false
	child.Orders++ // onResult will now ignore a late result of the previous order
	e.ledger.SetChild(n, child)
}

// childEnded handles a child that has failed or was cancelled.
func (e *Engine) childEnded(n *ledger.Node, run *record.Run) {
	data := record.Document{"run": run.ID, "state": string(run.State)}
	if run.Error != nil {
		data["error"] = ledger.ErrorData(run.Error)
	}
	switch {
	case run.State == record.RunCancelled && e.ledger.Run.Outcome == record.RunCancelled:
		e.ledger.SetEntry(n, n.LastEntry(), record.NodeStageCancelled, &record.Error{Code: record.CauseRunCancelled})
		e.ledger.SetNode(n, record.NodeCancelled, n.LastEntry().Cause)
	case n.Child().Replaced:
		e.requeue(n, nil)
	default:
		e.failCluster(n, &record.Error{Code: record.CodeChildFailed, Data: data})
	}
}

// requeue makes a cluster wait for another turn in its last stage.
func (e *Engine) requeue(n *ledger.Node, cause *record.Error) {
	state := record.NodePending
	if entry := n.LastEntry(); entry != nil && entry.State != record.NodeStageDone {
		e.ledger.SetEntry(n, entry, record.NodeStagePending, cause)
		e.ledger.SetWave(n, entry, 0)
	}
	if len(n.Stages) > 0 && n.Stages[0].State == record.NodeStageDone {
		state = record.NodeWaiting
	}
	e.ledger.SetNodeError(n, nil)
	e.ledger.SetNode(n, state, cause)
}

func (e *Engine) failCluster(n *ledger.Node, err *record.Error) {
	e.ledger.SetEntry(n, n.LastEntry(), record.NodeStageFailed, err)
	e.ledger.SetNodeError(n, err)
	e.ledger.SetNode(n, record.NodeFailed, err)
}

// passCluster marks a cluster as done in its latest stage. A cluster that was repaired late may have missed its next stage, and then
// becomes INCOMPLETE.
func (e *Engine) passCluster(n *ledger.Node, cause *record.Error) {
	entry := n.LastEntry()
	index, after := e.ledger.SpecIndex(entry.Name), &record.Error{Code: record.CauseBetween, Data: record.Document{"after": entry.Name}}
	e.ledger.SetEntry(n, entry, record.NodeStageDone, cause)
	e.ledger.SetNodeError(n, nil)
	e.forgetFailure(n)
	e.changeWatch(n, func(w *record.Watch) { w.Stage = entry.Name })
	switch next := e.nextStage(n, index+1); {
	case next < 0:
		e.ledger.SetNode(n, record.NodeDone, cause)
	case next < e.ledger.Run.StageIndex || e.ledger.Ended():
		e.ledger.SetNode(n, record.NodeIncomplete, after)
	default:
		e.ledger.SetNode(n, record.NodeWaiting, after)
		if next == e.ledger.Run.StageIndex && e.ledger.StageOpen() {
			e.ledger.SelectCluster(n, n.Labels)
			e.ordered = nil
		}
	}
}

// forgetFailure lowers a stage's count of accepted failures after a repair. Otherwise the stage would tolerate one extra failure.
func (e *Engine) forgetFailure(n *ledger.Node) {
	index := e.ledger.SpecIndex(n.LastEntry().Name)
	if st := &e.ledger.Run.Stages[index]; st.AcceptedFailures > st.Counts[record.NodeFailed] {
		e.ledger.AcceptFailedClusters(index, st.Counts[record.NodeFailed])
	}
}

// waitForChildren makes the campaign wait for the children of some clusters.
func (e *Engine) waitForChildren(clusters []*ledger.Node, data record.Document) {
	child := clusters[0].Child()
	record.KeyRun.Set(data, child.RunID)
	data["clusters"] = int64(len(clusters))
	if clusters[0].NeedsPerson() {
		record.KeyNeeds.Set(data, child.Needs)
	}
	e.wait = &record.Wait{For: record.WaitChild, Stage: child.Stage, Node: clusters[0].ID(), Data: data}
}

// noteAttention records which children need an operator, so that lists can show them first.
func (e *Engine) noteAttention() {
	paused := e.ledger.Run.State == record.RunPausing || e.ledger.Run.State == record.RunPaused
	waiting := e.ledger.Filter(func(n *ledger.Node) bool { return n.NeedsPerson() && !(paused && n.Child().PausedWith) })
	e.changeCampaign(func(c *record.Campaign) {
		c.Attention, c.AttentionTotal, c.HeldUpTS = nil, len(waiting), e.heldUpSince()
		for _, n := range waiting[:min(len(waiting), maxAttention)] {
			c.Attention = append(c.Attention, record.Attention{Cluster: n.ID(), RunID: n.Child().RunID, Needs: n.Child().Needs})
		}
	})
}

// heldUpSince returns the value of record.Campaign.HeldUpTS. If the children's waits are still routine, it returns nil and sets a
// timer, so that a healthy child causes no commit of its campaign.
func (e *Engine) heldUpSince() (since *time.Time) {
	for _, n := range e.ledger.Filter(progresses) {
		child := e.children[n.Child().RunID]
		if child == nil || child.HeldUpFrom() == nil {
			return nil
		}
		if from := child.HeldUpFrom(); since == nil || from.After(*since) {
			since = from
		}
	}
	if since != nil && !e.ledger.Due(since) {
		e.wakeAt(since)
		return nil
	}
	return since
}

// noteOutages copies the alarms of unfinished children to the campaign's record, so that the campaign shows them first. The campaign's
// record names each shard CLUSTER/SHARD. A campaign that has ended keeps the alarms from its end.
func (e *Engine) noteOutages() {
	if e.ledger.Ended() {
		return
	}
	var down []record.ShardWrites
	for _, child := range e.children {
		for _, shard := range child.Writes.Down() {
			if shard.Alarm && !child.State.Final() {
				shard.Shard = strings.TrimSuffix(child.Cluster+"/"+shard.Shard, "/")
				down = append(down, shard)
			}
		}
	}
	e.ledger.ShowOutages(down)
}
