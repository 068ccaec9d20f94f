package choose

import (
	"cmp"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// A step such as a reboot also stops the other nodes of its machine. This file says which those are, and how the nodes that stop together
// count. The facts here are one agent's claims, so whoever creates a hold checks that the neighbour names the node too.

// RebootsMachine reports whether a step is known to reboot its node's machine.
func RebootsMachine(step *playbook.Step, fact *record.Node) bool {
	effect, guessed := EffectOf(step, fact)
	return step.OrdersReboot() || effect == record.EffectReboot && !guessed
}

// MayAffect returns the neighbours that a step may stop or change, according to the node's agent. The control plane is among them if the
// step reboots one of its machines. See Traits for holdsMachine.
func MayAffect(step *playbook.Step, fact *record.Node, holdsMachine bool) (affected []record.NodeKey) {
	if !fact.SharesMachine() {
		return nil
	}
	all := RebootsMachine(step, fact) || step.IsHold() && holdsMachine
	for _, other := range fact.Neighbours() {
		if all || slices.Contains(other.Actions, step.Action) {
			affected = append(affected, other.Key())
		}
	}
	if all && fact.Upkeep.ControlPlane {
		affected = append(affected, record.ControlPlaneKey)
	}
	return affected
}

// Affected is like MayAffect, but uses what the run has learned of an upgrade, and is empty if the run goes on without holds.
func Affected(r *ledger.Records, n *ledger.Node, step *playbook.Step) []record.NodeKey {
	if !n.Fact.SharesMachine() || r.Run.Overrides(record.RuleSharedMachine) {
		return nil
	}
	for _, a := range slices.Backward(n.Actions) {
		if changed, known := a.ChangedNeighbours(step.Action); known && upgradedBeside(r, n, step.Action) {
			return nil
		} else if known {
			return keysWhere(n, func(key record.NodeKey) bool { return slices.Contains(changed, any(key.Path())) })
		}
	}
	return MayAffect(step, &n.Fact, TraitsOf(r).HoldsMachine)
}

func keysWhere(n *ledger.Node, matches func(record.NodeKey) bool) (keys []record.NodeKey) {
	for _, other := range n.Fact.Neighbours() {
		if matches(other.Key()) {
			keys = append(keys, other.Key())
		}
	}
	return keys
}

// heldBeside reports whether the run holds or has held a node for a neighbour's turn that matches.
func heldBeside(r *ledger.Records, n *ledger.Node, matches func(owner *ledger.Node, h record.LinkedHold) bool) bool {
	return slices.ContainsFunc(ownNeighbours(r, n), func(other *ledger.Node) bool {
		return other.Machine != nil && slices.ContainsFunc(other.Machine.Holds, func(h record.LinkedHold) bool { return h.Key() == n.Fact.Key() && matches(other, h) })
	})
}

// upgradedBeside reports whether a neighbour has run an action, such as an upgrade, that has done that work for a node too.
func upgradedBeside(r *ledger.Records, n *ledger.Node, action string) bool {
	return heldBeside(r, n, func(owner *ledger.Node, _ record.LinkedHold) bool {
		return owner.Machine.Action == action && owner.Machine.Acted && owner.DoneWith(r.StageSpec().Name)
	})
}

// handsOverBeside reports whether a node's linked hold has handed its role over, or may be doing so.
func handsOverBeside(r *ledger.Records, n *ledger.Node) bool {
	return heldBeside(r, n, func(owner *ledger.Node, h record.LinkedHold) bool { return h.HandedOver || owner.Machine.Prepares() })
}

// ownNeighbours returns the nodes of the run's cluster that name a node, and that it names.
func ownNeighbours(r *ledger.Records, n *ledger.Node) (own []*ledger.Node) {
	for _, named := range n.Fact.Neighbours() {
		if other := r.Node(named.Node); named.Cluster == r.Run.Cluster && other != nil && other.Fact.Names(n.Fact.Key()) {
			own = append(own, other)
		}
	}
	return own
}

// MachineStep is a step that affects the neighbours of a node.
type MachineStep struct {
	Step     *playbook.Step
	Affected []record.NodeKey
	Reboots  bool
}

// NextMachineStep returns the first step that affects a node's neighbours, and that the node has yet to run in the current stage, or nil. A
// step counts unless its `when` is false now. The argument seen may be nil.
func NextMachineStep(v *View, n *ledger.Node, seen *Facts) *MachineStep {
	if !n.Fact.SharesMachine() {
		return nil
	}
	steps, entry := v.StageSpec().Steps, cmp.Or(v.Entry(n), &record.NodeStage{})
	for i := entry.Step; i < len(steps); i++ {
		next := MachineStepOf(v.Records, n, &steps[i])
		if next == nil {
			continue
		}
		wentBackForIt := i == entry.Step && entry.Cause != nil && entry.Cause.Code == record.CauseTurnReturned
		if runs, err := v.Matches(steps[i].When, n, seen); runs || err != nil || wentBackForIt {
			return next
		}
	}
	return nil
}

// MachineStepOf returns nil if a step affects no neighbour.
func MachineStepOf(r *ledger.Records, n *ledger.Node, step *playbook.Step) *MachineStep {
	if affected := Affected(r, n, step); len(affected) > 0 {
		return &MachineStep{step, affected, RebootsMachine(step, &n.Fact)}
	}
	return nil
}

// AwaitsNeighbours reports whether a step may begin only when the neighbours for a later step are ready, because it moves a role or takes
// the node out of service.
func AwaitsNeighbours(step *playbook.Step, fact *record.Node) bool {
	effect, _ := EffectOf(step, fact)
	return step.HandsOver() || effect.TakesOut()
}

// turnFor returns the turn that a batch with this node needs, or nil.
func turnFor(v *View, n *ledger.Node) *reservation.Turn {
	next := NextMachineStep(v, n, nil)
	if next == nil {
		return nil
	}
	turn := &reservation.Turn{Machine: n.Fact.HostName(), Clusters: []string{v.Run.Cluster}, Affected: next.Affected}
	for _, other := range next.Affected {
		if MayHoldIn(&v.Run, other.Cluster) && !slices.Contains(turn.Clusters, other.Cluster) {
			turn.Clusters = append(turn.Clusters, other.Cluster)
		}
	}
	return turn
}

// MayHoldIn reports whether a run may hold the neighbours of its nodes in a cluster.
func MayHoldIn(run *record.Run, cluster string) bool {
	return cluster == run.Cluster || cluster == record.ControlPlane || slices.Contains(run.AlsoIn, cluster)
}

// oneMachine shortens a batch so that a node which needs a turn is alone in it.
func oneMachine(v *View, nodes []*ledger.Node) []*ledger.Node {
	if at := slices.IndexFunc(nodes, func(n *ledger.Node) bool { return NextMachineStep(v, n, nil) != nil }); at >= 0 {
		return nodes[:max(at, 1)]
	}
	return nodes
}

// along returns the other nodes of the cluster that stop together with a node. They count as that node against the default limit.
func (v *View) along(n *ledger.Node) (ids []string) {
	if link := TraitsOf(v.Records).Link; link != nil {
		return link.With
	}
	if next := NextMachineStep(v, n, nil); next != nil {
		for _, other := range next.Affected {
			if other.Cluster == v.Run.Cluster {
				ids = append(ids, other.Node)
			}
		}
	}
	return ids
}

// countAlong counts the nodes that stop together with n, and that match. A node that other work has locked counts for itself, or else
// that work and the turn would each wait for the other's node.
func (a *admission) countAlong(n *ledger.Node, matches func(id string) bool) (count int) {
	for _, id := range a.view.along(n) {
		if holder, locked := a.locked[id]; matches(id) && (!locked || ofSameTurn(a.view.Records, holder)) {
			count++
		}
	}
	return count
}

// movingVotes counts the votes in a shard that the locked nodes of n's turn will hand over before anything stops. Where only primaries vote,
// as in Redis Cluster, earlier hand-overs can bring a majority of them onto one machine.
func (a *admission) movingVotes(n *ledger.Node, id string) int {
	if s := a.view.state().shards[id]; !s.voting || s.primaries < 2 {
		return 0
	}
	return a.countAlong(n, func(name string) bool {
		other := a.view.Node(name)
		_, locked := a.locked[name]
		return locked && other != nil && other.Steady() && other.Fact.VotingShard() == id && other.Fact.Role == record.RolePrimary && !other.Fact.Upkeep.StopsInPlace
	})
}

// SharedCopy returns a shard of which both nodes have a copy. The voters of a cluster are no such shard, because the rule copies counts them.
func SharedCopy(a, b *record.Node) (id string, shared bool) {
	theirs := copiesOf(b)
	for _, own := range copiesOf(a) {
		voting := own.ID != wholeCluster && (own.ID == a.VotingShard() || own.ID == b.VotingShard())
		unknown := own.ID == wholeCluster && (a.Status != record.StatusHealthy || b.Status != record.StatusHealthy) // it may have shards when it is up
		if !voting && !unknown && a.ClusterID == b.ClusterID && slices.ContainsFunc(theirs, func(s record.Shard) bool { return s.ID == own.ID }) {
			return own.ID, true
		}
	}
	return "", false
}

// onlyReboots reports whether a stage does nothing to a node that a reboot of its machine for another node has not done.
func onlyReboots(stage *playbook.Stage) bool {
	return !slices.ContainsFunc(stage.Steps, func(step playbook.Step) bool {
		return !step.OrdersReboot() && !step.HandsOver() && !step.IsFollowUp()
	}) && slices.ContainsFunc(stage.Steps, func(step playbook.Step) bool { return step.OrdersReboot() })
}

// OnlyReboots reports whether a playbook does nothing but reboot.
func OnlyReboots(spec *playbook.Spec) bool {
	return len(spec.Stages) == 1 && onlyReboots(&spec.Stages[0])
}

// RebootedWith returns the pending nodes that need no batch, because a node of their machine has just passed the stage with a reboot.
func RebootedWith(r *ledger.Records, n *ledger.Node) []*ledger.Node {
	if len(n.Fact.Neighbours()) == 0 || r.Pass.AfterOutcome() || !onlyReboots(r.StageSpec()) ||
		!slices.ContainsFunc(stepsRun(n, n.LastEntry(), r.StageSpec().Steps), func(step playbook.Step) bool { return step.OrdersReboot() }) {
		return nil
	}
	return slices.DeleteFunc(ownNeighbours(r, n), func(other *ledger.Node) bool { return r.PendingIn(other) == nil })
}

// AboutNeighbour returns a cause that names a neighbour.
func AboutNeighbour(code string, neighbour record.NodeKey) *record.Error {
	return &record.Error{Code: code, Data: record.Document{"cluster": neighbour.Cluster, "neighbour": neighbour.Node}}
}

// LinkState says how far a linked hold has got.
type LinkState int

// The states of a linked hold, in order.
const (
	LinkAsked    LinkState = iota // it has not locked its node
	LinkReserved                  // it has, but may not be granted now
	LinkCleared                   // it has left service, and the cluster can spare it
	LinkGranted
	LinkReleased // it is released or withdrawn, and its node may not be back yet
	LinkEnded
)

// Link is the latest report on a linked hold.
type Link struct {
	record.LinkedHold
	State LinkState
	Wait  *record.Wait  // what the hold waits for, or nil
	Err   *record.Error // why it was refused, or has not ended DONE
}

// Lagging returns the first of a turn's holds that has not reached a state, or nil.
func (v *View) Lagging(holds []record.LinkedHold, state LinkState) *Link {
	for _, h := range holds {
		if link := v.Links[h.RunID]; link.State < state {
			link.LinkedHold = h
			return &link
		}
	}
	return nil
}

// Awaited returns the hold that a turn waits for, or nil.
func (v *View) Awaited(t *record.MachineTurn) *Link {
	switch t.Phase {
	case record.TurnReserving:
		return v.Lagging(t.Holds, LinkReserved)
	case record.TurnPreparing:
		return v.Lagging(t.Holds, LinkCleared)
	case record.TurnGranting:
		return v.Lagging(t.Holds, LinkGranted)
	case record.TurnReturning:
		healthy := slices.DeleteFunc(slices.Clone(t.Holds), func(h record.LinkedHold) bool { return !h.WasHealthy })
		return cmp.Or(v.Lagging(t.Holds, LinkReleased), v.Lagging(healthy, LinkEnded))
	}
	return v.Lagging(t.Holds, LinkReleased)
}

// Data describes a hold of a machine in a wait or an error.
func (link *Link) Data(machine string) record.Document {
	data := record.Document{"machine": machine, "cluster": link.Cluster}
	if link.Node != "" {
		data["neighbour"] = link.Node
	}
	if link.Node != "" && link.RunID != "" {
		record.KeyRun.Set(data, link.RunID)
	}
	if w := link.Wait; w != nil {
		wait := map[string]any{"for": string(w.For), "node": w.Node, "data": map[string]any(w.Data)}
		if w.Until != nil {
			wait["until"] = w.Until.Format(time.RFC3339)
		}
		record.KeyWait.Set(data, wait)
	}
	return data
}

// AwaitsTurnWork reports whether a node of a batch does nothing until its turn has moved on.
func AwaitsTurnWork(n *ledger.Node) bool {
	return n.Machine.Open() && n.BatchEntry() != nil && n.LastEntry().State == record.NodeStageReady && !n.Acts() && !n.Unwinding()
}

// TurnDeadline returns when a node stops waiting for its neighbours, or nil. Before the step, a hold has no deadline, because its holder
// decides how long to wait.
func TurnDeadline(r *ledger.Records, n *ledger.Node) *time.Time {
	if !AwaitsTurnWork(n) || !r.Progresses() || TraitsOf(r).ExternalWork && !n.Machine.Is(record.TurnReturning) {
		return nil
	}
	since := n.Machine.Since
	if a := n.LastAction(); a != nil && a.FinishTS != nil && a.FinishTS.After(since) {
		since = *a.FinishTS
	}
	return new(since.Add(TurnTimeout(r, n.Machine)))
}

// TurnTimeout returns how long a node waits for its neighbours.
func TurnTimeout(r *ledger.Records, t *record.MachineTurn) time.Duration {
	if health := r.StageSpec().Health; health != nil && !t.Prepares() {
		return health.Timeout
	}
	timeout, _ := WaitTimeout(r)
	return timeout
}

// neighbourWait returns the wait of a node for one of its neighbours, or nil.
func neighbourWait(v *View) *record.Wait {
	for _, n := range v.Turns {
		if !AwaitsTurnWork(n) || n.LastEntry().Held || v.Ending() {
			continue
		}
		link := v.Awaited(n.Machine)
		if link == nil {
			continue
		}
		data := record.WaitData(link.Data(n.Machine.Machine), record.KeyCause.Is(record.CauseNeighbour))
		data["phase"] = string(n.Machine.Phase)
		return &record.Wait{For: record.WaitNode, Since: v.Now, Until: TurnDeadline(v.Records, n), Stage: v.StageSpec().Name, Node: n.ID(), Data: data}
	}
	return nil
}

// TurnWait returns the wait of a group whose request for a turn was refused.
func TurnWait(r *ledger.Records, g *ledger.Group, request reservation.Request, answer reservation.Answer) *record.Wait {
	wait := newLimitWait(r, g)
	wait.Node, wait.Data = request.Nodes[0], TurnWaitData(request, answer)
	return &wait
}

// TurnWaitData says why a request for a turn was refused.
func TurnWaitData(request reservation.Request, answer reservation.Answer) record.Document {
	next := record.KeyNext.Is(request.Nodes[0])
	if holder := answer.Turn; holder != nil {
		return record.WaitData(record.Document{"machine": request.Turn.Machine, "cluster": holder.Cluster, "its_machine": holder.Machine},
			record.KeyCause.Is(record.CauseMachineTurn), record.KeyRun.Is(holder.RunID), next)
	}
	link := Link{LinkedHold: record.LinkedHold{Cluster: answer.Closed.Neighbour.Cluster, Node: answer.Closed.Neighbour.Node}, Wait: answer.Closed.Wait}
	return record.WaitData(link.Data(request.Turn.Machine), record.KeyCause.Is(record.CauseNeighbour), next)
}

// ClosedNeighbour returns a neighbour in another cluster than own whose freezes or windows allow no hold now, or nil. The turn may be nil.
func ClosedNeighbour(turn *reservation.Turn, own string, rules func(cluster string) Rules, now time.Time) *reservation.Closed {
	if turn == nil {
		return nil
	}
	hold := &playbook.Spec{Stages: []playbook.Stage{{Health: &playbook.Health{}}}}
	for _, key := range turn.Affected {
		if key.Cluster == own || key.Cluster == record.ControlPlane {
			continue
		}
		if wait := ClosedAtStart(rules(key.Cluster), hold, false, false, now); wait != nil {
			return &reservation.Closed{Neighbour: key, Wait: wait}
		}
	}
	return nil
}
