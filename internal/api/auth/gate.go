// Package auth authenticates requests (Gate, Browser) and authorises them (Rights). Both use the Directory, which caches tokens and
// bindings in memory.
package auth

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/openid"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
)

// The headers that identify a request and its caller.
const (
	// headerCaller carries the original caller of a forwarded request, as base64-encoded JSON. It is trusted only if a replica sends
	// it.
	headerCaller = "Replicante-Caller"
	// HeaderOnBehalf names the user on whose behalf a program makes a request. The program needs the delegate role.
	HeaderOnBehalf  = "Replicante-On-Behalf-Of"
	HeaderRequestID = "X-Request-Id"
	// HeaderForwarded names the replica that forwards a request.
	HeaderForwarded = "Replicante-Forwarded"
)

const (
	// maxRefused limits the failed logins per address and minute. Each failure within the limit gets its own response and audit
	// entry. Further failures are rate-limited.
	maxRefused = 30
	// maxAddresses is the maximum number of addresses whose failed logins are counted separately.
	maxAddresses = 10000
	maxName      = 200
)

var (
	errNoLogin = problem.New(http.StatusUnauthorized, problem.CodeUnauthenticated,
		"log in first: the request has no valid token, session or certificate")
	errSignedToken = problem.New(http.StatusUnauthorized, problem.CodeUnauthenticated,
		"the signed token is not accepted: the log of this replicore process says why")
	errTokensUnavailable = problem.New(http.StatusServiceUnavailable, problem.CodeStoreUnavailable,
		"this replicore process does not know the token, and the primary store does not answer: try again in a moment, or at another one")
	ErrManyLogins = problem.New(http.StatusTooManyRequests, problem.CodeTooManyRequests,
		"the login is not valid, and too many such requests came from this address: try again in a minute")
	errBadCaller = problem.New(http.StatusBadRequest, problem.CodeBadCaller, "the header "+HeaderOnBehalf+" must be given once, with the name of a user: 1 to 200 bytes of text; omit the header to act as the program itself")
)

// OpenPaths are the paths that need no login.
var OpenPaths = map[string]bool{"/healthz": true, "/readyz": true,
	loginPath: true, loginStatePath: true, loginTokenPath: true, CallbackPath: true, logoutPath: true, ConfirmPath: true, acceptedPath: true}

// Login says whether callers have to log in.
type Login int

// With LoginNone, the zero value, there are no logins and every caller has all permissions. LoginOptional is for migrating to
// LoginRequired: logins work, but an anonymous caller still has all permissions.
const (
	LoginNone Login = iota
	LoginOptional
	LoginRequired
)

// Gate authenticates requests, and audits refused requests. See api.Config for the exported fields.
type Gate struct {
	Login     Login
	Directory *Directory
	Programs  *openid.Programs
	Proxies   []netip.Prefix
	Log       hclog.Logger

	refusals refusalCount
}

type callerKey struct{}

// WithCaller returns a context whose work is done with the rights of the caller.
func WithCaller(ctx context.Context, caller record.Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, caller)
}

// CallerOf returns the caller of a request.
func CallerOf(ctx context.Context) record.Caller {
	caller, _ := ctx.Value(callerKey{}).(record.Caller)
	return caller
}

// callKey is the context key of a record.Request with the method, path and ID of the request.
type callKey struct{}

// RequestOf returns the request that ctx belongs to. The idempotency key and the digest are not set.
func RequestOf(ctx context.Context, operation string) record.Request {
	request, _ := ctx.Value(callKey{}).(record.Request)
	request.Caller, request.Operation = CallerOf(ctx), operation
	return request
}

