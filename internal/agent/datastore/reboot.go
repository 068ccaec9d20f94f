package datastore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

// inhibitorTimeout is how long a reboot waits for the programs that block a shutdown.
const inhibitorTimeout = 10 * time.Minute

// reboot returns once the reboot has been ordered. The agent completes the pending work after the machine has booted.
func (a *attempt) reboot(ctx context.Context) error {
	stops := pathsOf(a.neighbours())
	if machine.HasControlPlane() {
		stops = append(stops, record.ControlPlane)
	}
	if err := a.postponeUnlessHeld(stops); err != nil {
		return err
	}
	if err := a.leaveForReboot(ctx); err != nil {
		return err
	}
	// At a shutdown, an engine would give the server only seconds.
	if err := a.stopRecorded(ctx, a.supervisor, a.server.latest.Load().PID, true); err != nil {
		return err
	}
	if err := a.stopContainers(ctx, true); err != nil {
		return err
	}
	order := &stop{Step: a.call.Step(), BootID: machine.BootID(), Until: time.Now().Add(rebootTimeout)}
	if err := a.pending.change(func(p *pendingWork) { p.Stop = order }); err != nil {
		return err
	}
	var err error
	if name := a.file.Replace.Reboot; name != "" {
		err = a.call.Command(ctx, name)
	} else {
		a.call.Say("rebooting")
		err = a.host.Reboot(ctx)
	}
	if err != nil && !a.closesSoon() {
		return errors.Join(err, a.forgetStop())
	}
	return nil
}

// closesSoon reports whether the agent starts to shut down within a few seconds. A successful reboot can kill the command or the
// systemd call that ordered it, so an error alone does not prove that the reboot failed.
func (a *attempt) closesSoon() bool {
	select {
	case <-a.call.Closing():
		return true
	case <-time.After(3 * time.Second):
		return false
	}
}

// leaveForReboot prepares the datastore for a stop, and returns at a moment when nothing blocks a shutdown. An installation can begin
// during the hand-over. The preparation is then repeated after the wait, because the server's role may have changed.
func (a *attempt) leaveForReboot(ctx context.Context) error {
	deadline := time.Now().Add(inhibitorTimeout)
	before, _ := a.server.check(ctx) // if the check fails, the status is UNKNOWN
	for {
		began := time.Now()
		if err := a.installer().AwaitIdle(ctx); err != nil {
			return err
		}
		if err := a.awaitInhibitors(ctx, deadline); err != nil {
			return err
		}
		if time.Since(began) >= time.Second { // the run's own check is outdated
			if a.args.Held != nil && len(*a.args.Held) > 0 { // and only the run can repeat it for the neighbours
				return a.postpone(errors.New("the reboot has had to wait, so the run checks the machine's other nodes again"))
			}
			if _, err := a.awaitSafe(ctx, before.Has(driver.Unsafe)); err != nil {
				return err
			}
		}
		if _, err := a.leave(ctx); err != nil {
			return err
		}
		if why, err := a.inhibited(ctx); why == "" {
			return err
		}
	}
}

func (a *attempt) awaitInhibitors(ctx context.Context, deadline time.Time) error {
	defer a.progress.say("")()
	for {
		why, err := a.inhibited(ctx)
		if why == "" {
			return err
		}
		a.progress.say(why)
		if time.Now().After(deadline) || !retry.Sleep(ctx, time.Second) {
			return fmt.Errorf("%s. See systemd-inhibit --list on the node, let that work end, and retry the run", why)
		}
	}
}

// inhibited names the processes that block a shutdown, or returns "". It omits an inhibitor's own description, which can be a command
// line with a password. A command in replace.reboot deals with inhibitors itself.
func (a *attempt) inhibited(ctx context.Context) (string, error) {
	if a.file.Replace.Reboot != "" {
		return "", nil
	}
	pids, err := a.host.ShutdownBlockers(ctx)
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
