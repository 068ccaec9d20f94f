package mysql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/handover"
)

// details is the driver's part of a profile. Agents store it, so keep its JSON names.
type details struct {
	ServerID string   `json:"server_id"`
	Version  string   `json:"version"`
	Progress progress `json:"progress"`
	// Purged has the transactions that a replica must have already, because the binary logs begin after them.
	Purged string `json:"purged,omitempty"`
	// Relays is true if the server logs the writes that it replicates.
	Relays     bool   `json:"relays,omitempty"`
	Format     string `json:"format"`
	SyncBinlog int64  `json:"sync_binlog"`
	FlushLog   int64  `json:"flush_log"` // innodb_flush_log_at_trx_commit

	SemiSync semiSync    `json:"semi_sync,omitzero"`
	Start    startRole   `json:"start,omitzero"`
	Link     linkDetails `json:"link,omitzero"`

	// Registered has the server_id of each replica of a primary. Readers has the user of each session that reads its binary log.
	Registered []string `json:"registered,omitempty"`
	Readers    []string `json:"readers,omitempty"`
}

// semiSync has the semi-synchronous settings of a server.
type semiSync struct {
	// Source and Replica are the enabled roles. CanBeSource and CanBeReplica are true if the server has the plugin of that role.
	Source       bool `json:"source,omitempty"`
	Replica      bool `json:"replica,omitempty"`
	CanBeSource  bool `json:"can_be_source,omitempty"`
	CanBeReplica bool `json:"can_be_replica,omitempty"`

	TimeoutMillis int64 `json:"timeout_ms,omitempty"`
	Needed        int64 `json:"needed,omitempty"`      // how many replicas must acknowledge a commit
	WaitsAlone    bool  `json:"waits_alone,omitempty"` // true if commits wait although too few replicas are connected
	AfterSync     bool  `json:"after_sync,omitempty"`  // true if no client sees a commit before its acknowledgement
}

// linkDetails describes a replica's connection to its source.
type linkDetails struct {
	// User only tells the replica's session on the primary from those of others.
	User         string `json:"user,omitempty"`
	Delayed      bool   `json:"delayed,omitempty"`
	Verifies     bool   `json:"verifies,omitempty"`
	ConnectRetry int64  `json:"connect_retry,omitempty"`
	RetryCount   int64  `json:"retry_count,omitempty"`
}

// profileSettings are the settings that a profile needs besides settingNames.
const profileSettings = `'log_bin', 'binlog_format', 'gtid_mode', 'gtid_strict_mode', 'persisted_globals_load', 'event_scheduler',
	'offline_mode', 'transaction_read_only', 'tx_read_only', 'rpl_semi_sync_master_wait_point', 'rpl_semi_sync_source_wait_point'`

// Describe implements handover.Server.
func (m *mover) Describe(ctx context.Context) (p handover.Profile, err error) {
	monitored, err := m.identify(ctx, m.config.Address)
	if err != nil {
		return p, err
	}
	p.ID = monitored.peerID()
	if monitored.Links, err = monitored.readLinks(ctx); err != nil {
		return p, monitored.reconnectIfDenied(err)
	}
	var unknownSource error
	if monitored.link() != nil {
		p.Source, unknownSource = m.identifySource(ctx, monitored)
	}
	err = m.administer(ctx, func(ctx context.Context, own *admin) error {
		if own.peerID() != p.ID {
			return new(handover.Refusal("another server answers at the administrative socket").Advise("correct datastore.hand_over.admin.socket"))
		}
		if err := own.checkAdminRights(ctx); err != nil {
			return err
		}
		found, err := m.inspect(ctx, own)
		if err != nil {
			return err
		}
		p.Problems, p.Barred = found.judge(m.file())
		if found.details.SemiSync.Replica { // it is known to be close behind
			p.Rank = 1
		}
		p.SetDetails(found.details)
		return nil
	})
	return p, cmp.Or(err, unknownSource)
}

// identifySource returns the peerID of a replica's source.
func (m *mover) identifySource(ctx context.Context, replica *server) (string, error) {
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	source, err := m.identify(ctx, replica.sourceAddress())
	switch {
	case err != nil:
		return "", fmt.Errorf("its source cannot be queried: %w", err)
	case replica.link().is("replica_io_running") && !replica.mayFollow(source.id()):
		return "", errors.New("it is connected to another server than the one that answers at its source's address")
	}
	return source.peerID(), nil
}

func (a *admin) checkAdminRights(ctx context.Context) error {
	needed := mysqlAdminRights
	if a.isMaria() {
		needed = mariaAdminRights
	}
	if a.isMaria() && !a.atLeast(10, 11) {
		needed = slices.Concat(needed, []string{"SUPER"})
	}
	missing, err := a.missingRights(ctx, needed...)
	if err == nil && len(missing) > 0 {
		return new(handover.Refusal("the administrative user lacks %s", strings.Join(missing, ", ")).Advise("grant that ON *.*"))
	}
	return err
}

