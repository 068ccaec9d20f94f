package agent

import (
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
)

// protections lists the directories that a systemd unit can make read-only, with the setting that lifts each protection. The first
// directory of an entry is tested to find out whether the protection is on.
var protections = []struct {
	directories []string
	setting     string
}{
	{[]string{"/usr", "/boot", "/efi", "/etc"}, "ProtectSystem=no"},
	{[]string{"/home", "/root", "/run/user"}, "ProtectHome=no"},
	{[]string{"/proc/sys", "/sys"}, "ProtectKernelTunables=no"},
}

// readOnlyHint checks a failed command's output for a write that the agent's systemd unit blocked. It returns advice on how to allow
// the write, or nil.
func readOnlyHint(output string, isReadOnly func(directory string) bool) error {
	for line := range strings.Lines(output) {
		if !strings.Contains(strings.ToLower(line), "read-only file system") {
			continue
		}
		for _, p := range protections {
			for _, directory := range p.directories {
				if strings.Contains(line, directory+"/") && isReadOnly(p.directories[0]) {
					return reason.Errorf("the systemd unit of the agent makes %s read-only for commands", directory).
						Advise("to change that, run `systemctl edit %s`, write the lines \"[Service]\" and \"%s\", and restart the agent", ownUnit(), p.setting)
				}
			}
		}
	}
	return nil
}

// ownUnit returns the agent's instance of the template unit, or else the plain unit.
func ownUnit() string {
	if unit := machine.Service(os.Getpid()); strings.HasPrefix(unit, "repliagent@") {
		return unit
	}
	return "repliagent"
}

// isReadOnlyInUnit reports whether a directory is read-only for an agent that systemd has started.
func isReadOnlyInUnit(directory string) bool {
	var status unix.Statfs_t
	return os.Getenv("INVOCATION_ID") != "" && unix.Statfs(directory, &status) == nil && status.Flags&unix.ST_RDONLY != 0
}
