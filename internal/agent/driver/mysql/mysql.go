// Package mysql is the driver of MySQL and MariaDB: replication, MySQL's Group Replication, and MariaDB's Galera.
package mysql

import (
	"cmp"
	"context"
	"crypto/x509"
	"database/sql"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	gomysql "github.com/go-sql-driver/mysql"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/release"
)

// Kind describes the driver.
var Kind = driver.Kind{Name: "mysql", Address: "127.0.0.1:3306", Socket: socketName, AdmitsSystemUsers: true,
	Logins:          []driver.LoginVariables{{Password: "MARIADB_ROOT_PASSWORD", DefaultUser: "root"}, {Password: "MYSQL_ROOT_PASSWORD", DefaultUser: "root"}},
	Programs:        []string{"mysqld", "mariadbd"},
	OtherPortsFirst: true, AskForTime: []string{"mariadbd"}, Log: dialect,
	Options: []string{"shard", "size"}, Moves: true, Rights: rights, IsFull: isFull, StartTLS: startTLS, Open: open, ReleaseIn: releaseIn,
	Rewrites: []string{"mysqld-auto.cnf", "grastate.dat", "gvwstate.dat", "master.info"},
	Individual: []string{"clients", "replicas", "primary", "receive_queue", settingSource, "server_id", "port", "bind_address",
		"admin_port", "extra_port", "mysqlx_port", "report_port", "group_replication_local_address", "group_replication_group_seeds", memberWeight}}

// socketName leaves out mysqlx.sock, which speaks another protocol.
var socketName = regexp.MustCompile(`^(.*[^x]|x?)\.sock$|^[^.]*$|\.sock[^/]+$`)

// The grants that the driver's user needs. ACCOUNT is a placeholder for that user.
const (
	mariaRights  = "GRANT BINLOG MONITOR, SLAVE MONITOR, REPLICATION MASTER ADMIN, REPLICATION SLAVE ADMIN, READ_ONLY ADMIN ON *.* TO ACCOUNT;"
	galeraRights = "GRANT BINLOG MONITOR, SLAVE MONITOR ON *.* TO ACCOUNT;"
	mysqlRights  = "GRANT REPLICATION CLIENT, REPLICATION SLAVE, REPLICATION_SLAVE_ADMIN, SYSTEM_VARIABLES_ADMIN ON *.* TO ACCOUNT;\n" +
		"GRANT SELECT (thread_id, processlist_host) ON performance_schema.threads TO ACCOUNT;\n" +
		"GRANT SELECT ON performance_schema.user_variables_by_thread TO ACCOUNT;"
	// CONNECTION_ADMIN admits the driver to a member that has turned offline_mode on after an error.
	groupRights = "GRANT REPLICATION CLIENT, GROUP_REPLICATION_ADMIN, CONNECTION_ADMIN ON *.* TO ACCOUNT;\n" +
		"GRANT SELECT ON performance_schema.replication_group_members TO ACCOUNT;\n" +
		"GRANT SELECT ON performance_schema.replication_group_member_stats TO ACCOUNT;\n" +
		"GRANT SELECT ON performance_schema.replication_connection_status TO ACCOUNT;\n" +
		"GRANT SELECT (thread_id, state, timer_wait) ON performance_schema.events_transactions_current TO ACCOUNT;\n" +
		"GRANT SELECT (thread_id, processlist_id, processlist_command) ON performance_schema.threads TO ACCOUNT;\n" +
		"GRANT SELECT (channel_name, user_name) ON mysql.slave_master_info TO ACCOUNT;"
)

// The optional grants, with which the driver sees backups, dumps and locks.
const (
	optionalRights  = "GRANT PROCESS ON *.* TO ACCOUNT;\nGRANT SELECT ON performance_schema.session_connect_attrs TO ACCOUNT;"
	mysqlLockRights = "GRANT SELECT ON performance_schema.metadata_locks TO ACCOUNT;\nGRANT SELECT (thread_id, processlist_id) ON performance_schema.threads TO ACCOUNT;"
)

// mysqlFilterRights is optional. It shows whether a replication filter was set by command.
const mysqlFilterRights = "GRANT SELECT ON performance_schema.replication_applier_filters TO ACCOUNT;"

const defaultUser = "replicante"

func rights(c driver.Config) string {
	return strings.ReplaceAll("CREATE USER ACCOUNT IDENTIFIED BY 'PASSWORD';\n-- MariaDB with replication\n"+mariaRights+
		"\n-- MariaDB with Galera\n"+galeraRights+"\n-- MySQL; the last two lines find replicas that have no report_host\n"+mysqlRights+
		"\n-- MySQL with Group Replication\n"+groupRights+
		"\n-- optional, to see backups, dumps and locks; PROCESS also shows the statements of other users\n"+optionalRights+"\n-- optional, only on MySQL\n"+mysqlLockRights+
		"\n"+mysqlFilterRights,
		"ACCOUNT", "'"+cmp.Or(c.User, defaultUser)+"'@'%'") + handOverRights(c.HandOver)
}