// inspection is what an agent finds out about its own server. Only the details leave the node.
type inspection struct {
	own     *server
	details details
	// ofLogin and ofStart have the problems of the replication login, and those that keep the server from saving a new role.
	ofLogin, ofStart problemList
	unlogged         []string // the databases that a filter keeps out of the binary log
	filtered         bool     // true if the server has a replication filter, even without a source

	// Only for a primary:
	work       runningWork
	events     []storedProgram // those that the scheduler runs
	privileged privileged
}

func (m *mover) inspect(ctx context.Context, own *admin) (*inspection, error) {
	settings, err := own.query(ctx, "SHOW GLOBAL VARIABLES WHERE variable_name IN ("+profileSettings+")")
	if err != nil {
		return nil, err
	}
	for _, row := range settings {
		own.Variables.set(row["variable_name"], row["value"])
	}
	i := &inspection{own: own.server, details: own.describe()}
	i.details.Start, err = m.readStartRole(ctx, own)
	if err := cmp.Or(i.ofStart.take(err), i.ofLogin.take(m.checkReplicationLogin(own))); err != nil {
		return nil, err
	}
	readers := []func(context.Context) error{i.readLog, i.readFilters}
	if own.link() == nil {
		readers = append(readers, i.readReplicas, i.readEvents, func(ctx context.Context) (err error) {
			if i.work, err = own.readWork(ctx); err == nil && own.isMaria() {
				i.privileged, err = own.readPrivileged(ctx, cmp.Or(m.config.User, defaultUser))
			}
			return err
		})
	}
	for _, read := range readers {
		if err := read(ctx); err != nil {
			return nil, err
		}
	}
	return i, nil
}

// describe returns the details that need no further query.
func (s *server) describe() details {
	link := s.link()
	return details{ServerID: s.id(), Version: s.version(), Relays: s.is("log_replica_updates"), Format: s.Variables["binlog_format"],
		SyncBinlog: s.number("sync_binlog"), FlushLog: s.number("innodb_flush_log_at_trx_commit"),
		SemiSync: semiSync{Source: s.is(semiSyncSource), Replica: s.is("rpl_semi_sync_replica_status") && s.is(semiSyncReplica),
			CanBeSource: s.spelled(semiSyncSource) != "", CanBeReplica: s.spelled(semiSyncReplica) != "",
			TimeoutMillis: s.number("rpl_semi_sync_source_timeout"), Needed: max(1, s.number("rpl_semi_sync_source_wait_for_replica_count")),
			WaitsAlone: s.is("rpl_semi_sync_source_wait_no_replica"), AfterSync: s.Variables["rpl_semi_sync_source_wait_point"] == "AFTER_SYNC"},
		Link: linkDetails{User: link["source_user"], Delayed: link.number("sql_delay") > 0, Verifies: link.is("source_ssl_verify_server_cert"),
			ConnectRetry: link.number("connect_retry"), RetryCount: link.number("source_retry_count")}}
}

// checkReplicationLogin finds what the server could not do with a login that works for the agent.
func (m *mover) checkReplicationLogin(own *admin) error {
	const key = "datastore.hand_over.replication"
	password, err := m.file().Replication.Password()
	files, link, longest := m.file().ReplicationTLS, own.link(), 32
	if own.isMaria() {
		longest = 96
	}
	switch {
	case err != nil:
		return err
	case len(password) > longest:
		return new(handover.Refusal("the server cannot replicate with a password of more than %d bytes", longest).Advise("shorten the password of %s", key))
	case files == nil && link.is("source_ssl_allowed") && link["source_ssl_ca_file"]+link["source_ssl_ca_path"]+link["source_ssl_cert"] != "":
		return new(handover.Refusal("its replication uses certificates, and the agent's file has none").Advise("name them in %s.tls", key))
	case files == nil:
		return nil
	case files.CAFile == "" && !own.isMaria():
		return new(handover.Refusal("MySQL cannot verify its source without a CA file").Advise("set %s.tls.ca_file", key))
	}
	for _, path := range []string{files.CAFile, files.CertFile, files.KeyFile} {
		if path != "" && own.local.view.Access(path, unix.R_OK) != nil {
			return new(handover.Refusal("the server cannot read %s", path).Advise("let its user read the files of %s.tls", key))
		}
	}
	return nil
}

// readLog reads which transactions and databases the binary log has.
func (i *inspection) readLog(ctx context.Context) (err error) {
	own := i.own
	if i.details.Progress, err = own.readProgress(ctx); err != nil || !own.is("log_bin") || own.Variables["binlog_storage_engine"] != "" {
		return err
	}
	if i.details.Purged, err = own.readPurged(ctx, i.details.Progress); err != nil {
		return fmt.Errorf("read where its binary logs begin: %w", err)
	}
	status, err := own.queryRow(ctx, own.showLogStatus())
	only, ignored := status["binlog_do_db"], status["binlog_ignore_db"]
	if err != nil || only+ignored == "" {
		return err
	}
	databases, err := own.query(ctx, "SELECT schema_name AS name FROM information_schema.schemata WHERE schema_name NOT IN "+systemDatabases)
	for _, row := range databases {
		listed := slices.Contains(strings.Split(cmp.Or(only, ignored), ","), row["name"])
		if listed != (only != "") {
			i.unlogged = append(i.unlogged, row["name"])
		}
	}
	return err
}

