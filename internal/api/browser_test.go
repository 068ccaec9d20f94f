package api_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/oauth2-proxy/mockoidc"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/internal/openid"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/wait"
)

// browsed is a test control plane with TLS, required logins and an OpenID provider.
type browsed struct {
	*secured
	url      string
	provider *mockoidc.MockOIDC
	client   *http.Client // acts as the browser
	served   http.Handler
	config   openid.ProviderConfig
}

func browse(t *testing.T) *browsed {
	t.Helper()
	b := &browsed{secured: secure(t), provider: must(mockoidc.Run())}
	t.Cleanup(func() { _ = b.provider.Shutdown() })
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { b.served.ServeHTTP(w, r) }))
	t.Cleanup(server.Close)
	b.url, b.client = server.URL, server.Client()
	b.client.Jar = must(cookiejar.New(nil))
	b.config = openid.ProviderConfig{Issuer: b.provider.Issuer(), ClientID: b.provider.ClientID, ClientSecret: b.provider.ClientSecret,
		RedirectURL: server.URL + "/login/callback", Scopes: []string{"profile", "email", "groups"}, HTTP: &http.Client{Timeout: 5 * time.Second}}
	b.handler = b.Replica("core-1", func(c *api.Config) {
		c.Directory, c.Login, c.Provider = b.directory, api.LoginRequired, openid.NewProvider(b.config)
		c.Programs = openid.NewPrograms([]openid.ProgramConfig{{Name: "deploy", Issuer: b.provider.Issuer(), Audience: "replicante",
			Claims: map[string]string{"project": "infra/db"}}}, b.config.HTTP)
	})
	b.served = api.Guard(nil).Handler(b.handler)
	return b
}

func (b *browsed) do(t *testing.T, r *http.Request, err error) (*http.Response, string) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	answer, err := b.client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = answer.Body.Close() }()
	return answer, string(must(io.ReadAll(answer.Body)))
}

func (b *browsed) get(t *testing.T, path string) (*http.Response, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, b.url+path, nil)
	return b.do(t, r, err)
}