// Admit returns the request with its caller in the context. It returns a failure if the login is invalid, or missing but required.
func (g *Gate) Admit(r *http.Request) (*http.Request, *problem.Failure) {
	id := r.Header.Get(HeaderRequestID)
	if id == "" || !transport.Printable(id, maxName) {
		id = uuid.NewString()
	}
	ctx := context.WithValue(r.Context(), callKey{}, record.Request{Call: r.Method + " " + r.URL.Path, RequestID: id})
	caller, failure := g.identify(r)
	if failure == errTokensUnavailable && OpenPaths[r.URL.Path] {
		failure = nil
	}
	if failure == nil && caller.Kind == "" && !OpenPaths[r.URL.Path] {
		failure = errNoLogin
	}
	r = r.WithContext(WithCaller(ctx, caller))
	if failure == nil || failure == errTokensUnavailable { // a store outage does not count as a failed login
		return r, failure
	}
	tooMany := g.CountRefusal(r.Context())
	if tooMany {
		// Do not rate-limit a request without a token. Otherwise a faulty program could lock out the browsers that share its address.
		if r.Header.Get("Authorization") == "" {
			return r, failure
		}
		return r, ErrManyLogins
	}
	g.RecordRefusal(r.Context(), "", record.AuditTarget{}, record.AuditDenied, failure)
	return r, failure
}

// identify returns the caller of a request. Its Kind is empty if the request has no credentials.
func (g *Gate) identify(r *http.Request) (record.Caller, *problem.Failure) {
	address := transport.ClientAddress(r, g.Proxies)
	caller := record.Caller{Address: address}
	if g.Login == LoginNone {
		if text := r.Header.Get(headerCaller); text != "" && r.Header.Get(HeaderForwarded) != "" {
			if passedOn, failure := decodeCaller(text); failure == nil {
				// The forwarded address is not verified. With logins disabled, a caller gains nothing by forging it.
				address = passedOn.Address
			}
		}
		return record.Caller{Name: address, Kind: record.CallerAnonymous, Address: address}, nil
	}
	peer, proven := transport.PeerOf(r.Context())
	bearer, given := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	bearer = strings.TrimSpace(bearer)
	session, unread := g.session(r)
	if failure := g.RefusesNode(r.Context()); failure != nil {
		caller.Name, caller.Kind, caller.How = peer.Cluster+"/"+peer.Node, record.CallerNode, "certificate"
		return caller, failure
	}
	switch {
	case proven && peer.IsController():
		caller.Name, caller.Kind, caller.How = peer.Controller, record.CallerController, "certificate"
		if text := r.Header.Get(headerCaller); text != "" {
			return decodeCaller(text)
		}
		return caller, nil
	case given && g.Programs != nil && openid.IsSigned(bearer):
		name, subject, err := g.Programs.Identify(r.Context(), bearer)
		if errors.Is(err, openid.ErrUnavailable) {
			return caller, problem.New(http.StatusServiceUnavailable, problem.CodeProviderUnavailable, "the issuer of the token does not answer: try again in a moment")
		} else if err != nil {
			if !g.refusals.many(address) {
				g.Log.Info("signed token refused", "address", address, "error", err)
			}
			return caller, errSignedToken
		}
		caller.Name, caller.Kind, caller.How = name, record.CallerToken, "signed token of "+record.CleanText(subject, maxName)
	case given:
		token, failure := g.Directory.find(r.Context(), bearer, record.TokenAPI)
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
	case EnrollPaths[r.URL.Path]:
		caller.Name, caller.Kind = enrolling, record.CallerNode
	case g.Login == LoginOptional:
		caller.Name, caller.Kind = address, record.CallerAnonymous
	}
	if users, given := r.Header[HeaderOnBehalf]; given {
		if len(users) != 1 || access.CheckName(users[0]) != nil { // with an empty name, the program would act with its own roles
			return caller, errBadCaller
		}
		caller.OnBehalfOf = users[0]
	}
	return caller, nil
}

// withToken fills in the identity of a caller from its token.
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

