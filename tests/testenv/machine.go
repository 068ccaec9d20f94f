package testenv

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// machineTimeout limits the total running time of a test machine.
const machineTimeout = 20 * time.Minute

// Machine copies a base image with systemd, and returns the copy's root directory. Booting it requires root privileges. The
// arguments are the path of the script tools/machine, and the arguments for that script.
func Machine(t testing.TB, script string, args ...string) string {
	t.Helper()
	root := filepath.Join(t.TempDir(), "root")
	if out, err := exec.Command("cp", "-a", MachineRoot(t, script, args...), root).CombinedOutput(); err != nil {
		t.Fatalf("copy the machine: %v\n%s", err, out)
	}
	return root
}

// MachineRoot returns the shared base root directory, without copying it. script is the path of tools/machine, and args are that
// script's arguments.
func MachineRoot(t testing.TB, script string, args ...string) string {
	t.Helper()
	if os.Geteuid() != 0 {
		Absent(t, "machine", "only root can boot a machine")
	}
	if _, err := exec.LookPath("systemd-nspawn"); err != nil {
		Absent(t, "machine", "systemd-nspawn is not on PATH")
	}
	out, err := exec.Command(script, args...).Output()
	if err != nil {
		name := "machine"
		if len(args) > 0 {
			name = "other-machines"
		}
		Absent(t, name, "there is no machine to boot")
	}
	return strings.TrimSpace(string(out))
}

// Boot boots a machine from the given root directory, without a network. At each boot, systemd runs /root/inside.sh. That script
// writes NAME=VALUE lines to /root/result, ends with complete=yes, and powers the machine off. Boot returns these lines. The second
// return value also includes the debugging lines, which start with #.
func Boot(t testing.TB, root string) (result, all string) {
	t.Helper()
	unit := "[Unit]\nAfter=network.target redis-server.service\n[Service]\nExecStart=/bin/bash /root/inside.sh\n"
	units := filepath.Join(root, "etc/systemd/system")
	if err := os.MkdirAll(filepath.Join(units, "multi-user.target.wants"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(units, "inside.service"), []byte(unit), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("../inside.service", filepath.Join(units, "multi-user.target.wants/inside.service")); err != nil {
		t.Fatal(err)
	}
	// Two machines cannot share the control group of the tests.
	lock, err := os.Create(filepath.Join(os.TempDir(), "replicante-test-machine.lock"))
	if err == nil {
		defer lock.Close()
		err = syscall.Flock(int(lock.Fd()), syscall.LOCK_EX)
	}
	if err != nil {
		t.Fatalf("wait for other machines: %v", err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), machineTimeout)
	defer cancel()
	var output []byte
	for rebooted := true; rebooted; {
		boot := exec.CommandContext(ctx, "systemd-nspawn", "-q", "-D", root, "-b", "--register=no", "--keep-unit", "--private-network")
		boot.Env = append(os.Environ(), "SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1")
		boot.Cancel = func() error { return boot.Process.Signal(os.Interrupt) }
		output, _ = boot.CombinedOutput()
		rebooted = boot.ProcessState.ExitCode() == 133 // systemd-nspawn exits with 133 when the container reboots
	}

	text, err := os.ReadFile(filepath.Join(root, "root/result"))
	if err != nil || !strings.HasSuffix(string(text), "complete=yes\n") {
		t.Fatalf("the machine did not complete: %v\n%s\n%s", errors.Join(ctx.Err(), err), text, output)
	}
	var lines []string
	for line := range strings.Lines(string(text)) {
		if !strings.HasPrefix(line, "#") {
			lines = append(lines, strings.TrimSpace(line))
		}
	}
	return strings.Join(lines, "\n"), string(text)
}
