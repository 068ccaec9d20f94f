package redis

import (
	"context"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// The setting min-replicas-to-write limits what a cut-off primary can lose, and has no effect on a replica. Saving is no such duty,
// because a former primary goes on saving as a replica.
var guardsWrites = driver.Duty{Setting: "min-replicas-to-write", Work: "refuse writes while it has too few replicas"}

// askDuties describes the replicas that could take over, given their member IDs by address. It returns none if the primary has no duty,
// or if a successor with that setting would refuse writes while this server restarts. Sentinel may choose any replica of the best priority,
// so under Sentinel only the worst of those counts.
func (r *redis) askDuties(ctx context.Context, own *server, ids map[string]string) (all []driver.Successor) {
	needed := own.Settings.number(guardsWrites.Setting)
	if needed == 0 || needed >= int64(len(own.replicas())) {
		return nil
	}
	addresses := slices.Sorted(maps.Keys(ids))
	best := int64(0)
	for i, theirs := range driver.Each(addresses, func(address string) *server {
		theirs, _ := readServer(ctx, r.servers.Get(address)) // a replica that does not answer cannot take over
		return theirs
	}) {
		if theirs == nil || theirs.Info.number("slave_priority") == 0 {
			continue
		}
		s := driver.Successor{ID: ids[addresses[i]], Unknown: theirs.Settings == nil}
		if !s.Unknown && theirs.Settings.number(guardsWrites.Setting) == 0 {
			s.Drops = []driver.Duty{guardsWrites}
		}
		switch priority := theirs.Info.number("slave_priority"); {
		case r.sentinel == nil:
			all = append(all, s)
		case all == nil, priority < best, priority == best && s.Drops != nil:
			all, best = []driver.Successor{s}, priority
		}
	}
	return all
}

// successors returns the result of askDuties for a primary that hands over.
func (r *redis) successors(ctx context.Context, own *server) []driver.Successor {
	ids := map[string]string{}
	if r.sentinel != nil {
		for _, address := range own.replicaAddresses() {
			ids[address] = address
		}
	} else if own.Info.is("cluster_enabled") && own.Settings.number(guardsWrites.Setting) > 0 {
		if c, err := readCluster(ctx, r.own()); err == nil {
			for _, m := range c.promotable() {
				ids[m.address] = short(m.id)
			}
		}
	}
	return r.askDuties(ctx, own, ids)
}

// keepingDuties leaves out the members of a Cluster that keep fewer duties than another.
func (r *redis) keepingDuties(ctx context.Context, members []member) []member {
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	own, err := readServer(ctx, r.own())
	if err != nil || len(members) < 2 {
		return members
	}
	all := r.successors(ctx, own)
	best := driver.BestSuccessors(all)
	return slices.DeleteFunc(members, func(m member) bool {
		is := func(s driver.Successor) bool { return s.ID == short(m.id) }
		return slices.ContainsFunc(all, is) && !slices.ContainsFunc(best, is)
	})
}
