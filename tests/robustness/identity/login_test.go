//go:build integration

package identity

import (
	"bufio"
	"fmt"
	"io"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/oauth2-proxy/mockoidc"

	"github.com/replicante-io/playbooks/tests/robustness/cluster"
)

var (
	shownURL  = regexp.MustCompile(`https://\S+/login/replictl\?token=([0-9a-f]{64})`)
	shownCode = regexp.MustCompile(`this code: (\S+)`)
)

// replictl prints a login URL, and a simulated browser opens it.
func TestAPersonLogsReplictlInWithABrowser(t *testing.T) {
	t.Parallel()
	provider, err := mockoidc.Run()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = provider.Shutdown() })
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(provider.ClientSecret), 0o600); err != nil {
		t.Fatal(err)
	}
	in := start(t, cluster.Config{Agents: 1, TLS: true, ReplicaYAML: fmt.Sprintf(`
auth:
  bindings: [{group: dba, role: operator}, {token: deploy, role: viewer}]
  oidc: {issuer: %q, client_id: %q, client_secret_file: %q, scopes: [email, groups]}
  jwt: {deploy: {issuer: %q, audience: playbooks, claims: {project: infra}}}
`, provider.Issuer(), provider.ClientID, secret, provider.Issuer())})
	contexts := filepath.Join(t.TempDir(), "contexts.yaml")
	replictl := func(args ...string) (string, error) {
		command := in.ReplictlCommand(t.Context(), in.Cluster, args...)
		command.Env = append(command.Env, "RCTL_TOKEN=", "RCTL_CONFIG="+contexts)
		printed, err := command.CombinedOutput()
		return string(printed), err
	}

	login := in.ReplictlCommand(t.Context(), in.Cluster, "login")
	login.Env = append(login.Env, "RCTL_TOKEN=", "RCTL_CONFIG="+contexts)
	stderr, err := login.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := login.Start(); err != nil {
		t.Fatal(err)
	}
	printed := ""
	for lines := bufio.NewScanner(stderr); !shownCode.MatchString(printed) && lines.Scan(); {
		printed += lines.Text() + "\n"
	}
	shown, code := shownURL.FindStringSubmatch(printed), shownCode.FindStringSubmatch(printed)
	if shown == nil || code == nil {
		t.Fatalf("replictl login printed %s", printed)
	}

	provider.QueueUser(&mockoidc.MockUser{Subject: "1", Email: "alice@example.org", EmailVerified: true, Groups: []string{"dba"}})
	browser := in.Peers.Client("")
	if browser.Jar, err = cookiejar.New(nil); err != nil {
		t.Fatal(err)
	}
	question, err := browser.Get(shown[0])
	if err != nil {
		t.Fatal(err)
	}
	text, _ := io.ReadAll(question.Body)
	_ = question.Body.Close()
	if !strings.Contains(string(text), code[1]) || !strings.Contains(string(text), "alice@example.org") {
		t.Fatalf("%s: %s does not ask alice about %s: %s", question.Status, question.Request.URL, code[1], text)
	}
	confirmed, err := browser.PostForm(shown[0], url.Values{"token": {shown[1]}})
	if err != nil || confirmed.StatusCode != 200 {
		t.Fatalf("confirm: %v %v", confirmed, err)
	}
	_ = confirmed.Body.Close()
	_, _ = io.ReadAll(stderr)
	if err := login.Wait(); err != nil {
		t.Fatalf("replictl login: %v", err)
	}

	if printed, err := replictl("auth", "whoami"); err != nil || !strings.Contains(printed, "alice@example.org") {
		t.Errorf("whoami: %v: %s", err, printed)
	}
	if printed, err := replictl("run", "start", "work", "--wait"); err != nil {
		t.Errorf("a run of the group's role: %v: %s", err, printed)
	}
	if printed, err := replictl("logout"); err != nil {
		t.Errorf("logout: %v: %s", err, printed)
	}
	if printed, err := replictl("auth", "whoami"); err == nil {
		t.Errorf("whoami after the logout: %s", printed)
	}

	signed, err := provider.Keypair.SignJWT(jwt.MapClaims{"iss": provider.Issuer(), "sub": "job:7", "aud": "playbooks", "project": "infra",
		"exp": time.Now().Add(time.Minute).Unix()})
	if err != nil {
		t.Fatal(err)
	}
	for _, replica := range in.Replicas {
		if err := in.expect(replica, "", signed, "GET", "/api/v1/runs", 200); err != nil {
			t.Error(err)
		}
		if err := in.expect(replica, "", signed, "POST", "/api/v1/runs", 403); err != nil {
			t.Error(err)
		}
	}
}