const systemDatabases = "('mysql', 'sys', 'information_schema', 'performance_schema')"

var gtidEvent = regexp.MustCompile(`GTID (\d+-\d+-\d+)`)

// readPurged returns details.Purged. MariaDB notes it at the beginning of each log file, but not what a server has got from a backup. So
// in a domain that the oldest file does not name, a replica must have the first transaction that is logged.
func (s *server) readPurged(ctx context.Context, now progress) (string, error) {
	if !s.isMaria() {
		row, err := s.queryRow(ctx, "SELECT @@global.gtid_purged AS gtids")
		return strings.ReplaceAll(row["gtids"], "\n", ""), err
	}
	files, err := s.query(ctx, "SHOW BINARY LOGS")
	if err != nil || len(files) == 0 || now.Written == "" {
		return now.Applied, err
	}
	start, err := s.queryRow(ctx, "SELECT BINLOG_GTID_POS(?, 4) AS gtids", files[0]["log_name"])
	if err != nil || start["gtids"] != "" {
		return start["gtids"], err
	}
	for _, file := range files {
		events, err := s.query(ctx, "SHOW BINLOG EVENTS IN ? LIMIT 8", file["log_name"])
		if err != nil {
			return "", err
		}
		for _, event := range events {
			if first := gtidEvent.FindStringSubmatch(event["info"]); event["event_type"] == "Gtid" && first != nil {
				return formatGTIDs(slices.DeleteFunc(parseGTIDs(first[1]), func(g gtid) bool { return g.sequence == 1 })), nil
			}
		}
	}
	return "", nil
}

// readFilters finds a replica's filters, and those that a primary would get as a replica.
func (i *inspection) readFilters(ctx context.Context) error {
	own := i.own
	if link := own.link(); link != nil {
		i.filtered = slices.ContainsFunc(slices.Concat(filterNames, []string{"replicate_ignore_server_ids", "replicate_do_domain_ids", "replicate_ignore_domain_ids"}),
			func(name string) bool { return link[name] != "" })
		return nil
	}
	filters, err := own.query(ctx, own.choose("SHOW GLOBAL VARIABLES WHERE variable_name IN ('"+strings.Join(filterNames, "', '")+"') AND value <> ''",
		"SELECT filter_name FROM performance_schema.replication_applier_global_filters WHERE filter_rule <> ''"))
	i.filtered = len(filters) > 0
	return err
}

// readReplicas lists who reads the binary log. Tools such as mysqlbinlog do not register as replicas.
func (i *inspection) readReplicas(ctx context.Context) error {
	registered, err := i.own.query(ctx, i.own.choose("SHOW SLAVE HOSTS", "SHOW REPLICAS"))
	if err != nil {
		return err
	}
	for _, row := range registered {
		i.details.Registered = append(i.details.Registered, row["server_id"])
	}
	readers, err := i.own.query(ctx, "SELECT user FROM information_schema.processlist WHERE command LIKE 'Binlog Dump%'")
	for _, row := range readers {
		i.details.Readers = append(i.details.Readers, row["user"])
	}
	return err
}

// storedProgram is an event or a procedure.
type storedProgram struct{ name, definer string }

func (s *server) readPrograms(ctx context.Context, statement string) (programs []storedProgram, err error) {
	rows, err := s.query(ctx, statement)
	for _, row := range rows {
		programs = append(programs, storedProgram{row["name"], row["definer"]})
	}
	return programs, err
}

func (i *inspection) readEvents(ctx context.Context) (err error) {
	if i.own.is("event_scheduler") {
		i.events, err = i.own.readPrograms(ctx, "SELECT CONCAT(event_schema, '.', event_name) AS name, definer FROM information_schema.events "+
			"WHERE status = 'ENABLED' ORDER BY 1")
	}
	return err
}

// runningWork is what would keep a primary's fence waiting, or be stranded by it.
type runningWork struct {
	longWrite  string // the ID of a connection, or ""
	preparedXA bool
}

func (s *server) readWork(ctx context.Context) (runningWork, error) {
	write, err := s.queryRow(ctx, "SELECT id FROM information_schema.processlist WHERE time >= "+lockWaitSeconds+" AND command IN ('Query', 'Execute') AND info RLIKE "+
		"'(?i)^[[:space:]]*(/[*][^*]*[*]/[[:space:]]*)*(INSERT|UPDATE|DELETE|REPLACE|LOAD|CREATE|ALTER|DROP|RENAME|TRUNCATE|OPTIMIZE|REPAIR)' ORDER BY time DESC LIMIT 1")
	if err != nil {
		return runningWork{}, err
	}
	prepared, err := s.query(ctx, "XA RECOVER")
	return runningWork{write["id"], len(prepared) > 0}, err
}
