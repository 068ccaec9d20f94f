//go:build integration

package identity

import (
	"fmt"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestTheDoctorFindsWhatBreaksInAnInstallation(t *testing.T) {
	t.Parallel()
	in := start(t, cluster.Config{Agents: 2, TLS: true, NoPort: func(_, node string) bool { return node == cluster.NodeID(0) },
		AgentYAML: func(string) string { return `probe: {command: [/bin/echo, '{"status": "HEALTHY"}']}` }})
	prints := func(exit int, args string, texts ...string) {
		t.Helper()
		wait.For(t, "replictl "+args+" prints "+strings.Join(texts, ", "), func() error {
			got := in.Try("", nil, strings.Fields(args)...)
			for _, text := range texts {
				if got.Exit != exit || !strings.Contains(got.Stdout, text) {
					return fmt.Errorf("want exit %d and %q; got %+v", exit, text, got)
				}
			}
			return nil
		})
	}
	prints(0, "doctor", "core-1", "core-2", "(leads)", "no problems found")
	prints(0, "doctor -o json", `"test root in `, `"test issuing in `, `"kind": "mongodb"`)
	for _, node := range in.Nodes {
		prints(0, "node get -o json "+node, `"not_after"`)
	}

	// Give the node a certificate that expires before the control plane first sees it.
	away := in.Nodes[0]
	in.Agents[0].Kill()
	in.issue(in.Peers, "test/"+away, "--node", "--ttl", "1s")
	agent := in.Peers.Client("test/" + away)
	prints(1, "doctor", "node_unreachable")
	wait.For(t, "node get says that the certificate has expired", func() error {
		for _, server := range in.Servers() {
			_, _ = status(agent, server+"/healthz") // simulate an agent that keeps trying to connect
		}
		if got := in.Do("node", "get", away); !strings.Contains(got, "its certificate expired at") {
			return fmt.Errorf("it prints %s", got)
		}
		return nil
	})
	prints(1, "doctor", "node_certificate_expired", "node invite --node "+away)

	in.Etcds[0].Kill()
	in.Replicas[1].Kill()
	prints(1, "doctor", "server_unreachable", "etcd_unreachable")
}