func (b *browsed) post(t *testing.T, path, origin string, form url.Values) (*http.Response, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, b.url+path, strings.NewReader(form.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Origin", origin)
	return b.do(t, r, err)
}

func (b *browsed) alice() {
	b.provider.QueueUser(&mockoidc.MockUser{Subject: "1", Email: "alice@example.org", EmailVerified: true, Groups: []string{"dba"}})
}

func TestPeopleLogInAtAProvider(t *testing.T) {
	b := browse(t)
	b.bind(t, record.Binding{ID: "dba", Group: "dba"})
	if answer, body := b.get(t, "/api/v1/runs"); answer.StatusCode != 401 {
		t.Fatalf("without a login: %d %s", answer.StatusCode, body)
	}
	b.alice()
	if answer, body := b.get(t, "/login?next=/api/v1/whoami"); answer.StatusCode != 200 || !strings.Contains(body, `"name":"alice@example.org"`) || !strings.Contains(body, `"groups":["dba"]`) {
		t.Fatalf("after the login: %d %s", answer.StatusCode, body)
	}
	if answer, body := b.get(t, "/api/v1/runs"); answer.StatusCode != 200 {
		t.Errorf("with the role of the group: %d %s", answer.StatusCode, body)
	}
	if answer, body := b.post(t, "/logout", "https://elsewhere.example.org", nil); answer.StatusCode != 403 {
		t.Errorf("a logout by a page elsewhere: %d %s", answer.StatusCode, body)
	}
	stolen := b.client.Jar.Cookies(must(url.Parse(b.url)))
	if answer, body := b.post(t, "/logout", b.url, nil); answer.StatusCode != 200 || !strings.Contains(body, "You are logged out") {
		t.Errorf("the logout: %d %s", answer.StatusCode, body)
	}
	if answer, body := b.get(t, "/api/v1/whoami"); answer.StatusCode != 401 {
		t.Errorf("after the logout: %d %s", answer.StatusCode, body)
	}
	refusedSoon(t, func() int {
		b.client.Jar.SetCookies(must(url.Parse(b.url)), stolen)
		answer, _ := b.get(t, "/api/v1/whoami")
		return answer.StatusCode
	})
}

func TestAPersonInVeryManyGroupsKeepsThoseThatHaveARole(t *testing.T) {
	b := browse(t)
	groups := make([]string, 300)
	for i := range groups {
		groups[i] = fmt.Sprint("team-", i)
	}
	for _, c := range []struct {
		bound []string
		want  string
	}{{nil, "none of the 300 groups"}, {groups[299:], `"groups":["team-299"]`}, {groups[:200], "is in 201 groups that have a role here"}} {
		for _, group := range c.bound {
			b.bind(t, record.Binding{ID: group, Group: group})
		}
		b.provider.QueueUser(&mockoidc.MockUser{Subject: "1", Email: "al@example.org", EmailVerified: true, Groups: groups})
		if _, body := b.get(t, "/login?next=/api/v1/whoami"); !strings.Contains(body, c.want) {
			t.Errorf("want %q; got %s", c.want, body)
		}
	}
}

func TestAnotherSpellingOfANameGetsNoRoleAndIsToldWhy(t *testing.T) {
	b := browse(t)
	b.bind(t, record.Binding{ID: "al", User: "al@example.org"})
	b.provider.QueueUser(&mockoidc.MockUser{Subject: "1", Email: "Al@Example.org", EmailVerified: true, Groups: []string{"dba"}})
	if answer, body := b.get(t, "/login?next=/api/v1/runs"); answer.StatusCode != 403 || !strings.Contains(body, "the user al@example.org has a role") {
		t.Errorf("want 403 with the other spelling; got %d %s", answer.StatusCode, body)
	}
	if run := (record.Run{RequestedBy: "al@example.org"}); !run.AskedFor("Al@Example.org") {
		t.Error("want both spellings to count as the requester, who may not approve")
	}
}

// bind makes a user or a group a viewer of everything.
func (b *browsed) bind(t *testing.T, binding record.Binding) {
	t.Helper()
	binding.Role, binding.Clusters, binding.Playbooks = record.RoleViewer, everything, everything
	if err := store.SaveBinding(t.Context(), b.Memory, b.term, binding, nil); err != nil {
		t.Fatal(err)
	}
}

func refusedSoon(t *testing.T, call func() int) {
	t.Helper()
	wait.Within(15*time.Second).Until(t, "a revoked token is refused", func() bool { return call() == http.StatusUnauthorized })
}

func TestALoginThatIsNotWhollyRightIsRefused(t *testing.T) {
	b := browse(t)
	b.client.CheckRedirect = func(r *http.Request, _ []*http.Request) error {
		if r.URL.Host == strings.TrimPrefix(b.url, "https://") {
			return http.ErrUseLastResponse
		}
		return nil
	}
	begin := func() (back *url.URL) {
		answer, body := b.get(t, "/login?next=//elsewhere.example.org/")
		if answer.StatusCode != 302 {
			t.Fatalf("begin: %d %s", answer.StatusCode, body)
		}
		return must(answer.Location())
	}
	with := func(to *url.URL, key, value string) string {
		query := to.Query()
		query.Set(key, value)
		return to.Path + "?" + query.Encode()
	}
	for name, path := range map[string]func(*url.URL) string{
		"another state":          func(back *url.URL) string { return with(back, "state", "x") },
		"an unknown code":        func(back *url.URL) string { return with(back, "code", "x") },
		"no code":                func(*url.URL) string { return "/login/callback" },
		"the end of another one": func(back *url.URL) string { _ = begin(); return back.RequestURI() },
		"another browser": func(back *url.URL) string {
			b.client.Jar = must(cookiejar.New(nil))
			return back.RequestURI()
		},
		"an address that is not verified": func(*url.URL) string {
			b.provider.QueueUser(&mockoidc.MockUser{Subject: "1", Email: "boss@example.org"})
			return begin().RequestURI()
		},
	} {
		t.Run(name, func(t *testing.T) {
			if answer, body := b.get(t, path(begin())); answer.StatusCode != 401 || !strings.Contains(body, "the login was refused") {
				t.Errorf("want 401 for a refused login; got %d %s", answer.StatusCode, body)
			}
		})
	}
	b.alice()
	answer, body := b.get(t, begin().RequestURI())
	if answer.StatusCode != 303 || answer.Header.Get("Location") != "/" {
		t.Errorf("a login with a page elsewhere as its next: %d to %s %s", answer.StatusCode, answer.Header.Get("Location"), body)
	}
	_ = b.provider.Shutdown()
	if answer, body := b.get(t, "/login/callback?code=x&state=y"); answer.StatusCode != 401 {
		t.Errorf("without a login under way: %d %s", answer.StatusCode, body)
	}
}

func TestSomebodyWithABrowserLogsReplictlIn(t *testing.T) {
	b := browse(t)
	text := access.NewTokenText()
	hash := access.HashToken(text)
	accepted := func() bool {
		_, body := b.get(t, "/login/accepted?token="+hash)
		var answer struct{ Accepted bool }
		if err := json.Unmarshal([]byte(body), &answer); err != nil {
			t.Fatal(err, body)
		}
		return answer.Accepted
	}
	form := url.Values{"token": {hash}}
	if answer, body := b.post(t, "/login/replictl", b.url, form); answer.StatusCode != 403 {
		t.Errorf("a confirmation without a login: %d %s", answer.StatusCode, body)
	}
	b.alice()
	answer, body := b.get(t, "/login/replictl?token="+hash)
	if answer.StatusCode != 200 || !strings.Contains(body, access.ConfirmCode(hash)) || !strings.Contains(body, "alice@example.org") || accepted() {
		t.Fatalf("the question: %d %s", answer.StatusCode, body)
	}
	if answer, body := b.post(t, "/login/replictl", "https://elsewhere.example.org", form); answer.StatusCode != 403 || accepted() {
		t.Errorf("a confirmation by a page elsewhere: %d %s", answer.StatusCode, body)
	}
	if answer, body := b.post(t, "/login/replictl", b.url, form); answer.StatusCode != 200 {
		t.Fatalf("the confirmation: %d %s", answer.StatusCode, body)
	}
	wait.Within(15*time.Second).Until(t, "the confirmed token is accepted", accepted)
	bearer := []string{"Authorization", "Bearer " + text}
	who := into[record.Caller](t, ok(t, call(t, b.handler, "GET", "/api/v1/whoami", "", bearer...), 200))
	if who.Name != "alice@example.org" || who.Kind != record.CallerUser {
		t.Errorf("replictl is %+v", who)
	}
	another := `{"kind":"api","hash":"` + access.HashToken("x") + `"}`
	rejected(t, call(t, b.handler, "POST", "/api/v1/own-token", another, bearer...), 403, "forbidden")
	ok(t, call(t, b.handler, "DELETE", "/api/v1/own-token", "", bearer...), 204)
	refusedSoon(t, func() int { return call(t, b.handler, "GET", "/api/v1/whoami", "", bearer...).status })
}

func TestProgramsAreKnownByTheTokensOfTheirIssuers(t *testing.T) {
	b := browse(t)
	sign := func(change func(jwt.MapClaims)) string {
		claims := jwt.MapClaims{"iss": b.provider.Issuer(), "sub": "job:7", "aud": "replicante", "exp": time.Now().Add(time.Minute).Unix(), "project": "infra/db"}
		change(claims)
		return must(b.provider.Keypair.SignJWT(claims))
	}
	as := func(token string) answer {
		return call(t, b.handler, "GET", "/api/v1/whoami", "", "Authorization", "Bearer "+token)
	}
	valid := sign(func(jwt.MapClaims) {})
	who := into[record.Caller](t, ok(t, as(valid), 200))
	if who.Name != "deploy" || who.Kind != record.CallerToken {
		t.Errorf("the program is %+v", who)
	}
	for name, token := range map[string]string{
		"another audience": sign(func(c jwt.MapClaims) { c["aud"] = "others" }),
		"another project":  sign(func(c jwt.MapClaims) { c["project"] = "infra/web" }),
		"expired":          sign(func(c jwt.MapClaims) { c["exp"] = time.Now().Add(-time.Hour).Unix() }),
		"another issuer":   sign(func(c jwt.MapClaims) { c["iss"] = "https://elsewhere.example.org" }),
		"changed":          valid[:len(valid)-8] + "AAAAAAAA",
		"no signature":     valid[:strings.LastIndex(valid, ".")+1],
	} {
		t.Run(name, func(t *testing.T) { rejected(t, as(token), 401, "unauthenticated") })
	}
}

func TestABadProgramKeepsNobodyAtItsAddressFromLoggingIn(t *testing.T) {
	b := browse(t)
	for range 40 {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, b.url+"/api/v1/runs", nil)
		r.Header.Set("Authorization", "Bearer rpl_expired")
		b.do(t, r, err)
	}
	if answer, body := b.get(t, "/api/v1/runs"); answer.StatusCode != 401 {
		t.Errorf("without a login: %d %s", answer.StatusCode, body)
	}
	b.alice()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, b.url+"/api/v1/whoami", nil)
	r.Header.Set("Accept", "text/html")
	if answer, body := b.do(t, r, err); answer.StatusCode != 200 || !strings.Contains(body, "alice@example.org") {
		t.Errorf("the login: %d %s", answer.StatusCode, body)
	}
}
