package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"

	gomysql "github.com/go-sql-driver/mysql"
	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/handover"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
)

// The global privileges that the administrative user needs.
var (
	mysqlAdminRights = []string{"PROCESS", "RELOAD", "EVENT", "REPLICATION CLIENT", "REPLICATION SLAVE", "REPLICATION_SLAVE_ADMIN",
		"SYSTEM_VARIABLES_ADMIN", "CONNECTION_ADMIN", "XA_RECOVER_ADMIN"}
	mariaAdminRights = []string{"PROCESS", "RELOAD", "EVENT", "BINLOG MONITOR", "SLAVE MONITOR", "REPLICATION MASTER ADMIN",
		"REPLICATION SLAVE ADMIN", "READ_ONLY ADMIN", "CONNECTION ADMIN"}
)

const (
	defaultAdmin     = "root"
	replicationRight = "REPLICATION SLAVE"
	mysqlAdminTables = "GRANT SELECT ON performance_schema.replication_applier_global_filters TO ACCOUNT;"
	mariaAdminTables = "GRANT SELECT ON mysql.* TO ACCOUNT;"
)

// handOverRights returns the statements that create the users of a hand-over, after a newline. It returns "" for nil.
func handOverRights(c *driver.HandOverConfig) string {
	if c == nil {
		return ""
	}
	grant := func(rights ...string) string { return "GRANT " + strings.Join(rights, ", ") + " ON *.* TO ACCOUNT;" }
	text := strings.ReplaceAll("\n-- for the hand-over: the user with which each member replicates\n"+
		"CREATE USER IF NOT EXISTS ACCOUNT IDENTIFIED BY 'PASSWORD';\n"+grant(replicationRight), "ACCOUNT", "'"+c.Replication.User+"'@'%'")
	if cmp.Or(c.Admin.User, defaultAdmin) == defaultAdmin {
		return text
	}
	return text + strings.ReplaceAll("\n-- for the hand-over: the user with which each agent changes its own server\n"+
		"CREATE USER IF NOT EXISTS ACCOUNT IDENTIFIED BY 'PASSWORD';\n-- MariaDB; before 10.11, also grant SUPER\n"+grant(mariaAdminRights...)+"\n"+mariaAdminTables+
		"\n-- MySQL\n"+grant(mysqlAdminRights...)+"\n"+mysqlAdminTables, "ACCOUNT", "'"+c.Admin.User+"'@'localhost'")
}

var globalGrant = regexp.MustCompile(`^GRANT ([A-Z_0-9, ]+) ON \*\.\* TO `)

// missingRights returns those of the global privileges that the session's user lacks. Without PROCESS or EVENT, for example, the server
// would silently show less.
func (s *server) missingRights(ctx context.Context, needed ...string) ([]string, error) {
	grants, err := s.query(ctx, "SHOW GRANTS")
	missing := slices.Clone(needed)
	for _, row := range grants {
		for _, grant := range row { // the only column is named after the user
			if found := globalGrant.FindStringSubmatch(grant); found != nil {
				held := strings.Split(strings.ReplaceAll(found[1], ", ", ","), ",")
				missing = slices.DeleteFunc(missing, func(right string) bool { return slices.Contains(held, right) || found[1] == "ALL PRIVILEGES" })
			}
		}
	}
	return missing, err
}

// localServer is the process of the node's server.
type localServer struct {
	machine.Process
	view            machine.View
	socket, dataDir string // as the server names them
}

// locate finds the server's process. That is slow, so the result is kept while the process runs.
func (m *mover) locate(ctx context.Context) (*localServer, error) {
	if known := m.located.Load(); known != nil && known.Runs() {
		return known, nil
	}
	own := &server{client: m.clients.Get(m.config.Address), address: m.config.Address}
	paths, err := own.queryRow(ctx, "SELECT @@socket AS socket, @@datadir AS datadir")
	if err != nil {
		return nil, err
	}
	pid, err := m.config.Listener(m.config.Address)
	if err != nil {
		return nil, fmt.Errorf("find the server's process: %w", err)
	}
	view, err := machine.ViewOf(pid)
	if err != nil || view.Foreign {
		return nil, new(handover.Refusal("the agent cannot inspect the server's process").Advise("run the agent as root, on the server's machine"))
	}
	found := &localServer{machine.Find(pid), view, needs.Launch{Dir: paths["datadir"]}.Path(paths["socket"]), paths["datadir"]}
	m.located.Store(found)
	return found, nil
}

// dial connects to the socket that the server has named. The server sees the agent's own user, so the path is resolved as the server's
// user, and must lead to this very process.
func (l *localServer) dial(ctx context.Context) (conn net.Conn, err error) {
	err = l.view.Pin(l.socket, func(pinned string) (err error) {
		conn, err = (&net.Dialer{}).DialContext(ctx, "unix", pinned)
		return err
	})
	if err == nil && peerPID(conn) != l.PID {
		_ = conn.Close()
		err = errors.New("another process has opened it")
	}
	if err != nil && ctx.Err() == nil && l.Runs() {
		return nil, new(handover.Refusal("the agent cannot use the socket that the server names: %s", err).Advise("set datastore.hand_over.admin.socket"))
	}
	return conn, err
}

// peerPID returns the process that has opened the other end of a Unix socket, or 0.
func peerPID(conn net.Conn) (pid int) {
	if raw, err := conn.(*net.UnixConn).SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			if peer, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
				pid = int(peer.Pid)
			}
		})
	}
	return pid
}

