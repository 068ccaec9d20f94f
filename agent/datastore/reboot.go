package datastore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/machine"
	"github.com/replicante-io/playbooks/agent/internal/units"
	"github.com/replicante-io/playbooks/internal/retry"
)

// inhibitorTimeout is how long a reboot waits for the programs that block a shutdown.
const inhibitorTimeout = 10 * time.Minute

// reboot returns once the reboot has been ordered. The agent completes the pending work after the machine has booted.
func (w *work) reboot(ctx context.Context) error {
	if err := w.leaveForReboot(ctx); err != nil {
		return err
	}
	order := &stop{Step: w.call.Step(), BootID: machine.BootID(), Until: time.Now().Add(rebootTimeout)}
	if err := w.pending.change(func(p *pendingWork) { p.Stop = order }); err != nil {
		return err
	}
	var err error
	if name := w.file.Replace.Reboot; name != "" {
		err = w.call.Command(ctx, name)
	} else {
		w.call.Say("rebooting")
		err = w.systemd.Reboot(ctx)
	}
	if err != nil && !w.closesSoon() {
		return errors.Join(err, w.forgetStop())
	}
	return nil
}

// closesSoon reports whether the agent starts to shut down within a few seconds. A successful reboot can kill the command or the
// systemd call that ordered it, so an error alone does not prove that the reboot failed.
func (w *work) closesSoon() bool {
	select {
	case <-w.call.Closing():
		return true
	case <-time.After(3 * time.Second):
		return false
	}
}

// leaveForReboot prepares the datastore for a stop, and returns at a moment when nothing blocks a shutdown. An installation can begin
// during the hand-over. The preparation is then repeated after the wait, because the server's role may have changed.
func (w *work) leaveForReboot(ctx context.Context) error {
	deadline := time.Now().Add(inhibitorTimeout)
	before, _ := w.server.check(ctx) // if the check fails, the status is UNKNOWN
	for {
		began := time.Now()
		if err := w.installer().AwaitIdle(ctx); err != nil {
			return err
		}
		if err := w.awaitInhibitors(ctx, deadline); err != nil {
			return err
		}
		if time.Since(began) >= time.Second { // the run's own check is outdated
			if _, err := w.awaitSafe(ctx, before.UnsafeToStop() != ""); err != nil {
				return err
			}
		}
		if _, err := w.leave(ctx); err != nil {
			return err
		}
		if why, err := w.inhibited(ctx); why == "" {
			return err
		}
	}
}

func (w *work) awaitInhibitors(ctx context.Context, deadline time.Time) error {
	defer w.progress.say("")()
	for {
		why, err := w.inhibited(ctx)
		if why == "" {
			return err
		}
		w.progress.say(why)
		if time.Now().After(deadline) || !retry.Sleep(ctx, time.Second) {
			return fmt.Errorf("%s. See systemd-inhibit --list on the node, let that work end, and retry the run", why)
		}
	}
}

// inhibited names the processes that block a shutdown, or returns "". It omits an inhibitor's own description, which can be a command
// line with a password. A command in replace.reboot deals with inhibitors itself.
func (w *work) inhibited(ctx context.Context) (string, error) {
	if w.file.Replace.Reboot != "" {
		return "", nil
	}
	pids, err := units.ShutdownBlockers(ctx)
	if err != nil {
		return "", fmt.Errorf("check whether a program blocks the reboot: %w", err)
	}
	if len(pids) == 0 {
		return "", nil
	}
	var names []string
	for _, pid := range pids {
		name := machine.Name(pid)
		if unit := machine.Service(pid); unit != "" {
			name += " in " + unit
		}
		names = append(names, fmt.Sprintf("process %d (%s)", pid, name))
	}
	return "the reboot is blocked by " + machine.Some(names), nil
}
