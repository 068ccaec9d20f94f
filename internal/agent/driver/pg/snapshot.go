package pg

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

// The keys of a snapshot's facts.
const (
	factSystem  = "system"
	factPrimary = "primary"
	factWritten = "written" // a primary's position in its WAL, up to which commits may have been acknowledged
	factLowest  = "lowest " // followed by the name of a limit: its lowest value among the standbys
	// FactForeign is the address of a server that the standby replicates from, and that has another database.
	FactForeign = "foreign"
)

const writtenQuery = `SELECT (CASE current_setting('synchronous_commit') WHEN 'off' THEN pg_current_wal_insert_lsn()
 ELSE pg_current_wal_flush_lsn() END - '0/0')::text`

// Snapshot reads the server's settings, except for the named settings. It calls standbys() only for a primary.
func (c *Client) Snapshot(ctx context.Context, except []string, standbys func() []Peer) (driver.Snapshot, error) {
	own, err := c.Peer(ctx)
	var s *Server
	if err == nil {
		s, err = c.inspect(ctx, false)
	}
	if WithCode(err, CannotConnectNow) != nil {
		err = driver.ErrLoading
	}
	if err != nil {
		return driver.Snapshot{}, err
	}
	facts := values{factSystem: own.System}
	if !own.Standby {
		written, _ := c.Run(ctx, writtenQuery) // after an error, the position is unknown
		facts[factPrimary], facts[factWritten] = "yes", string(written)
		for _, standby := range standbys() {
			for name, has := range standby.Limits {
				if key := factLowest + name; facts[key] == "" || has < facts.number(key) {
					facts[key] = strconv.FormatInt(has, 10)
				}
			}
		}
	}
	return driver.Snapshot{Settings: s.shown(except), Facts: facts}, nil
}

// Review returns the harms that two snapshots prove.
func Review(before, after driver.Snapshot) []record.Harm {
	var found Prediction
	if before.Facts[factSystem] != after.Facts[factSystem] {
		found.Harm(record.HarmLosesData, "data_directory", "It has started with another database than it had before.",
			"Check data_directory, and whether the volume with the data is mounted.")
	} else if is := values(after.Facts).number(factWritten); is > 0 && is < values(before.Facts).number(factWritten) {
		found.Harm(record.HarmLosesData, "data_directory", "It has started without its latest writes: its WAL ends earlier than before the stop.",
			"Check in its log whether it was killed, and check that data_directory is not an earlier copy.")
	}
	if source := after.Facts[FactForeign]; source != "" && source != before.Facts[FactForeign] {
		found.Harm(record.HarmForeignSource, "primary_conninfo", "Its primary_conninfo names "+source+", which has another database.",
			"Point primary_conninfo at the primary of this cluster.")
	}
	for _, name := range LimitNames {
		// The earlier value counts if no standby has connected again. Before PostgreSQL 14, a standby with a lower limit shuts down.
		v := values{"was": before.Settings[name].Text, "is": after.Settings[name].Text, "lowest": cmp.Or(after.Facts[factLowest+name], before.Facts[factLowest+name])}
		if after.Facts[factPrimary] != "" && v["lowest"] != "" && v.number("is") > max(v.number("was"), v.number("lowest")) {
			found.Harm(record.HarmReplicaLimit, name, fmt.Sprintf("It has started with %s %s, while a standby has %s. That standby stops replaying.", name, v["is"], v["lowest"]),
				fmt.Sprintf("Set %s to %s on every standby, and restart them.", name, v["is"]))
		}
	}
	return found.Harms
}
