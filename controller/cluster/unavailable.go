package cluster

import (
	"slices"

	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/record"
)

// outNodes holds the nodes that count as out of service. A run can act on the nodes in the field `free` without making more nodes
// unavailable.
type outNodes struct {
	all  map[string]bool
	free map[string]bool
	// outdated counts the nodes that were unlocked after their last status check. They count as out of service regardless of that
	// status, because the run may have left them in any state.
	outdated int
}

func (state *clusterState) out(limit *reservation.Limit) outNodes {
	out := outNodes{map[string]bool{}, map[string]bool{}, 0}
	for node, seen := range limit.Known {
		if state.locks[node] != nil {
			continue
		}
		freed, ever := state.freed[node]
		outdated := ever && seen.ObservedTS != nil && freed.After(*seen.ObservedTS)
		down := seen.Status != record.StatusHealthy
		if outdated || down {
			out.all[node], out.free[node] = true, !outdated
		}
		if outdated {
			out.outdated++
		}
	}
	for node := range state.locks {
		out.all[node], out.free[node] = true, true
	}
	return out
}

// fit returns how many nodes from the start of the list can be locked within the limit. If none can, the second result reports
// whether a fresh status check might change that.
func (state *clusterState) fit(nodes []string, limit *reservation.Limit) (fit int, outdated bool) {
	out := state.out(limit)
	for i, node := range nodes {
		before, counted := len(out.all), out.all[node]
		out.all[node] = true
		if out.free[node] || len(out.all) <= limit.Most {
			continue
		}
		return i, counted || out.outdated > 0 && before-out.outdated < limit.Most
	}
	return len(nodes), false
}

// listOut returns the nodes that are out of service, with the unlocked nodes first.
func (state *clusterState) listOut(limit *reservation.Limit) []reservation.Out {
	var list []reservation.Out
	for node := range state.out(limit).all {
		o := reservation.Out{Node: node}
		if seen := limit.Known[node]; seen != nil {
			o.Status = seen.Status
		}
		if held := state.locks[node]; held != nil {
			o.Holder = state.holderOf(held)
		}
		list = append(list, o)
	}
	slices.SortFunc(list, func(a, b reservation.Out) int {
		if lockedA, lockedB := a.Holder.RunID != "", b.Holder.RunID != ""; lockedA != lockedB {
			if lockedB {
				return -1
			}
			return 1
		}
		return record.CompareIDs(a.Node, b.Node)
	})
	return list
}
