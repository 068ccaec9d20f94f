package record

import (
	"cmp"
	"maps"
	"slices"
)

// Forecast combines the predictions of all nodes that a run would restart.
type Forecast struct {
	Nodes   int              `json:"nodes"` // how many nodes the run would restart
	Changes []ForecastChange `json:"changes,omitempty"`
	// MoreChanges counts the changes that were left out because the list is too long.
	MoreChanges int           `json:"more_changes,omitempty"`
	NotChecked  []ForecastGap `json:"not_checked,omitempty"`
	// LeftOut lists nodes that the run does not restart, although a restart would change their settings. In a large cluster, only a
	// sample of the other nodes is checked.
	LeftOut *SomeNodes `json:"left_out,omitempty"`
}

// ForecastChange is a change that is the same on several nodes. File and Line are set only if they are the same too.
type ForecastChange struct {
	SettingChange `bson:",inline"`
	SomeNodes     `bson:",inline"`
}

// ForecastGap says why some nodes were not checked, or only partly. It is a reason of the kind ReasonNotChecked.
type ForecastGap struct {
	Why string `json:"why"`
	// Key may be empty in a stored forecast. See StartReport.NotCheckedKey.
	Key       ReasonKey `json:"key,omitempty"`
	SomeNodes `bson:",inline"`
}

// SomeNodes counts nodes, and names the first few.
type SomeNodes struct {
	Nodes []string `json:"nodes"`
	Count int      `json:"count"`
}

// Add adds a node.
func (s *SomeNodes) Add(node string) {
	const maxNamed = 5
	s.Count++
	if len(s.Nodes) < maxNamed {
		s.Nodes = append(s.Nodes, node)
	}
}

// NewForecast combines reports, which are keyed by node. It groups the nodes that have the same change,
// and the nodes that were not checked for the same reason.
func NewForecast(reports map[string]*StartReport) *Forecast {
	f := &Forecast{Nodes: len(reports)}
	rows := map[SettingChange]int{} // indexes f.Changes
	for _, id := range slices.SortedFunc(maps.Keys(reports), CompareIDs) {
		report := reports[id]
		for _, change := range report.Changes {
			key := change.withoutPlace()
			if _, listed := rows[key]; !listed {
				rows[key] = len(f.Changes)
				f.Changes = append(f.Changes, ForecastChange{SettingChange: change})
			}
			row := &f.Changes[rows[key]]
			if row.SettingChange != change {
				row.SettingChange = key
			}
			row.Add(id)
		}
		f.MoreChanges = max(f.MoreChanges, report.MoreChanges)
		if report.NotChecked != "" {
			f.addGap(id, report.NotChecked, cmp.Or(report.NotCheckedKey, ReasonSettingsUnread))
		}
	}
	slices.SortStableFunc(f.Changes, func(a, b ForecastChange) int { return cmp.Compare(a.Name, b.Name) })
	if extra := len(f.Changes) - MaxSettingChanges; extra > 0 {
		f.Changes, f.MoreChanges = f.Changes[:MaxSettingChanges], f.MoreChanges+extra
	}
	return f
}

func (c SettingChange) withoutPlace() SettingChange {
	c.File, c.Line = "", 0
	return c
}

// Rows returns the indexes of a node's changes in f.Changes.
func (f *Forecast) Rows(report *StartReport) (rows []int) {
	for _, change := range report.Changes {
		if at := slices.IndexFunc(f.Changes, func(row ForecastChange) bool { return row.withoutPlace() == change.withoutPlace() }); at >= 0 {
			rows = append(rows, at)
		}
	}
	return rows
}

func (f *Forecast) addGap(node, why string, key ReasonKey) {
	const maxGaps = 5
	at := slices.IndexFunc(f.NotChecked, func(gap ForecastGap) bool { return gap.Key == key && gap.Why == why })
	switch {
	case at >= 0:
	case len(f.NotChecked) < maxGaps:
		at = len(f.NotChecked)
		f.NotChecked = append(f.NotChecked, ForecastGap{Why: why, Key: key})
	default:
		at = maxGaps - 1
		f.NotChecked[at].Why, f.NotChecked[at].Key = "the reasons differ from node to node", ReasonSettingsUnread
	}
	f.NotChecked[at].Add(node)
}
