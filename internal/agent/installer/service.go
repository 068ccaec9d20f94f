package installer

import (
	"bytes"
	"cmp"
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

	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/agent/units"
	"github.com/replicante-io/playbooks/internal/retry"
)

// Tool runs the commands of one package manager.
type Tool struct {
	Config
	Name        string // such as "apt"
	Program     string // such as "apt-get"
	Environment []string
	// LockTaken is the text that Program prints if another program has its lock.
	LockTaken string
	// HeldLock describes a lock of the package manager that some program holds now. It returns "" if all locks are free.
	HeldLock func() string
	// ErrorLines finds the errors in a command's output.
	ErrorLines func(printed string) []string
}

// Log returns the path of the file with the output of the last Change.
func (t *Tool) Log() string { return filepath.Join(t.Dir, t.Name+".log") }

// services returns the units in which Program may run. Their names are fixed, so that a later attempt or another agent can find them.
// There are several, because systemd keeps a unit for as long as a daemon lives that an installation has left behind.
func (t *Tool) services() []string {
	const count = 16
	names := []string{"replicante-" + t.Name + ".service"}
	for i := 2; i <= count; i++ {
		names = append(names, fmt.Sprintf("replicante-%s-%d.service", t.Name, i))
	}
	return names
}

func (t *Tool) freeService(ctx context.Context) (string, error) {
	for _, unit := range t.services() {
		if u, err := t.Systemd.Unit(ctx, unit); err != nil || !u.Loaded { // Launch reports a failure of systemd
			return unit, nil
		}
	}
	return "", reason.Errorf("earlier installations have left too many processes behind").
		Advise("see systemctl status 'replicante-%s*'", t.Name)
}

// Query runs a read-only command, and returns the lines of its output. If the error wraps a Failure, Query returns the lines too.
func (t *Tool) Query(ctx context.Context, program string, args ...string) ([]string, error) {
	var stdout, stderr bytes.Buffer
	command := exec.CommandContext(ctx, program, args...)
	command.Env, command.Stdout, command.Stderr = append(os.Environ(), t.Environment...), &stdout, &stderr
	err := t.Run(command)
	if errors.Is(err, exec.ErrNotFound) {
		return nil, notInstalled(err)
	} else if err != nil {
		err = fmt.Errorf("%s: %w", program, &Failure{err, t.ErrorLines(stdout.String() + stderr.String())})
	}
	return strings.Split(strings.TrimSpace(stdout.String()), "\n"), err
}

func notInstalled(err error) error {
	return reason.Errorf("%w", err).Advise("without apt or dnf, name commands in datastore.replace")
}

// Fetch runs Program to download the packages of a plan. The options come before the plan's arguments.
func (t *Tool) Fetch(ctx context.Context, plan Plan, options ...string) error {
	if len(plan.Changes) == 0 {
		return nil
	}
	_, err := t.Change(ctx, slices.Concat(options, plan.Args)...)
	if Failed(err) {
		return fmt.Errorf("%s cannot download the packages: %w. Nothing was installed. Correct the cause, and retry the run", t.Name, err)
	}
	return err
}

// AwaitConsistent waits until the package manager is idle, and calls read(). It fails if read() finds an unfinished installation. The advice
// is the start of a sentence, such as "Run dpkg --configure -a".
func (t *Tool) AwaitConsistent(ctx context.Context, read func() (unfinished, advice string, err error)) error {
	for {
		if err := t.AwaitIdle(ctx); err != nil {
			return err
		}
		unfinished, advice, err := read()
		if err != nil || unfinished == "" {
			return err
		}
		if t.HeldLock() == "" { // otherwise another program has just begun to install
			return fmt.Errorf("an earlier installation is not finished: %s. %s on the node, and retry the run", unfinished, advice)
		}
	}
}

// lockTimeout is how long an action waits for the locks that other programs hold.
const lockTimeout = 10 * time.Minute

// AwaitIdle implements a method of Installer.
func (t *Tool) AwaitIdle(ctx context.Context) error {
	release, err := t.acquire(ctx, time.Now().Add(lockTimeout))
	if err == nil {
		release()
	}
	return err
}

