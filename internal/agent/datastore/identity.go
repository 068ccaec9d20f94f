package datastore

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

// markTTL is how long a node keeps reporting a mark that its driver no longer returns. A mark is a value that identifies the
// datastore, such as a replication ID. Some marks change at a failover or a restart, and the agents of the members notice the change
// at different times.
const markTTL = 10 * time.Minute

// recentMarks maps each mark (see driver.Facts.Marks) to the time at which it was last seen.
type recentMarks map[string]time.Time

// with records the marks (datastore identifiers) from a status check, and returns all recently seen marks, sorted. It returns nil if
// this status check found no marks.
func (r recentMarks) with(marks []string, now time.Time) []string {
	marks = slices.DeleteFunc(marks, func(mark string) bool { return mark == "" })
	if len(marks) == 0 {
		return nil
	}
	for _, mark := range marks {
		r[mark] = now
	}
	newest := slices.SortedFunc(maps.Keys(r), func(a, b string) int { return cmp.Or(r[b].Compare(r[a]), strings.Compare(a, b)) })
	for i, mark := range newest {
		if i >= record.MaxMarks || now.Sub(r[mark]) > markTTL {
			delete(r, mark)
		}
	}
	return slices.Sorted(maps.Keys(r))
}

// sideSettleTime is how old a side (see record.Side) must be before a second side of its shard is reported as a split brain. By then,
// the previous primary's agent has reported its new role, or its key has expired.
const sideSettleTime = 20 * time.Second

// sideAge records when the server joined its current side of a possible split brain. See record.Side.
type sideAge struct {
	Shard, ID string
	Since     time.Time
}

// complete fills in the fields of a side that drivers leave empty. A shard's name from the agent's file counts as an origin, because the
// operator has said that those servers belong together.
func (a *sideAge) complete(f *driver.Facts, namedShard string, now time.Time) {
	if f.Side == nil {
		*a = sideAge{}
		return
	}
	side := *f.Side
	side.ID = cmp.Or(side.ID, f.StartID)
	if side.Shard != a.Shard || side.ID != a.ID {
		*a = sideAge{side.Shard, side.ID, now}
	}
	side.Settled = now.Sub(a.Since) >= sideSettleTime
	side.Origins = slices.DeleteFunc(append([]string{namedShard}, side.Origins...), func(origin string) bool { return origin == "" })
	side.Origins = side.Origins[:min(len(side.Origins), record.MaxOrigins)]
	f.Side = &side
}

// aliases returns record.Upkeep.Aliases for the server at an address.
func aliases(f *driver.Facts, address string) []string {
	all := append([]string{address, f.MemberID, f.StoreID}, f.Aliases...)
	for _, m := range f.Members {
		if m.ID == f.MemberID && m.ID != "" {
			all = append(all, m.Address)
		}
	}
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(alias string) bool { return alias == "" || alias == driver.PrimaryID }) // that ID moves with the role
}

// nearMembers returns up to record.MaxMembers members that follow this member in ID order, wrapping around at the end. In a large
// datastore each node thus reports different members, and together the nodes report all members.
func nearMembers(self string, members []record.Member) []record.Member {
	others := slices.DeleteFunc(slices.Clone(members), func(m record.Member) bool { return m.ID == self || m.ID == "" })
	slices.SortFunc(others, func(a, b record.Member) int {
		return cmp.Or(strings.Compare(a.ID, b.ID), strings.Compare(a.Address, b.Address))
	})
	at, _ := slices.BinarySearchFunc(others, self, func(m record.Member, id string) int { return strings.Compare(m.ID, id) })
	return slices.Concat(others[at:], others[:at])[:min(len(others), record.MaxMembers)]
}
