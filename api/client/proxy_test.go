package client_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/api/client"
)

// TestMain points HTTP_PROXY at a fake leader. It has to do so first, because net/http reads the proxy variables only once. Other
// tests are not affected, because requests to 127.0.0.1 bypass the proxy.
func TestMain(m *testing.M) {
	proxy := leaderNamed("proxy")
	defer proxy.Close()
	for name, value := range map[string]string{"HTTP_PROXY": proxy.URL, "NO_PROXY": "", "no_proxy": ""} {
		if err := os.Setenv(name, value); err != nil {
			panic(err)
		}
	}
	m.Run()
}

func leaderNamed(name string) *httptest.Server {
	return httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write([]byte(`{"name": "` + name + `"}`))
	}))
}

func TestADirectClientIgnoresTheProxyOfTheEnvironment(t *testing.T) {
	server := leaderNamed("replica")
	defer server.Close()
	for direct, want := range map[bool]string{false: "proxy", true: "replica"} {
		c, err := client.New(client.Config{Servers: []string{strings.Replace(server.URL, "127.0.0.1", "0.0.0.0", 1)}, Direct: direct})
		if err != nil {
			t.Fatal(err)
		}
		if leader, err := c.Leader(t.Context()); err != nil || leader.Name != want {
			t.Errorf("want the %s to answer; got %q, %v", want, leader.Name, err)
		}
	}
}
