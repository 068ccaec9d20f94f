package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	gomysql "github.com/go-sql-driver/mysql"

	"github.com/replicante-io/playbooks/agent/internal/driver"
)

// The settings and counters that the driver reads. A server leaves out those that it does not know.
const (
	settingNames = `'version', 'server_id', 'hostname', 'port', 'read_only', 'super_read_only', 'group_replication_group_name',
		'rpl_semi_sync_master_enabled', 'rpl_semi_sync_master_timeout', 'rpl_semi_sync_master_wait_no_slave', 'rpl_semi_sync_master_wait_for_slave_count',
		'rpl_semi_sync_source_enabled', 'rpl_semi_sync_source_timeout', 'rpl_semi_sync_source_wait_no_replica', 'rpl_semi_sync_source_wait_for_replica_count',
		'rpl_semi_sync_slave_enabled', 'rpl_semi_sync_replica_enabled',
		'wsrep_on', 'wsrep_provider', 'wsrep_cluster_name', 'wsrep_cluster_address', 'wsrep_node_name', 'wsrep_desync', 'wsrep_reject_queries'`
	counterNames = `'uptime', 'threads_connected', 'slave_connections', 'slave_open_temp_tables', 'replica_open_temp_tables',
		'rpl_semi_sync_master_status', 'rpl_semi_sync_master_clients', 'rpl_semi_sync_slave_status',
		'rpl_semi_sync_source_status', 'rpl_semi_sync_source_clients', 'rpl_semi_sync_replica_status',
		'wsrep_ready', 'wsrep_cluster_status', 'wsrep_cluster_size', 'wsrep_cluster_state_uuid', 'wsrep_local_state_comment', 'wsrep_local_index',
		'wsrep_incoming_addresses', 'wsrep_last_committed', 'wsrep_local_recv_queue', 'wsrep_flow_control_requested'`
)

// fields are values by name. Names are in lower case, and have the words of MySQL 8.4: source and replica. NULL is "".
type fields map[string]string

var newWords = strings.NewReplacer("master", "source", "slave", "replica")

func (f fields) set(name, value string) { f[newWords.Replace(strings.ToLower(name))] = value }

func (f fields) is(name string) bool {
	return slices.Contains([]string{"ON", "Yes", "true"}, f[name])
}

func (f fields) number(name string) int64 {
	n, _ := strconv.ParseInt(f[name], 10, 64)
	return n
}

// server is what a server has said about itself.
type server struct {
	fields               // its settings and counters
	names       []string // of its settings, as it spells them
	client      *sql.DB
	link        fields // the state of its replication; nil if it has no source
	unsupported string // the rest of a sentence about it; if set, only its settings are sure to be there
}

// read asks a server how it is.
func (m *mysql) read(ctx context.Context, address string) (*server, error) {
	s := &server{fields: fields{}, client: m.clients.Get(address)}
	settings, err := s.query(ctx, "SHOW GLOBAL VARIABLES WHERE variable_name IN ("+settingNames+")")
	if err != nil {
		return nil, err
	}
	for _, row := range settings {
		s.set(row["variable_name"], row["value"])
		s.names = append(s.names, row["variable_name"])
	}
	switch {
	case s.isMaria() && !s.atLeast(10, 5, 9), !s.isMaria() && !s.atLeast(8, 0, 22):
		s.unsupported = "has version " + s.version() + ", and the driver needs MariaDB 10.5.9 or MySQL 8.0.22"
	case s.fields["group_replication_group_name"] != "":
		s.unsupported = "is a member of Group Replication, which the driver does not know"
	case s.isGalera() && !s.isMaria():
		s.unsupported = "runs Galera on MySQL, and the driver knows Galera only on MariaDB"
	}
	if s.unsupported != "" {
		return s, nil
	}
	counters, err := s.counters(ctx)
	if err != nil {
		return nil, err
	}
	maps.Copy(s.fields, counters)
	links, err := s.links(ctx)
	switch {
	case len(links) > 1:
		s.unsupported = fmt.Sprintf("replicates from %d sources, and the driver does not know multi-source replication", len(links))
	case len(links) == 1 && s.isGalera():
		s.unsupported = "is a Galera node and also an asynchronous replica, which the driver does not know"
	case len(links) == 1:
		s.link = links[0]
	}
	return s, err
}

