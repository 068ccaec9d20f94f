package etcd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// client sends requests to one member. It calls etcd's gRPC API directly, because clientv3 does not suit a status check.
// clientv3 always logs in first, which needs a quorum, and it keeps retrying while the member is down.
type client struct {
	config  driver.Config
	address string
	// voters returns the clients of the voting members. A learner logs in through them. The field is set only in the client of this
	// node's own member.
	voters  func() []*client
	session atomic.Pointer[session]
}

// session is one connection. It never reconnects, so all its responses come from the same etcd process.
type session struct {
	conn    *grpc.ClientConn
	token   atomic.Pointer[string] // nil before a login; "" if authentication is off
	startID string                 // only Status uses this field
}

// loginError means that the member responds and requires a login, but cannot process a login now.
type loginError struct{ cause error }

func (e loginError) Error() string {
	return fmt.Sprintf("the driver cannot log in, because a login needs a quorum and a member that has caught up: %s", e.cause)
}

func (e loginError) Unwrap() error { return e.cause }

// callError is a failure that gRPC reports, without gRPC's own words.
type callError struct {
	text  string
	state record.MemberState // empty if the member may be sound, as after a failed TLS handshake
}

func (e callError) Error() string { return e.text }

// newCallError applies the rule of driver.Silence to a text, because gRPC keeps nothing else of the network's error.
func newCallError(code codes.Code, message string) callError {
	if quoted, found := strings.CutPrefix(message, "connection error: desc = "); found {
		if text, err := strconv.Unquote(quoted); err == nil {
			message = strings.TrimPrefix(text, "transport: ")
		}
	}
	has := func(part string) bool { return strings.Contains(message, part) }
	switch dialError, dialing := strings.CutPrefix(message, "Error while dialing: "); {
	case has("tls: "):
	case dialing && has("lookup "): // the resolver's failure may be a refusal or a timeout too
		return callError{dialError, record.MemberUnfit}
	case dialing && has("connection refused"):
		return callError{driver.ErrRefused.Error(), record.MemberDown}
	case code == codes.DeadlineExceeded, dialing && (has("timeout") || has("timed out") || has("no route to host")):
		return callError{driver.ErrNoAnswer.Error(), record.MemberDown}
	case dialing:
		return callError{dialError, record.MemberUnfit}
	}
	return callError{text: message}
}

// stateAfter returns what a failed request shows about the member.
func stateAfter(err error) record.MemberState {
	if errors.As(err, new(loginError)) { // the member has answered
		return record.MemberUnfit
	}
	failure, _ := errors.AsType[callError](err)
	return failure.state
}

func (c *client) connect() (*session, error) {
	if s := c.session.Load(); s != nil {
		return s, nil
	}
	security := insecure.NewCredentials()
	if config := c.config.TLSFor(c.address); config != nil {
		security = credentials.NewTLS(config)
	}
	var dialed atomic.Bool
	conn, err := grpc.NewClient("passthrough:///"+c.address, grpc.WithTransportCredentials(security), grpc.WithIdleTimeout(0),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			if dialed.Swap(true) {
				return nil, errors.New("the connection has been closed")
			}
			return c.config.Connect(ctx, c.address)
		}))
	if err != nil {
		return nil, err
	}
	s := &session{conn: conn}
	if !c.session.CompareAndSwap(nil, s) {
		_ = conn.Close()
		return c.connect()
	}
	return s, nil
}

func (c *client) drop(s *session) {
	if s != nil && c.session.CompareAndSwap(s, nil) {
		_ = s.conn.Close()
	}
}

func (c *client) close() { c.drop(c.session.Load()) }

// send makes a request with the session's token. If the connection is broken, send retries once on a new connection.
// All requests are idempotent.
func (c *client) send(ctx context.Context, method string, request, answer any) (s *session, err error) {
	for range 2 {
		if s, err = c.connect(); err != nil {
			return nil, err
		}
		asking := ctx
		if token := s.token.Load(); token != nil && *token != "" {
			asking = metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, *token)
		}
		err = s.conn.Invoke(asking, method, request, answer)
		if own := rpctypes.Error(err); err == nil || errors.As(own, new(rpctypes.EtcdError)) {
			return s, own
		}
		code := status.Code(err)
		err = newCallError(code, status.Convert(err).Message())
		if code != codes.Unavailable && code != codes.Canceled && code != codes.DeadlineExceeded {
			break
		}
		c.drop(s)
		if ctx.Err() != nil || code == codes.DeadlineExceeded {
			break
		}
	}
	return s, err
}

