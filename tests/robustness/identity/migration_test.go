//go:build integration

package identity

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/wait"
)

// TestAnInstallationWithoutTLSChangesToItWhileItWorks follows the procedure of docs/security/certificates.md. After each restart of a program a
// run has to reach all nodes.
func TestAnInstallationWithoutTLSChangesToItWhileItWorks(t *testing.T) {
	t.Parallel()
	in := start(t, cluster.Config{Agents: 2})
	authority, err := cluster.NewAuthority(t.Context(), in.Programs, filepath.Join(in.Dir, "ca"), "test")
	if err != nil {
		t.Fatal(err)
	}
	in.Peers = authority
	in.issue(authority, cluster.Tester)
	runs := 0
	restart := func(m *cluster.Member) {
		t.Helper()
		if err := m.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		wait.For(in.T, "all nodes are healthy", func() error { return in.healthy(in.Nodes...) })
		in.done(in.begin("0.1").ID)
		runs++
	}
	for _, m := range in.members() {
		yaml, err := authority.Issue(t.Context(), in.subject(m), in.kind(m)...)
		if err != nil {
			t.Fatal(err)
		}
		in.change(m, "\napi:", "\n"+strings.Replace(yaml, "}", ", mode: optional}", 1)+"api:")
		restart(m)
	}
	if err := in.LogIn(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, m := range in.members() {
		in.change(m, ", mode: optional", "")
		m.URL, m.Client = strings.Replace(m.URL, "http:", "https:", 1), authority.Client(cluster.Tester)
		restart(m)
		if got, err := status(http.DefaultClient, strings.Replace(m.URL, "https:", "http:", 1)+"/healthz"); got != http.StatusBadRequest {
			t.Errorf("%s without TLS: %d, %v", m.Name, got, err)
		}
	}
	in.startedOnce(runs)
}
