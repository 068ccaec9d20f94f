package postgresql

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/handover"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
)

// details is the driver's part of a member's profile.
type details struct {
	// Now has the comparedSettings, and Next those among them that change at the next start.
	Now  map[string]string `json:"now"`
	Next map[string]string `json:"next,omitempty"`
	// Name and Slot are those of a standby. A primary has those that it last had, or "".
	Name        string `json:"name,omitempty"`
	Slot        string `json:"slot,omitempty"`
	Delayed     bool   `json:"delayed,omitempty"`
	RequiresTLS bool   `json:"requires_tls,omitempty"`

	Slots   []heldSlot `json:"slots,omitempty"`
	Clients []consumer `json:"clients,omitempty"`

	// These are set on a primary.
	DataDir string       `json:"data_dir,omitempty"`
	User    machine.User `json:"user,omitzero"`
}

func detailsOf(p handover.Profile) details { return handover.DetailsOf[details](p) }

// heldSlot is a lasting physical slot.
type heldSlot struct {
	Name   string `json:"name"`
	Active bool   `json:"active,omitempty"`
	Keeps  bool   `json:"keeps,omitempty"` // true if it keeps WAL
}

// slot returns the zero value for a slot that the server lacks.
func (d details) slot(name string) heldSlot {
	if at := slices.IndexFunc(d.Slots, func(s heldSlot) bool { return s.Name == name }); at >= 0 {
		return d.Slots[at]
	}
	return heldSlot{}
}

// consumer is a standby or another program that streams the WAL.
type consumer struct {
	Name string `json:"name"`
	Host string `json:"host,omitempty"`
	Slot string `json:"slot,omitempty"`
}

// comparedSettings may leave the node. Of the last two, only whether they archive does.
var comparedSettings = append(slices.Clone(pg.LimitNames), "cluster_name", "default_transaction_read_only", "fsync", "full_page_writes", "max_replication_slots", "ssl",
	"synchronous_commit", "synchronous_standby_names", "wal_level", "archive_mode", "archive_command", "archive_library")

// recoveryTargets could make a fenced primary promote itself.
var recoveryTargets = []string{"recovery_target", "recovery_target_lsn", "recovery_target_name", "recovery_target_time", "recovery_target_xid"}

// profileQuery finds unlogged tables by their files, because the catalogs of other databases would need more logins.
const profileQuery = `SELECT json_build_object(
 'Slots', (SELECT json_agg(json_build_object('name', slot_name, 'active', active, 'keeps', restart_lsn IS NOT NULL AND wal_status <> 'lost') ORDER BY slot_name)
   FROM pg_replication_slots WHERE slot_type = 'physical' AND NOT temporary),
 'Clients', (SELECT json_agg(json_build_object('name', r.application_name, 'host', host(r.client_addr), 'slot', s.slot_name) ORDER BY r.pid)
   FROM pg_stat_replication r JOIN pg_stat_activity a USING (pid) LEFT JOIN pg_replication_slots s ON s.active_pid = r.pid
   WHERE r.state IN ('catchup', 'streaming') AND a.datid IS NULL AND r.application_name <> 'pg_basebackup'),
 'Fixed', (SELECT string_agg(name, ' and ') FROM pg_settings WHERE name IN ('primary_conninfo', 'primary_slot_name') AND source IN ('command line', 'override')),
 'Unarchived', CASE WHEN NOT standby THEN (SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready') END,
 'ArchiverFails', (SELECT last_failed_time > coalesce(last_archived_time, '-infinity') FROM pg_stat_archiver),
 'Unlogged', CASE WHEN NOT standby THEN (SELECT json_agg(datname ORDER BY datname) FROM pg_database d WHERE EXISTS (
   SELECT FROM (SELECT 'base' UNION ALL SELECT 'pg_tblspc/' || t || '/' || v FROM pg_ls_dir('pg_tblspc') t, pg_ls_dir('pg_tblspc/' || t, true, false) v) p (dir),
   pg_ls_dir(dir || '/' || d.oid, true, false) f WHERE right(f, 5) = '_init')) END)
FROM pg_is_in_recovery() standby`

