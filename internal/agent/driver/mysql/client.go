package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"maps"
	"net"
	"slices"
	"strings"

	gomysql "github.com/go-sql-driver/mysql"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// The settings and counters that the driver reads. A server ignores the names that it does not know.
const (
	settingNames = `'version', 'server_id', 'hostname', 'port', 'read_only', 'super_read_only', 'offline_mode',
		'group_replication_group_name', 'group_replication_bootstrap_group', 'group_replication_start_on_boot',
		'group_replication_single_primary_mode', 'group_replication_member_weight', 'group_replication_consistency',
		'server_uuid', 'server_uid', 'gtid_mode', 'binlog_expire_logs_seconds', 'max_binlog_total_size', 'binlog_space_limit',
		'binlog_expire_logs_auto_purge', 'binlog_storage_engine', 'log_slave_updates', 'log_replica_updates', 'wsrep_sst_method', 'wsrep_provider_options',
		'rpl_semi_sync_master_enabled', 'rpl_semi_sync_master_timeout', 'rpl_semi_sync_master_wait_no_slave', 'rpl_semi_sync_master_wait_for_slave_count',
		'rpl_semi_sync_source_enabled', 'rpl_semi_sync_source_timeout', 'rpl_semi_sync_source_wait_no_replica', 'rpl_semi_sync_source_wait_for_replica_count',
		'rpl_semi_sync_slave_enabled', 'rpl_semi_sync_replica_enabled', 'sync_binlog', 'innodb_flush_log_at_trx_commit',
		'wsrep_on', 'wsrep_provider', 'wsrep_cluster_name', 'wsrep_cluster_address', 'wsrep_node_name', 'wsrep_desync', 'wsrep_reject_queries'`
	counterNames = `'uptime', 'threads_connected', 'slave_connections', 'slave_open_temp_tables', 'replica_open_temp_tables',
		'rpl_semi_sync_master_status', 'rpl_semi_sync_master_clients', 'rpl_semi_sync_slave_status',
		'rpl_semi_sync_source_status', 'rpl_semi_sync_source_clients', 'rpl_semi_sync_replica_status',
		'rpl_semi_sync_master_wait_sessions', 'rpl_semi_sync_master_yes_tx', 'rpl_semi_sync_source_wait_sessions', 'rpl_semi_sync_source_yes_tx',
		'wsrep_ready', 'wsrep_cluster_status', 'wsrep_cluster_size', 'wsrep_cluster_state_uuid', 'wsrep_local_state_comment', 'wsrep_local_index',
		'wsrep_incoming_addresses', 'wsrep_last_committed', 'wsrep_local_cached_downto',
		'wsrep_local_recv_queue', 'wsrep_flow_control_requested', 'wsrep_flow_control_active'`
)

// read reads a server's settings, counters and replication status.
func (m *mysql) read(ctx context.Context, address string) (*server, error) {
	return readServer(ctx, m.clients.Get(address), address)
}

func readServer(ctx context.Context, client querier, address string) (*server, error) {
	s := &server{Variables: fields{}, client: client, address: address}
	settings, err := s.query(ctx, "SHOW GLOBAL VARIABLES WHERE variable_name IN ("+settingNames+")")
	if err != nil {
		return nil, err
	}
	for _, row := range settings {
		s.Variables.set(row["variable_name"], row["value"])
		s.names = append(s.names, row["variable_name"])
	}
	s.Variables.keepBaseAddress()
	if s.unsupported() != "" {
		return s, nil
	}
	counters, err := s.counters(ctx)
	if err != nil {
		return nil, err
	}
	maps.Copy(s.Variables, counters)
	s.Links, err = s.readLinks(ctx)
	if err == nil && s.isGroup() {
		s.Group, err = s.readGroup(ctx)
	}
	return s, s.reconnectIfDenied(err)
}

// reconnectIfDenied returns err, and closes the idle connections if err is about a missing privilege. A connection keeps the global
// privileges of its login, and would never see a later GRANT.
func (s *server) reconnectIfDenied(err error) error {
	const defaultIdle = 2 // of database/sql
	if pool, pooled := s.client.(*sql.DB); pooled && isMissingRight(err) {
		pool.SetMaxIdleConns(0)
		pool.SetMaxIdleConns(defaultIdle)
	}
	return err
}

// scan passes the result of a statement to read(). It retries once if a pooled connection is broken. All statements are idempotent.
func (s *server) scan(ctx context.Context, read func(*sql.Rows) error, statement string, args ...any) error {
	err := driver.Bounded(ctx, s.address, statement, func() error {
		rows, err := s.client.QueryContext(ctx, statement, args...)
		if errors.Is(err, gomysql.ErrInvalidConn) {
			rows, err = s.client.QueryContext(ctx, statement, args...)
		}
		if err != nil {
			return err
		}
		defer rows.Close()
		return cmp.Or(read(rows), rows.Err())
	})
	if isTimeout(err) {
		return driver.SlowError("the server has cancelled a slow query")
	}
	return err
}

// query returns the rows of a statement.
func (s *server) query(ctx context.Context, statement string, args ...any) (all []fields, err error) {
	err = s.scan(ctx, func(rows *sql.Rows) (err error) {
		all, err = readRows(rows)
		return err
	}, statement, args...)
	return all, err
}