// TurnsAway reports whether an enrolment is rate-limited, which happens if its address has too many failed logins and its token is
// invalid. A valid token always passes, because several machines may share an address.
func (g *Gate) TurnsAway(ctx context.Context, token string) bool {
	return g.refusals.many(CallerOf(ctx).Address) && (g.Directory == nil || !g.Directory.mayEnrol(ctx, token))
}

// CountRefusal counts a failed login, and reports whether the caller's address has exceeded maxRefused.
func (g *Gate) CountRefusal(ctx context.Context) bool {
	return g.refusals.count(CallerOf(ctx).Address) > maxRefused
}

// How callers are authenticated.
const (
	howToken    = "token"    // a token from replictl login has record.HowLogin instead
	howSession  = "session"  // a browser session
	howProvider = "provider" // the browser has just come back from the provider
)

// session returns the session or API token that a browser's cookie refers to, or nil. It fails if the token is not cached and the
// store is unavailable.
func (g *Gate) session(r *http.Request) (*record.Token, *problem.Failure) {
	cookie, err := r.Cookie(sessionCookie)
	if err != nil {
		return nil, nil
	}
	return g.Directory.find(r.Context(), cookie.Value, record.TokenSession, record.TokenAPI)
}

// PassOn sets the headers that identify the original caller when a replica forwards a request.
func PassOn(header http.Header, caller record.Caller, replica string) {
	text, _ := json.Marshal(caller) // encoding strings cannot fail
	header.Set(headerCaller, base64.StdEncoding.EncodeToString(text))
	header.Set(HeaderForwarded, cmp.Or(replica, "a replica")) // an empty header would count as absent
}

// decodeCaller parses the headerCaller value of a forwarded request.
func decodeCaller(text string) (caller record.Caller, _ *problem.Failure) {
	raw, err := base64.StdEncoding.DecodeString(text)
	if err == nil {
		err = json.Unmarshal(raw, &caller)
	}
	if err != nil || caller.Kind == "" {
		return record.Caller{}, problem.New(http.StatusBadRequest, problem.CodeBadCaller, "the header "+headerCaller+" cannot be read: are all replicore processes of the same version?")
	}
	return caller, nil
}

// RecordRefusal records a request that was denied, or a write that was rejected.
func (g *Gate) RecordRefusal(ctx context.Context, operation string, about record.AuditTarget, result record.AuditResult, failure *problem.Failure) {
	request := RequestOf(ctx, operation)
	entry := request.AuditEntry(result)
	entry.Target, entry.Status, entry.Code = about, failure.Status, failure.Code
	g.Log.Info("request refused", "call", request.Call, "caller", cmp.Or(request.Caller.Actor(), "unknown"), "address", request.Caller.Address,
		"result", result, "code", failure.Code, "request_id", request.RequestID)
	if g.Directory != nil {
		g.Directory.refused(entry)
	}
}

// OperationLogin is the operation in the audit entry of a browser's refused login.
const OperationLogin = "login"

// refusalCount counts refused requests by address. The counts are reset every minute.
type refusalCount struct {
	mu        sync.Mutex
	since     time.Time
	byAddress map[string]int
}

// many reports whether an address is over maxRefused.
func (c *refusalCount) many(address string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byAddress[address] > maxRefused && time.Since(c.since) <= time.Minute
}

func (c *refusalCount) count(address string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); c.byAddress == nil || now.Sub(c.since) > time.Minute {
		c.since, c.byAddress = now, map[string]int{}
	}
	if _, known := c.byAddress[address]; !known && len(c.byAddress) >= maxAddresses {
		address = "" // all further addresses share one count
	}
	c.byAddress[address]++
	return c.byAddress[address]
}

// EnrollPaths are called by nodes that have no certificate yet. The token in the body says which node they may enrol as.
var EnrollPaths = map[string]bool{"/api/v1/enroll": true, "/api/v1/join": true, "/api/v1/join/check": true}

// enrolling is the caller name for unauthenticated requests to EnrollPaths.
const enrolling = "a node that enrols"
