package api

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/text"
	"github.com/replicante-io/playbooks/web"
)

// Paths with which the page finds out whether the browser is logged in, and logs it in with a token.
const (
	loginStatePath = "/login/state"
	loginTokenPath = "/login/token"
)

const (
	// codeLife is how long a link can be used that logs a browser in.
	codeLife = 10 * time.Minute
	// maxCodes bounds the codes of all tokens, and maxCodesOf those of one: nobody pushes out the codes of others.
	maxCodes   = 1000
	maxCodesOf = 10
)

var (
	errBadCode = fail(http.StatusUnauthorized, codeLoginRefused,
		"the link was used already, or is older than 10 minutes: replictl page prints another one")
	errBadToken = fail(http.StatusUnauthorized, codeUnauthenticated,
		"the token is not valid: it is not complete, was revoked, or has expired")
	errNoToken = fail(http.StatusForbidden, codeForbidden, "only a caller with a token can log a browser in")
)

func (s *server) registerPage(mux *http.ServeMux) {
	register(s, huma.Operation{OperationID: "status", Method: http.MethodGet, Path: "/status",
		Summary: "Who leads, and whether this replica reaches the primary store"}, somewhere[struct{}](access.Known), s.status)
	register(s, huma.Operation{OperationID: "create-login-code", Method: http.MethodPost, Path: "/login-codes", DefaultStatus: http.StatusCreated,
		Summary: "Make a code that logs one browser in with the token of the request, at this replica, within 10 minutes"},
		somewhere[loginCodeInput](access.Known), s.createLoginCode)
	mux.HandleFunc("GET "+loginStatePath, s.loginState)
	mux.HandleFunc("POST "+loginTokenPath, s.loginWithToken)
	mux.HandleFunc("DELETE "+loginTokenPath, s.logoutOfPage)
}

// isPage reports whether a request is for the page, which has the same text for everybody, or for a file of it. Which paths have a screen
// is known by the page.
func isPage(r *http.Request, served bool) bool {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return false
	}
	return r.URL.Path == "/" || strings.HasPrefix(r.URL.Path, web.AssetPath) ||
		!served && !strings.HasPrefix(r.URL.Path, "/api/") && strings.Contains(r.Header.Get("Accept"), "text/html")
}

type status struct {
	Replica string           `json:"replica"`
	Version string           `json:"version"`
	Leader  *election.Leader `json:"leader,omitempty" doc:"Absent while nobody leads."`
	// StoreUnavailable is absent while the primary store answers.
	StoreUnavailable *storeUnavailable `json:"store_unavailable,omitempty" doc:"Absent while the primary store answers this replica."`
	TS               time.Time         `json:"ts"`
}

type storeUnavailable struct {
	Since  time.Time `json:"since"`
	Reason string    `json:"reason,omitempty"`
}

func (s *server) status(context.Context, *struct{}) (*oneOutput[status], error) {
	now := status{Replica: s.Name, Version: s.Version, TS: record.Now()}
	if leader, known := s.Leader(); known {
		now.Leader = &leader
	}
	if wait := s.storeWait(); wait != nil {
		reason, _ := wait.Data["error"].(string)
		now.StoreUnavailable = &storeUnavailable{Since: wait.Since, Reason: text.Shorten(reason)}
	}
	return &oneOutput[status]{Body: now}, nil
}

// loginCodes are the codes of links that log browsers in, with the tokens that they stand for. They are in the memory of the replica that made them.
type loginCodes struct {
	mu    sync.Mutex
	codes []loginCode // the oldest first
}

type loginCode struct {
	hash, token string
	expire      time.Time
}

// add makes a code for a token.
func (c *loginCodes) add(token string, now time.Time) loginCode {
	code := rand.Text()
	added := loginCode{hash: access.HashToken(code), token: token, expire: now.Add(codeLife)}
	c.mu.Lock()
	defer c.mu.Unlock()
	own := func(known loginCode) bool { return known.token == token }
	of := 0
	for _, known := range c.codes {
		if own(known) {
			of++
		}
	}
	switch {
	case of == maxCodesOf:
		oldest := slices.IndexFunc(c.codes, own)
		c.codes = slices.Delete(c.codes, oldest, oldest+1)
	case len(c.codes) == maxCodes:
		c.codes = slices.Delete(c.codes, 0, 1)
	}
	c.codes = append(c.codes, added)
	return loginCode{hash: code, expire: added.expire}
}

