package api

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

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/openid"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
)

// Paths where people log in with a browser.
const (
	loginPath  = "/login"
	logoutPath = "/logout"
	// CallbackPath is where the provider sends browsers back to.
	CallbackPath = "/login/callback"
	// confirmPath is where somebody lets a replictl log in; it waits at acceptedPath.
	confirmPath  = "/login/replictl"
	acceptedPath = "/login/accepted"
)

// The cookies of a browser. One whose name begins with __Host- can only be set by this very host, over TLS.
const (
	sessionCookie = "__Host-replicante-session"
	attemptCookie = "__Host-replicante-login"
)

const (
	// loginLife is how long a login lasts, of a browser and of replictl.
	loginLife = 12 * time.Hour
	// attemptLife is how long somebody may take to log in at the provider.
	attemptLife = 10 * time.Minute
	maxGroups   = 200
)

var (
	errNoProvider = fail(http.StatusNotFound, codeNoProvider,
		"this installation has no provider where people log in (auth.oidc); use a token: replictl auth token create makes one")
	errProviderAway = fail(http.StatusServiceUnavailable, codeProviderUnavailable,
		"the provider where people log in does not answer: try again in a moment")
	errLoginRefused = fail(http.StatusUnauthorized, codeLoginRefused,
		"the login was refused, or took longer than 10 minutes: begin it again; the log of the replica says why")
	errNoPerson = fail(http.StatusForbidden, codeForbidden, "only people who have logged in with a browser can do this")
	errBadHash  = fail(http.StatusBadRequest, codeBadRequest, "the address is not complete: copy all of what replictl login printed")
)

func (s *server) registerBrowser(mux *http.ServeMux) {
	register(s, onLeader(huma.Operation{OperationID: "create-own-token", Method: http.MethodPost, Path: "/own-token", DefaultStatus: http.StatusCreated,
		Summary: "Register a token for 12 hours, for the person who has logged in with a browser. Browsers and replictl login do this."}),
		somewhere[ownTokenInput](access.Known), s.createOwnToken)
	register(s, onLeader(huma.Operation{OperationID: "revoke-own-token", Method: http.MethodDelete, Path: "/own-token",
		Summary: "Revoke the token, or the session, that the request is made with"}), somewhere[struct{}](access.Known), s.revokeOwnToken)
	mux.HandleFunc("GET "+loginPath, s.page(s.beginLogin))
	mux.HandleFunc("GET "+CallbackPath, s.page(s.endLogin))
	mux.HandleFunc("POST "+logoutPath, s.page(s.logout))
	mux.HandleFunc("GET "+confirmPath, s.page(s.askToConfirm))
	mux.HandleFunc("POST "+confirmPath, s.page(s.confirm))
	mux.HandleFunc("GET "+acceptedPath, s.accepted)
}

// wantsPage reports whether a browser without a login asks for something to show.
func (s *server) wantsPage(r *http.Request) bool {
	return s.Provider != nil && r.Method == http.MethodGet && strings.Contains(r.Header.Get("Accept"), "text/html")
}

// beginLogin sends a browser to the provider.
func (s *server) beginLogin(w http.ResponseWriter, r *http.Request) *Failure {
	if s.Provider == nil {
		return errNoProvider
	}
	to, attempt, err := s.Provider.Begin(r.Context(), ownPath(r.URL.Query().Get("next")))
	if err != nil {
		return s.loginFailed(r.Context(), err)
	}
	kept, _ := json.Marshal(attempt) // texts only
	setCookie(w, attemptCookie, base64.RawURLEncoding.EncodeToString(kept), attemptLife)
	http.Redirect(w, r, to, http.StatusFound)
	return nil
}

// ownPath is a path of this server that a browser asks to go to: never one elsewhere.
func ownPath(text string) string {
	to, err := url.Parse(text)
	if err != nil || to.Scheme != "" || to.Host != "" || !strings.HasPrefix(to.Path, "/") || strings.HasPrefix(to.Path, "//") || strings.Contains(text, "\\") {
		return "/"
	}
	return to.RequestURI()
}