// inventory is the result of profileQuery.
type inventory struct {
	Slots         []heldSlot
	Clients       []consumer
	Fixed         string // the settings of the source that ALTER SYSTEM cannot change
	Unarchived    int
	ArchiverFails bool
	Unlogged      []string // the databases with such tables
}

// oldestForHandOver is the first version in which a reload changes a standby's source.
const oldestForHandOver = 13

func (m *mover) Describe(ctx context.Context) (p handover.Profile, err error) {
	own, err := readServer(ctx, m.own())
	switch {
	case err != nil:
		return p, err
	case own.unsupported() != nil:
		return p, own.unsupported()
	case own.Major < oldestForHandOver:
		return p, new(handover.Refusal("it runs PostgreSQL %d, and a hand-over needs %d or newer", own.Major, oldestForHandOver).Advise(inPlaceInstead))
	case strings.Contains(own.Settings["shared_preload_libraries"], "repmgr"):
		return p, new(handover.Refusal("repmgr assigns the roles in this cluster").Advise("%s, or name an action with repmgr's switchover in replace.hand_over", inPlaceInstead))
	}
	a, err := m.reopenAdmin(ctx)
	if err != nil {
		return p, err
	}
	var found inventory
	answer, err := a.Run(ctx, profileQuery)
	if err == nil {
		err = json.Unmarshal(answer, &found)
	}
	if err != nil {
		return p, err
	}
	files, err := a.Inspect(ctx, 0)
	if err != nil {
		return p, err
	}
	next, source := files.Predict(pg.Manager{}), conninfoValues(own.Settings["primary_conninfo"])
	d := details{Now: map[string]string{}, Next: map[string]string{}, Slots: found.Slots, Clients: found.Clients, Delayed: own.delay() > 0,
		Name: own.name(), Slot: files.Running("primary_slot_name"), RequiresTLS: m.file.ReplicationTLS != nil || source["sslmode"] == "require"}
	for _, name := range comparedSettings {
		d.Now[name] = pg.PublicValue(name, files.Running(name))
		if value, changes := next.Next(name); changes {
			d.Next[name] = pg.PublicValue(name, value)
		}
	}
	p.ID, p.Problems = own.id(), slices.Concat(judgeSettings(files, next, found), m.judgeTLS(a.view, source))
	if own.Standby {
		p.Barred, err = barred(own), m.describeSource(ctx, own, &p)
	} else {
		d.DataDir, d.User = a.dataDir, a.view.User
		d.Name, d.Slot = cmp.Or(m.note(noteName), source["application_name"]), cmp.Or(m.note(noteSlot), d.Slot)
		p.Problems = slices.Concat(p.Problems, m.judgeLosses(ctx, found, d), judgeFence(next, files, a))
	}
	p.SetDetails(d)
	return p, err
}

const inPlaceInstead = "write primary: in_place in the agent's file"

func (m *mover) note(key string) string {
	if m.config.Notes == nil {
		return ""
	}
	return m.config.Notes.Get(key)
}

// describeSource sets the source of a standby that streams. It prefers a standby as the successor on which commits wait, and so has them all.
func (m *mover) describeSource(ctx context.Context, own *server, p *handover.Profile) error {
	if own.Receiver == nil && own.Waits != waitsForDelay {
		return nil
	}
	upstream, err := chooseUpstream(own, m.askAll(ctx, own.upstreams()))
	if err != nil {
		return err
	}
	p.Source = upstream.id()
	if slices.ContainsFunc(upstream.confirming(), func(to sender) bool { return sameName(own.name(), to.Name) }) {
		p.Rank = 1
	}
	return nil
}

func barred(own *server) (problems []handover.Problem) {
	if own.delay() > 0 {
		problems = append(problems, handover.Refusal("it is a delayed standby"))
	}
	if own.Paused {
		problems = append(problems, handover.Delay("its replay is paused"))
	}
	return problems
}

