//go:build integration

package identity

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/etcd"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/wait"
)

// Agents and callers present certificates that do not match the identity that they claim.
func TestPeersWithWrongCertificatesAreRefused(t *testing.T) {
	t.Parallel()
	in := start(t, cluster.Config{Agents: 2, TLS: true})
	other, err := cluster.NewAuthority(t.Context(), in.Programs, filepath.Join(in.Dir, "other-ca"), "test")
	if err != nil {
		t.Fatal(err)
	}
	t.Run("Agents", func(t *testing.T) {
		in := installation{in.With(t), in.starts}
		// Anyone with write access to etcd can forge an agent's address. The only effect is that the node becomes unreachable.
		in.writeNodeKey("forged", in.Agents[0].URL)
		in.unreachable("forged", "node node-01 of cluster test of test answers, and not node forged of cluster test")

		late := in.agent("late")
		in.change(late, "", "")
		in.issue(in.Peers, "test/late", "--node", "--ttl", "20s")
		if err := late.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		wait.For(in.T, "node late is healthy", func() error { return in.healthy("late") })
		in.unreachable("late", "the server's certificate expired at ")

		stranger := in.agent("stranger")
		in.issue(other, "test/stranger", "--node")
		in.change(stranger, in.Peers.Dir, other.Dir)
		if err := stranger.Launch(); err != nil {
			t.Fatal(err)
		}
		in.unreachable("stranger", "the server's certificate is not signed by a root that is trusted here")
	})
	t.Run("CallersOfAgents", func(t *testing.T) {
		in := installation{in.With(t), in.starts}
		in.issue(in.Peers, "test/node-77", "--node")
		in.issue(in.Peers, "late", "--ttl", "1ms")
		in.issue(other, "stranger")
		in.adopt(other, "stranger", "stranger")
		for caller, want := range map[string]int{ // 0 means that the connection fails
			cluster.Tester: http.StatusOK, "": http.StatusUnauthorized, "test/node-77": http.StatusForbidden, "late": 0, "stranger": 0,
		} {
			if got, err := status(in.Peers.Client(caller), in.Agents[0].URL+"/api/unstable/actions/queue"); got != want {
				t.Errorf("caller %q: %d, %v; wanted %d", caller, got, err, want)
			}
		}
		if got, err := status(http.DefaultClient, strings.Replace(in.Agents[0].URL, "https", "http", 1)+"/healthz"); got != http.StatusBadRequest {
			t.Errorf("without TLS: %d, %v", got, err)
		}
	})
	t.Run("AnAgentDoesNotStartWithTheCertificateOfAnother", func(t *testing.T) {
		in := installation{in.With(t), in.starts}
		agent := in.Agents[0]
		in.change(agent, "test-node-01.", "test-node-02.")
		if err := agent.Start(t.Context()); err == nil || !strings.Contains(err.Error(),
			"the certificate is for node node-02 of cluster test of test, but this agent is configured as node node-01 of cluster test") {
			t.Errorf("it starts: %v", err)
		}
		in.change(agent, "test-node-02.", "test-node-01.")
		if err := agent.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
	})
}

// issue makes a certificate.
func (in installation) issue(a *cluster.Authority, name string, args ...string) {
	in.T.Helper()
	if _, err := a.Issue(in.T.Context(), name, args...); err != nil {
		in.T.Fatal(err)
	}
}

// agent starts the agent of one more node, and waits until the node is healthy.
func (in installation) agent(node string) *cluster.Member {
	in.T.Helper()
	agent, err := in.StartAgent(in.T.Context(), in.Cluster, node, "a", in.AgentYAML(node))
	if err != nil {
		in.T.Fatal(err)
	}
	in.T.Cleanup(agent.Kill)
	wait.For(in.T, "node "+node+" is healthy", func() error { return in.healthy(node) })
	return agent
}

// change stops a program and replaces a text in its configuration.
func (in installation) change(m *cluster.Member, from, to string) {
	in.T.Helper()
	if m.Running() {
		if err := m.Terminate(wait.Timeout); err != nil {
			in.T.Fatal(err)
		}
	}
	file := filepath.Join(in.Dir, m.Name+".yaml")
	in.write(file, strings.ReplaceAll(in.read(file), from, to))
}

// unreachable plans runs until the node is reported as unreachable for the given reason.
func (in installation) unreachable(node, reason string) {
	in.T.Helper()
	wait.For(in.T, "node "+node+" is unreachable", func() error {
		if _, err := in.client().Plan(in.T.Context(), record.RunRequest{Playbook: "work", Cluster: in.Cluster}); err != nil {
			return err
		}
		n, err := in.client().Node(in.T.Context(), in.Cluster, node)
		if err == nil && (n.Status != record.StatusUnreachable || !strings.Contains(n.StatusReason, reason)) {
			err = fmt.Errorf("it is %s: %s", n.Status, n.StatusReason)
		}
		return err
	})
}

// writeNodeKey writes a node's key directly to etcd, as anyone with write access could.
func (in installation) writeNodeKey(node, url string) {
	in.T.Helper()
	certificate, key := in.ForEtcd.Pair(cluster.Tester)
	credentials, err := transport.NewCredentials(transport.TLSFiles{CertFile: certificate, KeyFile: key, CAFile: in.ForEtcd.Roots()}, nil)
	if err != nil {
		in.T.Fatal(err)
	}
	connection, err := etcd.Dial(etcd.DialConfig{Endpoints: in.Endpoints, TLS: credentials.ByName})
	if err != nil {
		in.T.Fatal(err)
	}
	defer func() { _ = connection.Close() }()
	value := fmt.Sprintf(`{"node_id": %q, "cluster_id": %q, "agent_url": %q, "status": "HEALTHY", "role": "PRIMARY", "attributes": {}}`, node, in.Cluster, url)
	if _, err := connection.Put(in.T.Context(), "/replicante/clusters/"+in.Cluster+"/nodes/"+node, value); err != nil {
		in.T.Fatal(err)
	}
}
