package record

// Settings are the settings of one running server, without those that differ on every node. They leave the node, so their values
// follow the rules of a StartReport.
type Settings struct {
	Values map[string]string `json:"values,omitempty"`
	// Options are listed only if they are set. Unless Options is empty, a missing option has its default value.
	Options map[string]string `json:"options,omitempty"`
	// NotChecked says why settings are missing.
	NotChecked string `json:"not_checked,omitempty"`
}

// Bounded returns the settings, or only a reason if they are larger than those of any real server.
func (s Settings) Bounded() Settings {
	const maxBytes, overhead = 512 << 10, 64
	size := len(s.NotChecked)
	for _, values := range []map[string]string{s.Values, s.Options} {
		for name, value := range values {
			size += len(name) + len(value) + overhead
		}
	}
	if size > maxBytes {
		return Settings{NotChecked: "the agent reports too many settings"}
	}
	return s
}

// Placeholders for the value of a setting.
const (
	SettingHidden  = "(hidden)" // the value stays on the node, because it might be secret
	SettingDefault = "(default)"
)

// Differences is a table of the things in which the enabled nodes of a cluster differ.
type Differences struct {
	Nodes   int                `json:"nodes"`
	Columns []DifferenceColumn `json:"columns"`
	// Rows has a row for each node. In a large cluster, equal nodes share a row, and the rarest come first.
	Rows []DifferenceRow `json:"rows"`
	// MoreColumns and MoreRows count what was left out because the table is too large.
	MoreColumns int `json:"more_columns,omitempty"`
	MoreRows    int `json:"more_rows,omitempty"`
	// Individual names the attributes that are left out, because nodes are expected to differ in them.
	Individual []string `json:"individual,omitempty"`
	// Unreachable lists the nodes whose version and attributes are only the last known ones.
	Unreachable *SomeNodes `json:"unreachable,omitempty"`

	// The next fields are set only if settings were requested. Compared counts the settings that were compared. Hidden counts those
	// that were not, because their values stay on the nodes.
	Compared   int           `json:"compared,omitempty"`
	Hidden     int           `json:"hidden,omitempty"`
	NotChecked []ForecastGap `json:"not_checked,omitempty"`
	// Restart says what the next restart would change, and Harms which servers would not come back well.
	Restart *Forecast `json:"restart,omitempty"`
	Harms   []Error   `json:"harms,omitempty"`

	// Notes are sentences about what was and was not compared. The API builds them.
	Notes []string `json:"notes,omitempty"`
}

// DifferenceColumn is one thing in which nodes differ.
type DifferenceColumn struct {
	Kind string `json:"kind" enum:"version,attribute,setting"`
	Name string `json:"name"`
}

// DifferenceRow has a cell for each column.
type DifferenceRow struct {
	SomeNodes
	Role  string           `json:"role,omitempty"`
	Cells []DifferenceCell `json:"cells"`
}

// DifferenceCell is the value of some nodes.
type DifferenceCell struct {
	Value string `json:"value,omitempty"` // empty if the value is unknown, or does not apply to these nodes
	// Marked is true unless more nodes have this value than any other value.
	Marked bool `json:"marked,omitempty"`
}
