package auth

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"html/template"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/openid"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
)

// Paths where people log in with a browser.
const (
	loginPath  = "/login"
	logoutPath = "/logout"
	// CallbackPath is the path to which the provider redirects a browser after a login.
	CallbackPath = "/login/callback"
	// ConfirmPath is where a person confirms the login of replictl. Meanwhile replictl polls acceptedPath.
	ConfirmPath  = "/login/replictl"
	acceptedPath = "/login/accepted"
)

// The cookies of a browser. The prefix __Host- means that only this host can set them, and only over TLS.
const (
	sessionCookie = "__Host-replicante-session"
	attemptCookie = "__Host-replicante-login"
)

const (
	// LoginLife is how long the login of a browser or of replictl lasts.
	LoginLife = 12 * time.Hour
	// attemptLife is how long somebody may take to log in at the provider.
	attemptLife = 10 * time.Minute
	maxGroups   = 200
)

var (
	errNoProvider = problem.New(http.StatusNotFound, problem.CodeNoProvider,
		"this installation has no identity provider (auth.oidc)").Advise("Use a token. To make one, run: replictl auth token create")
	errProviderUnavailable = problem.New(http.StatusServiceUnavailable, problem.CodeProviderUnavailable,
		"the identity provider does not answer: try again in a moment")
	errLoginRefused = problem.New(http.StatusUnauthorized, problem.CodeLoginRefused,
		"the login was refused, or took longer than 10 minutes: begin it again; the log of the replicore process says why")
	errManyGroups = fmt.Errorf("groups that have a role here, and the limit is %d: have the provider send fewer", maxGroups)
	ErrNoPerson   = problem.Forbidden("only people who have logged in with a browser can do this")
	errBadHash    = problem.BadRequest("the address is not complete: copy all of what replictl login printed")
)

// Browser logs browsers in and out: at the OpenID provider, or with a token.
type Browser struct {
	*Gate
	Provider *openid.Provider // nil if there is none

	api   http.Handler // the API's own mux, for calls that must reach the leader
	codes loginCodes
}

// Register adds the login routes to the API's mux.
func (b *Browser) Register(mux *http.ServeMux) {
	b.api = mux
	mux.HandleFunc("GET "+loginPath, b.page(b.beginLogin))
	mux.HandleFunc("GET "+CallbackPath, b.page(b.endLogin))
	mux.HandleFunc("POST "+logoutPath, b.page(b.logout))
	mux.HandleFunc("GET "+ConfirmPath, b.page(b.askToConfirm))
	mux.HandleFunc("POST "+ConfirmPath, b.page(b.confirm))
	mux.HandleFunc("GET "+acceptedPath, b.accepted)
	mux.HandleFunc("GET "+loginStatePath, b.loginState)
	mux.HandleFunc("POST "+loginTokenPath, forScript(b.loginWithToken))
	mux.HandleFunc("DELETE "+loginTokenPath, forScript(b.endSession))
}

// InBrowser reports whether a caller is a browser that has logged in at the provider.
func InBrowser(caller record.Caller) bool {
	return caller.How == howProvider || caller.How == howSession
}

// Refuse responds to a request that the gate has rejected. A browser that requests a page without a login is redirected to the
// login.
func (b *Browser) Refuse(w http.ResponseWriter, r *http.Request, failure *problem.Failure) {
	if failure == errNoLogin && b.Provider != nil && r.Method == http.MethodGet && strings.Contains(r.Header.Get("Accept"), "text/html") {
		sendToLogin(w, r)
		return
	}
	w.Header().Set("WWW-Authenticate", `Bearer realm="replicante"`)
	failure.Write(w)
}

func sendToLogin(w http.ResponseWriter, r *http.Request) {
	http.Redirect(w, r, loginPath+"?next="+url.QueryEscape(r.URL.RequestURI()), http.StatusSeeOther)
}

// beginLogin sends a browser to the provider.
func (b *Browser) beginLogin(w http.ResponseWriter, r *http.Request) *problem.Failure {
	if b.Provider == nil {
		return errNoProvider
	}
	to, attempt, err := b.Provider.Begin(r.Context(), ownPath(r.URL.Query().Get("next")))
	if err != nil {
		return b.loginFailed(r.Context(), err)
	}
	kept, _ := json.Marshal(attempt) // encoding strings cannot fail
	setCookie(w, attemptCookie, base64.RawURLEncoding.EncodeToString(kept), attemptLife)
	http.Redirect(w, r, to, http.StatusFound)
	return nil
}

// ownPath returns its argument if it is a path on this server, and "/" otherwise. This keeps a login from redirecting to another
// site.
func ownPath(text string) string {
	to, err := url.Parse(text)
	if err != nil || to.Scheme != "" || to.Host != "" || !strings.HasPrefix(to.Path, "/") || strings.HasPrefix(to.Path, "//") || strings.Contains(text, "\\") {
		return "/"
	}
	return to.RequestURI()
}

