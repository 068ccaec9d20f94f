package pg

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"syscall"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// Ping returns nil if the server at an address would check a login now. Like pg_isready, it sends no password.
func Ping(ctx context.Context, c driver.Config, address string) error {
	conn, err := c.Connect(ctx, address)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	answer, err := greet(conn, User(c), "postgres")
	if refusal, is := answer.(*pgproto3.ErrorResponse); is && refusal.Code == CannotConnectNow {
		return pgconn.ErrorResponseToPgError(refusal)
	}
	if err != nil && ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// greet begins a login, and returns the server's first answer.
func greet(conn net.Conn, user, database string) (pgproto3.BackendMessage, error) {
	client := pgproto3.NewFrontend(conn, conn)
	client.SetMaxBodyLen(1 << 16)
	client.Send(&pgproto3.StartupMessage{ProtocolVersion: pgproto3.ProtocolVersion30, Parameters: map[string]string{"user": user, "database": database}})
	if err := client.Flush(); err != nil {
		return nil, err
	}
	return client.Receive()
}

// Outage returns a predicate such as "is down" if the error of a connection proves that the server accepts no connections. Otherwise it
// returns "".
func Outage(err error) string {
	switch rejected := WithCode(err, CannotConnectNow); {
	case errors.Is(err, syscall.ECONNREFUSED):
		return "is down"
	case rejected == nil:
		return ""
	case strings.Contains(rejected.Message, "shutting down"):
		return "is shutting down"
	}
	return "accepts no connections"
}

// RefusesLogin reports whether the server has rejected the user, the password or the database.
func RefusesLogin(err error) bool {
	refused, ok := errors.AsType[*pgconn.PgError](err)
	return ok && (strings.HasPrefix(refused.Code, "28") || refused.Code == "3D000" || refused.Code == NotAllowed)
}

// JudgeRefusal reports whether an error of a login is the server's answer, and whether another process with that login would get it too.
func JudgeRefusal(err error) (answered, certain bool) {
	const wrongPassword = "28P01"
	answer, answered := errors.AsType[*pgconn.PgError](err)
	return answered, answered && (answer.Code == wrongPassword || RefusesLogin(err) && answer.Routine != "auth_failed") // ident would see another user
}

// WaitsForStandbys reports whether commits wait for synchronous standbys with this value of synchronous_commit.
func WaitsForStandbys(value string) bool {
	return value != "local" && value != "off" && value != "false"
}

// CommitsWait returns why writes are down for lack of a synchronous standby. The setting is what demands such a standby. The list of
// standbys may be empty.
func CommitsWait(setting string, standbys *reason.Reason) *reason.Reason {
	return reason.New(record.ReasonTooFewReplicas, "%w.", reason.Join([]error{reason.Text("Commits wait for a synchronous standby"), standbys}, ": ")).
		Advise("Start or repair a standby. You can also relax %s, but a failover can then lose acknowledged writes.", setting)
}

// Failed is like driver.Failed, but a member that is starting, is full or drops the connection is unfit.
func Failed(name string, err error) reason.Member {
	if WithCode(err, CannotConnectNow) != nil || IsFull(err) ||
		errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) {
		return reason.Unfit(name)
	}
	return driver.Failed(name, err)
}
