package api_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/api"
)

func TestOnlyWhoReadsAllClustersGetsTheMetrics(t *testing.T) {
	s := secure(t)
	s.handler = s.Replica("core-1", func(c *api.Config) {
		c.Directory, c.Login = s.directory, api.LoginRequired
		c.Metrics = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "billing is down") })
	})
	if got := call(t, s.handler, "GET", "/metrics", ""); got.status != http.StatusUnauthorized {
		t.Errorf("without a login: want 401; got %d", got.status)
	}
	for token, want := range map[string]int{"expired": 401, "bare": 403, "viewer": 403, "admin": 403, "wide-viewer": 200, "wide-operator": 200} {
		if got := s.as(t, token, "GET", "/metrics?of=etcd", ""); got.status != want || strings.Contains(got.body, "billing") != (want == 200) {
			t.Errorf("token %s: want %d; got %d, %s", token, want, got.status, got.body)
		}
	}
}
