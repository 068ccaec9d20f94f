package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
)

// waitTimeout is how long a machine may take to boot, or a program to become ready, on a busy host.
const waitTimeout = 5 * time.Minute

// Machine is one simulated machine. Its methods are not safe for concurrent use.
type Machine struct {
	Name    string
	Address string

	lab     *Lab
	closed  bool             // true if the firewall drops inbound connections, even after a reboot
	process *cluster.Process // systemd-nspawn
	init    int              // process id of its systemd
}

// Add creates a machine from the base image, but does not boot it.
func (l *Lab) Add(ctx context.Context, name, address string) (*Machine, error) {
	m := &Machine{Name: name, Address: address, lab: l}
	if err := errors.Join(m.makeDisk(ctx), m.mountDisk(ctx), os.MkdirAll(m.journal(), 0o755)); err != nil {
		return nil, err
	}
	id := fmt.Sprintf("%032x\n", time.Now().UnixNano())
	return m, errors.Join(
		m.Write("/etc/machine-id", id, 0o444),
		m.Write("/etc/hostname", name+"\n", 0o644),
		run(ctx, "cp", l.hosts(), filepath.Join(m.Root(), "etc/hosts")),
		m.Write("/etc/systemd/journald.conf.d/lab.conf", "[Journal]\nSyncIntervalSec=5s\nRateLimitBurst=0\n", 0o644))
}

// journal returns the directory of the machine's systemd journal.
func (m *Machine) journal() string { return filepath.Join(m.lab.dir, "journal", m.Name) }

// Write writes a file on the disk of the machine.
func (m *Machine) Write(path, text string, mode os.FileMode) error {
	file := filepath.Join(m.Root(), path)
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return errors.Join(os.WriteFile(file, []byte(text), mode), os.Chmod(file, mode))
}

// PowerOn boots the machine, and returns when its services have been started.
func (m *Machine) PowerOn(ctx context.Context) error {
	if err := m.plugIn(ctx); err != nil {
		return err
	}
	if m.closed {
		if err := m.ClosePorts(ctx); err != nil {
			return err
		}
	}
	group := filepath.Join(groupsOf("/sys/fs/cgroup", m.lab.dir), m.Name)
	if err := os.MkdirAll(group, 0o755); err != nil {
		return err
	}
	// Run nspawn in the machine's own cgroup. Unmount the other machines' disks first, or they would stay busy while this machine
	// runs.
	start := fmt.Sprintf("for other in $(grep -o ' %s/disks/[^ ]*' /proc/self/mounts | grep -v ' %s'); do umount -l $other; done; "+
		"echo 0 > %s/cgroup.procs && exec systemd-nspawn -q -D %s -b -M %s --register=no --keep-unit --link-journal=no --resolv-conf=off --timezone=off"+
		" --system-call-filter=@memlock"+
		" --network-namespace-path=/run/netns/%s --bind=%s --bind=%s:/var/log/journal --bind-ro=%s:/srv/replicante", m.lab.dir, m.disk(), group, m.Root(), m.Name, m.Name, m.lab.Shared(), m.journal(), m.lab.packages)
	for _, dir := range m.lab.Programs {
		start += " --bind-ro=" + dir
	}
	if m.lab.Engines || m.lab.AddsAddresses {
		start += " --capability=CAP_NET_ADMIN"
	}
	if m.lab.Engines {
		start += " --system-call-filter=@keyring --system-call-filter=bpf"
		for _, name := range []string{"docker", "containers"} { // the engines cannot put their overlays on the root's overlay
			dir := filepath.Join(m.disk(), name)
			if err := os.MkdirAll(dir, 0o755); err != nil {
				return err
			}
			start += " --bind=" + dir + ":/var/lib/" + name
		}
	}
	var err error
	m.process, err = cluster.StartProcess(filepath.Join(m.lab.dir, m.Name+".console"), []string{"SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1", "SYSTEMD_NSPAWN_API_VFS_WRITABLE=network"},
		"unshare", "--mount", "/bin/sh", "-c", start)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for {
		if m.init == 0 {
			m.init = m.findInit()
		}
		var state string
		if m.init != 0 {
			if state, err = m.Run(ctx, "systemctl is-system-running --wait"); strings.Contains(state, "running") || strings.Contains(state, "degraded") {
				return nil
			} else if strings.Contains(state, "maintenance") {
				return ErrEmergency
			}
		}
		select {
		case <-m.process.Done():
			return fmt.Errorf("%s does not boot:\n%s", m.Name, m.process.LogTail())
		default:
		}
		if !retry.Sleep(ctx, 50*time.Millisecond) {
			return fmt.Errorf("%s has not booted: %w\n%s", m.Name, errors.Join(ctx.Err(), err), m.process.LogTail())
		}
	}
}

