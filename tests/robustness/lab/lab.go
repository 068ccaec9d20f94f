// Package lab runs an installation on simulated machines. Each machine boots systemd, and has its own disk and network address.
// Tests cut the machines' power or network, or exhaust their disk space or memory. Package validate then checks the result. Command
// chaos injects the same faults at random.
//
// A machine is a systemd-nspawn container, so it shares the host's kernel and clock.
package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Lab is a network with machines.
type Lab struct {
	// DiskSize is the capacity in bytes of the machines that are added next, if it is not 0.
	DiskSize int64
	// Programs are directories of the host that the machines can read, at the same path.
	Programs []string
	// Engines lets the machines run Docker and Podman.
	Engines bool
	// AddsAddresses lets the units of a machine change its own network.
	AddsAddresses bool

	dir      string // holds all files that are not on a machine's disk
	base     string // root directory that all machines begin with
	packages string // directory that the machines see as /srv/replicante
}

// New creates the lab's network. It must be called in the process that Enter has started. base is a root directory built by
// tools/machine, packages is an apt repository, and hosts maps host names to addresses.
func New(ctx context.Context, base, packages string, hosts map[string]string) (*Lab, error) {
	if !Inside() {
		return nil, errors.New("this process has to be started by Enter")
	}
	l := &Lab{dir: os.Getenv(dirVariable), base: base, packages: packages}
	if err := prepare(l.dir); err != nil {
		return nil, err
	}
	if err := os.Mkdir(l.Shared(), 0o755); err != nil {
		return nil, err
	}
	var names strings.Builder
	names.WriteString("127.0.0.1 localhost\n")
	for name, address := range hosts {
		fmt.Fprintf(&names, "%s %s\n", address, name)
	}
	if err := os.WriteFile(l.hosts(), []byte(names.String()), 0o644); err != nil {
		return nil, err
	}
	return l, errors.Join(run(ctx, "mount", "--bind", l.hosts(), "/etc/hosts"), l.makeBridge(ctx))
}

// Shared returns a directory that all machines mount at the same path. Its files are not on the machines' disks.
func (l *Lab) Shared() string { return filepath.Join(l.dir, "shared") }

func (l *Lab) hosts() string { return filepath.Join(l.dir, "hosts") }

// run runs a program. If the program fails, the error includes its output.
func run(ctx context.Context, name string, args ...string) error {
	_, err := output(exec.CommandContext(ctx, name, args...))
	return err
}

func output(cmd *exec.Cmd) (string, error) {
	text, err := cmd.CombinedOutput()
	if err != nil {
		return string(text), fmt.Errorf("%s: %w\n%s", strings.Join(cmd.Args, " "), err, text)
	}
	return string(text), nil
}
