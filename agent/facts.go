package agent

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/machine"
	"github.com/replicante-io/playbooks/agent/wire"
)

// lookWindow is for how long after the facts of a look were returned further questions belong to the same look.
const lookWindow = 2 * time.Second

const defaultProbeInterval = 5 * time.Second

// facts runs the probe, one at a time, for all callers that need what it prints.
type facts struct {
	agent   *Agent
	machine *machine.Watch // nil for a simulated node
	// published and timedOut are written by one probe after the other.
	published *Info
	timedOut  bool // the last probe has
	probes    sync.WaitGroup
	reloaded  chan struct{} // has one token after a reload

	// mu is taken before Agent.mu.
	mu sync.Mutex
	// last is of the probe that was started at lastStart. It may not be used if it is older than validFrom.
	last      Info
	lastStart time.Time
	validFrom time.Time
	running   *probeRun // nil for none
	// looked is what was returned to the last look, at lookedAt, of the probe that was started at lookedStart.
	looked      Info
	lookedAt    time.Time
	lookedStart time.Time
}

type probeRun struct {
	start  time.Time
	done   chan struct{}
	cancel context.CancelFunc
}

// invalidate makes earlier facts invalid: an action starts or has ended.
func (f *facts) invalidate() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.validFrom = time.Now()
	f.machine.Forget()
}

// look returns fresh facts for the first question of a look. The answers to its further questions, by sameLook, are of the same
// probe, however long that took, unless an action started or ended since.
func (f *facts) look(ctx context.Context) (Info, error) {
	info, start, err := f.fresh(ctx)
	if err == nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.looked, f.lookedAt, f.lookedStart = info, time.Now(), start
	}
	return info, err
}

func (f *facts) sameLook(ctx context.Context) (Info, error) {
	f.mu.Lock()
	looked, same := f.looked, time.Since(f.lookedAt) < lookWindow && !f.lookedStart.Before(f.validFrom)
	f.mu.Unlock()
	if same {
		return looked, nil
	}
	return f.look(ctx)
}

// fresh returns facts that are at most wire.MaxAge older than the call, and not older than the start or end of an action.
func (f *facts) fresh(ctx context.Context) (Info, time.Time, error) {
	if f.agent.Setup().Probe == nil {
		now := time.Now()
		return Info{Status: wire.StatusHealthy}.normal(f.agent.cfg.Attributes).onMachine(f.agent.cfg.ShutdownFile).withUpkeep(f.machine), now, nil
	}
	return f.probed(ctx)
}

// probed is fresh, but always publishes what is new, even if the agent has no probe.
func (f *facts) probed(ctx context.Context) (Info, time.Time, error) {
	oldest := time.Now().Add(-wire.MaxAge(ctx))
	for {
		f.mu.Lock()
		if f.validFrom.After(oldest) {
			oldest = f.validFrom
		}
		if !f.lastStart.Before(oldest) && !f.lastStart.IsZero() {
			info, start := f.last, f.lastStart
			f.mu.Unlock()
			return info, start, nil
		}
		if f.running == nil && !f.startProbe() {
			f.mu.Unlock()
			return Info{}, time.Time{}, errNotReady
		}
		running := f.running
		f.mu.Unlock()
		select {
		case <-running.done:
		case <-ctx.Done():
			return Info{}, time.Time{}, ctx.Err()
		}
	}
}

// probeSoon starts a probe, unless one runs.
func (f *facts) probeSoon() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.running == nil && f.agent.Setup().Probe != nil {
		f.startProbe()
	}
}

// startProbe starts a probe, which continues when its caller has gone: others may wait for it. It returns false if the
// agent is closed. The caller holds mu.
func (f *facts) startProbe() bool {
	a := f.agent
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.state != stateOpen {
		return false
	}
	ctx, cancel := context.WithCancel(context.Background())
	run := &probeRun{start: time.Now(), done: make(chan struct{}), cancel: cancel}
	f.running = run
	f.probes.Go(func() {
		defer cancel()
		info, err := Info{Status: wire.StatusHealthy}, error(nil)
		if probe := a.Setup().Probe; probe != nil {
			info, err = probe(ctx)
		}
		if err == nil {
			err = info.checkSize()
		}
		if err != nil {
			info = Info{Status: wire.StatusUnknown, Reason: err.Error(), UnsafeToStop: info.UnsafeToStop, Upkeep: info.Upkeep}
		}
		timedOut := errors.Is(err, context.DeadlineExceeded)
		info.Hangs, f.timedOut = timedOut && f.timedOut, timedOut
		info = info.normal(a.cfg.Attributes).onMachine(a.cfg.ShutdownFile).withUpkeep(f.machine)
		if ctx.Err() == nil { // else it was stopped, and what it printed means nothing
			f.publish(info)
		}
		f.finish(run, info)
		a.startOwed(info.Owed)
	})
	return true
}

// publish calls OnInfo if something has changed. The next probe starts after it, so that calls follow each other.
func (f *facts) publish(info Info) {
	if info.Status == wire.StatusHealthy {
		f.agent.noteServed()
	}
	if f.published != nil && reflect.DeepEqual(*f.published, info) {
		return
	}
	if f.published == nil || f.published.Status != info.Status || f.published.Role != info.Role {
		f.agent.log.Info("node status changed", "status", info.Status, "role", info.Role, "reason", info.Reason)
	}
	f.published = &info
	if f.agent.cfg.OnInfo != nil {
		f.agent.cfg.OnInfo(info)
	}
}

// finish hands the facts to the callers that wait for them.
func (f *facts) finish(run *probeRun, info Info) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last, f.lastStart, f.running = info, run.start, nil
	close(run.done)
}

// reload makes the facts of the earlier probe invalid, and has refresh run the new one.
func (f *facts) reload() {
	f.invalidate()
	select {
	case f.reloaded <- struct{}{}:
	default:
	}
}

// refresh runs the probe at its interval until ctx ends. Without a probe, it publishes what the machine says.
func (f *facts) refresh(ctx context.Context) {
	for ctx.Err() == nil {
		setup := f.agent.Setup()
		var due <-chan time.Time // nil if nothing can change
		if setup.Probe != nil || f.agent.cfg.ShutdownFile != "" {
			due = time.After(cmp.Or(max(setup.ProbeInterval, 0), defaultProbeInterval))
		}
		_, _, _ = f.probed(ctx) // it fails only when the agent stops
		select {
		case <-ctx.Done():
		case <-f.reloaded:
		case <-due:
		}
	}
}

// close stops a running probe and waits for it. The agent is closed already, so that no other one starts.
func (f *facts) close() {
	f.mu.Lock()
	if f.running != nil {
		f.running.cancel()
	}
	f.mu.Unlock()
	f.probes.Wait()
}
