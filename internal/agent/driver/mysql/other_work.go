package mysql

import (
	"context"
	"maps"
	"strconv"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// activity holds the answers about the server's other connections.
type activity struct {
	Visible bool `json:",omitempty"` // true if the driver would see a global read lock that blocks a write
	// Connections has the lowest connection ID for each sign that the driver has found.
	Connections map[string]int64 `json:",omitempty"`
}

// The signs of other work. The server evaluates the statements of other clients itself, and returns only a sign and a connection ID.
const (
	signReadLock   = "read_lock"   // the connection holds a lock that blocks all commits
	signBackupLock = "backup_lock" // the connection holds a backup lock that lets commits pass
	signBlocked    = "blocked"     // the connection's write waits for a global lock
	signDump       = "dump"        // the connection belongs to a program for dumps or backups
	signDumpPaused = "dump_paused" // the connection was dumping a table a moment ago
)

const (
	// mysqlLocks ignores the intention locks, which every write or schema change takes.
	mysqlLocks = `SELECT IF(object_type = 'BACKUP LOCK', '` + signBackupLock + `', '` + signReadLock + `') AS sign, MIN(processlist_id) AS id
		FROM performance_schema.metadata_locks JOIN performance_schema.threads ON thread_id = owner_thread_id
		WHERE object_type IN ('GLOBAL', 'BACKUP LOCK') AND lock_type = 'SHARED' AND lock_status = 'GRANTED' GROUP BY sign`
	// mariaLocks needs the plugin metadata_lock_info.
	mariaLocks = `SELECT IF(lock_mode RLIKE 'FTWRL|COMMIT', '` + signReadLock + `', '` + signBackupLock + `') AS sign, MIN(thread_id) AS id
		FROM information_schema.metadata_lock_info WHERE lock_mode RLIKE '^MDL_BACKUP_(START|FLUSH|WAIT_|FTWRL)' GROUP BY sign`
	// backupPrograms needs the Performance Schema, which is off by default in MariaDB.
	backupPrograms = `SELECT '` + signDump + `' AS sign, MIN(processlist_id) AS id FROM performance_schema.session_connect_attrs
		WHERE attr_name = 'program_name' AND attr_value IN ('mysqldump', 'mariadb-dump', 'mysqlpump', 'mydumper', 'mysqlbackup', 'xtrabackup',
		'mariabackup', 'mariadb-backup') GROUP BY sign`
	// seesAllConnections fails without the privilege PROCESS. The process list itself would silently leave out other users.
	seesAllConnections = "SELECT 1 FROM information_schema.innodb_cmp LIMIT 1"
)

// statements returns the query that finds dumps and blocked writes in the process list. Tools such as pt-archiver use the same hint as
// a dump, but force an index, and may run for ever. A blocked schema change is no sign that other writes are blocked.
func statements(lastDump int64) string {
	return `SELECT CASE
		WHEN state IN ('Waiting for global read lock', 'Waiting for commit lock', 'Waiting for backup lock')
			AND (info IS NULL OR info RLIKE '^[[:space:]]*(/[*][^*]*[*]/[[:space:]]*)?(INSERT|UPDATE|DELETE|REPLACE|COMMIT)') THEN '` + signBlocked + `'
		WHEN info LIKE 'SELECT /*!40001 SQL_NO_CACHE */ %' AND info NOT LIKE '%FORCE INDEX%' THEN '` + signDump + `'
		WHEN id = ` + strconv.FormatInt(lastDump, 10) + ` THEN '` + signDumpPaused + `'
		END AS sign, MIN(id) AS id FROM information_schema.processlist GROUP BY sign`
}

// activityReader sends the queries that need optional rights.
type activityReader struct {
	startID  string
	refused  map[string]time.Time // when the server last refused each query
	lastDump int64                // the connection that was last seen dumping, at dumpSeen
	dumpSeen time.Time
	last     map[string]int64 // the connections that the last complete read has found
}

// read leaves out whatever it cannot query.
func (r *activityReader) read(ctx context.Context, own *server, now time.Time) activity {
	const retryAfter, longestDumpPause = time.Minute, time.Minute
	if r.startID != own.startID() {
		*r = activityReader{startID: own.startID(), refused: map[string]time.Time{}}
	}
	maps.DeleteFunc(r.refused, func(_ string, at time.Time) bool { return now.Sub(at) > retryAfter })
	if now.Sub(r.dumpSeen) > longestDumpPause {
		r.lastDump = 0
	}
	found := activity{Connections: map[string]int64{}}
	ask := func(query string) bool {
		if _, refused := r.refused[query]; refused {
			return false
		}
		rows, err := own.query(ctx, own.withoutWait(query))
		if isMissingRight(err) {
			r.refused[query] = now
		}
		for _, row := range rows {
			if row["sign"] != "" {
				found.Connections[row["sign"]] = row.number("id")
			}
		}
		return len(rows) > 0
	}
	found.Visible = ask(seesAllConnections) && ask(statements(r.lastDump))
	ask(own.choose(mariaLocks, mysqlLocks))
	ask(backupPrograms)
	if ctx.Err() != nil { // a backup can slow its server, so a timeout does not show that the backup is over
		maps.Copy(found.Connections, r.last)
		return found
	}
	r.last = found.Connections
	if id, dumps := found.Connections[signDump]; dumps {
		r.lastDump, r.dumpSeen = id, now
	}
	return found
}

// connection returns the ID of a connection with one of the signs, or "".
func (a activity) connection(signs ...string) string {
	for _, sign := range signs {
		if id, found := a.Connections[sign]; found {
			return strconv.FormatInt(id, 10)
		}
	}
	return ""
}

// readLock describes the lock that blocks all commits. The first result is a clause, and is empty if no such lock was seen.
func (a activity) readLock() (what, advice string) {
	switch holder := a.connection(signReadLock); {
	case holder != "":
		return "connection " + holder + " holds a global read lock", killAdvice(holder)
	case a.connection(signBlocked) != "":
		return "writes are waiting for a global read lock",
			"Look for a backup or a dump in SHOW PROCESSLIST. Ending its connection with KILL releases the lock, but spoils that backup."
	}
	return "", ""
}

// explainLag gives a lag the cause of the lock that blocks all commits, if there is one.
func (a activity) explainLag(lag *reason.Reason) *reason.Reason {
	if what, _ := a.readLock(); what != "" {
		return driver.WorkReason(record.WorkLock, lag)
	}
	return lag
}

func killAdvice(id string) string {
	return "If that connection is stuck, run KILL " + id + " on its server. That spoils any backup that the connection is making."
}

// judge reports the work that a stop of this server would break.
func (a activity) judge(f *driver.Facts) {
	if what, advice := a.readLock(); what != "" {
		f.AddWork(record.WorkLock, time.Time{}, reason.Errorf("%s, probably for a backup", what).Advise("%s", advice))
	}
	if id := a.connection(signBackupLock); id != "" {
		f.AddWork(record.WorkBackup, time.Time{}, reason.Errorf("connection %s holds a backup lock", id).Advise("%s", killAdvice(id)))
	}
	if id := a.connection(signDump, signDumpPaused); id != "" {
		f.AddWork(record.WorkBackup, time.Time{}, reason.Errorf("connection %s is making a dump or a backup", id).Advise("%s", killAdvice(id)))
	}
}
