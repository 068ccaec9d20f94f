package pg

import (
	"context"
	"encoding/json"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// activityQuery lists other work, such as backups, and the logical and the inactive slots. The server matches the statements of other
// sessions, so their text never reaches the agent. Without pg_read_all_stats, the query still sees application names and slots.
//
// No view shows which session has called pg_backup_start(). The query knows pgBackRest by its name, and other tools by their last
// statement. pg_rewind sets no name. A consumer's position is the position that a shutdown compares: flushed, or else written.
const activityQuery = `SELECT json_build_object(
 'Position', CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END - '0/0',
 'Delay', nullif(current_setting('recovery_min_apply_delay', true), '0'),
 'Retention', ` + retentionQuery + `,
 'Sessions', (SELECT json_agg(s) FROM (SELECT tool, host, min(backend_start) AS since FROM (SELECT host(client_addr), backend_start, CASE
   WHEN application_name IN ('pg_dump', 'pg_dumpall', 'pg_rewind') THEN application_name
   WHEN application_name = 'pgBackRest [backup]' THEN 'pgBackRest'
   WHEN query ~* '^[[:space:]]*select[^'']*pg_(backup_start|start_backup) *[(]'
    OR state = 'active' AND query ~* '^[[:space:]]*select[^'']*pg_(backup_stop|stop_backup) *[(]' THEN 'a client'
   WHEN query LIKE 'SELECT path, begin,%pg_read_binary_file(%' OR query LIKE 'WITH RECURSIVE files (path, filename,%pg_ls_dir(%'
    OR application_name = '' AND query = 'SELECT pg_read_binary_file($1)' THEN 'pg_rewind'
   END AS tool FROM pg_stat_activity) a WHERE tool IS NOT NULL GROUP BY 1, 2 ORDER BY 3, 1 LIMIT 8) s),
 'Slots', (SELECT json_agg(json_build_object('Name', slot_name, 'Sender', r.pid, 'Host', host(client_addr),
   'Confirmed', coalesce(flush_lsn, write_lsn, confirmed_flush_lsn) - '0/0', 'Failover', j->'failover',
   'Lasting', NOT temporary AND j->>'wal_status' IS DISTINCT FROM 'lost' AND j->>'invalidation_reason' IS NULL) ORDER BY slot_name)
   FROM pg_replication_slots s CROSS JOIN to_jsonb(s) j LEFT JOIN pg_stat_replication r ON r.pid = active_pid WHERE slot_type = 'logical'))`

// Activity is what other programs do on a server.
type Activity struct {
	Position  int64 // the end of the WAL that a consumer can read
	Sessions  []Session
	Slots     []Slot
	Retention Retention `json:",omitzero"`
	Delay     string    `json:",omitempty"` // recovery_min_apply_delay with its unit; empty if it is 0
}

// Session stands for all connections of one tool from one host.
type Session struct {
	Tool, Host string
	Since      time.Time // zero if the driver's user may not see it
}

// Activity reads the server's activity. Pass the result to Consumers.Mark before you call Report.
func (c *Client) Activity(ctx context.Context) (a Activity, err error) {
	answer, err := c.Run(ctx, activityQuery)
	if err == nil {
		err = json.Unmarshal(answer, &a)
	}
	return a, err
}

const breaksBackup = "If the run goes on now, the backup fails and has to start again."

// Report adds the work that a stop of the server would break, or that would make the stop hang.
func (a Activity) Report(f *driver.Facts) {
	for _, s := range a.Sessions {
		switch who := s.Tool + at(s.Host); s.Tool {
		case "pg_rewind":
			f.AddWork(record.WorkRewind, s.Since, reason.Errorf("%s is copying from it", who).
				Advise("If the run goes on now, the rewound server may need a new base backup."))
		case "pg_dump", "pg_dumpall":
			f.AddWork(record.WorkBackup, s.Since, reason.Errorf("%s is taking a dump of it", who).Advise(breaksBackup))
		default:
			f.AddWork(record.WorkBackup, s.Since, reason.Errorf("%s is taking a backup of it with pg_backup_start()", who).Advise(breaksBackup))
		}
	}
	for _, s := range a.Slots {
		if s.Unconfirmed == "" {
			continue
		}
		f.AddWork(record.WorkConsumer, time.Time{}, reason.Errorf("the consumer of the logical slot %s%s has not confirmed %s", s.Name, at(s.Host), s.Unconfirmed).
			Advise("A shutdown would wait for this consumer, and the server would serve nobody meanwhile. If the consumer is stuck, repair it or stop it. "+
				"A stopped consumer loses no change as long as the primary has its slot."))
	}
}

// CheckSender reports a WAL sender whose state the driver does not know, because a stop might break that sender's work.
func CheckSender(f *driver.Facts, client, state string) {
	f.Knows("the state of the WAL sender for "+client, state, "startup", "catchup", "streaming", "backup", "stopping")
}

// AddBaseBackup reports a base backup. The source is the name of another member, or "" for this server.
func AddBaseBackup(f *driver.Facts, client, source string) {
	var from any = "it"
	if source != "" {
		from = reason.Named(source)
	}
	f.AddWork(record.WorkBackup, time.Time{}, reason.Errorf("%s is taking a base backup from %s", client, from).Advise(breaksBackup))
}

func at(host string) string {
	if host == "" {
		return ""
	}
	return " at " + host
}

// confirmWithin is how long a consumer may take to confirm a position.
const confirmWithin = 2 * time.Minute

// Consumers finds the logical consumers that have stopped confirming. It compares positions, because the lag columns of
// pg_stat_replication stand still when a consumer does. The zero value is ready. It is not safe for concurrent use.
type Consumers struct {
	due      map[string][]walSample // by slot: the position that the consumer must have confirmed, followed by later positions
	demanded time.Time
}

type walSample struct {
	position int64
	at       time.Time
}

// Mark sets Unconfirmed in the slots whose consumer has not confirmed the position of two minutes ago. A consumer that has been
// watched for less time must confirm the position at which it was first seen.
func (c *Consumers) Mark(a *Activity, now time.Time) {
	const sampleEvery = 5 * time.Second
	next := map[string][]walSample{}
	for i := range a.Slots {
		slot := &a.Slots[i]
		due := c.due[slot.Name]
		if len(due) == 0 && slot.Sender == 0 {
			continue
		}
		if len(due) == 0 || now.Sub(due[len(due)-1].at) >= sampleEvery {
			due = append(due, walSample{a.Position, now})
		}
		for len(due) > 1 && now.Sub(due[1].at) >= confirmWithin {
			due = due[1:]
		}
		next[slot.Name] = due
		switch {
		case slot.Sender == 0 || slot.Confirmed >= min(due[0].position, a.Position): // a rewind can move the position back
		case now.Sub(due[0].at) >= confirmWithin:
			slot.Unconfirmed = "the changes of two minutes ago"
		default:
			slot.Unconfirmed = "the latest changes yet"
		}
	}
	c.due = next
}

// RequireProgress makes every consumer confirm the position of the next Mark. This finds a consumer that got stuck a moment ago. A
// repeated call is ignored for a while, because a consumer of a busy server is always a little behind.
func (c *Consumers) RequireProgress(now time.Time) {
	if now.Sub(c.demanded) > 2*confirmWithin {
		c.due, c.demanded = nil, now
	}
}