// acquire waits until the package manager is idle. It locks out the other agents on this machine until release() is called.
func (t *Tool) acquire(ctx context.Context, deadline time.Time) (release func(), err error) {
	defer t.Action.Wait("")
	if release, err = t.lock(ctx); err != nil {
		return nil, err
	}
	if err = t.awaitService(ctx); err == nil {
		err = t.awaitLocks(ctx, deadline)
	}
	if err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// lock takes the lock that the agents on this machine share. It does nothing if the lock file is not writable, because the agent
// then cannot start the service either.
func (t *Tool) lock(ctx context.Context) (unlock func(), err error) {
	file, err := os.OpenFile("/run/replicante-"+t.Name+".lock", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return func() {}, nil
	}
	for errors.Is(syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
		why := "another agent of this machine uses " + t.Name
		t.Action.Wait(why)
		if !retry.Sleep(ctx, time.Second) {
			return nil, errors.Join(errors.New(why), file.Close())
		}
	}
	return func() { _ = file.Close() }, nil
}

// awaitService waits for a service that an earlier attempt left running. Without systemd, there is nothing to wait for. The
// service's result is ignored, because the caller asks the package database what is installed.
func (t *Tool) awaitService(ctx context.Context) error {
	for _, unit := range t.services() {
		switch u, err := t.Systemd.Unit(ctx, unit); {
		case err != nil:
			return nil
		case !u.Loaded:
			continue
		case !ended(u):
			t.Action.Wait(t.Name + " is still running from an earlier attempt, in " + unit)
		}
		if _, err := t.Systemd.Await(ctx, unit, ended); err != nil {
			return err
		}
		if err := t.Systemd.Remove(ctx, unit); err != nil {
			return err
		}
	}
	return nil
}

func (t *Tool) awaitLocks(ctx context.Context, deadline time.Time) error {
	for {
		held := t.HeldLock()
		if held == "" {
			return nil
		}
		t.Action.Wait(held)
		if time.Now().After(deadline) || !retry.Sleep(ctx, time.Second) {
			return fmt.Errorf("%s. Let that process end, and retry the run", held)
		}
	}
}

func ended(u units.Unit) bool { return u.Stopped() || !u.Busy && u.Sub == "exited" }

// Change runs Program in its service as soon as the machine's locks are free, and returns its output. The error is a *Failure if the
// program has run and failed.
func (t *Tool) Change(ctx context.Context, args ...string) (printed string, err error) {
	for deadline := time.Now().Add(lockTimeout); ; {
		release, err := t.acquire(ctx, deadline)
		if err != nil {
			return "", err
		}
		printed, err := t.launch(ctx, args)
		release()
		overtaken := err != nil && strings.Contains(printed, t.LockTaken) // another program took the lock first
		if !overtaken || time.Now().After(deadline) || !retry.Sleep(ctx, time.Second) {
			return printed, err
		}
	}
}

// launch runs Program in its service, and copies the output to the action. It starts nothing after ctx has ended. Once the program has
// started, launch waits for it regardless of ctx.
func (t *Tool) launch(ctx context.Context, args []string) (printed string, err error) {
	program, err := exec.LookPath(t.Program)
	if err != nil {
		return "", notInstalled(err)
	}
	unit, err := t.freeService(ctx)
	if err := cmp.Or(ctx.Err(), err); err != nil {
		return "", err
	}
	ctx, cancel := t.Action.Outlast(ctx)
	defer cancel()
	log, err := os.OpenFile(t.Log(), os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return "", err
	}
	defer log.Close()
	fmt.Fprintln(t.Action, t.Program+" "+strings.Join(args, " "))
	proxies := slices.DeleteFunc(os.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(strings.ToLower(variable), "=")
		return !strings.HasSuffix(name, "_proxy")
	})
	if err := t.Systemd.Launch(ctx, unit, t.Name+" for the Replicante agent", log.Name(), append([]string{program}, args...), slices.Concat(t.Environment, proxies)); err != nil {
		return "", fmt.Errorf("start %s in %s: %w", t.Name, unit, err)
	}
	shown := &journalFilter{to: t.Action, log: filepath.Base(t.Log())}
	defer shown.flush()
	u, err := t.Systemd.Await(ctx, unit, func(u units.Unit) bool {
		_, _ = io.Copy(shown, log) // a failed copy does not affect the result
		return ended(u)
	})
	if err != nil {
		return "", fmt.Errorf("%s is still running in unit %s: %w", t.Name, unit, err)
	}
	output, err := os.ReadFile(log.Name())
	printed = string(output)
	switch {
	case !u.Loaded || u.Active == "inactive":
		err = &Failure{errors.New("somebody has stopped " + unit), t.ErrorLines(printed)}
	case u.Result != "success":
		err = &Failure{errors.New(t.Program + " has " + u.End()), t.ErrorLines(printed)}
	}
	if removal := t.Systemd.Remove(ctx, unit); err == nil {
		err = removal
	}
	return printed, err
}
