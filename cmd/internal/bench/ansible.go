package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// Ansible holds the times that Ansible takes to run a command on as many hosts as the fleet has nodes. Every host is a local
// connection to this machine, without SSH.
type Ansible struct {
	Forks int `json:"forks"`
	// CommandS is measured with the "command" module. RawS is measured with the "raw" module, which needs no Python on the host.
	CommandS float64 `json:"command_s"`
	RawS     float64 `json:"raw_s"`
}

// ansibleForks is how many hosts Ansible works on at a time. Ansible's default is 5.
const ansibleForks = 50

func measureAnsible(ctx context.Context, fleet Fleet) (_ *Ansible, err error) {
	dir, err := os.MkdirTemp("", "replibench-ansible-")
	if err != nil {
		return nil, fmt.Errorf("make a directory for Ansible: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	var hosts strings.Builder
	for i := range fleet.Nodes {
		fmt.Fprintf(&hosts, "%s ansible_connection=local ansible_python_interpreter=/usr/bin/python3\n", nodeID(i))
	}
	inventory := filepath.Join(dir, "hosts")
	if err := os.WriteFile(inventory, []byte(hosts.String()), 0o600); err != nil {
		return nil, fmt.Errorf("write an inventory for Ansible: %w", err)
	}
	result := &Ansible{Forks: ansibleForks}
	for module, took := range map[string]*float64{"command": &result.CommandS, "raw": &result.RawS} {
		command := exec.CommandContext(ctx, "ansible", "all", "--inventory", inventory, "--forks", strconv.Itoa(ansibleForks), "--one-line",
			"--module-name", module, "--args", fleet.Command)
		command.Env = append(os.Environ(), "HOME="+dir, "ANSIBLE_LOCAL_TEMP="+dir)
		begin := time.Now()
		out, err := command.CombinedOutput()
		if err != nil {
			return nil, fmt.Errorf("run Ansible: %w\n%s", err, out[:min(len(out), 1000)])
		}
		*took = time.Since(begin).Seconds()
		if done := strings.Count(string(out), "| CHANGED |"); done != fleet.Nodes {
			return nil, fmt.Errorf("ansible ran the command on %d of %d hosts\n%s", done, fleet.Nodes, out[:min(len(out), 1000)])
		}
	}
	return result, nil
}
