package testenv

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/wait"
)

// Dev is a "replicore dev" process with its data directory. A test can kill and restart it.
type Dev struct {
	Plane
	Programs string // the directory that contains the programs
	Data     string // the data directory
	URL      string
	CAFile   string
	Token    string
	Env      []string // points replictl to this process, instead of the user's own config
	flags    []string
	log      string
	process  *cluster.Process
}

// StartDev starts replicore dev with these flags, and waits until it is ready. It is killed when the test ends.
func StartDev(t *testing.T, flags ...string) *Dev {
	t.Helper()
	home, listen := t.TempDir(), FreeAddress(t)
	d := &Dev{
		Plane: Plane{T: t, Timeout: wait.Within(wait.Timeout)}, Programs: Programs(t), Data: filepath.Join(home, "data"), URL: "https://" + listen,
		Env: []string{"RCTL_CONFIG=" + filepath.Join(home, "contexts.yaml")}, log: filepath.Join(home, "log"),
	}
	d.CAFile, d.flags = filepath.Join(d.Data, "ca.crt"), append([]string{"dev", "--data", d.Data, "--listen", listen}, flags...)
	d.replictl = func(ctx context.Context, args ...string) *exec.Cmd {
		command := exec.CommandContext(ctx, filepath.Join(d.Programs, "replictl"), args...)
		command.Env = append(slices.DeleteFunc(os.Environ(), func(variable string) bool { return strings.HasPrefix(variable, "RCTL_") }), d.Env...)
		return command
	}
	t.Cleanup(func() {
		if d.Kill(); t.Failed() && d.process != nil {
			t.Logf("$ tail %s\n%s", d.log, d.process.LogTail())
		}
	})
	d.reserveAgentPorts()
	d.Start()
	return d
}

// reserveAgentPorts chooses the ports of the first agents. While a killed process is down, another test's process could otherwise take them.
func (d *Dev) reserveAgentPorts() {
	const agents = 10 // no test that kills its process has more
	for i := range agents {
		dir := filepath.Join(d.Data, "agents", fmt.Sprint("node-", i+1))
		d.Must(os.MkdirAll(dir, 0o700))
		d.Must(os.WriteFile(filepath.Join(dir, "port"), fmt.Append(nil, FreePort(d.T)), 0o600))
	}
}

// Start restarts the process after Kill, and waits until it is ready.
func (d *Dev) Start() {
	d.T.Helper()
	var err error
	d.process, err = cluster.StartProcess(d.log, d.Env, filepath.Join(d.Programs, "replicore"), d.flags...)
	d.Must(err)
	d.Timeout.For(d.T, "replicore dev is ready", func() error {
		select {
		case <-d.process.Done():
			d.T.Fatal("replicore dev has ended")
		default:
		}
		return d.process.Printed("Ctrl-C stops it")
	})
	token, err := os.ReadFile(filepath.Join(d.Data, "token"))
	d.Must(err)
	d.Token = strings.TrimSpace(string(token))
	d.Client = d.newClient([]string{d.URL}, d.Token, d.CAFile)
}

// Kill kills the process, as a machine crash would.
func (d *Dev) Kill() {
	if d.process != nil {
		d.process.Kill()
	}
}

// Output returns the process's output since its last start.
func (d *Dev) Output() string {
	d.T.Helper()
	text, err := d.process.Output()
	d.Must(err)
	return text
}
