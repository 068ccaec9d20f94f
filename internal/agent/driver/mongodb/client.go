package mongodb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/event"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// MongoDB error codes that the driver recognizes.
const (
	codeUnauthorized  = 13
	codeLoginFailed   = 18 // AuthenticationFailed
	codeNoSuchCommand = 59
	codeRemoved       = 93 // InvalidReplicaSetConfig
	codeNoConfig      = 94 // NotYetInitialized
	codeNotSecondary  = 95
	codeNotElected    = 125 // CommandFailed
	codeTooSlow       = 262 // ExceededTimeLimit
)

func hasCode(err error, codes ...int32) bool {
	var refusal mongo.CommandError
	return errors.As(err, &refusal) && slices.Contains(codes, refusal.Code)
}

// isRefusal reports whether the server responded with an error. A broken connection is a CommandError too, but has no code.
func isRefusal(err error) bool {
	refusal, answered := errors.AsType[mongo.CommandError](err)
	return answered && refusal.Code != 0
}

// timedOut reports whether a command has failed for lack of time or of an answer.
func timedOut(err error) bool { return err != nil && (!isRefusal(err) || mongo.IsTimeout(err)) }

// isSlow reports whether a command has failed for lack of time.
func isSlow(err error) bool { return errors.Is(err, errNoAnswer) || mongo.IsTimeout(err) }

var errNoAnswer = fmt.Errorf("%w in time", driver.ErrNoAnswer)

// client runs commands on one server. Unlike a plain mongo.Client, it fails at once if the server is down, and does not cache failures.
type client struct {
	config  driver.Config
	address string
	login   bool
	session atomic.Pointer[session]
}

// session wraps a mongo.Client, and is discarded after its first failure.
type session struct {
	client  *mongo.Client
	address string
	alive   context.Context // cancelled when the server is unreachable, with the failure as its cause
	fail    context.CancelCauseFunc
}

func (c *client) connect() (s *session, fresh bool, err error) {
	if cached := c.session.Load(); cached != nil {
		return cached, false, nil
	}
	s = &session{address: c.address}
	s.alive, s.fail = context.WithCancelCause(context.Background())
	settings := options.Client().SetHosts([]string{c.address}).SetDirect(true).SetAppName("repliagent").SetDialer(c).
		SetServerMonitoringMode(options.ServerMonitoringModePoll).SetHeartbeatInterval(time.Minute).
		SetServerMonitor(&event.ServerMonitor{ServerHeartbeatFailed: func(e *event.ServerHeartbeatFailedEvent) { s.fail(e.Failure) }})
	if config := c.config.TLSFor(c.address); config != nil {
		settings.SetTLSConfig(config).SetDisableOCSPEndpointCheck(true)
	}
	if user, password := c.config.LoginFor(c.address); c.login && user != "" {
		settings.SetAuth(options.Credential{AuthSource: authSource(c.config), Username: user, Password: password})
	}
	if s.client, err = mongo.Connect(settings); err != nil {
		return nil, false, err
	}
	if !c.session.CompareAndSwap(nil, s) {
		s.close()
		return c.connect()
	}
	return s, true, nil
}

// DialContext implements options.ContextDialer.
func (c *client) DialContext(ctx context.Context, _, _ string) (net.Conn, error) {
	return c.config.DialPlain(ctx, c.address)
}

func authSource(c driver.Config) string { return cmp.Or(c.Options["auth_source"], "admin") }

func (s *session) close() {
	s.fail(errors.New("the connection has been closed"))
	_ = s.client.Disconnect(s.alive) // returns at once, because the context is already cancelled
}

func (c *client) drop(s *session) {
	if s != nil && c.session.CompareAndSwap(s, nil) {
		s.close()
	}
}

func (c *client) close() { c.drop(c.session.Load()) }

// run runs a command and decodes the response into the argument "answer", which may be nil. If a cached connection fails, run
// retries once on a new connection. The command must be safe to repeat.
func (c *client) run(ctx context.Context, answer any, name string, value any, more ...bson.E) error {
	for again := true; ; again = false {
		s, fresh, err := c.connect()
		if err != nil {
			return err
		}
		err = s.run(ctx, answer, append(bson.D{{Key: name, Value: value}}, more...))
		if err == nil || hasCode(err, codeRemoved, codeNoConfig, codeNotSecondary, codeNotElected, codeTooSlow) {
			return err
		}
		c.drop(s)
		if fresh || !again || ctx.Err() != nil || mongo.IsTimeout(err) {
			return err
		}
	}
}

// runOnce runs a command without a retry. It keeps the connection if the server refuses the command.
func (c *client) runOnce(ctx context.Context, answer any, name string, value any, more ...bson.E) error {
	s, _, err := c.connect()
	if err != nil {
		return err
	}
	if err = s.run(ctx, answer, append(bson.D{{Key: name, Value: value}}, more...)); err != nil && !isRefusal(err) {
		c.drop(s)
	}
	return err
}

// databaseKey may be the last field of a command, to run it in another database than admin.
const databaseKey = "$db"

func (s *session) run(ctx context.Context, answer any, command bson.D) error {
	asking, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.alive, cancel)()
	database := "admin"
	if last := command[len(command)-1]; last.Key == databaseKey {
		database, command = fmt.Sprint(last.Value), command[:len(command)-1]
	}
	var result *mongo.SingleResult
	switch err := driver.Bounded(asking, s.address, command[0].Key, func() error {
		result = s.client.Database(database).RunCommand(asking, command)
		return result.Err()
	}); {
	case err != nil && ctx.Err() != nil:
		return errNoAnswer // the original error is a dump of the client's whole topology
	case err != nil:
		return cmp.Or(context.Cause(s.alive), err)
	case answer == nil:
		return nil
	}
	return result.Decode(answer)
}
