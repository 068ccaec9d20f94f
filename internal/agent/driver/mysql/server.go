package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
)

// fields maps column or variable names to values. Names are in lower case, and use MySQL 8.4's terms "source" and "replica".
// NULL becomes the empty string.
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

// querier is a pool of connections, or a single session.
type querier interface {
	QueryContext(ctx context.Context, statement string, args ...any) (*sql.Rows, error)
}

// server holds a server's responses about itself. If its settings make the server unsupported, only the settings are read.
type server struct {
	Variables fields   // system variables (settings) and status variables (counters)
	Links     []fields `json:",omitempty"` // the rows of SHOW REPLICA STATUS, one per source
	Group     *group   `json:",omitempty"` // nil unless the server is a member of Group Replication
	// EmptyAddressAt is the line of an option file that sets an empty gcomm://, if the agent has found that line. See adoptNextAddress.
	EmptyAddressAt string   `json:",omitempty"`
	names          []string // the names of the settings, as this server spells them
	client         querier
	address        string // of client
}

func (s *server) is(name string) bool { return s.Variables.is(name) }

// isReadOnly is true for every value of read_only but OFF, including unknown values.
func (s *server) isReadOnly() bool { return s.Variables["read_only"] != "OFF" }

// isProtectionOn reports whether the named protective setting is on.
func (s *server) isProtectionOn(guard string) bool {
	return s.is(guard) || guard == "read_only" && s.isReadOnly()
}

// spelled returns the name of a setting as this server spells it, or "" if the server does not know the setting.
func (s *server) spelled(setting string) string {
	if at := slices.IndexFunc(s.names, func(name string) bool { return newWords.Replace(name) == setting }); at >= 0 {
		return s.names[at]
	}
	return ""
}

func (s *server) number(name string) int64 { return s.Variables.number(name) }

// link returns the server's replication status, or nil if the server has no source or is unsupported.
func (s *server) link() fields {
	if len(s.Links) != 1 || s.isClustered() {
		return nil
	}
	return s.Links[0]
}

// unsupported returns why the driver does not support the server, as a sentence without its subject. It returns "" for a supported server.
func (s *server) unsupported() string {
	switch {
	case s.isMaria() && !s.atLeast(10, 5, 9), !s.isMaria() && !s.atLeast(8, 0, 22):
		return "has version " + s.version() + ", and the driver needs MariaDB 10.5.9 or MySQL 8.0.22"
	case s.isGroup() && !s.atLeast(8, 0, 29): // before, a change of the primary has no timeout
		return "has version " + s.version() + ", and the driver needs MySQL 8.0.29 for Group Replication"
	case len(s.Links) > 0 && s.isGroup():
		return "is a member of Group Replication and also an asynchronous replica, as in a ClusterSet, which the driver does not support"
	case s.isGalera() && !s.isMaria():
		return "runs Galera on MySQL, and the driver supports Galera only on MariaDB"
	case len(s.Links) > 1:
		return fmt.Sprintf("replicates from %d sources, and the driver does not support multi-source replication", len(s.Links))
	case len(s.Links) == 1 && s.isGalera():
		return "is a Galera node and also an asynchronous replica, which the driver does not support"
	}
	return ""
}

func (s *server) choose(maria, mysql string) string {
	if s.isMaria() {
		return maria
	}
	return mysql
}

func (s *server) isMaria() bool { return strings.Contains(s.Variables["version"], "MariaDB") }

func (s *server) isGalera() bool {
	return s.is("wsrep_on") && !slices.Contains([]string{"", "none"}, s.Variables["wsrep_provider"])
}

func (s *server) id() string { return s.Variables["server_id"] }

// mark returns an ID for the server that is unique across clusters. The server_id is not enough, because it is 1 in most
// installations, and MariaDB has no server UUID.
func (s *server) mark() string {
	return s.id() + "@" + s.Variables["hostname"] + ":" + s.Variables["port"]
}

// startID returns the server's start time in Unix seconds. The server derives "now" and "uptime" from the same clock reading,
// so their difference is not affected by rounding or by a change of the clock.
func (s *server) startID() string { return strconv.FormatInt(s.number("now")-s.number("uptime"), 10) }

func (s *server) version() string {
	version, _, _ := strings.Cut(s.Variables["version"], "-")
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
	return net.JoinHostPort(s.link()["source_host"], s.link()["source_port"])
}

// follows reports whether the server is connected to the source with this server_id. Without a connection, the source's ID is
// either 0 or left over from an earlier connection.
func (s *server) follows(id string) bool {
	return s.link().is("replica_io_running") && s.link()["source_server_id"] == id
}

// mayFollow reports whether the server is a replica whose last known source, if any, has this server_id.
func (s *server) mayFollow(id string) bool {
	return s.link() != nil && (s.link()["source_server_id"] == id || s.link()["source_server_id"] == "0")
}

// The names of the replication threads.
const (
	receiver = "IO_THREAD"
	applier  = "SQL_THREAD"
)

// threads returns the replication threads that are running. An I/O thread that is still connecting counts as running.
func (s *server) threads() (running []string) {
	if s.link() != nil && s.link()["replica_io_running"] != "No" {
		running = append(running, receiver)
	}
	if s.link().is("replica_sql_running") {
		running = append(running, applier)
	}
	return running
}

// member is an entry in a source's list of replicas.
type member struct {
	ID      string `json:"id"`
	Address string `json:"address,omitempty"` // empty if unknown
}

func (r member) String() string {
	if r.Address == "" {
		return "with server_id " + r.ID
	}
	return r.Address
}

// as returns String as an argument of a reason. The function state is reason.Named, reason.Down or reason.Unfit.
func (r member) as(state func(string) reason.Member) *reason.Reason {
	return reason.Text(r.String()).About(state(cmp.Or(r.Address, r.ID)))
}

func (r member) isAmong(members []member) bool {
	return slices.ContainsFunc(members, func(other member) bool { return other.ID == r.ID })
}

func byID(a, b member) int { return strings.Compare(a.ID, b.ID) }

// reply is the result of reading another server.
type reply struct {
	member
	Server  *server `json:",omitempty"` // nil if Error is set
	Error   string  `json:",omitempty"`
	Refused bool    `json:",omitempty"` // true if the connection was refused, which means that nothing listens at the address
	Silent  bool    `json:",omitempty"` // see driver.ErrNoAnswer
	Denied  bool    `json:",omitempty"` // see deniesAccess
}

func (r reply) down() bool { return r.Refused || r.Silent }

// blame returns the member for a reason that follows from this reply. A server that fails the driver in another way than by being down
// may be healthy, as may one at whose address another server answers.
func (r reply) blame(name string) reason.Member {
	switch {
	case r.down():
		return reason.Down(name)
	case r.Server == nil, r.ID != "" && r.Server.id() != r.ID:
		return reason.Named(name)
	}
	return reason.Unfit(name)
}

// err returns an error if the server could not be read, has another server_id than expected, or reports an unknown value.
func (r reply) err() error {
	switch {
	case r.Denied:
		return &driver.LoginError{Err: errors.New(r.Error)}
	case r.Refused:
		return driver.ErrRefused
	case r.Silent:
		return driver.ErrNoAnswer
	case r.Server == nil:
		return errors.New(r.Error)
	case r.ID != "" && r.Server.id() != r.ID:
		return reason.Errorf("the server at that address has server_id %s, not %s", r.Server.id(), r.ID).
			Advise("correct report_host and report_port")
	}
	return r.Server.checkValues()
}
