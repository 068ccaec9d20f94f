package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// The agent has no port, and starts with only the replica's URL and a token.
func TestANodeEnrolsWithReplicoreDev(t *testing.T) {
	t.Parallel()
	t.Run("by default", func(t *testing.T) {
		p := &plane{t: t, data: t.TempDir(), listen: fmt.Sprintf("127.0.0.1:%d", testenv.FreePort(t))}
		p.start()
		t.Cleanup(p.end)
		enrolAndRun(t, p)
	})
	t.Run("beside agents that use etcd", func(t *testing.T) { enrolAndRun(t, startPlane(t)) })
}

func enrolAndRun(t *testing.T, p *plane) {
	dir := t.TempDir()
	file := filepath.Join(dir, "agent.yaml")
	text := fmt.Sprintf("node: {id: redis-1, cluster: orders}\napi: {listen: none}\nreplicas: [\"https://%s\"]\ndata_dir: %[2]s/data\n"+
		"tls: {cert_file: %[2]s/tls/node.crt, key_file: %[2]s/tls/node.key, ca_file: %[2]s/tls/ca.crt}\n"+
		"actions: {version: {command: [echo, '7.2'], read_only: true}}\n", p.listen, dir)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	secret := access.NewTokenText()
	token, err := p.api.CreateEnrollToken(t.Context(), secret, "orders", "redis-1", time.Now().Add(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	early := exec.Command(os.Args[0], "--config", file)
	early.Env = append(os.Environ(), asProgram+"=1")
	if printed, err := early.CombinedOutput(); err == nil || !strings.Contains(string(printed), "to get this node's certificate, run replictl node invite -c orders --node") {
		t.Errorf("without a certificate: %s: %v", printed, err)
	}
	enroll := exec.Command(os.Args[0], "enroll", "--config", file, "--token", "-")
	enroll.Env, enroll.Stdin = append(os.Environ(), asProgram+"=1"), strings.NewReader(access.JoinPin(secret, token.Pin))
	if printed, err := enroll.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v", printed, err)
	}
	launch(t, file)
	wait.Until(t, "the node is known", func() bool {
		node, err := p.api.Node(t.Context(), "orders", "redis-1")
		return err == nil && node.Present && node.Status == record.StatusHealthy && node.Replica == "dev"
	})
	orders := &nodes{plane: p, t: t, cluster: "orders"}
	run := orders.run("  stages: [{name: try, health: none, steps: [{name: try, action: agent.replicante.io/test.success}]}]")
	orders.awaitRun(run.ID, record.RunDone, "redis-1=DONE")
	if got, err := p.api.Exec(t.Context(), record.ExecRequest{Cluster: "orders", Action: "version"}); err != nil || got.Answers[0].Stdout != "7.2\n" {
		t.Errorf("want an exec through the agent's connection; got %+v, %v", got, err)
	}
}
