//go:build lab

package lab

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/testenv"
)

// installed is the installation that all tests use.
var installed struct {
	sync.Once
	site *Site
	err  error
}

func site(t *testing.T) *Site {
	t.Helper()
	installed.Do(func() {
		begin := time.Now()
		installed.site, installed.err = Install(context.Background(), Prepared(testenv.MachineRoot(t, "../../../tools/machine", "lab"), testenv.Mongod(t)))
		t.Logf("installed after %s", time.Since(begin).Round(time.Second))
	})
	if installed.err != nil {
		t.Fatal(installed.err)
	}
	return installed.site
}

func TestTheGuideInstallsAControlPlaneThatRestartsDatastores(t *testing.T) {
	s := site(t)
	const playbook = `
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: restart}
spec:
  stages: [{name: restart, steps: [{name: restart, action: restart-redis, wait_for: restart}]}]
`
	const restart = "replictl apply -f - <<EOF" + playbook + "EOF\nreplictl run start restart --yes --wait"
	if _, err := s.Admin(t.Context(), s.script(restart)); err != nil { // replictl succeeds only if the run ends DONE
		t.Fatal(err)
	}
}

// Installing the site has already tested enrolment and probes. This test adds cancelling a run, and renewing a certificate.
func TestTheGuidesNodesWorkBehindAFirewall(t *testing.T) {
	s, ctx := site(t), t.Context()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	m := s.Nodes[0]
	must(runAll(ctx, s.Admin, []string{s.script("replicore ca issue orders/redis-1 --node --ttl 2m --dir ca --out short\n" + // backdated, so renewal is due immediately
		"scp short/orders-redis-1.crt root@redis-1.example:/var/lib/replicante-agent/tls/node.crt\n" +
		"scp short/orders-redis-1.key root@redis-1.example:/var/lib/replicante-agent/tls/node.key")}))
	must(runAll(ctx, m.Run, []string{"systemctl restart repliagent"}))
	must(eventually(ctx, m.Run, "journalctl -u repliagent", "certificate renewed"))
	must(s.AwaitHealthy(ctx))

	must(os.WriteFile(filepath.Join(s.home(), "wait.yaml"), []byte(waiting), 0o600))
	// Do not refer to the run as "last", because the clock test can leave a run with a creation time two hours in the future.
	must(runAll(ctx, s.Admin, []string{"replictl apply -f wait.yaml", "replictl run start wait --yes -o name >wait.id"}))
	const sleepers = "echo $(cat /proc/[0-9]*/comm 2>/dev/null | grep -cx sleep) sleep"
	must(eventually(ctx, m.Run, sleepers, "1 sleep"))
	must(runAll(ctx, s.Admin, []string{"replictl run cancel $(cat wait.id) --kill"}))
	must(eventually(ctx, m.Run, sleepers, "0 sleep"))
	must(eventually(ctx, s.Admin, "replictl run get $(cat wait.id)", "CANCELLED"))

	for _, m := range s.Nodes {
		if m.wasDialled(t) {
			t.Errorf("something has tried to connect to %s", m.Name)
		}
	}
	// Check that the firewall works. Without it, the connection would be refused instead of timing out.
	if conn, err := net.DialTimeout("tcp", m.Address+":16018", time.Second); err == nil {
		must(errors.Join(errors.New(m.Name+" accepts a connection"), conn.Close()))
	} else if !os.IsTimeout(err) || !m.wasDialled(t) {
		t.Errorf("%s has not dropped a connection: %v", m.Name, err)
	}
}

const waiting = `
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: wait}
spec:
  stages: [{name: wait, targets: 'node.id == "redis-1"', steps: [{name: wait, action: wait}]}]
`

// wasDialled reports whether the machine's firewall has dropped a connection.
func (m *Machine) wasDialled(t *testing.T) bool {
	t.Helper()
	rules, err := m.nft(t.Context(), "list table inet firewall")
	if err != nil {
		t.Fatal(err)
	}
	return !strings.Contains(rules, "counter packets 0 ")
}