// endLogin is where the provider sends a browser back to: it gets a session.
func (s *server) endLogin(w http.ResponseWriter, r *http.Request) *Failure {
	if s.Provider == nil {
		return errNoProvider
	}
	attempt := openid.Attempt{}
	if cookie, err := r.Cookie(attemptCookie); err == nil {
		if kept, err := base64.RawURLEncoding.DecodeString(cookie.Value); err == nil {
			_ = json.Unmarshal(kept, &attempt) // what is not complete is refused
		}
	}
	setCookie(w, attemptCookie, "", 0)
	user, err := s.Provider.End(r.Context(), attempt, r.URL.Query())
	if err != nil {
		return s.loginFailed(r.Context(), err)
	}
	if err := checkUser(&user); err != nil {
		return s.loginFailed(r.Context(), err)
	}
	caller := callerOf(r.Context())
	caller.Name, caller.Kind, caller.How, caller.Groups = user.Name, record.CallerUser, howProvider, user.Groups
	text := access.NewTokenText()
	if failure := s.askLeader(context.WithValue(r.Context(), callerKey{}, caller), http.MethodPost, access.HashToken(text), record.TokenSession); failure != nil {
		return failure
	}
	s.Log.Info("somebody has logged in", "user", caller.Name, "address", caller.Address, "groups", len(user.Groups), "no_groups", user.NoGroups, "claims", user.Found)
	setCookie(w, sessionCookie, text, loginLife)
	next := ownPath(attempt.Next)
	if user.NoGroups != "" && len(access.Of(caller, s.Directory.readBindings(r.Context()))) == 0 {
		show(w, http.StatusOK, notice{Title: "You have no role here yet", Next: next, Text: "You are logged in as " + caller.Name +
			", who has no role here, and none by a group: " + user.NoGroups + "."})
		return nil
	}
	http.Redirect(w, r, next, http.StatusSeeOther)
	return nil
}

// checkUser refuses a name that cannot be shown, and leaves such groups out.
func checkUser(user *openid.User) error {
	if err := access.CheckName(user.Name); err != nil {
		return err
	}
	user.Groups = slices.DeleteFunc(user.Groups, func(group string) bool { return access.CheckName(group) != nil })
	if len(user.Groups) > maxGroups {
		return fmt.Errorf("the user %s is in more than %d groups: have the provider send fewer", user.Name, maxGroups)
	}
	return nil
}

// loginFailed logs why somebody cannot log in; the stranger learns less.
func (s *server) loginFailed(ctx context.Context, err error) *Failure {
	if errors.Is(err, openid.ErrUnavailable) {
		s.Log.Warn("people cannot log in", "error", err)
		return errProviderAway
	}
	s.Log.Info("login refused", "address", callerOf(ctx).Address, "error", err)
	s.recordRefusal(ctx, "login", record.AuditTarget{}, record.AuditDenied, errLoginRefused)
	if refused := new(openid.RefusedError); errors.As(err, &refused) { // it has told this browser already
		return fail(errLoginRefused.Status, errLoginRefused.Code, refused.Error())
	}
	return errLoginRefused
}

func (s *server) logout(w http.ResponseWriter, r *http.Request) *Failure {
	if callerOf(r.Context()).How == howSession {
		if failure := s.askLeader(r.Context(), http.MethodDelete, "", ""); failure != nil {
			return failure
		}
	}
	setCookie(w, sessionCookie, "", 0)
	show(w, http.StatusOK, notice{Title: "You are logged out"})
	return nil
}

var validHash = regexp.MustCompile(`^[0-9a-f]{64}$`)

// askToConfirm asks whoever has logged in whether a replictl may act for them. replictl has made the token, and keeps it: this path
// has its hash.
func (s *server) askToConfirm(w http.ResponseWriter, r *http.Request) *Failure {
	hash := r.URL.Query().Get("token")
	if !validHash.MatchString(hash) {
		return errBadHash
	}
	caller := callerOf(r.Context())
	if caller.How != howSession {
		http.Redirect(w, r, loginPath+"?next="+url.QueryEscape(r.URL.RequestURI()), http.StatusSeeOther)
		return nil
	}
	show(w, http.StatusOK, notice{Title: "Log replictl in?", User: caller.Name, Code: access.ConfirmCode(hash), Hash: hash})
	return nil
}

