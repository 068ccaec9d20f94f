package datastore

import (
	"context"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

// idleTime is how long a server may be down, with nothing starting it, before AwaitServer gives up. A supervisor needs some seconds.
// Tests shorten it.
var idleTime = 10 * time.Second

// AwaitServer is called after a holder's command, which began at the given time. It returns an error if that command has left the server
// down. It waits for a server that is being started, until ctx ends. It changes nothing, so it may run beside the agent.
func (d *Datastore) AwaitServer(ctx context.Context, began time.Time) error {
	watch := &startWatch{d: d, began: began}
	for active := time.Now(); ; {
		status, _ := d.server.check(ctx) // if the check fails, the status is UNKNOWN
		if !status.absent() && ctx.Err() == nil {
			return nil
		}
		o, proof := watch.judge(ctx, &status)
		switch {
		case (o.supervisorRuns() || d.processStarts(began)) && watch.evidence.exits < maxExits:
			active = time.Now()
		case proof != nil && o.state.Phase != supervisor.Idle: // a command may run the server outside its unit
			return proof
		case time.Since(active) > idleTime:
			return reason.Then("nothing is starting it", status.WhyStatus())
		}
		if !retry.Sleep(ctx, pollInterval) {
			return reason.Then("it has not started in time", status.WhyStatus())
		}
	}
}

// noteHoldersStart tells a server that a holder has started, and that does not listen yet, from one that the holder has left down.
func (d *Datastore) noteHoldersStart(ctx context.Context, status *serverStatus) {
	if status.Status != wire.StatusUnavailable {
		return
	}
	since := time.Now().Add(-record.HoldReturnTimeout)
	if (&startWatch{d: d, began: since}).observe(ctx, status).supervisorRuns() || d.processStarts(since) {
		status.beingStarted()
	}
}

// processStarts reports whether a process that has started since the given time may become the server. The processes of a crash loop
// do not last a second, and one that listens at another address is another server of this machine.
func (d *Datastore) processStarts(since time.Time) bool {
	return slices.ContainsFunc(machine.StartedBetween(since, time.Now().Add(-time.Second), d.kind.Programs...), func(pid int) bool {
		return d.kind.OtherPortsFirst || !machine.Listens(pid)
	})
}
