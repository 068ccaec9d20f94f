package holds

import (
	"context"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/record"
)

// The control plane is no cluster, so nothing holds its members. The turn keeps other runs from its machines, and this file answers in place
// of a hold: the control plane is "granted" while it can spare a machine, and has "ended" once it can again.

func (t *tender) guardControlPlane(ctx context.Context, turn *record.MachineTurn, link *choose.Link) {
	own := t.ownNode()
	switch {
	case turn.Is(record.TurnWithdrawing):
		link.State = choose.LinkEnded
		return
	case turn.Is(record.TurnActing) && (!turn.Reboots || own.BootID == "" || own.BootID == turn.Terms.BootID):
		link.State = choose.LinkGranted
		return
	}
	var plane *record.Redundancy
	if t.m.Redundancy != nil {
		plane = t.m.Redundancy(ctx)
	}
	why := t.cannotSpare(turn, plane, link.Replicas, &own)
	if why != nil {
		link.Wait = &record.Wait{For: record.WaitNode, Data: record.WaitData(why, record.KeyCause.Is(record.CauseControlPlane))}
	}
	switch {
	case !turn.Prepares() && why != nil:
		link.State = choose.LinkReleased
	case !turn.Prepares():
		link.State = choose.LinkEnded
	case turn.Is(record.TurnReserving) && why != nil:
	case turn.Is(record.TurnReserving):
		link.State, link.WasHealthy = choose.LinkReserved, true
		if plane != nil {
			link.Replicas = plane.Replicas
		}
	case why != nil:
		link.State = choose.LinkReserved
	case turn.Is(record.TurnGranting):
		link.State = choose.LinkGranted
	default:
		link.State = choose.LinkCleared
	}
}

// ownNode returns the facts of the run's node.
func (t *tender) ownNode() record.Node {
	if r, _ := t.m.Runners.Get(t.runID); r != nil {
		key := record.NodeKey{Cluster: r.Cluster(), Node: t.node}
		if n := t.m.Inventory.Lookup([]record.NodeKey{key})[key]; n != nil {
			return *n
		}
	}
	return record.Node{}
}

// cannotSpare returns the data of record.CauseControlPlane, or nil if the control plane is whole. The argument plane may be nil.
func (t *tender) cannotSpare(turn *record.MachineTurn, plane *record.Redundancy, replicas int, own *record.Node) record.Document {
	if down := plane.Down(); len(down) > 0 {
		var list []any
		for _, address := range down {
			list = append(list, address)
		}
		return record.Document{"down": list}
	}
	if plane != nil && plane.Replicas < replicas {
		return record.Document{"replicas": int64(plane.Replicas), "replicas_before": int64(replicas)}
	}
	if !turn.Prepares() {
		return nil
	}
	// A run that has been cancelled has no turn, but its reboot may be seconds away.
	for _, n := range t.m.Inventory.BesideControlPlane() {
		ordered := slices.ContainsFunc(n.StatusReasons(), func(r record.NodeReason) bool { return r.Key == record.ReasonStopOrdered })
		if ordered && n.Key() != own.Key() && !own.Names(n.Key()) {
			return record.Document{"stopping": n.Key().Path()}
		}
	}
	if plane.Single() {
		except := []string{t.runID}
		for _, h := range turn.Holds {
			except = append(except, h.RunID)
		}
		if run := t.m.Capacity.StoppingRun(except); run != "" {
			return record.WaitData(nil, record.KeyRun.Is(run))
		}
	}
	return nil
}
