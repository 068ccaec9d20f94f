package api

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/openid"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
)

// Headers about who makes a request.
const (
	// headerCaller is who made a request that a replica forwards, as base64 of JSON. It is believed only from replicas.
	headerCaller = "Replicante-Caller"
	// headerOnBehalf names the user for whom a program asks. It needs the role delegate.
	headerOnBehalf  = "Replicante-On-Behalf-Of"
	headerRequestID = "X-Request-Id"
)

const (
	// maxRefused is how many requests without a valid login are answered and recorded one by one, per address and minute.
	maxRefused = 30
	// maxAddresses bounds the addresses that are counted.
	maxAddresses = 10000
	maxName      = 200
)

var (
	errNoLogin = fail(http.StatusUnauthorized, codeUnauthenticated,
		"log in first: the request has no valid token, session or certificate")
	errSignedToken = fail(http.StatusUnauthorized, codeUnauthenticated,
		"the signed token is not accepted: the log of this replica says why")
	errTokensAway = fail(http.StatusServiceUnavailable, codeStoreUnavailable,
		"this replica does not know the token, and the primary store does not answer: try again in a moment, or at another replica")
	errManyLogins = fail(http.StatusTooManyRequests, codeTooManyRequests,
		"the login is not valid, and too many such requests came from this address: try again in a minute")
	errDisabled = fail(http.StatusForbidden, codeNodeDisabled,
		"the certificate is of a node that is disabled, or was forgotten: enrol it again with a new token, or run replictl node enable")
	errBadCaller = fail(http.StatusBadRequest, codeBadCaller, "the header "+headerOnBehalf+" must be given once, with the name of a user: 1 to 200 bytes of text; leave it out to ask for the program itself")
)

// openPaths are answered without a login.
var openPaths = map[string]bool{"/healthz": true, "/readyz": true, "/metrics": true,
	loginPath: true, loginStatePath: true, loginTokenPath: true, CallbackPath: true, logoutPath: true, confirmPath: true, acceptedPath: true}

// Login is whether callers have to log in.
type Login int

// The zero Login is LoginNone: nobody can log in, and everybody may do everything. LoginOptional is for while an installation changes to
// LoginRequired: who does not log in may do everything, too.
const (
	LoginNone Login = iota
	LoginOptional
	LoginRequired
)

type callerKey struct{}

// callerOf is who made the request of ctx.
func callerOf(ctx context.Context) record.Caller {
	caller, _ := ctx.Value(callerKey{}).(record.Caller)
	return caller
}

// call is what the context of a request knows of it.
type call struct{ text, id string }

type callKey struct{}

func callOf(ctx context.Context) call {
	c, _ := ctx.Value(callKey{}).(call)
	return c
}

// login finds out who makes a request. The failure answers one that needs a login and has none.
func (s *server) login(r *http.Request) (*http.Request, *Failure) {
	id := r.Header.Get(headerRequestID)
	if id == "" || !transport.Printable(id, maxName) {
		id = uuid.NewString()
	}
	ctx := context.WithValue(r.Context(), callKey{}, call{r.Method + " " + r.URL.Path, id})
	caller, failure := s.identify(r)
	if failure == errTokensAway && openPaths[r.URL.Path] {
		failure = nil
	}
	if failure == nil && caller.Kind == "" && !openPaths[r.URL.Path] {
		failure = errNoLogin
	}
	r = r.WithContext(context.WithValue(ctx, callerKey{}, caller))
	if failure == nil || failure == errTokensAway { // which is nobody's fault
		return r, failure
	}
	if s.refusals.count(caller.Address) > maxRefused {
		if r.Header.Get("Authorization") == "" { // a browser beside a bad program still has to find the login
			return r, failure
		}
		return r, errManyLogins
	}
	s.recordRefusal(r.Context(), "", record.AuditTarget{}, record.AuditDenied, failure)
	return r, failure
}

// identify returns the caller of a request: the zero Kind where nothing proves one.
func (s *server) identify(r *http.Request) (record.Caller, *Failure) {
	address := transport.ClientAddress(r, s.Proxies)
	caller := record.Caller{Address: address}
	if s.Login == LoginNone {
		if text := r.Header.Get(headerCaller); text != "" && r.Header.Get(headerForwarded) != "" {
			if passedOn, failure := decodeCaller(text); failure == nil {
				address = passedOn.Address // nothing is proven here, and nobody gains anything by another address
			}
		}
		return record.Caller{Name: address, Kind: record.CallerAnonymous, Address: address}, nil
	}
	peer, proven := transport.PeerOf(r.Context())
	bearer, given := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	bearer = strings.TrimSpace(bearer)
	session, unread := s.session(r)
	if disabled := s.disabled(peer); disabled != nil {
		caller.Name, caller.Kind, caller.How = peer.Cluster+"/"+peer.Node, record.CallerNode, "certificate"
		return caller, errDisabled
	}
	switch {
	case proven && peer.IsController():
		caller.Name, caller.Kind, caller.How = peer.Controller, record.CallerController, "certificate"
		if text := r.Header.Get(headerCaller); text != "" {
			return decodeCaller(text)
		}
		return caller, nil
	case given && s.Programs != nil && openid.IsSigned(bearer):
		name, subject, err := s.Programs.Identify(r.Context(), bearer)
		if errors.Is(err, openid.ErrUnavailable) {
			return caller, fail(http.StatusServiceUnavailable, codeProviderUnavailable, "the issuer of the token does not answer: try again in a moment")
		} else if err != nil {
			if !s.refusals.many(address) {
				s.Log.Info("signed token refused", "address", address, "error", err)
			}
			return caller, errSignedToken
		}
		caller.Name, caller.Kind, caller.How = name, record.CallerToken, "signed token of "+record.CleanText(subject, maxName)
	case given:
		token, failure := s.Directory.find(r.Context(), bearer, record.TokenAPI)
		if token == nil {
			return caller, cmp.Or(failure, errNoLogin)
		}
		caller = withToken(caller, token)
	case session != nil && session.Kind == record.TokenAPI:
		caller = withToken(caller, session)
	case session != nil:
		caller.Name, caller.Kind, caller.How, caller.TokenID, caller.Groups = session.User, record.CallerUser, howSession, session.ID, session.Groups
	case unread != nil:
		return caller, unread
	case proven:
		caller.Name, caller.Kind, caller.How = peer.Cluster+"/"+peer.Node, record.CallerNode, "certificate"
	case r.URL.Path == enrollPath:
		caller.Name, caller.Kind = enrolling, record.CallerNode
	case s.Login == LoginOptional:
		caller.Name, caller.Kind = address, record.CallerAnonymous
	}
	if users, given := r.Header[headerOnBehalf]; given {
		if len(users) != 1 || access.CheckName(users[0]) != nil { // an empty name would have the program act with its own roles
			return caller, errBadCaller
		}
		caller.OnBehalfOf = users[0]
	}
	return caller, nil
}