// judgeSettings returns what keeps any member from changing its source.
func judgeSettings(files *pg.Server, next *pg.Prediction, found inventory) (problems []handover.Problem) {
	for name, wanted := range map[string]string{"allow_alter_system": "on", "recovery_target_timeline": "latest", "hot_standby": "on"} {
		if value := afterStart(files, next, name); value != "" && value != wanted {
			problems = append(problems, handover.Refusal("its %s is not %s", name, wanted).Advise("set %s to %s in %s", name, wanted, next.Place(name)))
		}
	}
	if found.Fixed != "" {
		problems = append(problems, handover.Refusal("its command line sets %s, so the agent cannot change its source", found.Fixed).Advise("move that into postgresql.conf"))
	}
	slices.SortFunc(problems, func(a, b handover.Problem) int { return strings.Compare(a.Cause, b.Cause) })
	return problems
}

func afterStart(files *pg.Server, next *pg.Prediction, name string) string {
	if value, changes := next.Next(name); changes {
		return value
	}
	return files.Running(name)
}

// judgeTLS refuses a login whose test by the agent would say nothing about the server's own.
func (m *mover) judgeTLS(view machine.View, source map[string]string) (problems []handover.Problem) {
	const key = "datastore.hand_over.replication.tls"
	t := m.file.ReplicationTLS
	switch {
	case t == nil && (strings.HasPrefix(source["sslmode"], "verify") || source["sslcert"] != ""):
		return []handover.Problem{handover.Refusal("it replicates with certificates, which the agent's file does not name").Advise("set %s on each member", key)}
	case t == nil:
		return nil
	case t.CAFile == "":
		return []handover.Problem{handover.Refusal("PostgreSQL needs a file with the roots that it trusts for replication").Advise("set %s.ca_file", key)}
	}
	for _, path := range []string{t.CAFile, t.CertFile, t.KeyFile} {
		if path != "" && view.Access(path, unix.R_OK) != nil {
			problems = append(problems, handover.Refusal("the server's user cannot read %s", path).Advise("correct that file's owner, or %s", key))
		}
	}
	return problems
}

// judgeLosses returns what a primary would lose with any successor.
func (m *mover) judgeLosses(ctx context.Context, found inventory, own details) (problems []handover.Problem) {
	const maxUnarchived = 8
	switch activity, err := m.own().Activity(ctx); {
	case err != nil:
		problems = append(problems, handover.Delay("its logical slots cannot be read: %s", err))
	case pg.LeftBehind(activity.Slots, func(pg.Slot) bool { return false }) != nil:
		problems = append(problems, handover.Refusal("the consumers of these logical slots would miss changes: %s",
			machine.Some(pg.LeftBehind(activity.Slots, func(pg.Slot) bool { return false }))).
			Advise("drop a slot that nobody needs with pg_drop_replication_slot(), or %s", inPlaceInstead))
	}
	if len(found.Unlogged) > 0 && !m.file.Accepts("unlogged_tables") {
		problems = append(problems, handover.Refusal("the unlogged tables of these databases would end up empty: %s", machine.Some(found.Unlogged)).
			Advise("use ALTER TABLE … SET LOGGED, or add unlogged_tables to datastore.hand_over.accept"))
	}
	archives := own.Now["archive_mode"] == "on" && own.Now["archive_command"]+own.Now["archive_library"] != ""
	if archives && (found.Unarchived > maxUnarchived || found.Unarchived > 0 && found.ArchiverFails) {
		problems = append(problems, handover.Delay("its archiver fails or is behind, and a standby would never archive that WAL").Advise("see pg_stat_archiver"))
	}
	return problems
}

// judgeFence returns what could make the fenced primary promote itself.
func judgeFence(next *pg.Prediction, files *pg.Server, a *admin) (problems []handover.Problem) {
	for _, name := range recoveryTargets {
		if afterStart(files, next, name) != "" {
			problems = append(problems, handover.Refusal("with its %s, it could promote itself again", name).Advise("remove that setting from %s", next.Place(name)))
		}
	}
	if path := afterStart(files, next, "promote_trigger_file"); path != "" && !a.view.Missing(needs.Launch{Dir: a.dataDir}.Path(path)) {
		problems = append(problems, handover.Refusal("its promote_trigger_file exists, so it would promote itself again").Advise("remove that file"))
	}
	return problems
}
