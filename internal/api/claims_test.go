package api_test

import (
	"bytes"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/hashicorp/go-hclog"
	"github.com/oauth2-proxy/mockoidc"

	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/internal/openid"
)

// claimant is a user whose ID token and userinfo response have different claims.
type claimant struct{ token, userInfo map[string]any }

func (claimant) ID() string                          { return "1" }
func (c claimant) Userinfo([]string) ([]byte, error) { return json.Marshal(c.userInfo) }
func (c claimant) Claims(_ []string, base *mockoidc.IDTokenClaims) (jwt.Claims, error) {
	claims := jwt.MapClaims{"nonce": base.Nonce, "iss": base.Issuer, "sub": "1", "aud": base.Audience, "exp": base.ExpiresAt, "iat": base.IssuedAt}
	maps.Copy(claims, c.token)
	return claims, nil
}

// lines is a log that can be read while it is written.
type lines struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// logged restarts the replica with a changed provider config, and returns its log at level info.
func (b *browsed) logged(change func(*openid.ProviderConfig)) *lines {
	log, config := &lines{}, b.config
	change(&config)
	b.handler = b.Replica("core-1", func(c *api.Config) {
		c.Directory, c.Login, c.Provider = b.directory, api.LoginRequired, openid.NewProvider(config)
		c.Programs = openid.NewPrograms([]openid.ProgramConfig{{Name: "deploy", Issuer: b.provider.Issuer(), Audience: "replicante",
			Claims: map[string]string{"project": "infra/db"}}}, b.config.HTTP)
		c.Log = hclog.New(&hclog.LoggerOptions{Output: log, Level: hclog.Info})
	})
	b.served = api.Guard(nil).Handler(b.handler)
	return log
}

type object = map[string]any

func TestMissingClaimsAreFetchedFromUserinfo(t *testing.T) {
	b := browse(t)
	bySubject := func(c *openid.ProviderConfig) { c.UserClaim = "sub" }
	for name, test := range map[string]struct {
		config func(*openid.ProviderConfig)
		claimant
		status     int
		page, logs string // expected substrings
	}{
		"all from userinfo": {nil, claimant{nil, object{"sub": "1", "email": "alice@example.org", "email_verified": true, "groups": []string{"dba"}}},
			200, `"groups":["dba"]`, "from userinfo"},
		"an address that only userinfo verifies": {nil, claimant{object{"email": "alice@example.org", "groups": []string{"dba"}},
			object{"sub": "1", "email": "alice@example.org", "email_verified": true}}, 200, `"name":"alice@example.org"`, "from userinfo"},
		"verified as a text": {nil, claimant{nil, object{"sub": "1", "email": "alice@example.org", "email_verified": "true", "groups": []string{"dba"}}},
			200, `"name":"alice@example.org"`, "from userinfo"},
		"not verified as a text": {nil, claimant{nil, object{"sub": "1", "email": "alice@example.org", "email_verified": "false"}},
			401, "was refused", "has verified the address"},
		"another address that userinfo verifies": {nil, claimant{object{"email": "boss@example.org"},
			object{"sub": "1", "email": "alice@example.org", "email_verified": true}}, 401, "was refused", "has verified the address"},
		"somebody else's": {nil, claimant{nil, object{"sub": "2", "email": "boss@example.org", "email_verified": true}}, 401, "was refused", "identify different users"},
		"none":            {nil, claimant{nil, object{"sub": "1"}}, 401, "was refused", "sends no text in the claim email"},
		"groups of a subject": {bySubject, claimant{nil, object{"sub": "1", "groups": []string{"dba"}}},
			200, `"groups":["dba"]`, "from userinfo"},
		"an object of groups": {func(c *openid.ProviderConfig) { c.UserClaim, c.GroupsClaim = "sub", "urn:roles" },
			claimant{object{"urn:roles": object{"dba": object{"7": "example.org"}}}, nil}, 200, `"groups":["dba"]`, ""},
		"no groups at all": {bySubject, claimant{nil, object{"sub": "1"}}, 200, "sends no claim groups", "sends no claim groups"},
		"too many groups": {bySubject, claimant{object{"_claim_names": object{"groups": "src1"}, "_claim_sources": object{"src1": object{"endpoint": "https://elsewhere.example.org/users/1"}}}, object{"sub": "1"}},
			200, "more than 200", "more than 200"},
		"too many groups, in short":         {bySubject, claimant{object{"hasgroups": true}, object{"sub": "1"}}, 200, "more than 200", "more than 200"},
		"an endpoint that does not do":      {bySubject, claimant{nil, object{}}, 401, "was refused", "identify different users"},
		"groups that nobody can understand": {bySubject, claimant{object{"groups": []any{object{"a": 1}}}, nil}, 200, "neither a list", "neither a list"},
	} {
		t.Run(name, func(t *testing.T) {
			if test.config == nil {
				test.config = func(*openid.ProviderConfig) {}
			}
			log := b.logged(test.config)
			b.provider.QueueUser(test.claimant)
			answer, body := b.get(t, "/login?next=/api/v1/whoami")
			if answer.StatusCode != test.status || !strings.Contains(body, test.page) {
				t.Errorf("want the status and page of the case; got %d %s", answer.StatusCode, body)
			}
			if !strings.Contains(log.String(), test.logs) {
				t.Errorf("the log has no %q: %s", test.logs, log)
			}
		})
	}
}

