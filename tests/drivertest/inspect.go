package drivertest

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// inspectFlags translates the address and the login in an agent's file into the flags of repliagent inspect.
func (l *Lab) inspectFlags(s *Server) (flags []string) {
	type login struct {
		Address, User, Name string
		Password            struct{ File string }
	}
	var block struct {
		Driver       string
		Server       login `yaml:",inline"`
		Sentinel     login
		TLS, Options map[string]string
	}
	l.Must(yaml.Unmarshal([]byte("{"+s.Datastore+"}"), &block))
	values := map[string]string{"driver": block.Driver, "address": block.Server.Address, "user": block.Server.User,
		"password-file": block.Server.Password.File, "sentinel": block.Sentinel.Address, "sentinel-name": block.Sentinel.Name,
		"sentinel-user": block.Sentinel.User, "sentinel-password-file": block.Sentinel.Password.File}
	for key, value := range block.TLS {
		values["tls-"+strings.ReplaceAll(key, "_", "-")] = value
	}
	for name, value := range values {
		if value != "" {
			flags = append(flags, "--"+name, value)
		}
	}
	for name, value := range block.Options {
		flags = append(flags, "--option", name+"="+value)
	}
	return flags
}

// acceptedHere returns the values of datastore.accept for a machine with systemd, which would not start a lab's servers at boot.
func acceptedHere() string {
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return ""
	}
	return "manual_start,volatile_data"
}

// Inspect runs repliagent inspect on a terminal on which the answers have been typed. It returns the output and the exit code.
func (l *Lab) Inspect(answers string, flags ...string) (printed string, code int) {
	l.Helper()
	command := exec.CommandContext(l.Context(), filepath.Join(testenv.Programs(l, "failpoints"), "repliagent"), append([]string{"inspect", "--accept=" + acceptedHere()}, flags...)...)
	command.Stdin = l.terminal(answers)
	out, _ := command.CombinedOutput()
	return string(out), command.ProcessState.ExitCode()
}

// inspect checks that repliagent inspect agrees with the agent of a healthy server. A warning is allowed, as for a cache without
// persistence.
func (tr *trial) inspect(s *Server) {
	args := append([]string{"inspect", "-o", "json"}, tr.Lab.inspectFlags(s)...)
	command := exec.Command(filepath.Join(tr.Programs, "repliagent"), args...)
	printed, _ := command.Output()
	var report struct {
		Server struct {
			Status record.Status
			Role   string
		}
	}
	err := json.Unmarshal(printed, &report)
	if err != nil || command.ProcessState.ExitCode() > 1 || report.Server.Status != record.StatusHealthy || report.Server.Role != tr.Node(s).Role ||
		strings.Contains(string(printed), Password) {
		tr.T.Errorf("want %s inspected as its agent reports it, and no password; got %s:\n%s", s.Name, command.ProcessState, printed)
	}
}
