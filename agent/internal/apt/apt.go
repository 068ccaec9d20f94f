// Package apt plans and installs upgrades of Debian packages.
//
// Whatever changes the machine runs as a service of its own, outside the agent's sandbox. Nothing here ever stops it: it survives a cancel, a
// timeout and the agent. It keeps configuration files, removes nothing, respects holds, and lets needrestart restart nothing.
package apt

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/units"
	"github.com/replicante-io/playbooks/internal/retry"
)

// unit is the service in which apt runs. It has one name, so that a later attempt, or another agent of this machine, finds it.
const unit = "replicante-apt.service"

// Apt is the apt of this machine.
type Apt struct {
	Systemd *units.Manager
	Dir     string                // for its log and its pins
	Run     func(*exec.Cmd) error // runs a child of this process
}

var (
	environment = []string{"DEBIAN_FRONTEND=noninteractive", "APT_LISTCHANGES_FRONTEND=none", "UCF_FORCE_CONFFOLD=1", "LC_ALL=C.UTF-8",
		"NEEDRESTART_MODE=l", "NEEDRESTART_SUSPEND=1"}
	safely = []string{"-q", "-y", "--no-remove", "-o", "DPkg::Lock::Timeout=600", "-o", "Dpkg::Use-Pty=0",
		"-o", "Dpkg::Options::=--force-confdef", "-o", "Dpkg::Options::=--force-confold"}
)

// Update reads the lists of packages again. It fails if any cannot be read: a stale list would hide updates.
func (a *Apt) Update(ctx context.Context, out io.Writer) error {
	return untilUnlocked(ctx, func() error { return a.change(ctx, out, "-q", "-o", "APT::Update::Error-Mode=any", "update") })
}

// Download downloads the packages of a plan.
func (a *Apt) Download(ctx context.Context, out io.Writer, plan Plan) error {
	return untilUnlocked(ctx, func() error {
		return a.change(ctx, out, slices.Concat(safely, []string{"--download-only"}, plan.args)...)
	})
}

// Install carries a plan out.
func (a *Apt) Install(ctx context.Context, out io.Writer, plan Plan) error {
	return a.change(ctx, out, slices.Concat(safely, plan.args)...)
}

// untilUnlocked repeats try for a while if another apt has a lock. apt itself waits only for that of dpkg.
func untilUnlocked(ctx context.Context, try func() error) error {
	for range 60 {
		if err := try(); err == nil || !strings.Contains(err.Error(), "Could not get lock") || !retry.Sleep(ctx, 10*time.Second) {
			return err
		}
	}
	return try()
}

// AwaitIdle waits for an apt that an earlier attempt has left running. Without systemd there is none.
func (a *Apt) AwaitIdle(ctx context.Context, out io.Writer) error {
	unlock, err := lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	return a.awaitIdle(ctx, out)
}

// lock keeps the other agents of this machine away from the service. An agent that may not write the file cannot start that either.
func lock(ctx context.Context) (unlock func(), err error) {
	file, err := os.OpenFile("/run/replicante-apt.lock", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return func() {}, nil
	}
	for errors.Is(syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
		if !retry.Sleep(ctx, time.Second) {
			return nil, errors.Join(errors.New("another agent of this machine uses apt"), file.Close())
		}
	}
	return func() { _ = file.Close() }, nil
}

func (a *Apt) awaitIdle(ctx context.Context, out io.Writer) error {
	if u, err := a.Systemd.Unit(ctx, unit); err != nil || !u.Loaded {
		return nil
	} else if !ended(u) {
		fmt.Fprintln(out, "waiting for the apt that runs in "+unit)
	}
	if _, err := a.Systemd.Await(ctx, unit, ended); err != nil {
		return err
	}
	return a.Systemd.Remove(ctx, unit)
}

func ended(u units.Unit) bool { return u.Stopped() || !u.Busy && u.Sub == "exited" }

// change runs apt-get in its service, and copies what it prints. If ctx ends, apt goes on.
func (a *Apt) change(ctx context.Context, out io.Writer, args ...string) error {
	program, err := exec.LookPath("apt-get")
	if err != nil {
		return fmt.Errorf("%w; without apt, name commands in datastore.replace", err)
	}
	unlock, err := lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	if err := a.awaitIdle(ctx, out); err != nil {
		return err
	}
	log, err := os.OpenFile(filepath.Join(a.Dir, "apt.log"), os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	fmt.Fprintln(out, "apt-get "+strings.Join(args, " "))
	proxies := slices.DeleteFunc(os.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(strings.ToLower(variable), "=")
		return !strings.HasSuffix(name, "_proxy")
	})
	if err := a.Systemd.Launch(ctx, unit, "apt for the Replicante agent", log.Name(), append([]string{program}, args...), slices.Concat(environment, proxies)); err != nil {
		return fmt.Errorf("start apt in %s: %w", unit, err)
	}
	u, err := a.Systemd.Await(ctx, unit, func(u units.Unit) bool {
		_, _ = io.Copy(out, log) // the result does not depend on it
		return ended(u)
	})
	if err != nil {
		return fmt.Errorf("apt goes on in %s: %w", unit, err)
	}
	if u.Result != "success" || !u.Loaded {
		printed, _ := os.ReadFile(log.Name())
		err = fmt.Errorf("apt-get ended with exit status %d%s", u.ExitStatus, errorLines(printed))
	}
	return errors.Join(err, a.Systemd.Remove(ctx, unit))
}

// ask runs a program that changes nothing, and returns its lines.
func (a *Apt) ask(ctx context.Context, program string, args ...string) ([]string, error) {
	var stdout, stderr bytes.Buffer
	command := exec.CommandContext(ctx, program, args...)
	command.Env, command.Stdout, command.Stderr = append(os.Environ(), environment...), &stdout, &stderr
	if err := a.Run(command); err != nil {
		return nil, fmt.Errorf("%s: %w%s", program, err, errorLines(append(stdout.Bytes(), stderr.Bytes()...)))
	}
	return strings.Split(strings.TrimSpace(stdout.String()), "\n"), nil
}

// errorLines returns the first errors that apt or dpkg have printed, each after a colon.
func errorLines(printed []byte) (text string) {
	found := 0
	for line := range strings.Lines(string(printed)) {
		if found < 3 && (strings.HasPrefix(line, "E: ") || strings.HasPrefix(line, "dpkg: error") || strings.Contains(line, " Depends: ")) {
			text += ": " + strings.TrimSpace(strings.TrimPrefix(line, "E: "))
			found++
		}
	}
	return text
}
