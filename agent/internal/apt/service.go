package apt

import (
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

// unit is the service in which apt runs. Its name is fixed, so that a later attempt or another agent on this machine can find it.
const unit = "replicante-apt.service"

// lockTimeout is how long an action waits for the locks that other programs hold.
const lockTimeout = 10 * time.Minute

// AwaitIdle waits until no apt or dpkg is running on the machine, whether an earlier attempt or somebody else started it.
func (a *Apt) AwaitIdle(ctx context.Context) error {
	release, err := a.acquire(ctx, time.Now().Add(lockTimeout))
	if err == nil {
		release()
	}
	return err
}

// acquire waits until apt and dpkg are idle. It locks out the other agents on this machine until release() is called.
func (a *Apt) acquire(ctx context.Context, deadline time.Time) (release func(), err error) {
	defer a.Action.Wait("")
	if release, err = a.lock(ctx); err != nil {
		return nil, err
	}
	if err = a.awaitService(ctx); err == nil {
		err = a.awaitLocks(ctx, deadline)
	}
	if err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// lock takes the lock that the agents on this machine share. It does nothing if the lock file is not writable, because the agent
// then cannot start the service either.
func (a *Apt) lock(ctx context.Context) (unlock func(), err error) {
	file, err := os.OpenFile("/run/replicante-apt.lock", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return func() {}, nil
	}
	for errors.Is(syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
		const why = "another agent of this machine uses apt"
		a.Action.Wait(why)
		if !retry.Sleep(ctx, time.Second) {
			return nil, errors.Join(errors.New(why), file.Close())
		}
	}
	return func() { _ = file.Close() }, nil
}

// awaitService waits for an apt service that an earlier attempt left running. Without systemd, there is nothing to wait for. The
// service's result is ignored, because the caller asks dpkg what is installed.
func (a *Apt) awaitService(ctx context.Context) error {
	if u, err := a.Systemd.Unit(ctx, unit); err != nil || !u.Loaded {
		return nil
	} else if !ended(u) {
		a.Action.Wait("apt is still running from an earlier attempt, in " + unit)
	}
	if _, err := a.Systemd.Await(ctx, unit, ended); err != nil {
		return err
	}
	return a.Systemd.Remove(ctx, unit)
}

func (a *Apt) awaitLocks(ctx context.Context, deadline time.Time) error {
	for {
		held := heldLock(locks)
		if held == "" {
			return nil
		}
		a.Action.Wait(held)
		if time.Now().After(deadline) || !retry.Sleep(ctx, time.Second) {
			return fmt.Errorf("%s. Let that process end, and retry the run", held)
		}
	}
}

func ended(u units.Unit) bool { return u.Stopped() || !u.Busy && u.Sub == "exited" }

// change runs apt-get in its service as soon as the machine's locks are free. The error is a *failure if apt has run and failed.
func (a *Apt) change(ctx context.Context, args ...string) error {
	_, err := a.changeAndRead(ctx, args...)
	return err
}

// changeAndRead runs apt-get in its service once the locks are free, and returns its output.
func (a *Apt) changeAndRead(ctx context.Context, args ...string) (printed string, err error) {
	for deadline := time.Now().Add(lockTimeout); ; {
		release, err := a.acquire(ctx, deadline)
		if err != nil {
			return "", err
		}
		printed, err := a.launch(ctx, args)
		release()
		overtaken := err != nil && strings.Contains(printed, "E: Could not get lock") // another program took the lock first
		if !overtaken || time.Now().After(deadline) || !retry.Sleep(ctx, time.Second) {
			return printed, err
		}
	}
}

// launch runs apt-get in its service, and copies the output to the action. It does not start apt after ctx has ended. Once apt has
// started, launch waits for it regardless of ctx.
func (a *Apt) launch(ctx context.Context, args []string) (printed string, err error) {
	program, err := exec.LookPath("apt-get")
	if err != nil {
		return "", withoutApt(err)
	}
	if err := ctx.Err(); err != nil {
		return "", err
	}
	ctx, cancel := a.Action.Outlast(ctx)
	defer cancel()
	log, err := os.OpenFile(filepath.Join(a.Dir, "apt.log"), os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return "", err
	}
	defer log.Close()
	fmt.Fprintln(a.Action, "apt-get "+strings.Join(args, " "))
	proxies := slices.DeleteFunc(os.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(strings.ToLower(variable), "=")
		return !strings.HasSuffix(name, "_proxy")
	})
	if err := a.Systemd.Launch(ctx, unit, "apt for the Replicante agent", log.Name(), append([]string{program}, args...), slices.Concat(environment, proxies)); err != nil {
		return "", fmt.Errorf("start apt in %s: %w", unit, err)
	}
	shown := &journalFilter{to: a.Action}
	defer shown.flush()
	u, err := a.Systemd.Await(ctx, unit, func(u units.Unit) bool {
		_, _ = io.Copy(shown, log) // a failed copy does not affect the result
		return ended(u)
	})
	if err != nil {
		return "", fmt.Errorf("apt goes on in %s: %w", unit, err)
	}
	output, err := os.ReadFile(log.Name())
	printed = string(output)
	switch {
	case !u.Loaded:
		err = &failure{errors.New("somebody has stopped " + unit), printed}
	case u.Result != "success":
		err = &failure{errors.New("apt-get has " + u.End()), printed}
	}
	if removal := a.Systemd.Remove(ctx, unit); err == nil {
		err = removal
	}
	return printed, err
}
