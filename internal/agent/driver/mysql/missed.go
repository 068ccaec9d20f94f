package mysql

import (
	"context"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// Writes that a source has not relayed never arrive. Once that source is mended, nothing on any server shows that they are missing. So the
// driver remembers the gap until the replica has other data, or a person accepts it.

// gap is the memory of missed writes.
type gap struct {
	Since  time.Time `json:"since,omitzero"` // zero if no write is known to be missing
	Source string    `json:"source,omitempty"`
	// Stops is how often clients had stopped the replication of the process with StartID by then.
	StartID string `json:"start_id,omitempty"`
	Stops   int64  `json:"stops,omitempty"`
}

// gapWatch keeps a gap up to date. Only Status may use it, apart from the field accepted.
type gapWatch struct {
	gap
	accepted atomic.Bool
}

// AcceptMissedWrites implements driver.GapKeeper.
func (m *mysql) AcceptMissedWrites() { m.missed.accepted.Store(true) }

// update forgets a gap that has ended, and notes a new one. After a failed query, the next status check asks again.
func (w *gapWatch) update(ctx context.Context, c driver.Config, a *answers, now time.Time) {
	own := a.Own
	promoted := own.link() == nil && !own.isReadOnly() && len(a.Replicas) > 0 // its data is now what counts
	if w.accepted.Swap(false) || promoted || !w.Since.IsZero() && w.isReplaced(ctx, c, own) {
		w.gap = gap{}
	}
	for _, source := range a.Sources {
		if w.Since.IsZero() && source.err() == nil && source.Server.relaysNothing() && hasWithheld(ctx, source.Server, own) {
			stops, _ := own.countStops(ctx) // after an error, any stop counts as a later one
			w.gap = gap{now, source.Address, own.startID(), stops}
		}
	}
}

// hasWithheld reports whether a source that relays nothing has applied a transaction that a replica below it lacks. MySQL without GTIDs
// keeps no record that could rule that out.
func hasWithheld(ctx context.Context, source, replica *server) bool {
	if source.isMaria() != replica.isMaria() {
		return true
	}
	if source.isMaria() {
		const positions = "SELECT @@global.gtid_slave_pos AS applied, @@global.gtid_binlog_pos AS logged"
		theirs, _ := source.query(ctx, positions)
		ours, _ := replica.query(ctx, positions)
		if len(theirs) == 0 || len(ours) == 0 {
			return false
		}
		logged, arrived := position{GTIDs: theirs[0]["logged"]}.sequences(), position{GTIDs: ours[0]["applied"]}.sequences()
		return slices.ContainsFunc(parseGTIDs(theirs[0]["applied"]), func(g gtid) bool { return g.sequence > max(logged[g.domain], arrived[g.domain]) })
	}
	// A transaction that is applied without being logged counts as purged.
	theirs, _ := source.query(ctx, "SELECT @@global.gtid_mode AS mode, @@global.gtid_purged AS unlogged")
	if len(theirs) == 0 || theirs[0]["mode"] != "ON" {
		return len(theirs) > 0
	}
	ours, _ := replica.query(ctx, "SELECT GTID_SUBSET(?, @@global.gtid_executed) AS complete", theirs[0]["unlogged"])
	return len(ours) > 0 && ours[0]["complete"] == "0"
}

// countStops returns how often clients have stopped the server's replication since its start.
func (s *server) countStops(ctx context.Context) (n int64, err error) {
	rows, err := s.query(ctx, "SHOW GLOBAL STATUS WHERE variable_name IN ('Com_stop_slave', 'Com_stop_all_slaves', 'Com_slave_stop', 'Com_replica_stop')")
	for _, row := range rows {
		n += row.number("value")
	}
	return n, err
}

// isReplaced reports whether the server has got a new copy of its data since the gap began. A copy of the files replaces the server's own
// tables too. A dump replaces only the others, as a replicated TRUNCATE may, but nobody loads a dump without stopping replication.
func (g gap) isReplaced(ctx context.Context, c driver.Config, own *server) bool {
	pid, _ := c.Listener(own.address) // after an error pid is 0, which has no view
	view, err := machine.ViewOf(pid)
	if err != nil {
		return false
	}
	dir := machine.WorkingDirectory(pid) // the server's datadir
	if !g.hasOnlyNewTables(view, dir) {
		return false
	}
	if view.Created(filepath.Join(dir, own.choose("mysql/global_priv.MAD", "mysql.ibd"))).After(g.Since) {
		return true
	}
	stops, _ := own.countStops(ctx)
	return stops > g.Stops || stops > 0 && own.startID() != g.StartID
}

// hasOnlyNewTables reports whether a data directory has tables of users, and all their files were created after the gap began.
func (g gap) hasOnlyNewTables(view machine.View, dir string) (found bool) {
	const maxNames = 1 << 20
	databases, _ := view.Names(dir, maxNames)
	for _, database := range databases {
		if slices.Contains([]string{"mysql", "sys", "performance_schema"}, database) {
			continue
		}
		files, _ := view.Names(filepath.Join(dir, database), maxNames) // a file has no names
		for _, file := range files {
			if !slices.Contains([]string{".ibd", ".frm", ".MYD", ".MAD"}, filepath.Ext(file)) {
				continue
			}
			if !view.Created(filepath.Join(dir, database, file)).After(g.Since) {
				return false
			}
			found = true
		}
	}
	return found
}

// judge reports the gap, unless its source still relays nothing. That reason comes first, because a new copy would not last.
func (g gap) judge(a answers, f *driver.Facts) {
	if g.Since.IsZero() || slices.ContainsFunc(a.Sources, func(r reply) bool { return r.Server != nil && r.Server.relaysNothing() }) {
		return
	}
	f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonMissedWrites, "it lacks writes that its source %s did not pass on", reason.Named(g.Source)).
		Advise("load a new copy from the primary; to accept its data as it is, run replictl node release NODE --force --reason WHY"))
	f.Explained = true
}
