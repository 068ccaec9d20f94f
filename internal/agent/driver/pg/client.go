// Package pg has what the drivers postgresql and patroni share: a SQL client, and the comparison of a server with its files.
package pg

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// SocketPrefix, followed by the port number, is the file name of a server's Unix socket.
const SocketPrefix = ".s.PGSQL."

// SocketName matches the base name of that socket.
var SocketName = regexp.MustCompile(`^\.s\.PGSQL\.\d+$`)

// blank is a connection string that overrides every setting that pgconn would read from the environment or the home directory.
const blank = "host=localhost port=5432 user=none dbname=none password=none passfile='' connect_timeout=0 target_session_attrs=any " +
	"sslmode=disable sslrootcert='' sslcert='' sslkey='' sslcertmode=allow sslnegotiation=postgres channel_binding=prefer require_auth='' " +
	"min_protocol_version=3.0 max_protocol_version=3.0"

// Client keeps one idle connection to a server. Concurrent callers open additional connections.
type Client struct {
	config  driver.Config
	Address string
	idle    chan *pgconn.PgConn
}

// NewClient returns a client that has not connected yet.
func NewClient(c driver.Config, address string) *Client {
	return &Client{config: c, Address: address, idle: make(chan *pgconn.PgConn, 1)}
}

// Close closes the idle connection.
func (c *Client) Close() {
	select {
	case conn := <-c.idle:
		_ = conn.Conn().Close() // close the socket directly, because a graceful close could hang
	default:
	}
}

// Run executes a statement, and returns the first value of its result. If the idle connection is stale, Run retries on a new connection.
func (c *Client) Run(ctx context.Context, statement string) (value []byte, err error) {
	err = driver.Bounded(ctx, c.Address, statement, func() (err error) {
		value, err = c.run(ctx, statement)
		return err
	})
	return value, err
}

func (c *Client) run(ctx context.Context, statement string) ([]byte, error) {
	select {
	case conn := <-c.idle:
		value, err := c.runOn(ctx, conn, statement)
		if err == nil || !conn.IsClosed() || ctx.Err() != nil {
			return value, err
		}
	default:
	}
	conn, err := c.connect(ctx, map[string]string{"search_path": "pg_catalog"})
	if err != nil {
		return nil, err
	}
	return c.runOn(ctx, conn, statement)
}

// Checkpoint writes a checkpoint, on a connection of its own that has no timeouts. The checkpoint is optional, so it is no error if the
// user lacks the right, no connection is free, or somebody cancels the statement.
func (c *Client) Checkpoint(ctx context.Context) error {
	conn, err := c.connect(ctx, map[string]string{"search_path": "pg_catalog", "statement_timeout": "0"})
	if IsFull(err) {
		return nil
	}
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	// Versions before 17 would refuse a login that sets transaction_timeout.
	if _, err = firstValue(ctx, conn, "SELECT set_config(name, '0', false) FROM pg_settings WHERE name = 'transaction_timeout'"); err == nil {
		_, err = firstValue(ctx, conn, "CHECKPOINT")
	}
	if WithCode(err, NotAllowed) != nil || WithCode(err, cancelled) != nil {
		return ctx.Err()
	}
	return err
}

// TryReplication logs in as a standby would.
func (c *Client) TryReplication(ctx context.Context) error {
	return driver.Bounded(ctx, c.Address, "IDENTIFY_SYSTEM", func() error {
		conn, err := c.connect(ctx, map[string]string{"replication": "true"})
		if err != nil {
			return err
		}
		defer conn.Close(ctx)
		_, err = firstValue(ctx, conn, "IDENTIFY_SYSTEM")
		return err
	})
}

func (c *Client) runOn(ctx context.Context, conn *pgconn.PgConn, statement string) (value []byte, err error) {
	value, err = firstValue(ctx, conn, statement)
	if !conn.IsClosed() {
		select {
		case c.idle <- conn:
		default:
			_ = conn.Close(ctx)
		}
	}
	return value, err
}