func (s *server) confirm(w http.ResponseWriter, r *http.Request) *Failure {
	hash := r.PostFormValue("token")
	if !validHash.MatchString(hash) {
		return errBadHash
	}
	if callerOf(r.Context()).How != howSession {
		return errNoPerson
	}
	if failure := s.askLeader(r.Context(), http.MethodPost, hash, record.TokenAPI); failure != nil {
		return failure
	}
	show(w, http.StatusOK, notice{Title: "replictl is logged in", Text: "You can close this page and go on in the terminal."})
	return nil
}

// accepted says whether a token of this hash can be used: replictl waits for it. Who knows the hash of a token made it, or confirms it.
func (s *server) accepted(w http.ResponseWriter, r *http.Request) {
	if s.Provider == nil {
		errNoProvider.write(w)
		return
	}
	answer := struct {
		Accepted bool `json:"accepted"`
	}{s.Directory.known(r.URL.Query().Get("token"), record.TokenAPI) != nil}
	w.Header().Set("Content-Type", transport.MediaTypeJSON)
	_ = json.NewEncoder(w).Encode(answer) // the client has gone if this fails
}

type ownTokenInput struct {
	Body struct {
		Hash string           `json:"hash" pattern:"^[0-9a-f]{64}$" doc:"The SHA-256 of the token, in hex."`
		Kind record.TokenKind `json:"kind" enum:"api,session"`
	}
}

func (s *server) createOwnToken(ctx context.Context, in *ownTokenInput) (*oneOutput[record.Token], error) {
	caller := callerOf(ctx)
	if caller.How != howProvider && caller.How != howSession { // else a token could be used to outlive itself
		return nil, errNoPerson
	}
	return s.saveToken(ctx, record.Token{Name: record.LoginName, User: caller.Name, Groups: caller.Groups, Hash: in.Body.Hash, Kind: in.Body.Kind,
		ExpireTS: record.Now().Add(loginLife)})
}

func (s *server) revokeOwnToken(ctx context.Context, _ *struct{}) (*struct{}, error) {
	id := callerOf(ctx).TokenID
	if id == "" {
		return nil, errNoPerson
	}
	return s.revokeToken(ctx, &idInput{ID: id})
}

// askLeader makes a call about the caller's own token to the API, as if it had come from outside: the leader carries it out.
func (s *server) askLeader(ctx context.Context, method, hash string, kind record.TokenKind) *Failure {
	input := ownTokenInput{}
	input.Body.Hash, input.Body.Kind = hash, kind
	body := []byte{}
	if method == http.MethodPost {
		body, _ = json.Marshal(input.Body) // texts only
	}
	r, err := http.NewRequestWithContext(ctx, method, "/api/v1/own-token", bytes.NewReader(body))
	if err != nil {
		panic(err) // of our own: a mistake in this package
	}
	r.Header.Set("Content-Type", transport.MediaTypeJSON)
	answer := &keptAnswer{header: http.Header{}, status: http.StatusOK}
	s.api.Adapter().ServeHTTP(answer, r)
	if answer.status < http.StatusBadRequest {
		return nil
	}
	failure := &Failure{}
	if err := json.Unmarshal(answer.body.Bytes(), failure); err != nil {
		return errInDoubt
	}
	return failure
}

// keptAnswer keeps an answer.
type keptAnswer struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (k *keptAnswer) Header() http.Header            { return k.header }
func (k *keptAnswer) WriteHeader(status int)         { k.status = status }
func (k *keptAnswer) Write(body []byte) (int, error) { return k.body.Write(body) }

// setCookie sets a cookie that scripts cannot read, and that requests from other sites do not carry, but for links to here. A life of 0
// deletes it.
func setCookie(w http.ResponseWriter, name, value string, life time.Duration) {
	cookie := &http.Cookie{Name: name, Value: value, Path: "/", MaxAge: int(life.Seconds()), Secure: true, HttpOnly: true, SameSite: http.SameSiteLaxMode}
	if life == 0 {
		cookie.MaxAge = -1
	}
	http.SetCookie(w, cookie)
}

// notice is a page with a text, or with the question whether a replictl may log in.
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
	_ = noticePage.Execute(w, content) // the client has gone if this fails
}

// page is a handler for people, who get a failure as a page.
func (s *server) page(answer func(http.ResponseWriter, *http.Request) *Failure) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Referrer-Policy", "no-referrer")
		if failure := answer(w, r); failure != nil {
			show(w, failure.Status, notice{Title: "That did not work", Text: failure.Detail})
		}
	}
}
