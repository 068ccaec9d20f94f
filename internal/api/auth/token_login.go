package auth

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/record"
)

// Paths that the page uses to ask whether the browser is logged in, and to log it in with a token.
const (
	loginStatePath = "/login/state"
	loginTokenPath = "/login/token"
)

const (
	// codeLife is how long a login link works.
	codeLife = 10 * time.Minute
	// maxCodes limits the total number of login codes. maxCodesOf limits the codes per token, so that one user cannot evict the
	// codes of other users.
	maxCodes   = 1000
	maxCodesOf = 10
)

var (
	errBadCode = problem.New(http.StatusUnauthorized, problem.CodeLoginRefused,
		"the link was used already, or is older than 10 minutes: replictl page prints another one")
	errBadToken = problem.New(http.StatusUnauthorized, problem.CodeUnauthenticated,
		"the token is not valid: it is not complete, was revoked, or has expired")
	errNoToken = problem.Forbidden("cannot log the browser in: the caller is not authenticated with a token")
)

// loginCodes maps the codes in login links to their tokens. Only the replica that made a code knows it.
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

// take returns the token for a code, and deletes the code.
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

// NewCode creates a one-time code that logs a browser in with the token from an Authorization header. It also returns the code's
// expiry time.
func (b *Browser) NewCode(ctx context.Context, authorization string) (string, time.Time, error) {
	token, given := strings.CutPrefix(authorization, "Bearer ")
	if caller := CallerOf(ctx); !given || caller.TokenID == "" || caller.OnBehalfOf != "" {
		return "", time.Time{}, errNoToken
	}
	code := b.codes.add(strings.TrimSpace(token), time.Now())
	return code.hash, code.expire.UTC().Truncate(time.Second), nil
}

// loginState says whether a browser is logged in, and how it can log in. It needs no login.
func (b *Browser) loginState(w http.ResponseWriter, r *http.Request) {
	writeJSON(w, map[string]bool{"logged_in": CallerOf(r.Context()).Kind != "", "provider": b.Provider != nil})
}

// loginWithToken stores a token in the browser's cookie. It creates no separate session, so the login ends when the token expires or
// is revoked.
func (b *Browser) loginWithToken(w http.ResponseWriter, r *http.Request) *problem.Failure {
	var by struct{ Token, Code string }
	if err := json.NewDecoder(r.Body).Decode(&by); err != nil {
		return problem.BadRequest("the body must be JSON with a token or a code")
	}
	token, failure := by.Token, errBadToken
	if by.Code != "" {
		token, _ = b.codes.take(by.Code, time.Now())
		failure = errBadCode
	}
	known, unread := b.Directory.find(r.Context(), token, record.TokenAPI)
	if unread != nil {
		return unread
	}
	if known != nil {
		setCookie(w, sessionCookie, token, LoginLife)
		return nil
	}
	tooMany := b.CountRefusal(r.Context())
	if tooMany {
		return ErrManyLogins
	}
	b.RecordRefusal(r.Context(), OperationLogin, record.AuditTarget{}, record.AuditDenied, failure)
	return failure
}

// forScript returns a handler for requests from the web page's JavaScript. It responds with problem+json or 204 No Content.
func forScript(do func(http.ResponseWriter, *http.Request) *problem.Failure) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if failure := do(w, r); failure != nil {
			failure.Write(w)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	}
}
