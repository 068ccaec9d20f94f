package agent

import (
	"os/exec"
	"path/filepath"
	"syscall"

	"github.com/replicante-io/playbooks/internal/agent/process"
)

// DisableCgroups makes the agents of this process use no cgroups.
func DisableCgroups() { process.OwnCgroup = func() string { return "" } }

// HasCgroups reports whether a process can be started in its own cgroup. name must be unique.
func HasCgroups(name string) bool {
	group, _ := process.StartInCgroup(filepath.Base(filepath.Dir(name)), func(attributes *syscall.SysProcAttr) error {
		command := exec.Command("true")
		command.SysProcAttr = attributes
		return command.Run()
	})
	group.Remove()
	return group != nil
}