// take returns the token that a code stands for, once.
func (c *loginCodes) take(code string, now time.Time) (token string, ok bool) {
	hash := access.HashToken(code)
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.IndexFunc(c.codes, func(known loginCode) bool { return known.hash == hash })
	if i < 0 {
		return "", false
	}
	known := c.codes[i]
	c.codes = slices.Delete(c.codes, i, i+1)
	return known.token, now.Before(known.expire)
}

type loginCodeInput struct {
	Authorization string `header:"Authorization"`
}

type loginCodeAnswer struct {
	Code     string    `json:"code" doc:"It works once, as /#code=… of this replica."`
	ExpireTS time.Time `json:"expire_ts"`
}

func (s *server) createLoginCode(ctx context.Context, in *loginCodeInput) (*oneOutput[loginCodeAnswer], error) {
	token, given := strings.CutPrefix(in.Authorization, "Bearer ")
	if caller := callerOf(ctx); !given || caller.TokenID == "" || caller.OnBehalfOf != "" {
		return nil, errNoToken
	}
	code := s.codes.add(strings.TrimSpace(token), time.Now())
	return &oneOutput[loginCodeAnswer]{Body: loginCodeAnswer{Code: code.hash, ExpireTS: code.expire.UTC().Truncate(time.Second)}}, nil
}

// loginState says whether a browser is logged in, and how it can be. It is for who is not, too.
func (s *server) loginState(w http.ResponseWriter, r *http.Request) {
	answer := struct {
		LoggedIn bool `json:"logged_in"`
		Provider bool `json:"provider"`
	}{callerOf(r.Context()).Kind != "", s.Provider != nil}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(answer) // the client has gone if this fails
}

// loginWithToken keeps a token in a cookie of the browser, which scripts cannot read. It is the token itself, not one that is made for it:
// so the browser is logged in for no longer than the token is valid.
func (s *server) loginWithToken(w http.ResponseWriter, r *http.Request) {
	var by struct{ Token, Code string }
	if err := json.NewDecoder(r.Body).Decode(&by); err != nil {
		fail(http.StatusBadRequest, codeBadRequest, "the body must be JSON with a token or a code").write(w)
		return
	}
	token, failure := by.Token, errBadToken
	if by.Code != "" {
		token, _ = s.codes.take(by.Code, time.Now())
		failure = errBadCode
	}
	if s.Directory == nil {
		s.refuseLogin(w, r, failure)
		return
	}
	known, unread := s.Directory.find(r.Context(), token, record.TokenAPI)
	switch {
	case unread != nil:
		unread.write(w)
		return
	case known == nil:
		s.refuseLogin(w, r, failure)
		return
	}
	setCookie(w, sessionCookie, token, loginLife)
	w.WriteHeader(http.StatusNoContent)
}

// refuseLogin answers a login that failed. It counts as any request without a valid login.
func (s *server) refuseLogin(w http.ResponseWriter, r *http.Request, failure *Failure) {
	if s.refusals.count(callerOf(r.Context()).Address) > maxRefused {
		errManyLogins.write(w)
		return
	}
	s.recordRefusal(r.Context(), "login", record.AuditTarget{}, record.AuditDenied, failure)
	failure.write(w)
}

// logoutOfPage ends the session of a browser. A token that it was logged in with stays valid for who else has it.
func (s *server) logoutOfPage(w http.ResponseWriter, r *http.Request) {
	if callerOf(r.Context()).How == howSession {
		if failure := s.askLeader(r.Context(), http.MethodDelete, "", ""); failure != nil {
			failure.write(w)
			return
		}
	}
	setCookie(w, sessionCookie, "", 0)
	w.WriteHeader(http.StatusNoContent)
}