func TestAUserWithoutARoleIsToldThatGroupsAreMissing(t *testing.T) {
	b := browse(t)
	b.logged(func(c *openid.ProviderConfig) { c.UserClaim = "sub" })
	b.provider.QueueUser(claimant{nil, object{"sub": "1"}})
	b.get(t, "/login")
	if answer, body := b.get(t, "/api/v1/runs"); answer.StatusCode != 403 || !strings.Contains(body, "login has no groups") {
		t.Errorf("want 403 that speaks of groups; got %d %s", answer.StatusCode, body)
	}
}

func TestTheProvidersReasonForRefusingALoginIsShown(t *testing.T) {
	b := browse(t)
	b.client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	refuse := func(state string) (int, string) {
		query := url.Values{"state": {state}, "error": {"access_denied"}, "error_description": {"<b>not assigned</b>" + strings.Repeat("x", 5000)}}
		answer, body := b.get(t, "/login/callback?"+query.Encode())
		return answer.StatusCode, body
	}
	answer, _ := b.get(t, "/login")
	state := must(answer.Location()).Query().Get("state")
	if status, body := refuse(state); status != 401 || !strings.Contains(body, "access_denied") || !strings.Contains(body, "&lt;b&gt;not assigned") || len(body) > 2000 {
		t.Errorf("want a short 401 with the provider's escaped reason; got %d %s", status, body)
	}
	if status, body := refuse("of another site"); status != 401 || strings.Contains(body, "not assigned") {
		t.Errorf("what a link of somebody says is shown: %d %s", status, body)
	}
}

func TestTheLogSaysWhyASignedTokenIsRefused(t *testing.T) {
	b := browse(t)
	log := b.logged(func(*openid.ProviderConfig) {})
	for want, change := range map[string]jwt.MapClaims{
		`its audience is \"others\" and not \"replicante\"`:       {"aud": "others"},
		`its claim project is \"infra/web\" and not \"infra/db\"`: {"project": "infra/web"},
		"token is expired":                  {"exp": time.Now().Add(-time.Hour).Unix()},
		"auth.jwt has none with the issuer": {"iss": "https://elsewhere.example.org"},
	} {
		claims := jwt.MapClaims{"iss": b.provider.Issuer(), "sub": "job:7", "aud": "replicante", "exp": time.Now().Add(time.Minute).Unix(), "project": "infra/db"}
		maps.Copy(claims, change)
		a := call(t, b.handler, "GET", "/api/v1/whoami", "", "Authorization", "Bearer "+must(b.provider.Keypair.SignJWT(claims)))
		rejected(t, a, 401, "unauthenticated", "the log of this replicore process says why")
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log has no %s: %s", want, log)
		}
	}
}