// query returns the rows of a statement. It repeats the statement once if a kept connection turns out to be broken: all are safe to repeat.
func (s *server) query(ctx context.Context, statement string, args ...any) (all []fields, err error) {
	rows, err := s.client.QueryContext(ctx, statement, args...)
	if errors.Is(err, gomysql.ErrInvalidConn) {
		rows, err = s.client.QueryContext(ctx, statement, args...)
	}
	if err != nil {
		return nil, err
	}
	defer rows.Close()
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
	return all, rows.Err()
}

func (s *server) exec(ctx context.Context, statement string, args ...any) error {
	_, err := s.query(ctx, statement, args...)
	return err
}

// counters reads the server's status. It adds "now", the second at which the statement began, from which the server has computed its uptime.
func (s *server) counters(ctx context.Context) (fields, error) {
	statement := "SELECT variable_name, variable_value, UNIX_TIMESTAMP() AS now FROM " + s.choose("information_schema", "performance_schema") +
		".global_status WHERE variable_name IN (" + counterNames + ")"
	if s.isGalera() {
		statement = "SET STATEMENT wsrep_sync_wait = 0 FOR " + statement // else a node that is behind would not answer
	}
	rows, err := s.query(ctx, statement)
	counters := fields{}
	for _, row := range rows {
		counters.set(row["variable_name"], row["variable_value"])
		counters["now"] = row["now"]
	}
	return counters, err
}

// links returns the state of the replication from each source.
func (s *server) links(ctx context.Context) ([]fields, error) {
	return s.query(ctx, s.choose("SHOW ALL SLAVES STATUS", "SHOW REPLICA STATUS"))
}

func (s *server) choose(maria, mysql string) string {
	if s.isMaria() {
		return maria
	}
	return mysql
}

func (s *server) isMaria() bool { return strings.Contains(s.fields["version"], "MariaDB") }

func (s *server) isGalera() bool {
	return s.is("wsrep_on") && !slices.Contains([]string{"", "none"}, s.fields["wsrep_provider"])
}

func (s *server) id() string { return s.fields["server_id"] }

// mark identifies the server among all. Its id alone is 1 in most installations, and MariaDB has no UUID.
func (s *server) mark() string { return s.id() + "@" + s.fields["hostname"] + ":" + s.fields["port"] }

// startID is the second of the server's start. Both numbers come from one reading of the clock, so neither rounding nor a step of it changes that.
func (s *server) startID() string { return strconv.FormatInt(s.number("now")-s.number("uptime"), 10) }

func (s *server) version() string {
	version, _, _ := strings.Cut(s.fields["version"], "-")
	return version
}

func (s *server) atLeast(version ...int) bool {
	var own []int
	for part := range strings.SplitSeq(s.version(), ".") {
		n, _ := strconv.Atoi(part)
		own = append(own, n)
	}
	return slices.Compare(own, version) >= 0
}

func (s *server) sourceAddress() string {
	return net.JoinHostPort(s.link["source_host"], s.link["source_port"])
}

// follows reports whether the server is set up as a replica of another. Until it has connected, it does not know the id of its source.
func (s *server) follows(id string) bool {
	return s.link != nil && (s.link["source_server_id"] == id || s.link.number("source_server_id") == 0)
}

// member is a replica as its source knows it.
type member struct {
	ID      string `json:"id"`
	Address string `json:"address,omitempty"` // "": not known
}

func (r member) String() string {
	if r.Address == "" {
		return "with server_id " + r.ID
	}
	return r.Address
}

// replicas returns the replicas that are connected.
func (s *server) replicas(ctx context.Context) (members []member, err error) {
	rows, err := s.query(ctx, s.choose("SHOW SLAVE HOSTS", "SHOW REPLICAS"))
	if err != nil {
		return nil, err
	}
	hosts := map[string]string{}
	if !s.isMaria() && slices.ContainsFunc(rows, func(row fields) bool { return row["host"] == "" }) {
		// A replica without report_host is known only by its connection. Without the right to see that, it has no address.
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

func byID(a, b member) int { return strings.Compare(a.ID, b.ID) }

// answer is what a member has said.
type answer struct {
	member
	server *server // nil after an error
	err    error
}

// ask reads members, all at once.
func (m *mysql) ask(ctx context.Context, members []member) []answer {
	return driver.Each(members, func(r member) answer {
		if r.Address == "" {
			return answer{r, nil, errors.New("its address is not known; set report_host in its file")}
		}
		s, err := m.read(ctx, r.Address)
		if err == nil && s.id() != r.ID {
			return answer{r, nil, fmt.Errorf("the server there has server_id %s, not %s; correct report_host and report_port", s.id(), r.ID)}
		}
		if err != nil {
			return answer{r, nil, err}
		}
		return answer{r, s, nil}
	})
}