type mysql struct {
	driver.Base
	config  driver.Config
	size    int // the configured size of a Galera cluster or a group; 0 if the option is not set
	clients driver.Pool[*sql.DB]
	mover   mover

	relatives      atomic.Pointer[relatives]  // only Status replaces the value
	roster         atomic.Pointer[roster]     // likewise
	attendance     atomic.Pointer[attendance] // likewise
	listener       atomic.Pointer[listener]
	unverifiedCert atomic.Pointer[x509.Certificate] // see Certificates

	// Only Status and Joining use the remaining fields, and they never run concurrently.
	trackers      [longestChain]driver.LagTracker[position] // one tracker for each server in the replication chain, starting with this server
	galeraTracker driver.LagTracker[int64]
	groupTracker  driver.LagTracker[[]string]
	component     component
	activity      activityReader
	errant        errantWatch
	missed        gapWatch
	retention     retention
	history       history
}

var (
	_ driver.Predictor    = (*mysql)(nil)
	_ driver.Switcher     = (*mysql)(nil)
	_ driver.Mover        = (*mysql)(nil)
	_ driver.MemberFinder = (*mysql)(nil)
	_ driver.GapKeeper    = (*mysql)(nil)
	_ driver.Snapshotter  = (*mysql)(nil)
)

func open(c driver.Config) (driver.Driver, error) {
	m := &mysql{config: c}
	if text, set := c.Options["size"]; set {
		size, err := strconv.Atoi(text)
		if err != nil || size < 1 {
			return nil, fmt.Errorf("option size must be the number of members of the Galera cluster or the group, not %q", text)
		}
		m.size = size
	}
	m.mover.mysql = m
	m.recall(driver.Recall[memory](c))
	m.clients.Open = func(address string) *sql.DB {
		connector, _ := gomysql.NewConnector(m.settingsFor(address)) // cannot fail with these settings
		return sql.OpenDB(connector)
	}
	m.clients.Close = func(client *sql.DB) { _ = client.Close() }
	return m, nil
}

func (m *mysql) settingsFor(address string) *gomysql.Config {
	settings := gomysql.NewConfig()
	settings.Net, settings.Addr, settings.TLS = driver.Network(address), address, m.config.TLSFor(address)
	user, password := m.config.LoginFor(address)
	settings.User, settings.Passwd = cmp.Or(user, defaultUser), password
	settings.DialFunc = func(ctx context.Context, _, address string) (net.Conn, error) {
		return m.config.DialPlain(ctx, address)
	}
	settings.InterpolateParams, settings.Logger = true, &gomysql.NopLogger{}
	return settings
}

func (m *mysql) Close() { m.clients.CloseAll() }

func (m *mysql) Status(ctx context.Context) (driver.Facts, error) {
	now := time.Now()
	a, err := m.ask(ctx, now)
	if err != nil {
		return driver.Facts{}, err
	}
	f := judge(a, m.options(), &m.history, now)
	known := m.relatives.Load().with(a, m.size)
	m.relatives.Store(&known)
	m.attendance.Store(new(m.attendance.Load().with(&a)))
	f.Revision = a.Own.revision()
	f.Remember(m.memory(now))
	return f, nil
}

func (m *mysql) options() options {
	return options{shard: m.config.Options["shard"], size: m.size, maxLag: m.config.MaxLag}
}

func (m *mysql) Peers(ctx context.Context) (map[string]error, error) {
	own, err := m.read(ctx, m.config.Address)
	if err != nil {
		return nil, err
	}
	if own.isClustered() {
		addresses := roster{}.with(own, 0, time.Now()).addresses()
		if own.isGalera() {
			addresses, _ = own.galeraPeers()
		}
		peers := driver.Try(addresses, func(address string) error {
			_, err := m.read(ctx, address)
			if deniesAccess(err) {
				return &driver.LoginError{Err: err}
			}
			return err
		})
		if own.isGalera() && slices.Contains(own.galeraMembers(), noAddress) {
			peers[noAddress] = reason.Errorf("a Galera node does not report its client address").
				Advise("set wsrep_node_incoming_address in each node's file")
		}
		return peers, nil
	}
	members, err := own.replicas(ctx)
	if err != nil {
		return nil, err
	}
	peers := map[string]error{}
	if own.link() != nil {
		source := m.askServer(ctx, own.sourceAddress())
		err := source.checkSourceOf(own)
		if err == nil {
			var others []member
			others, err = source.Server.replicas(ctx)
			members = append(members, others...)
		}
		peers[own.sourceAddress()] = err
	}
	for _, r := range m.askReplicas(ctx, members) {
		if r.ID != own.id() {
			peers[r.String()] = r.err()
		}
	}
	return peers, nil
}

var mariaVersion = regexp.MustCompile(`(\d+\.\d+\.\d+)-MariaDB`)

// releaseIn implements driver.Kind.ReleaseIn. MySQL's program has no text that is known to be its version.
func releaseIn(texts []string) release.Release {
	return release.Release{Product: "mariadb", Version: driver.NewestText(texts, mariaVersion)}
}
