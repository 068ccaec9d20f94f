//go:build outside

package clients

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/testenv"
)

// run runs a program in a directory and returns what it prints.
func run(t *testing.T, dir string, env []string, program string, args ...string) string {
	t.Helper()
	command := exec.CommandContext(t.Context(), program, args...)
	command.Dir, command.Env = dir, append(os.Environ(), env...)
	out, err := command.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", command, err, out)
	}
	return string(out)
}

// describe writes the description of the API to a file.
func describe(t *testing.T, p *testenv.Dev, file string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, p.URL+"/openapi.json", nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+p.Token)
	answer, err := trusting(t, p.CAFile).Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = answer.Body.Close() }()
	text, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode == http.StatusOK {
		err = os.WriteFile(file, text, 0o600)
	}
	if err != nil || answer.StatusCode != http.StatusOK {
		t.Fatalf("want 200; got %d %v", answer.StatusCode, err)
	}
}

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

// This test generates clients from /openapi.json with popular generators. Each client must compile, and run the same scenario.
func TestGeneratedClientsStartARun(t *testing.T) {
	p := testenv.StartDev(t, "--agents", "1")
	t.Run("TypeScript", func(t *testing.T) {
		dir := npm(t, "openapi-typescript@7.9.1", "openapi-fetch@0.14.0", "typescript@5.9.2", "@types/node@20.19.11")
		describe(t, p, filepath.Join(dir, "openapi.json"))
		copied(t, "start.mts", dir)
		run(t, dir, nil, "node", "node_modules/openapi-typescript/bin/cli.js", "openapi.json", "-o", "api.d.ts")
		run(t, dir, nil, "node", "node_modules/typescript/bin/tsc", "--strict", "--target", "es2022", "--module", "nodenext", "--moduleResolution", "nodenext", "--skipLibCheck", "start.mts")
		if out := run(t, dir, []string{"NODE_EXTRA_CA_CERTS=" + p.CAFile}, "node", "start.mjs", p.URL, p.Token, "typescript", "demo"); out != "typescript planned, DONE\n" {
			t.Error(out)
		}
	})
	t.Run("Go", func(t *testing.T) {
		dir := t.TempDir()
		if err := os.CopyFS(dir, os.DirFS("testdata/ogen")); err != nil {
			t.Fatal(err)
		}
		describe(t, p, filepath.Join(dir, "openapi.json"))
		run(t, dir, nil, "go", "tool", "ogen", "--target", "api", "--package", "api", "openapi.json")
		// Compare only the end of the output, because "go run" may first list the modules that it downloads.
		if out := run(t, dir, nil, "go", "run", ".", p.URL, p.CAFile, p.Token, "ogen", "demo"); !strings.HasSuffix(out, "ogen planned, DONE\n") {
			t.Error(out)
		}
	})
}

// trusting returns an HTTP client that trusts the CA in caFile.
func trusting(t *testing.T, caFile string) *http.Client {
	t.Helper()
	pem, err := os.ReadFile(caFile)
	roots := x509.NewCertPool()
	if err != nil || !roots.AppendCertsFromPEM(pem) {
		t.Fatalf("no certificate in %s: %v", caFile, err)
	}
	return &http.Client{Timeout: time.Minute, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
}
