package text

import (
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// ForDifferences returns a comparison of nodes with its notes, and the texts of its harms.
func ForDifferences(d record.Differences) record.Differences {
	note := func(condition bool, sentence string) {
		if condition {
			d.Notes = append(d.Notes, sentence)
		}
	}
	note(len(d.Columns) == 0 && d.Nodes > 1, "No difference "+when(d.Restart == nil, "in versions or attributes ")+"was found between the "+Plural(d.Nodes, "node")+".")
	note(d.Nodes == 1, "The cluster has only one node.")
	note(d.MoreColumns > 0, "The table has no room for "+Plural(d.MoreColumns, "more column")+".")
	note(d.MoreRows > 0, "The table has no room for "+Plural(d.MoreRows, "more row")+".")
	if u := d.Unreachable; u != nil {
		note(true, "These are only the last known values of "+listOf(u.Nodes, u.Count)+", because no agent answers there.")
	}
	for _, gap := range d.NotChecked {
		note(true, sentence("settings not read on "+listOf(gap.Nodes, gap.Count)+": "+gap.Why))
	}
	note(d.Compared > 0, "Compared "+Plural(d.Compared, "setting")+".")
	note(d.Hidden > 0, "Did not compare "+Plural(d.Hidden, "setting")+" with free text, because such values might be secret and stay on the nodes.")
	note(slices.ContainsFunc(d.Rows, func(row record.DifferenceRow) bool {
		return slices.ContainsFunc(row.Cells, func(c record.DifferenceCell) bool { return c.Value == record.SettingHidden })
	}), "A hidden value is set on that node, but might be secret.")
	note(len(d.Individual) > 0, "These attributes are left out, because they always differ: "+List(d.Individual)+".")
	d.Harms = slices.Clone(d.Harms)
	for i := range d.Harms {
		d.Harms[i] = *ForError(&d.Harms[i])
	}
	return d
}