// withToken is a caller who has proven a token.
func withToken(caller record.Caller, token *record.Token) record.Caller {
	caller.Name, caller.Kind, caller.How, caller.TokenID = token.Name, record.CallerToken, howToken, token.ID
	if token.User != "" {
		caller.Name, caller.Kind, caller.Groups = token.User, record.CallerUser, token.Groups
	}
	if token.Name == record.LoginName {
		caller.How = record.HowLogin
	}
	return caller
}

// disabled is the disabled node that a peer is, nil for any other peer.
func (s *server) disabled(peer transport.Peer) *record.DisabledNode {
	if peer.Node == "" || s.Directory == nil {
		return nil
	}
	nodes, _ := s.Directory.Disabled()
	return nodes[record.NodeKey{Cluster: peer.Cluster, Node: peer.Node}]
}

// How callers are authenticated.
const (
	howToken    = "token"    // record.HowLogin for one that replictl login made
	howSession  = "session"  // of a browser
	howProvider = "provider" // the browser has just come back from it
)

// session is the session of the browser that makes a request, or the token that it is logged in with; nil where there is none. The failure is
// that of Directory.find.
func (s *server) session(r *http.Request) (*record.Token, *Failure) {
	cookie, err := r.Cookie(sessionCookie)
	if err != nil {
		return nil, nil
	}
	return s.Directory.find(r.Context(), cookie.Value, record.TokenSession, record.TokenAPI)
}

func encodeCaller(caller record.Caller) string {
	text, _ := json.Marshal(caller) // texts only
	return base64.StdEncoding.EncodeToString(text)
}

// decodeCaller reads the caller that another replica passes on.
func decodeCaller(text string) (caller record.Caller, _ *Failure) {
	raw, err := base64.StdEncoding.DecodeString(text)
	if err == nil {
		err = json.Unmarshal(raw, &caller)
	}
	if err != nil || caller.Kind == "" {
		return record.Caller{}, fail(http.StatusBadRequest, codeBadCaller, "the header "+headerCaller+" cannot be read: are all replicas of the same version?")
	}
	return caller, nil
}

// recordRefusal records a request that was denied, or a write that was rejected.
func (s *server) recordRefusal(ctx context.Context, operation string, about record.AuditTarget, result record.AuditResult, failure *Failure) {
	caller, call := callerOf(ctx), callOf(ctx)
	request := record.Request{Caller: caller, Call: call.text, Operation: operation, RequestID: call.id}
	entry := request.AuditEntry(result)
	entry.Target, entry.Status, entry.Code = about, failure.Status, failure.Code
	s.Log.Info("request refused", "call", call.text, "caller", cmp.Or(caller.Actor(), "unknown"), "address", caller.Address,
		"result", result, "code", failure.Code, "request_id", call.id)
	if s.Directory != nil {
		s.Directory.refused(entry)
	}
}

// refusalCount counts refused requests by address, from 0 each minute.
type refusalCount struct {
	mu        sync.Mutex
	since     time.Time
	byAddress map[string]int
}

// many reports whether no more are answered one by one.
func (c *refusalCount) many(address string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byAddress[address] > maxRefused && time.Since(c.since) <= time.Minute
}

// enrolsAnyway reports whether a node may enrol though its address has had too many requests refused, as others may have made them: its token
// can be used, or the same request has used it before and repeats it for a lost answer.
func (s *server) enrolsAnyway(ctx context.Context, token string) bool {
	if s.Directory != nil && s.Directory.mayEnrol(ctx, token) {
		return true
	}
	request := requestOf(ctx)
	if request.Key == "" {
		return false
	}
	_, err := s.Store.IdempotencyRecord(ctx, request.Key, request.Digest)
	return err == nil
}

func (c *refusalCount) count(address string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); c.byAddress == nil || now.Sub(c.since) > time.Minute {
		c.since, c.byAddress = now, map[string]int{}
	}
	if _, known := c.byAddress[address]; !known && len(c.byAddress) >= maxAddresses {
		address = "" // all others together
	}
	c.byAddress[address]++
	return c.byAddress[address]
}