// ErrEmergency means that a machine has stopped its boot in emergency mode.
var ErrEmergency = errors.New("the machine has booted into emergency mode")

// findInit returns the PID of the machine's systemd, which is a child of nspawn. It returns 0 if systemd has not started yet.
func (m *Machine) findInit() int {
	stats, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, file := range stats {
		stat, err := os.ReadFile(file)
		if err != nil {
			continue // the process has exited
		}
		name, rest, _ := strings.Cut(string(stat), ") ")
		if fields := strings.Fields(rest); len(fields) > 1 && fields[1] == strconv.Itoa(m.process.Pid()) && strings.HasSuffix(name, "(systemd") {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			return pid
		}
	}
	return 0
}

// PowerOff simulates a power failure. The network goes silent, all processes die, and unflushed data is lost. PowerOff returns the
// time at which the network went silent.
func (m *Machine) PowerOff(ctx context.Context) (off time.Time, err error) {
	err = m.unplug(ctx)
	off = time.Now()
	err = errors.Join(err, m.loseUnwritten())
	if killed := unix.Kill(m.init, syscall.SIGKILL); killed != nil {
		return off, errors.Join(err, os.NewSyscallError("kill "+m.Name, killed))
	}
	<-m.process.Done()
	return off, errors.Join(err, m.forgetBoot(ctx), m.unmountDisk(ctx), m.mountDisk(ctx))
}

// Discard powers the machine off for good, and frees the memory of its disk.
func (m *Machine) Discard(ctx context.Context) error {
	if _, err := m.PowerOff(ctx); err != nil {
		return err
	}
	return errors.Join(m.unmountDisk(ctx), os.Remove(m.disk()+".img"))
}

// AwaitReboot waits until the machine has shut itself down, and boots it again.
func (m *Machine) AwaitReboot(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return fmt.Errorf("%s has not shut down: %w", m.Name, ctx.Err())
	case <-m.process.Done():
	}
	if err := m.forgetBoot(ctx); err != nil {
		return err
	}
	return m.PowerOn(ctx)
}

// forgetBoot removes the network interface of a machine whose processes have ended.
func (m *Machine) forgetBoot(ctx context.Context) error {
	m.init = 0
	return errors.Join(run(ctx, "ip", "link", "delete", m.port()), run(ctx, "ip", "netns", "delete", m.Name))
}

// Command prepares a shell command that runs on the machine as root, in /root.
func (m *Machine) Command(ctx context.Context, command string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "nsenter", "-t", strconv.Itoa(m.init), "-a", "/bin/sh", "-c", "cd; "+command)
	cmd.Env = []string{"HOME=/root", "USER=root", "LANG=C.UTF-8", "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}
	return cmd
}

// Run runs a shell command on the machine as root, and returns what it printed.
func (m *Machine) Run(ctx context.Context, command string) (string, error) {
	text, err := output(m.Command(ctx, command))
	if err != nil {
		return text, fmt.Errorf("%s: %w", m.Name, err)
	}
	return text, nil
}