// admin is one administrative session at the server's socket, with the server's state at the session's start. It never reconnects, so its
// locks last as long as its statements succeed.
type admin struct {
	*server
	local *localServer
}

const (
	// adminTimeout limits a session.
	adminTimeout = 30 * time.Second
	// lockWaitSeconds is how long a fence waits for running writes. New writes wait behind it meanwhile.
	lockWaitSeconds = "2"
)

// administer calls do() with a new session. No session is kept open, because it would not see later grants, and would keep its locks.
func (m *mover) administer(ctx context.Context, do func(context.Context, *admin) error) error {
	return m.inSession(ctx, func(context.Context, *server) error { return nil }, do)
}

// change is administer for a step that changes the server. It makes sure that the server is the one in the move, and that no statement of
// an earlier step still runs: a fence that outlived its agent could otherwise take effect after it was lifted.
func (m *mover) change(ctx context.Context, move handover.Move, do func(context.Context, *admin) error) error {
	return m.inSession(ctx, lockChanges, func(ctx context.Context, own *admin) error {
		was := handover.DetailsOf[details](move.Own())
		if own.id() != was.ServerID || !own.isMaria() && own.peerID() != move.Own().ID {
			return errors.New("the server at its socket is not the one with which the hand-over began")
		}
		return do(ctx, own)
	})
}

// lockChanges takes a lock until the end of the session. It ends a session that keeps that lock.
func lockChanges(ctx context.Context, s *server) error {
	const name = "'replicante.hand_over'"
	for {
		row, err := s.queryRow(ctx, "SELECT GET_LOCK("+name+", 1) AS taken, IS_USED_LOCK("+name+") AS holder")
		if err != nil || row["taken"] == "1" {
			return err
		}
		if err := s.kill(ctx, row.number("holder")); err != nil {
			return fmt.Errorf("end the session of an earlier step: %w", err)
		}
	}
}

// kill ends a session, unless it has ended already.
func (s *server) kill(ctx context.Context, id int64) error {
	const unknownThread = 1094
	if err := s.exec(ctx, "KILL CONNECTION ?", id); !hasNumber(err, unknownThread) {
		return err
	}
	return nil
}

// inSession logs in, calls begin(), reads the server, and calls do().
func (m *mover) inSession(ctx context.Context, begin func(context.Context, *server) error, do func(context.Context, *admin) error) error {
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	local, err := m.locate(ctx)
	if err != nil {
		return err
	}
	settings, err := m.adminSettings(local)
	if err != nil {
		return err
	}
	err = withSession(ctx, settings, func(session *server) error {
		if err := begin(ctx, session); err != nil {
			return err
		}
		own, err := readServer(ctx, session.client, session.address)
		switch {
		case err != nil:
			return err
		case own.unsupported() != "":
			return new(handover.Refusal("it %s", own.unsupported()).Advise(withoutHandOver))
		case own.isGroup():
			return new(handover.Refusal("it is a member of Group Replication, which has a hand-over of its own").Advise(withoutHandOver))
		case own.isGalera():
			return new(handover.Refusal("it is a Galera node, which has no role to hand over").Advise(withoutHandOver))
		}
		if err := own.checkValues(); err != nil {
			return err
		}
		return do(ctx, &admin{own, local})
	})
	switch {
	case isMissingRight(err):
		return new(handover.Denial("the administrative user %s lacks a privilege: %s", settings.User, err).Advise(grantAdvice))
	case deniesAccess(err):
		return new(handover.Denial("the server refuses the administrative login: %s", err).Advise("set user and password in datastore.hand_over.admin"))
	}
	return err
}

const (
	withoutHandOver = "remove primary: hand_over from the agent's file"
	grantAdvice     = "grant what repliagent hand-over set-up prints"
)

func (m *mover) adminSettings(local *localServer) (settings *gomysql.Config, err error) {
	login := m.file().Admin
	settings = gomysql.NewConfig()
	settings.Net, settings.Addr, settings.User = "unix", cmp.Or(login.Address, local.socket), cmp.Or(login.User, defaultAdmin)
	settings.Params = map[string]string{"autocommit": "1", "lock_wait_timeout": lockWaitSeconds}
	settings.DialFunc = func(ctx context.Context, _, path string) (conn net.Conn, err error) {
		if login.Address == "" {
			conn, err = local.dial(ctx)
		} else {
			conn, err = (&net.Dialer{}).DialContext(ctx, "unix", path)
		}
		return driver.Track(path, conn), err
	}
	settings.Passwd, err = login.Password()
	return settings, err
}

// withSession logs in, and calls do() with a server of which nothing has been read yet.
func withSession(ctx context.Context, settings *gomysql.Config, do func(*server) error) error {
	settings.InterpolateParams, settings.Logger = true, &gomysql.NopLogger{}
	connector, err := gomysql.NewConnector(settings)
	if err != nil {
		return err
	}
	client := sql.OpenDB(connector)
	defer client.Close()
	var session *sql.Conn
	if err := driver.Bounded(ctx, settings.Addr, "log in as "+settings.User, func() (err error) {
		session, err = client.Conn(ctx)
		return err
	}); err != nil {
		return err
	}
	defer session.Close()
	return do(&server{client: session, address: settings.Addr})
}
