package mysql

import (
	"context"
	"regexp"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// An errant transaction is one that a replica has, and its primary never had. The driver reads the replica's GTIDs before the primary's,
// so a transaction that is replicated between the two queries does not count.

// errantInterval is the time between two comparisons that find nothing.
const errantInterval = 15 * time.Second

// errantWatch holds the result of the last comparison.
type errantWatch struct {
	gtid  string // empty if there is no errant transaction
	asked time.Time
}

// read returns the GTID of an errant transaction, or "". It keeps the last result while the primary cannot be asked.
func (w *errantWatch) read(ctx context.Context, a *answers, now time.Time) string {
	if a.Own.link() == nil {
		*w = errantWatch{}
	}
	if len(a.Hops) == 0 || w.gtid == "" && now.Sub(w.asked) < errantInterval { // hops are measured only if all sources have answered
		return w.gtid
	}
	w.asked = now
	if gtid, err := askErrant(ctx, a.Own, a.Sources); err == nil {
		w.gtid = gtid
	}
	return w.gtid
}

func askErrant(ctx context.Context, own *server, sources []reply) (string, error) {
	primary := sources[len(sources)-1].Server
	ours, err := own.query(ctx, own.choose("SELECT @@global.gtid_binlog_state AS gtids", "SELECT @@global.gtid_executed AS gtids"))
	if err != nil || len(ours) == 0 || ours[0]["gtids"] == "" || own.isMaria() != primary.isMaria() {
		return "", err
	}
	if own.isMaria() {
		theirs, err := primary.query(ctx, primary.withoutWait("SELECT @@global.gtid_binlog_state AS logged, @@global.gtid_slave_pos AS applied"))
		if len(theirs) == 0 {
			return "", err
		}
		return errantInMariaDB(own.id(), ours[0]["gtids"], theirs[0]["logged"], theirs[0]["applied"]), err
	}
	extra, err := primary.query(ctx, "SELECT GTID_SUBTRACT(?, @@global.gtid_executed) AS gtids FROM DUAL WHERE @@global.gtid_mode = 'ON'", ours[0]["gtids"])
	if len(extra) == 0 {
		return "", err
	}
	return errantInMySQL(extra[0]["gtids"], sources), err
}

// firstGTID matches the first transaction of each server in a GTID set of MySQL. A tag may follow the UUID.
var firstGTID = regexp.MustCompile(`([0-9a-f-]{36})(?::[a-z_]\w*)?:\d+`)

// errantInMySQL returns the first of a replica's extra transactions that does not come from one of its sources. A source sends a
// transaction before it counts that transaction as executed, and a semi-synchronous source may wait long in between.
func errantInMySQL(extra string, sources []reply) string {
	for _, found := range firstGTID.FindAllStringSubmatch(extra, -1) {
		if !slices.ContainsFunc(sources, func(r reply) bool { return r.Server.Variables["server_uuid"] == found[1] }) {
			return found[0]
		}
	}
	return ""
}

// errantInMariaDB returns the domain and the server_id, as in "0-2-*", if the replica has written a transaction that its primary lacks.
//
// A primary without log_slave_updates has not logged what it applied as a replica, so everything up to its last applied GTID counts as
// present. A domain that the primary does not know is the usual way to keep local writes apart on purpose.
func errantInMariaDB(id, own, logged, applied string) string {
	theirs := parseGTIDs(logged + "," + applied)
	for _, g := range parseGTIDs(own) {
		shared := slices.ContainsFunc(theirs, func(t gtid) bool { return t.domain == g.domain })
		present := slices.ContainsFunc(theirs, func(t gtid) bool { return t.domain == g.domain && t.server == id && t.sequence >= g.sequence })
		if g.server == id && shared && !present && g.sequence >= (position{GTIDs: applied}).sequences()[g.domain] {
			return g.domain + "-" + id + "-*"
		}
	}
	return ""
}

// judgeErrant reports an errant transaction. It does not delay a stop, because the replica may well come back.
func judgeErrant(a answers, f *driver.Facts) {
	if a.Errant == "" {
		return
	}
	why := reason.New(record.ReasonErrantWrites, "it has a transaction that its primary never had (GTID %s), so replication may break after %s", a.Errant,
		a.Own.choose("a restart or a failover", "a failover"))
	f.Mark(record.ObstacleRisk, why)
	f.NeedsOperator(record.ObstacleRisk, why.Advise("%s", "Look for that GTID in the replica's binary log. If the data differs, save what you need, and load a new copy "+
		"from the primary. Otherwise run "+a.Own.choose(
		"RESET MASTER on the replica. That deletes its binary logs, which its own replicas or your backups may need.",
		"SET gtid_next = '"+a.Errant+"'; BEGIN; COMMIT; SET gtid_next = AUTOMATIC on the primary. No other server will then get that transaction's changes.")))
}
