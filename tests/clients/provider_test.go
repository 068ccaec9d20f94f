//go:build outside

package clients

import (
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/openid"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

const redirectURL = "http://127.0.0.1:1/login/callback" // never requested: the test's browser stops at this redirect

// printed waits until a program's log matches pattern, and returns the first capture group.
func printed(t *testing.T, log string, pattern *regexp.Regexp) string {
	t.Helper()
	var found [][]byte
	wait.For(t, "the program prints "+pattern.String(), func() error {
		text, _ := os.ReadFile(log)
		if found = pattern.FindSubmatch(text); found == nil {
			return fmt.Errorf("it has printed: %s", text)
		}
		return nil
	})
	return string(found[1])
}

// browser returns an HTTP client that follows redirects, but stops at the redirect to redirectURL.
func browser(t *testing.T) *http.Client {
	t.Helper()
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	return &http.Client{Jar: jar, Timeout: 30 * time.Second, CheckRedirect: func(r *http.Request, _ []*http.Request) error {
		if strings.HasPrefix(r.URL.String(), redirectURL) {
			return http.ErrUseLastResponse
		}
		return nil
	}}
}

var (
	formAction = regexp.MustCompile(`<form[^>]* action="([^"]+)"`)
	formInput  = regexp.MustCompile(`<input[^>]* name="([^"]+)"[^>]* value="([^"]*)"`)
	abort      = regexp.MustCompile(`<a href="([^"]+/abort)"`)
)

// logIn walks through the provider's login pages, and returns the query of the final redirect. If aborts is true, the user cancels
// the login.
func logIn(t *testing.T, at, name string, aborts bool) url.Values {
	t.Helper()
	client := browser(t)
	answer, err := client.Get(at)
	for range 5 {
		if err != nil {
			t.Fatal(err)
		}
		page, err := io.ReadAll(answer.Body)
		_ = answer.Body.Close()
		if err != nil {
			t.Fatal(err)
		}
		if back := answer.Header.Get("Location"); strings.HasPrefix(back, redirectURL) {
			to, err := url.Parse(back)
			if err != nil {
				t.Fatal(err)
			}
			return to.Query()
		}
		form, cancel := formAction.FindSubmatch(page), abort.FindSubmatch(page)
		if form == nil || cancel == nil {
			t.Fatalf("the provider shows %d %s", answer.StatusCode, page)
		}
		if aborts {
			answer, err = client.Get(resolved(t, answer, cancel[1]))
			if err != nil {
				t.Fatal(err)
			}
			continue
		}
		values := url.Values{"login": {name}, "password": {"x"}}
		for _, input := range formInput.FindAllSubmatch(page, -1) {
			values.Set(string(input[1]), html.UnescapeString(string(input[2])))
		}
		answer, err = client.PostForm(resolved(t, answer, form[1]), values)
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Fatal("the provider asks again and again")
	return nil
}

func resolved(t *testing.T, page *http.Response, link []byte) string {
	t.Helper()
	to, err := page.Request.URL.Parse(html.UnescapeString(string(link)))
	if err != nil {
		t.Fatal(err)
	}
	return to.String()
}

func TestPeopleLogInAtAProviderThatSendsClaimsFromUserinfo(t *testing.T) {
	dir := npm(t, "oidc-provider@8.8.1")
	log := filepath.Join(dir, "log")
	testenv.NewProgram(t, log, testenv.Program(t, "npm", "node"), copied(t, "provider.mjs", dir), redirectURL)
	issuer := printed(t, log, regexp.MustCompile(`provider at (\S+)\n`))
	for claim, want := range map[string]string{"": "alice@example.org", "sub": "alice"} {
		provider := openid.NewProvider(openid.ProviderConfig{Issuer: issuer, ClientID: "replicante", ClientSecret: "secret", RedirectURL: redirectURL,
			Scopes: []string{"email", "groups"}, UserClaim: claim, HTTP: &http.Client{Timeout: 30 * time.Second}})
		at, attempt, err := provider.Begin(t.Context(), "/")
		if err != nil {
			t.Fatal(err)
		}
		user, err := provider.End(t.Context(), attempt, logIn(t, at, "alice", false))
		if err != nil || user.Name != want || !slices.Equal(user.Groups, []string{"dba"}) || user.NoGroups != "" {
			t.Errorf("with the claim %q: %+v, %v", claim, user, err)
		}
		if _, err := provider.End(t.Context(), attempt, logIn(t, at, "alice", true)); err == nil || !strings.Contains(err.Error(), `"access_denied", "End-User aborted interaction"`) {
			t.Errorf("who has aborted the login is told: %v", err)
		}
	}
}
