//go:build outside

package clients

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/tests/apitest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// host is the name of the proxy in docs/install/proxy.md.
const host = "playbooks.example.com"

var documented = regexp.MustCompile("(?s)```nginx\n(.*?)```")

// proxied starts nginx in front of a replica, configured as in docs/install/proxy.md. It returns the address of nginx, and the
// directory that contains ca.crt.
func proxied(t *testing.T) (address, dir string) {
	t.Helper()
	program := testenv.Program(t, "nginx", "nginx")
	dir = t.TempDir()
	_, issuing, err := ca.New("prod", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	certificate, key, err := issuing.IssuePair(ca.Subject{Path: "/controller/core-1", Hosts: []string{host}}, time.Hour, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	pair, err := tls.X509KeyPair(certificate, key)
	if err != nil {
		t.Fatal(err)
	}

	plane := apitest.New(t)
	plane.Elect("core-1", "https://core-1:1")
	handler := plane.Replica("core-1", func(c *api.Config) { c.Proxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")} })
	replica := httptest.NewUnstartedServer(handler)
	replica.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	replica.StartTLS()
	t.Cleanup(replica.Close)

	text, err := os.ReadFile("../../docs/install/proxy.md")
	if err != nil {
		t.Fatal(err)
	}
	block := documented.FindSubmatch(text)
	if block == nil {
		t.Fatal("docs/install/proxy.md has no configuration of nginx")
	}
	address = fmt.Sprintf("127.0.0.1:%d", testenv.FreePort(t))
	config := strings.NewReplacer("listen 443 ssl", "listen "+address+" ssl", "/etc/nginx/playbooks.crt", dir+"/own.crt", "/etc/nginx/playbooks.key", dir+"/own.key",
		"/etc/nginx/replicante-ca.crt", dir+"/ca.crt", "server core-1:16016;", "server "+replica.Listener.Addr().String()+";", "server core-2:16016;", "").Replace(string(block[1]))
	user := ""
	if os.Geteuid() == 0 { // otherwise the nginx workers cannot access the test's directory
		user = "user root;"
	}
	files := map[string][]byte{"own.crt": certificate, "own.key": key, "ca.crt": ca.EncodeCertificates(issuing.Root()), "nginx.conf": fmt.Appendf(nil,
		"%s daemon off; pid nginx.pid; events {}\nhttp {\naccess_log off; client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path f; uwsgi_temp_path u; scgi_temp_path s;\n%s}\n", user, config)}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	log := filepath.Join(dir, "log")
	testenv.NewProgram(t, log, program, "-p", dir, "-c", "nginx.conf", "-e", "stderr")
	wait.For(t, "nginx listens", func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			said, _ := os.ReadFile(log)
			return fmt.Errorf("%w: %s", err, said)
		}
		return conn.Close()
	})
	return address, dir
}

func TestNginxPassesOnWhoCallsAndWhatTheySend(t *testing.T) {
	address, dir := proxied(t)
	client := trusting(t, filepath.Join(dir, "ca.crt"))
	from := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	client.Transport.(*http.Transport).DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) { return from.DialContext(ctx, "tcp", address) }
	ask := func(method, path, body string) (int, string) {
		t.Helper()
		request, err := http.NewRequestWithContext(t.Context(), method, "https://"+host+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("X-Forwarded-For", "192.0.2.1") // a forged client address
		request.Header.Set("Origin", "https://"+host)
		request.Header.Set("Content-Type", "application/yaml")
		answer, err := client.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = answer.Body.Close() }()
		text, err := io.ReadAll(answer.Body)
		if err != nil {
			t.Fatal(err)
		}
		return answer.StatusCode, string(text)
	}
	if status, text := ask("GET", "/api/v1/whoami", ""); status != http.StatusOK || !strings.Contains(text, `"address":"127.0.0.2"`) {
		t.Errorf("the caller is %d %s", status, text)
	}
	// This document is too large. The refusal must come from the replica, which knows the limit, and not as a 413 from nginx.
	large := strings.Repeat("#", 3<<20)
	if status, text := ask("POST", "/api/v1/apply", large); !strings.Contains(text, "the text has 3145728 bytes") {
		t.Errorf("a large file: %d %s", status, text)
	}
	if status, text := ask("GET", "/", ""); status != http.StatusOK || !strings.Contains(text, "<html") {
		t.Errorf("the page: %d %s", status, text)
	}
}
