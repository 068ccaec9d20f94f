// Package mysql is the driver of MySQL and MariaDB: replication, and MariaDB's Galera.
package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	gomysql "github.com/go-sql-driver/mysql"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
)

// Kind describes the driver.
var Kind = driver.Kind{Name: "mysql", Address: "127.0.0.1:3306", Programs: []string{"mysqld", "mariadbd"},
	Options: []string{"shard", "size"}, Rights: rights, Open: open}

// The rights of the driver's user, who is ACCOUNT.
const (
	mariaRights  = "GRANT BINLOG MONITOR, SLAVE MONITOR, REPLICATION MASTER ADMIN, REPLICATION SLAVE ADMIN, READ_ONLY ADMIN ON *.* TO ACCOUNT;"
	galeraRights = "GRANT BINLOG MONITOR, SLAVE MONITOR ON *.* TO ACCOUNT;"
	mysqlRights  = "GRANT REPLICATION CLIENT, REPLICATION SLAVE, REPLICATION_SLAVE_ADMIN, SYSTEM_VARIABLES_ADMIN ON *.* TO ACCOUNT;\n" +
		"GRANT SELECT (thread_id, processlist_host) ON performance_schema.threads TO ACCOUNT;\n" +
		"GRANT SELECT ON performance_schema.user_variables_by_thread TO ACCOUNT;"
)

const defaultUser = "replicante"

func rights(c driver.Config) string {
	return strings.ReplaceAll("CREATE USER ACCOUNT IDENTIFIED BY 'PASSWORD';\n-- MariaDB with replication\n"+mariaRights+
		"\n-- MariaDB with Galera\n"+galeraRights+"\n-- MySQL; the last two lines find replicas that have no report_host\n"+mysqlRights,
		"ACCOUNT", "'"+cmp.Or(c.User, defaultUser)+"'@'%'")
}

type mysql struct {
	driver.Plain
	config  driver.Config
	size    int // of a Galera cluster; 0: the file does not say
	clients driver.Pool[*sql.DB]

	// Only Status uses the rest.
	trails      [longestChain]driver.LagTracker[position] // of this server, of its source, and so on
	galeraTrail driver.LagTracker[int64]
	component   component
	siblings    siblings
	hadReplicas time.Time
}

func open(c driver.Config) (driver.Driver, error) {
	m := &mysql{config: c}
	if text, set := c.Options["size"]; set {
		size, err := strconv.Atoi(text)
		if err != nil || size < 1 {
			return nil, fmt.Errorf("option size must be the number of members of the Galera cluster, not %q", text)
		}
		m.size = size
	}
	m.clients.Open = func(address string) *sql.DB {
		settings := gomysql.NewConfig()
		settings.Net, settings.Addr, settings.TLS = driver.Network(address), address, c.TLSFor(address)
		settings.User, settings.Passwd = cmp.Or(c.User, defaultUser), c.Password
		settings.InterpolateParams, settings.Logger = true, &gomysql.NopLogger{}
		connector, _ := gomysql.NewConnector(settings) // it refuses only settings that are not made here
		return sql.OpenDB(connector)
	}
	m.clients.Close = func(client *sql.DB) { _ = client.Close() }
	return m, nil
}

func (m *mysql) Close() { m.clients.CloseAll() }

func (m *mysql) Status(ctx context.Context) (f driver.Facts, err error) {
	own, err := m.read(ctx, m.config.Address)
	if err != nil {
		return f, err
	}
	if own.unsupported != "" {
		return driver.Facts{Unsupported: "it " + own.unsupported}, nil
	}
	f.Info = agent.Info{Status: wire.StatusHealthy, StartID: own.startID(), StoreID: own.id(), StoreVersion: own.version(),
		Shards:     []agent.Shard{{ID: cmp.Or(m.config.Options["shard"], "data")}},
		Attributes: map[string]any{"topology": "replication", "flavor": "mysql", "read_only": own.is("read_only"), "clients": own.number("threads_connected")}}
	if own.isMaria() {
		f.Attributes["flavor"] = "mariadb"
	}
	f.SetProduct(own.choose("MariaDB", "MySQL"), driver.Release(own.version()))
	f.MemberID = own.id()
	switch {
	case own.isGalera():
		err = m.judgeGalera(ctx, own, &f)
	case own.link == nil:
		err = m.judgePrimary(ctx, own, &f)
	default:
		m.judgeReplica(ctx, own, &f)
	}
	f.Shards[0].Role = f.Role
	return f, err
}

func (m *mysql) Peers(ctx context.Context) (map[string]error, error) {
	own, err := m.read(ctx, m.config.Address)
	if err != nil {
		return nil, err
	}
	if own.isGalera() {
		addresses, _ := own.galeraPeers()
		peers := driver.Try(addresses, func(address string) error {
			_, err := m.read(ctx, address)
			return err
		})
		if slices.Contains(own.galeraMembers(), noAddress) {
			peers[noAddress] = errors.New("a node does not say where it serves clients; set wsrep_node_incoming_address in each node's file")
		}
		return peers, nil
	}
	members, err := own.replicas(ctx)
	if err != nil {
		return nil, err
	}
	peers := map[string]error{}
	if own.link != nil {
		source, err := m.sourceOf(ctx, own)
		if err == nil {
			var others []member
			others, err = source.replicas(ctx)
			members = append(members, others...)
		}
		peers[own.sourceAddress()] = err
	}
	for _, answer := range m.ask(ctx, members) {
		if answer.ID != own.id() {
			peers[answer.String()] = answer.err
		}
	}
	return peers, nil
}
