package datastore

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/entries"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/failpoint"
)

// An engine starts no container that somebody has stopped, and under the policy unless-stopped not even at a boot. So the agent records each
// container before it stops it. If the action does not start that container again, the status checks do.

// stopped records that the agent has ordered the stop of a container.
type stopped struct {
	supervisor.Ref
	RunID string    `json:"run_id"`            // of the start that is to end
	Until time.Time `json:"until"`             // after this time, the agent assumes that the stop will never happen
	Boot  string    `json:"boot_id,omitempty"` // set if it stays down until the machine has another boot ID
}

// stopRecorded stops a container, unless its supervisor leaves that to a unit. If forReboot is true, it stays down until the boot.
func (a *attempt) stopRecorded(ctx context.Context, by supervisor.Supervisor, pid int, forReboot bool) error {
	if !by.Traits().Stops {
		return nil
	}
	before, err := by.State(ctx)
	if err != nil || before.Stopped() || before.Phase == supervisor.Absent {
		return err
	}
	entry := stopped{Ref: by.Ref(), RunID: before.RunID, Until: time.Now().Add(supervisor.StopTimeout + stopTimeout)}
	if forReboot {
		entry.Boot = machine.BootID()
	}
	if err := a.pending.change(func(p *pendingWork) { p.Stopped = append(without(p.Stopped, entry.Ref), entry) }); err != nil {
		return err
	}
	if err := by.Stop(ctx, supervisor.Order{Action: a.call, PID: pid}); err != nil {
		return err
	}
	failpoint.Point(failpoint.ContainerStopped)
	if after, err := by.State(ctx); err == nil && after.Killed && before.Phase == supervisor.Running {
		a.call.WarnOf(reason.Errorf("the server in %s has %s during its stop", by, after.End))
	}
	return nil
}

func without(all []stopped, ref supervisor.Ref) []stopped {
	return slices.DeleteFunc(slices.Clone(all), func(s stopped) bool { return s.Ref == ref })
}

// forgetStopped is called once a start has been tried. A server that has failed to start needs a person, as under a unit.
func (d *Datastore) forgetStopped(ref supervisor.Ref) error {
	return d.pending.change(func(p *pendingWork) { p.Stopped = without(p.Stopped, ref) })
}

// startRecorded starts a container. It keeps the record if the engine does not answer.
func (d *Datastore) startRecorded(ctx context.Context, by supervisor.Supervisor) error {
	err := by.Start(ctx)
	if _, tried := errors.AsType[*supervisor.NotStartedError](err); err != nil && !tried {
		return err
	}
	return errors.Join(err, d.forgetStopped(by.Ref()))
}

// startedByHand reports whether a person starts a container after a boot. For a neighbour's container, that neighbour's file decides.
func (d *Datastore) startedByHand(ref supervisor.Ref) bool {
	if ref == d.supervisor.Ref() {
		return d.file.Accepts(config.AcceptManualStart)
	}
	return slices.ContainsFunc(d.inContainers(), func(e entries.Entry) bool { return e.ManualStart && d.host.Open(refOf(&e)).Ref() == ref })
}

// startStopped starts the containers that an action has stopped, and has left down.
func (d *Datastore) startStopped(ctx context.Context) {
	if todo, _ := d.pending.read(); len(todo.Stopped) == 0 || !d.acting.TryLock() { // completePending() reports a read error
		return
	}
	defer d.acting.Unlock()
	ctx, cancel := context.WithTimeout(ctx, d.file.Timeout)
	defer cancel()
	todo, _ := d.pending.read()
	for _, entry := range todo.Stopped {
		rebooted := entry.Boot != "" && entry.Boot != machine.BootID()
		if entry.Boot != "" && !rebooted && todo.Stop.pending("") && todo.Stop.BootID != "" {
			continue
		}
		by := d.host.Open(entry.Ref)
		state, err := by.State(ctx)
		switch {
		case err != nil:
		case rebooted && d.startedByHand(entry.Ref):
			err = d.forgetStopped(entry.Ref)
		case state.Stopped():
			d.log.Info("starting a container that an action has stopped", "container", entry.Container)
			err = d.startRecorded(ctx, by)
		case state.RunID != entry.RunID && state.Phase != supervisor.Absent || time.Now().After(entry.Until):
			err = d.forgetStopped(entry.Ref)
		}
		if err != nil {
			d.log.Warn("cannot start a container that an action has stopped", "container", entry.Container, "error", err)
		}
	}
}
