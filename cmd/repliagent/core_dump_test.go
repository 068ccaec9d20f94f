//go:build integration

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// The test aborts two agents. The agent without secrets is the control, and shows that this machine writes core dumps.
func TestAnAgentWithSecretsLeavesNoCoreDump(t *testing.T) {
	for _, c := range []struct {
		yaml  string
		dumps bool
	}{{"", true}, {"secrets: {pw: {env: PW}}\n", false}} {
		dir := t.TempDir()
		file := filepath.Join(dir, "agent.yaml")
		text := fmt.Sprintf("node: {id: n1, cluster: c}\napi: {listen: '127.0.0.1:%d'}\netcd: {endpoints: ['http://127.0.0.1:1']}\ndata_dir: %q\n%s",
			testenv.FreePort(t), filepath.Join(dir, "data"), c.yaml)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		output := &log{}
		command := exec.Command("/bin/sh", "-c", `ulimit -c unlimited; exec "$0" --config "$1"`, os.Args[0], file)
		command.Dir, command.Stderr = dir, output
		command.Env = append(os.Environ(), asProgram+"=1", "PW=the password", "GOTRACEBACK=crash")
		if err := command.Start(); err != nil {
			t.Fatal(err)
		}
		wait.Until(t, "the agent is ready", func() bool { return output.contains("agent is ready") })
		_ = command.Process.Signal(syscall.SIGABRT)
		_ = command.Wait()
		dumped := command.ProcessState.Sys().(syscall.WaitStatus).CoreDump()
		if c.dumps && !dumped {
			t.Skip("this machine makes no core dumps")
		}
		if dumped != c.dumps {
			t.Errorf("with %q: core dumped: %v", c.yaml, dumped)
		}
	}
}
