package start

import (
	"context"
	"fmt"
	"slices"

	"github.com/replicante-io/playbooks/controller/internal/restartimpact"
	"github.com/replicante-io/playbooks/record"
)

// checkSwitchover refuses a switchover that cannot succeed. The primary's agent checks the datastore's limits again before it acts.
func (d *Draft) checkSwitchover(selected map[string]bool) error {
	if d.applied.Name != record.SwitchoverPlaybook {
		return nil
	}
	from, _ := d.params["from"].(string)
	to, _ := d.params["to"].(string)
	if why := whyNoSwitchover(d.Nodes, selected, from, to); why != "" {
		return &record.RejectedError{Code: record.CodeNoSwitchover, Data: record.Document{"from": from, "to": to, "why": why}}
	}
	return nil
}

// whyNoSwitchover returns "" if the role can move, or is already where it should be. The IDs from and to may be empty.
func whyNoSwitchover(known []record.Node, selected map[string]bool, from, to string) string {
	named := map[string]*record.Node{}
	for _, id := range []string{from, to} {
		switch at := slices.IndexFunc(known, func(n record.Node) bool { return n.NodeID == id }); {
		case id == "":
		case at < 0:
			return fmt.Sprintf("the cluster has no enabled node %q", id)
		case !selected[id]:
			return "--node or --where excludes " + id
		case known[at].Status != record.StatusHealthy && (id == to || known[at].Role != record.RolePrimary):
			return fmt.Sprintf("%s is %s", id, known[at].Status)
		default:
			named[id] = &known[at]
		}
	}
	source, target := named[from], named[to]
	primaries := slices.DeleteFunc(slices.Clone(known), func(n record.Node) bool {
		return n.Role != record.RolePrimary || !selected[n.NodeID] || target != nil && !sameShard(target, &n) || source != nil && n.NodeID != from
	})
	switch {
	case source != nil && source == target:
		return "from and to name the same node"
	case source != nil && target != nil && !sameShard(target, source):
		return from + " and " + to + " are not copies of the same shard"
	case target != nil && target.Role == record.RolePrimary, target == nil && source != nil && source.Role != "" && len(primaries) == 0:
		return ""
	case source != nil && source.Role != "" && len(primaries) == 0:
		return from + " is not the primary"
	case len(primaries) == 0:
		return "no selected node reports that it is the primary"
	case len(primaries) > 1:
		return fmt.Sprintf("the cluster has %d primaries; name one with -p from=NODE", len(primaries))
	}
	return whyPrimaryStays(&primaries[0], target)
}

// whyPrimaryStays applies the limits that a primary reports. The target may be nil.
func whyPrimaryStays(primary, target *record.Node) string {
	switch {
	case primary.Upkeep == nil || primary.Upkeep.Switchover == nil:
		return "the agent of " + primary.NodeID + " has no driver that can make a switchover"
	case target == nil:
		return primary.Upkeep.Switchover.Refusal("")
	case primary.Upkeep.Switchover.Refusal(target.NodeID) == "" && primary.Upkeep.Forwarding && (target.Upkeep == nil || !target.Upkeep.Forwarding):
		return "the agent of " + target.NodeID + " has no primary: hand_over"
	case target.SuccessorID() != "":
		return primary.Upkeep.Switchover.Refusal(target.SuccessorID())
	}
	return "the agent of " + target.NodeID + " does not report which member of the datastore it is"
}

// forecastSwitchover judges the successor of the primary whose role a switchover moves.
func (f *Fleet) forecastSwitchover(ctx context.Context, run *record.Commit, known []record.Node) restartimpact.Result {
	from, _ := run.Run.Params["from"].(string)
	to := slices.IndexFunc(known, func(n record.Node) bool { return n.NodeID == run.Run.Params["to"] })
	primaries := slices.DeleteFunc(slices.Clone(known), func(n record.Node) bool {
		return n.Role != record.RolePrimary || from != "" && n.NodeID != from || to >= 0 && (n.NodeID == known[to].NodeID || !sameShard(&known[to], &n))
	})
	if len(primaries) != 1 {
		return restartimpact.Result{}
	}
	member := ""
	if to >= 0 {
		member = known[to].SuccessorID()
	}
	return restartimpact.ForSwitchover(ctx, f.Inventory, &run.Run, primaries[0], member)
}

// sameShard reports whether another node has a copy of a node's first shard. Drivers list the data shard first.
func sameShard(n, other *record.Node) bool {
	return len(n.Shards) > 0 && slices.ContainsFunc(other.Shards, func(s record.Shard) bool { return s.ID == n.Shards[0].ID })
}