// endLogin gives a session to a browser that comes back from the provider.
func (b *Browser) endLogin(w http.ResponseWriter, r *http.Request) *problem.Failure {
	if b.Provider == nil {
		return errNoProvider
	}
	attempt := openid.Attempt{}
	if cookie, err := r.Cookie(attemptCookie); err == nil {
		if kept, err := base64.RawURLEncoding.DecodeString(cookie.Value); err == nil {
			_ = json.Unmarshal(kept, &attempt) // an incomplete attempt is refused later, by End()
		}
	}
	setCookie(w, attemptCookie, "", 0)
	user, err := b.Provider.End(r.Context(), attempt, r.URL.Query())
	if err != nil {
		return b.loginFailed(r.Context(), err)
	}
	if err := checkUser(&user); err != nil {
		return b.loginFailed(r.Context(), err)
	}
	if len(user.Groups) > maxGroups {
		if err := keepBoundGroups(&user, b.Directory.readBindings(r.Context())); err != nil {
			return b.loginFailed(r.Context(), err)
		}
	}
	caller := CallerOf(r.Context())
	caller.Name, caller.Kind, caller.How, caller.Groups = user.Name, record.CallerUser, howProvider, user.Groups
	text := access.NewTokenText()
	if failure := b.askLeader(WithCaller(r.Context(), caller), http.MethodPost, access.HashToken(text), record.TokenSession); failure != nil {
		return failure
	}
	b.Log.Info("somebody has logged in", "user", caller.Name, "address", caller.Address, "groups", len(user.Groups), "no_groups", user.NoGroups, "claims", user.Found)
	setCookie(w, sessionCookie, text, LoginLife)
	next := ownPath(attempt.Next)
	if user.NoGroups != "" && len(access.Of(caller, b.Directory.readBindings(r.Context()))) == 0 {
		show(w, http.StatusOK, notice{Title: "You have no role here yet", Next: next, Text: "You are logged in as " + caller.Name +
			", who has no role here, and none by a group: " + user.NoGroups + "."})
		return nil
	}
	http.Redirect(w, r, next, http.StatusSeeOther)
	return nil
}

// checkUser rejects a user whose name is not safe to display. It also drops any group with an unsafe name.
func checkUser(user *openid.User) error {
	if err := access.CheckName(user.Name); err != nil {
		return err
	}
	user.Groups = slices.DeleteFunc(user.Groups, func(group string) bool { return access.CheckName(group) != nil })
	return nil
}

// keepBoundGroups drops the groups that have no role, for a user who has more groups than a login can store.
func keepBoundGroups(user *openid.User, bindings []record.Binding) error {
	sent, bound := len(user.Groups), map[string]bool{}
	for i := range bindings {
		bound[bindings[i].Group] = true
	}
	user.Groups = slices.DeleteFunc(user.Groups, func(group string) bool { return !bound[group] })
	switch kept := len(user.Groups); {
	case kept > maxGroups:
		return fmt.Errorf("%s is in %d %w", user.Name, kept, errManyGroups)
	case kept == 0:
		user.NoGroups = fmt.Sprintf("none of the %d groups that the provider sends has a role; log in again once one has", sent)
	}
	return nil
}

// loginFailed logs why a login has failed. The response has less detail, because the caller is not authenticated.
func (b *Browser) loginFailed(ctx context.Context, err error) *problem.Failure {
	if errors.Is(err, openid.ErrUnavailable) {
		b.Log.Warn("people cannot log in", "error", err)
		return errProviderUnavailable
	}
	b.Log.Info("login refused", "address", CallerOf(ctx).Address, "error", err)
	b.RecordRefusal(ctx, OperationLogin, record.AuditTarget{}, record.AuditDenied, errLoginRefused)
	// It is safe to show the reason, because the provider has already sent it to the browser.
	if refused := new(openid.RefusedError); errors.As(err, &refused) {
		return problem.New(errLoginRefused.Status, errLoginRefused.Code, refused.Error())
	}
	if errors.Is(err, errManyGroups) { // the provider has confirmed who the reader is
		return problem.New(errLoginRefused.Status, errLoginRefused.Code, err.Error())
	}
	return errLoginRefused
}

func (b *Browser) logout(w http.ResponseWriter, r *http.Request) *problem.Failure {
	if failure := b.endSession(w, r); failure != nil {
		return failure
	}
	show(w, http.StatusOK, notice{Title: "You are logged out"})
	return nil
}

// endSession revokes a browser's session and deletes its cookie. If the browser logged in with an API token, that token stays valid.
func (b *Browser) endSession(w http.ResponseWriter, r *http.Request) *problem.Failure {
	if CallerOf(r.Context()).How == howSession {
		if failure := b.askLeader(r.Context(), http.MethodDelete, "", ""); failure != nil {
			return failure
		}
	}
	setCookie(w, sessionCookie, "", 0)
	return nil
}

var validHash = regexp.MustCompile(`^[0-9a-f]{64}$`)