func firstValue(ctx context.Context, conn *pgconn.PgConn, statement string) ([]byte, error) {
	results, err := conn.Exec(ctx, statement).ReadAll()
	if conn.IsClosed() {
		_ = conn.Conn().Close() // pgconn takes up to 15 s to cancel the statement first, and driver.Bounded counts only closed connections
	}
	if err != nil || len(results) == 0 || len(results[0].Rows) == 0 {
		return nil, err
	}
	return results[0].Rows[0][0], nil
}

func (c *Client) connect(ctx context.Context, session map[string]string) (*pgconn.PgConn, error) {
	config, err := pgconn.ParseConfig(blank)
	if err != nil {
		return nil, err
	}
	if config.Host, config.Port, err = SplitAddress(c.Address); err != nil {
		return nil, err
	}
	_, config.Password = c.config.LoginFor(c.Address)
	config.User, config.TLSConfig = User(c.config), c.config.TLSFor(c.Address)
	config.Database = Database(c.config)
	config.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil } // sessions are counted by address
	config.DialFunc = func(ctx context.Context, _, address string) (net.Conn, error) {
		return c.config.DialPlain(ctx, address)
	}
	config.RuntimeParams = map[string]string{"application_name": "repliagent", "client_encoding": "UTF8"}
	maps.Copy(config.RuntimeParams, session)
	conn, err := pgconn.ConnectConfig(ctx, config)
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok {
		return nil, pgErr
	}
	if failed, ok := errors.AsType[*net.OpError](err); ok {
		return nil, failed
	}
	return conn, err
}

// StartTLS asks a server to switch a new connection to TLS. See driver.ReadChain.
func StartTLS(conn net.Conn) error {
	request, _ := new(pgproto3.SSLRequest).Encode(nil) // cannot fail
	if _, err := conn.Write(request); err != nil {
		return err
	}
	var answer [1]byte
	if _, err := io.ReadFull(conn, answer[:]); err != nil || answer[0] == 'S' {
		return err
	}
	return errors.New("the server refuses TLS")
}

// Database returns the database that the driver logs in to.
func Database(c driver.Config) string { return cmp.Or(c.Options["database"], "postgres") }

// User returns the name of the driver's user.
func User(c driver.Config) string { return cmp.Or(c.User, "replicante") }

// QuotedUser returns the driver's user as a SQL identifier.
func QuotedUser(c driver.Config) string { return `"` + strings.ReplaceAll(User(c), `"`, `""`) + `"` }

// SplitAddress returns the host and the port of an address. For a Unix socket, the host is the socket's directory.
func SplitAddress(address string) (host string, port uint16, err error) {
	host, digits, err := net.SplitHostPort(address)
	if driver.Network(address) == "unix" {
		host, digits, err = filepath.Dir(address), strings.TrimPrefix(filepath.Base(address), SocketPrefix), nil
	}
	number, wrong := strconv.ParseUint(digits, 10, 16)
	if err != nil || wrong != nil {
		return "", 0, fmt.Errorf("%q is neither HOST:PORT nor a socket such as /var/run/postgresql/%s5432", address, SocketPrefix)
	}
	return host, uint16(number), nil
}

// JoinAddress is the reverse of SplitAddress.
func JoinAddress(host, port string) string {
	if filepath.IsAbs(host) {
		return filepath.Join(host, SocketPrefix+port)
	}
	return net.JoinHostPort(host, port)
}

// SQLSTATE codes that the driver expects and handles.
const (
	CannotConnectNow = "57P03"
	NotAllowed       = "42501"
	NotAuthorized    = "28000"
	cancelled        = "57014"
	lockTimedOut     = "55P03"
	tooManyClients   = "53300"
	noSuchFile       = "58P01"
)

// WithCode returns the server's error if it has this code, or nil.
func WithCode(err error, code string) *pgconn.PgError {
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && pgErr.Code == code {
		return pgErr
	}
	return nil
}

// IsFull reports whether the server has no free connection for the login.
func IsFull(err error) bool { return WithCode(err, tooManyClients) != nil }

// timedOut reports whether the agent or the server has given up waiting for a statement.
func timedOut(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || pgconn.Timeout(err) || WithCode(err, cancelled) != nil || WithCode(err, lockTimedOut) != nil
}