// reloginErrors lists the errors that logging in again may fix. A token expires when the member restarts, or after five minutes without
// use.
var reloginErrors = []error{rpctypes.ErrUserEmpty, rpctypes.ErrInvalidAuthToken, rpctypes.ErrAuthOldRevision, rpctypes.ErrPermissionDenied}

// call makes a request, and logs in only if the member requires a login. Logins are expensive, because etcd hashes the password
// and writes to the Raft log.
func (c *client) call(ctx context.Context, method string, request, answer any) (*session, error) {
	s, err := c.send(ctx, method, request, answer)
	if c.config.User == "" || !slices.ContainsFunc(reloginErrors, func(want error) bool { return errors.Is(err, want) }) {
		return s, err
	}
	// Set a timeout, because a lagging member blocks the request until that member has applied the login.
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	if err := c.logIn(ctx, s); err != nil {
		return s, err
	}
	s, err = c.send(ctx, method, request, answer)
	if err != nil && expired(ctx) {
		err = loginError{err}
	}
	return s, err
}

// logIn gets a token for the session. A learner refuses logins, but accepts a token that a voter has issued.
func (c *client) logIn(ctx context.Context, s *session) error {
	s.token.Store(nil)
	// Without this metadata, the request would block until the cluster has a leader.
	ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
	answer := new(pb.AuthenticateResponse)
	try := func(ctx context.Context, at *client) error {
		_, err := at.send(ctx, pb.Auth_Authenticate_FullMethodName, &pb.AuthenticateRequest{Name: c.config.User, Password: c.config.Password}, answer)
		return err
	}
	err := try(ctx, c)
	if refusedByLearner(err) && c.voters != nil {
		err = anyVoter(ctx, c.voters(), try)
	}
	switch {
	case errors.Is(err, rpctypes.ErrAuthFailed):
		return err
	case err != nil && !errors.Is(err, rpctypes.ErrAuthNotEnabled):
		return loginError{err}
	}
	s.token.Store(&answer.Token)
	return nil
}

// refusedByLearner reports whether a learner refused the request. It compares text, because rpctypes.Error does not map this error.
func refusedByLearner(err error) bool {
	return err != nil && strings.Contains(err.Error(), rpctypes.ErrorDesc(rpctypes.ErrGRPCNotSupportedForLearner))
}

// anyVoter tries the voters in turn, until a voter succeeds or rejects the password. Each attempt has its own timeout,
// so a hung voter cannot use up all the time. If all fail, a voter without a leader says more than one that is down.
func anyVoter(ctx context.Context, voters []*client, try func(context.Context, *client) error) error {
	var err error = reason.Errorf("an etcd learner cannot list the other members").
		Advise("list some voting members in datastore.options.voters")
	for _, voter := range voters {
		asking, cancel := driver.PeerContext(ctx)
		result := try(asking, voter)
		cancel()
		if result == nil || errors.Is(result, rpctypes.ErrAuthFailed) {
			return result
		}
		if !errors.Is(err, rpctypes.ErrNoLeader) {
			err = result
		}
	}
	return err
}

// expired reports whether the deadline has passed. gRPC may notice that before the context does.
func expired(ctx context.Context) bool {
	deadline, bounded := ctx.Deadline()
	return bounded && !time.Now().Before(deadline)
}

func (c *client) status(ctx context.Context) (*pb.StatusResponse, *session, error) {
	answer := new(pb.StatusResponse)
	s, err := c.call(ctx, pb.Maintenance_Status_FullMethodName, &pb.StatusRequest{}, answer)
	return answer, s, err
}

// members returns the member's local copy of the member list. The request needs no quorum.
func (c *client) members(ctx context.Context) ([]*pb.Member, error) {
	answer := new(pb.MemberListResponse)
	_, err := c.call(ctx, pb.Cluster_MemberList_FullMethodName, &pb.MemberListRequest{}, answer)
	return answer.Members, err
}

// readStartID returns an ID for the member's process, because etcd's API has no such ID. It asks the kernel first, and falls back to
// the start time in /metrics. The fallback is less reliable: that time shifts when the clock is set, and a member may serve its
// metrics at another address.
func (c *client) readStartID(ctx context.Context) (string, error) {
	pid, _ := c.config.Listener(c.address) // after an error pid is 0, for which StartID returns ""
	if id := machine.StartID(pid); id != "" {
		return id, nil
	}
	id, err := c.readStartTime(ctx)
	if err != nil {
		return "", fmt.Errorf("the agent can neither find etcd's process nor read its metrics: %w", err)
	}
	return id, nil
}