// askToConfirm asks the user to approve a login of replictl. replictl has generated the token and keeps it secret, so the URL
// contains only the token's hash.
func (b *Browser) askToConfirm(w http.ResponseWriter, r *http.Request) *problem.Failure {
	hash := r.URL.Query().Get("token")
	if !validHash.MatchString(hash) {
		return errBadHash
	}
	caller := CallerOf(r.Context())
	if caller.How != howSession {
		sendToLogin(w, r)
		return nil
	}
	show(w, http.StatusOK, notice{Title: "Log replictl in?", User: caller.Name, Code: access.ConfirmCode(hash), Hash: hash})
	return nil
}

func (b *Browser) confirm(w http.ResponseWriter, r *http.Request) *problem.Failure {
	hash := r.PostFormValue("token")
	if !validHash.MatchString(hash) {
		return errBadHash
	}
	if CallerOf(r.Context()).How != howSession {
		return ErrNoPerson
	}
	if failure := b.askLeader(r.Context(), http.MethodPost, hash, record.TokenAPI); failure != nil {
		return failure
	}
	show(w, http.StatusOK, notice{Title: "replictl is logged in", Text: "You can close this page and go on in the terminal."})
	return nil
}

// accepted reports whether the token with the given hash has been approved. replictl polls this route, which needs no login because
// only replictl and the approving user know the hash.
func (b *Browser) accepted(w http.ResponseWriter, r *http.Request) {
	if b.Provider == nil {
		errNoProvider.Write(w)
		return
	}
	writeJSON(w, map[string]bool{"accepted": b.Directory.known(r.URL.Query().Get("token"), record.TokenAPI) != nil})
}

// askLeader creates or revokes the caller's own token. It calls the API like an outside client, so that the request reaches the leader.
func (b *Browser) askLeader(ctx context.Context, method, hash string, kind record.TokenKind) *problem.Failure {
	body := []byte{}
	if method == http.MethodPost {
		body, _ = json.Marshal(map[string]any{"hash": hash, "kind": kind}) // encoding strings cannot fail
	}
	r, err := http.NewRequestWithContext(ctx, method, "/api/v1/own-token", bytes.NewReader(body))
	if err != nil {
		panic(err) // the method and the path are constants, so this is a bug
	}
	r.Header.Set("Content-Type", transport.MediaTypeJSON)
	answer := &problem.Recorder{Headers: http.Header{}}
	b.api.ServeHTTP(answer, r)
	if answer.Status < http.StatusBadRequest {
		return nil
	}
	failure := &problem.Failure{}
	if err := json.Unmarshal(answer.Body.Bytes(), failure); err != nil {
		return problem.ErrInDoubt
	}
	return failure
}

// setCookie sets a cookie that scripts cannot read. Browsers send it on a cross-site request only if the user follows a link. A
// lifetime of 0 deletes the cookie.
func setCookie(w http.ResponseWriter, name, value string, life time.Duration) {
	cookie := &http.Cookie{Name: name, Value: value, Path: "/", MaxAge: int(life.Seconds()), Secure: true, HttpOnly: true, SameSite: http.SameSiteLaxMode}
	if life == 0 {
		cookie.MaxAge = -1
	}
	http.SetCookie(w, cookie)
}

// notice is a page that shows a text, or asks whether replictl may log in.
type notice struct{ Title, Text, Next, User, Code, Hash string }

var noticePage = template.Must(template.New("notice").Parse(`<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width"><title>{{.Title}} – Replicante Playbooks</title>
<body style="font: 16px/1.5 sans-serif; max-width: 34em; margin: 3em auto; padding: 0 1em">
<h1>{{.Title}}</h1>
{{with .Text}}<p>{{.}}</p>{{end}}
{{with .Next}}<p><a href="{{.}}">Go on</a></p>{{end}}
{{if .Hash}}<p>You are <b>{{.User}}</b>. A replictl asks to act for you for 12 hours. Let it only if you have just started
<code>replictl login</code> yourself, and it shows this code:</p>
<p style="font: 28px monospace">{{.Code}}</p>
<form method="post" action="/login/replictl"><input type="hidden" name="token" value="{{.Hash}}">
<button style="font: inherit; padding: .4em 1em">Log it in</button></form>{{end}}
`))

func show(w http.ResponseWriter, status int, content notice) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'")
	w.WriteHeader(status)
	_ = noticePage.Execute(w, content) // fails only if the client has disconnected
}

// page returns a handler that renders failures as HTML, for routes that users open in a browser.
func (b *Browser) page(answer func(http.ResponseWriter, *http.Request) *problem.Failure) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Referrer-Policy", "no-referrer")
		if failure := answer(w, r); failure != nil {
			show(w, failure.Status, notice{Title: "That did not work", Text: failure.Detail})
		}
	}
}

func writeJSON(w http.ResponseWriter, answer any) {
	w.Header().Set("Content-Type", transport.MediaTypeJSON)
	_ = json.NewEncoder(w).Encode(answer) // fails only if the client has disconnected
}
