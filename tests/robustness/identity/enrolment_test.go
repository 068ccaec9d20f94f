//go:build integration

package identity

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/wait"
)

// TestANodeEnrolsAndItsCertificateIsRenewedUntilItIsDisabled begins with an agent that has lost its certificate.
func TestANodeEnrolsAndItsCertificateIsRenewedUntilItIsDisabled(t *testing.T) {
	t.Parallel()
	in := start(t, cluster.Config{Agents: 1, TLS: true})
	agent, err := in.StartAgent(t.Context(), in.Cluster, "late", "a", "replicas: ["+strings.Join(in.Servers(), ", ")+"]\n"+in.AgentYAML("late"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(agent.Kill)
	certificate, key := in.Peers.Pair("test/late")
	in.change(agent, "", "")
	if err := errors.Join(os.Remove(certificate), os.Remove(key)); err != nil {
		t.Fatal(err)
	}

	enroll := func(token string) string {
		t.Helper()
		command := exec.CommandContext(t.Context(), filepath.Join(in.Programs, "repliagent"), "enroll", "--config", filepath.Join(in.Dir, agent.Name+".yaml"), "--token", "-")
		command.Stdin = strings.NewReader(token)
		printed, err := command.CombinedOutput()
		return fmt.Sprintf("%s%v", printed, err)
	}
	token := in.token("node", "enroll-token", "--node", "late")
	secret, pin, _ := strings.Cut(token, ".")
	for _, test := range []struct{ token, want string }{
		{in.token("node", "enroll-token", "--node", "other"), "the token does not enrol this node"},
		{"rpl_guessed." + pin, "the token does not enrol this node"},
		{secret + "." + strings.Repeat("A", len(pin)), "its root certificate does not match the token"},
		{secret, "is not an enrolment token"},
		{token, "node late of cluster test has a certificate until "},
		{token, "the token does not enrol this node"},
	} {
		if got := enroll(test.token); !strings.Contains(got, test.want) {
			t.Errorf("enroll with %.10s…: %s; wanted %s", test.token, got, test.want)
		}
	}
	restart := func() {
		t.Helper()
		if err := agent.Launch(); err != nil { // no readiness check, because the certificate has no address that a client could verify
			t.Fatal(err)
		}
		in.done(in.begin("0").ID)
	}
	restart()

	in.change(agent, "", "")
	// The certificate is backdated by a few minutes, so two thirds of its lifetime have already passed.
	in.issue(in.Peers, "test/late", "--node", "--ttl", "1m")
	restart()
	wait.For(in.T, "its certificate is renewed", func() error {
		now, err := ca.ParseCertificates([]byte(in.read(certificate)))
		if err == nil && time.Until(now[0].NotAfter) < ca.Life/2 {
			err = fmt.Errorf("it expires at %s", now[0].NotAfter)
		}
		return err
	})

	unused := in.token("node", "enroll-token")
	if got := enroll(unused); !strings.Contains(got, "enroll-token -c test --node late") {
		t.Errorf("want a token without a node refused for a name that is in use; got %s", got)
	}
	wait.For(in.T, "the node is healthy", func() error { return in.healthy("late") })
	in.replictl("node", "disable", "late", "--reason", "stolen")
	in.refused("test/late")
	in.unreachable("late", "the node is disabled by ")
	if printed := in.replictl("node", "list"); !strings.Contains(printed, "disabled since ") || !strings.Contains(printed, ": stolen") {
		t.Errorf("it is not listed as disabled: %s", printed)
	}
	starts := strings.Count(in.read(in.starts), "late")
	in.done(in.begin("0").ID)
	if now := strings.Count(in.read(in.starts), "late"); now != starts {
		t.Errorf("a run started %d actions on the disabled node", now-starts)
	}
	if got := enroll(unused); !strings.Contains(got, "the token does not enrol this node") {
		t.Errorf("it enrols with a token from before: %s", got)
	}
	in.replictl("node", "enable", "late")
	wait.For(in.T, "the node is healthy again", func() error { return in.healthy("late") }) // without any action by the agent
	in.done(in.begin("0").ID)

	in.change(agent, "", "")
	wait.For(in.T, "the node is forgotten", func() error {
		printed, exit, err := in.Replictl(t.Context(), in.Cluster, "", "node", "forget", "late")
		if err == nil && exit != 0 {
			err = errors.New(printed)
		}
		return err
	})
	own, err := transport.NewCredentials(transport.TLSFiles{CertFile: certificate, KeyFile: key, CAFile: in.Peers.Roots()}, nil)
	if err != nil {
		t.Fatal(err)
	}
	node, err := client.New(client.Config{Servers: in.Servers(), TLS: own})
	if err != nil {
		t.Fatal(err)
	}
	_, request, err := ca.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	in.refused("test/late")
	var refused *client.Error
	if _, err := node.Renew(t.Context(), request); !errors.As(err, &refused) || refused.Code != "node_disabled" {
		t.Errorf("the certificate of a forgotten node is renewed: %v", err)
	}
	if err := agent.Launch(); err != nil {
		t.Fatal(err)
	}
	wait.For(in.T, "the node is listed as disabled", func() error {
		n, err := in.client().Node(t.Context(), in.Cluster, "late")
		if err == nil && !n.Disabled {
			err = fmt.Errorf("it is %s: %s", n.Status, n.StatusReason)
		}
		return err
	})
	if got := enroll(in.token("node", "enroll-token", "--node", "late")); !strings.Contains(got, "has a certificate until ") {
		t.Errorf("it cannot enrol again: %s", got)
	}
	wait.For(in.T, "the node is healthy after it has enrolled again", func() error { return in.healthy("late") })
	wait.For(in.T, "the audit tells of all", func() error {
		printed := in.replictl("audit", "-o", "json", "--cluster", in.Cluster)
		for _, operation := range []string{"disable-node", "enable-node", "forget-node", "enroll"} {
			if !strings.Contains(printed, `"`+operation+`"`) {
				return fmt.Errorf("%s is not in %s", operation, printed)
			}
		}
		return nil
	})
}

// refusedWithin is three times the promised time in which all replicas learn of a revocation.
const refusedWithin = 15 * time.Second

// refused waits until every replica refuses a certificate, which takes seconds.
func (in installation) refused(certificate string) {
	in.T.Helper()
	begun := time.Now()
	for _, replica := range in.Replicas {
		wait.For(in.T, "the replica refuses the certificate", func() error {
			return in.expect(replica, certificate, "", "GET", "/healthz", http.StatusForbidden)
		})
	}
	if took := time.Since(begun); took > refusedWithin {
		in.T.Errorf("a certificate was accepted for %s after its node was disabled", took)
	}
}
