package datastore

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// keepMark is how long a node keeps reporting a mark that its driver no longer returns. A mark is a value that identifies the
// datastore, such as a replication ID. Some marks change at a failover or a restart, and the agents of the members notice the change
// at different times.
const keepMark = 10 * time.Minute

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
		if i >= record.MaxMarks || now.Sub(r[mark]) > keepMark {
			delete(r, mark)
		}
	}
	return slices.Sorted(maps.Keys(r))
}

// neighbours returns up to record.MaxMembers members that follow this member in ID order, wrapping around at the end. In a large
// datastore each node thus reports different members, and together the nodes report all members.
func neighbours(self string, members []record.Member) []record.Member {
	others := slices.DeleteFunc(slices.Clone(members), func(m record.Member) bool { return m.ID == self || m.ID == "" })
	slices.SortFunc(others, func(a, b record.Member) int {
		return cmp.Or(strings.Compare(a.ID, b.ID), strings.Compare(a.Address, b.Address))
	})
	at, _ := slices.BinarySearchFunc(others, self, func(m record.Member, id string) int { return strings.Compare(m.ID, id) })
	return slices.Concat(others[at:], others[:at])[:min(len(others), record.MaxMembers)]
}
