package pg

import (
	"context"
	"encoding/json"
	"maps"
	"regexp"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// dutiesQuery reads reset_val, because a server without archive_mode shows its archive_command as "(disabled)".
const dutiesQuery = `SELECT json_build_object('Values', json_object_agg(name, reset_val),
 'ModePending', bool_or(name = 'archive_mode' AND pending_restart)) FROM pg_settings
 WHERE name IN ('archive_mode', 'archive_command', 'archive_library', 'synchronous_standby_names', 'synchronous_commit', 'default_transaction_read_only')`

// PrimarySettings are the settings that take effect only while a server is the primary. The values may be secret.
type PrimarySettings struct {
	Values      map[string]string
	ModePending bool // true if archive_mode changes at the next start
}

// PrimarySettings reads those settings. Any user may.
func (c *Client) PrimarySettings(ctx context.Context) (s PrimarySettings, err error) {
	answer, err := c.Run(ctx, dutiesQuery)
	if err == nil {
		err = json.Unmarshal(answer, &s)
	}
	return s, err
}

// After returns the settings with the edits that a prediction has found. A duty that the primary is about to give up binds no successor.
func (s PrimarySettings) After(next *Prediction) PrimarySettings {
	s.Values = maps.Clone(s.Values)
	if s.ModePending {
		s.Values["archive_mode"] = "off" // unless the files tell
	}
	for name := range s.Values {
		if value, changes := next.Next(name); changes {
			s.Values[name] = value
		}
	}
	return s
}

// noCommand matches the usual ways to keep archive_mode on without archiving.
var noCommand = regexp.MustCompile(`^\s*(|:|(/usr)?(/bin/)?true|exit( 0)?|cd \.)\s*$`)

// PublicValue returns a value of PrimarySettings that may leave the node, and from which DroppedBy concludes the same.
func PublicValue(name, value string) string {
	switch {
	case name != "archive_command" && name != "archive_library":
		return value
	case noCommand.MatchString(value):
		return ""
	}
	return "set"
}

// HasDuties reports whether a primary with these settings does anything that a successor with PostgreSQL's defaults would not.
func (s PrimarySettings) HasDuties(managesStandbys bool) bool {
	return len(s.DroppedBy(PrimarySettings{Values: values{"archive_mode": "off"}}, managesStandbys)) > 0
}

// DroppedBy returns the duties of a primary with these settings that a successor would not keep. The argument managesStandbys is true
// if a manager sets synchronous_standby_names on each primary.
func (s PrimarySettings) DroppedBy(successor PrimarySettings, managesStandbys bool) (dropped []driver.Duty) {
	for _, duty := range []struct {
		work string
		// lacks returns the setting for which a server does not do the work, or "".
		lacks func(values) string
	}{
		{"archive WAL", func(v values) string {
			switch {
			case v["archive_mode"] == "off":
				return "archive_mode"
			case v["archive_library"] == "" && noCommand.MatchString(v["archive_command"]):
				return "archive_command"
			}
			return ""
		}},
		{"wait for a standby before it confirms a commit", func(v values) string {
			switch {
			case !managesStandbys && v["synchronous_standby_names"] == "":
				return "synchronous_standby_names"
			case v["synchronous_commit"] == "off" || v["synchronous_commit"] == "local":
				return "synchronous_commit"
			}
			return ""
		}},
		{"take writes", func(v values) string {
			if v["default_transaction_read_only"] == "on" {
				return "default_transaction_read_only"
			}
			return ""
		}},
	} {
		if setting := duty.lacks(successor.Values); setting != "" && duty.lacks(s.Values) == "" {
			dropped = append(dropped, driver.Duty{Setting: setting, Work: duty.work})
		}
	}
	return dropped
}
