package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/replicante-io/playbooks/agent/internal/driver"
)

// socketPrefix, followed by the port number, is the file name of a server's Unix socket.
const socketPrefix = ".s.PGSQL."

// blank is a connection string that overrides every setting that pgconn would read from the environment or the home directory.
const blank = "host=localhost port=5432 user=none dbname=none password=none passfile='' connect_timeout=0 target_session_attrs=any " +
	"sslmode=disable sslrootcert='' sslcert='' sslkey='' sslcertmode=allow sslnegotiation=postgres channel_binding=prefer require_auth='' " +
	"min_protocol_version=3.0 max_protocol_version=3.0"

// client keeps one idle connection to a server. Concurrent callers open additional connections.
type client struct {
	config  driver.Config
	address string
	idle    chan *pgconn.PgConn
}

func newClient(c driver.Config, address string) *client {
	return &client{config: c, address: address, idle: make(chan *pgconn.PgConn, 1)}
}

func (c *client) close() {
	select {
	case conn := <-c.idle:
		_ = conn.Conn().Close() // close the socket directly, because a graceful close could hang
	default:
	}
}

// run executes a statement, and returns the first value of its result. If the idle connection is stale, run retries on a new connection.
func (c *client) run(ctx context.Context, statement string) ([]byte, error) {
	select {
	case conn := <-c.idle:
		value, err := c.runOn(ctx, conn, statement)
		if err == nil || !conn.IsClosed() || ctx.Err() != nil {
			return value, err
		}
	default:
	}
	conn, err := c.connect(ctx)
	if err != nil {
		return nil, err
	}
	return c.runOn(ctx, conn, statement)
}

func (c *client) runOn(ctx context.Context, conn *pgconn.PgConn, statement string) (value []byte, err error) {
	results, err := conn.Exec(ctx, statement).ReadAll()
	if err == nil && len(results) > 0 && len(results[0].Rows) > 0 {
		value = results[0].Rows[0][0]
	}
	if !conn.IsClosed() {
		select {
		case c.idle <- conn:
		default:
			_ = conn.Close(ctx)
		}
	}
	return value, err
}

func (c *client) connect(ctx context.Context) (*pgconn.PgConn, error) {
	config, err := pgconn.ParseConfig(blank)
	if err != nil {
		return nil, err
	}
	if config.Host, config.Port, err = splitAddress(c.address); err != nil {
		return nil, err
	}
	config.User, config.Password, config.TLSConfig = user(c.config), c.config.Password, c.config.TLSFor(c.address)
	config.Database = cmp.Or(c.config.Options["database"], "postgres")
	config.RuntimeParams = map[string]string{"application_name": "repliagent", "search_path": "pg_catalog", "client_encoding": "UTF8"}
	conn, err := pgconn.ConnectConfig(ctx, config)
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok {
		return nil, pgErr
	}
	if failed, ok := errors.AsType[*net.OpError](err); ok {
		return nil, failed
	}
	return conn, err
}

func user(c driver.Config) string { return cmp.Or(c.User, "replicante") }

// splitAddress returns the host and the port of an address. For a Unix socket, the host is the socket's directory.
func splitAddress(address string) (host string, port uint16, err error) {
	host, digits, err := net.SplitHostPort(address)
	if driver.Network(address) == "unix" {
		host, digits, err = filepath.Dir(address), strings.TrimPrefix(filepath.Base(address), socketPrefix), nil
	}
	number, wrong := strconv.ParseUint(digits, 10, 16)
	if err != nil || wrong != nil {
		return "", 0, fmt.Errorf("%q is neither HOST:PORT nor a socket such as /var/run/postgresql/%s5432", address, socketPrefix)
	}
	return host, uint16(number), nil
}

// joinAddress is the reverse of splitAddress.
func joinAddress(host, port string) string {
	if filepath.IsAbs(host) {
		return filepath.Join(host, socketPrefix+port)
	}
	return net.JoinHostPort(host, port)
}

// SQLSTATE codes that the driver expects and handles.
const (
	cannotConnectNow = "57P03"
	notAllowed       = "42501"
)

// withCode returns the server's error if it has this code, or nil.
func withCode(err error, code string) *pgconn.PgError {
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && pgErr.Code == code {
		return pgErr
	}
	return nil
}