func readRows(rows *sql.Rows) (all []fields, err error) {
	names, err := rows.Columns()
	if err != nil {
		return nil, err
	}
	values, targets := make([]sql.NullString, len(names)), make([]any, len(names))
	for i := range values {
		targets[i] = &values[i]
	}
	for rows.Next() {
		if err := rows.Scan(targets...); err != nil {
			return nil, err
		}
		row := make(fields, len(names))
		for i, name := range names {
			row.set(name, values[i].String)
		}
		all = append(all, row)
	}
	return all, nil
}

func (s *server) exec(ctx context.Context, statement string, args ...any) error {
	_, err := s.query(ctx, statement, args...)
	return s.reconnectIfDenied(err)
}

// counters reads the server's status variables. It adds the field "now", which is the start of the statement in Unix seconds.
// The server computes its uptime from that same time.
func (s *server) counters(ctx context.Context) (fields, error) {
	return s.readCounters(ctx, counterNames)
}

func (s *server) readCounters(ctx context.Context, quotedNames string) (fields, error) {
	statement := "SELECT variable_name, variable_value, UNIX_TIMESTAMP() AS now FROM " + s.choose("information_schema", "performance_schema") +
		".global_status WHERE variable_name IN (" + quotedNames + ")"
	rows, err := s.query(ctx, s.withoutWait(statement))
	counters := fields{}
	for _, row := range rows {
		counters.set(row["variable_name"], row["variable_value"])
		counters["now"] = row["now"]
	}
	return counters, err
}

// withoutWait rewrites a SELECT statement so that it does not block on a lagging Galera node.
func (s *server) withoutWait(statement string) string {
	if s.isGalera() {
		return "SET STATEMENT wsrep_sync_wait = 0 FOR " + statement
	}
	return statement
}

// readLinks returns the replication status for each of the server's sources.
func (s *server) readLinks(ctx context.Context) ([]fields, error) {
	links, err := s.query(ctx, s.choose("SHOW ALL SLAVES STATUS", "SHOW REPLICA STATUS"))
	for _, link := range links {
		link.markPreparing()
	}
	return links, err
}

// markPreparing gives an I/O thread that has yet to request the binary log the state "Preparing", as MariaDB does. MySQL reports
// "Yes" as soon as the thread has logged in, together with the source's ID from an earlier connection.
func (f fields) markPreparing() {
	step, _, _ := strings.Cut(f["replica_io_state"], " ")
	if f.is("replica_io_running") && slices.Contains([]string{"Connecting", "Checking", "Registering", "Requesting"}, step) {
		f["replica_io_running"] = "Preparing"
	}
}

// replicas returns the replicas that are connected.
func (s *server) replicas(ctx context.Context) (members []member, err error) {
	rows, err := s.query(ctx, s.choose("SHOW SLAVE HOSTS", "SHOW REPLICAS"))
	if err != nil {
		return nil, err
	}
	hosts := map[string]string{}
	if !s.isMaria() && slices.ContainsFunc(rows, func(row fields) bool { return row["host"] == "" }) {
		// A replica without report_host lists no host, so take the host from its connection.
		// If the driver's user may not see connections, the address stays unknown.
		connections, _ := s.query(ctx, "SELECT variable_value, processlist_host FROM performance_schema.user_variables_by_thread v "+
			"JOIN performance_schema.threads t ON t.thread_id = v.thread_id WHERE variable_name IN ('replica_uuid', 'slave_uuid')")
		for _, row := range connections {
			hosts[row["variable_value"]] = row["processlist_host"]
		}
	}
	for _, row := range rows {
		r := member{ID: row["server_id"]}
		if row["host"] == "" {
			row["host"] = hosts[row["replica_uuid"]]
		}
		if row["host"] != "" {
			r.Address = net.JoinHostPort(row["host"], row["port"])
		}
		members = append(members, r)
	}
	slices.SortFunc(members, byID)
	return members, nil
}

// showLogStatus returns the statement that shows the end and the filters of the server's binary log.
func (s *server) showLogStatus() string {
	if !s.isMaria() && s.atLeast(8, 2) {
		return "SHOW BINARY LOG STATUS"
	}
	return "SHOW MASTER STATUS"
}

// logEnd returns the end of the server's binary log.
func (s *server) logEnd(ctx context.Context) (position, error) {
	statement := s.showLogStatus()
	if s.Variables["binlog_storage_engine"] != "" {
		statement = "SELECT @@global.gtid_binlog_pos AS gtids"
	}
	rows, err := s.query(ctx, statement)
	if err != nil || len(rows) == 0 {
		return position{}, cmp.Or(err, errors.New("its source has no binary log"))
	}
	return parseLogEnd(rows[0])
}

// controlThreads starts or stops replication threads. The verb is START or STOP. Starting a running thread has no effect.
func (s *server) controlThreads(ctx context.Context, verb string, threads []string) error {
	if len(threads) == 0 {
		return nil
	}
	which := strings.Join(threads, ", ")
	return s.exec(ctx, verb+s.choose(" SLAVE ? "+which, " REPLICA "+which+" FOR CHANNEL ?"), s.channel())
}

// channel returns the name of the replication connection. The default connection has the empty name.
func (s *server) channel() string { return s.link()[s.choose("connection_name", "channel_name")] }
