package agent

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/machine"
)

// statusCheckWindow groups requests into one status check. A request belongs to the same check if it arrives within this time of the
// check's first response.
const statusCheckWindow = 2 * time.Second

const defaultProbeInterval = 5 * time.Second

// facts runs the probe and caches its result. Concurrent callers share one run of the probe.
type facts struct {
	agent   *Agent
	machine *machine.Watch // nil for a simulated node
	// The fields "published" and "timedOut" need no lock, because only probes use them and probes never overlap.
	published *Info
	timedOut  bool // whether the last probe timed out
	probes    sync.WaitGroup
	reloaded  chan struct{} // wakes refresh() after a reload

	// mu is taken before Agent.mu.
	mu sync.Mutex
	// last is the result of the probe that started at lastStart. It is stale if lastStart is before validFrom.
	last      Info
	lastStart time.Time
	validFrom time.Time
	running   *probeRun // nil while no probe is running
	// checked is the result of the last status check. It was returned at checkedAt, and its probe started at checkedStart.
	checked      Info
	checkedAt    time.Time
	checkedStart time.Time
}

type probeRun struct {
	start  time.Time
	done   chan struct{}
	cancel context.CancelFunc
}

// invalidate marks the cached facts as stale. It is called when an action starts or ends.
func (f *facts) invalidate() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.validFrom = time.Now()
	f.machine.Forget()
}

// beginCheck returns fresh facts for the first request of a status check. continueCheck serves the check's later requests from the
// same probe result, even if the probe was slow. That result is discarded when an action starts or ends.
func (f *facts) beginCheck(ctx context.Context) (Info, error) {
	info, start, err := f.fresh(ctx)
	if err == nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.checked, f.checkedAt, f.checkedStart = info, time.Now(), start
	}
	return info, err
}

func (f *facts) continueCheck(ctx context.Context) (Info, error) {
	f.mu.Lock()
	checked, same := f.checked, time.Since(f.checkedAt) < statusCheckWindow && !f.checkedStart.Before(f.validFrom)
	f.mu.Unlock()
	if same {
		return checked, nil
	}
	return f.beginCheck(ctx)
}

// fresh returns facts that were at most wire.MaxAge old when it was called. The facts never predate the latest start or end of an
// action.
func (f *facts) fresh(ctx context.Context) (Info, time.Time, error) {
	if f.agent.Setup().Probe == nil {
		now := time.Now()
		return f.complete(Info{Status: wire.StatusHealthy}), now, nil
	}
	return f.probed(ctx)
}

// complete adds what the agent knows without its probe.
func (f *facts) complete(info Info) Info {
	c := &f.agent.cfg
	return info.normalized(c.Attributes).onMachine(c.ShutdownFile).withUpkeep(f.machine).withNeighbours(c.Neighbours).withRefusedHold(c.DataDir)
}

// probed returns the cached facts if they are fresh, and otherwise waits for a probe. Unlike fresh(), it publishes changes even if
// no probe is configured.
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

// probeSoon starts a probe unless a probe is already running.
func (f *facts) probeSoon() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.running == nil && f.agent.Setup().Probe != nil {
		f.startProbe()
	}
}

// startProbe starts a probe in the background. The probe outlives its caller, because other callers may be waiting for it.
// startProbe returns false if the agent is closed. The caller holds mu.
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
			info = Info{UnsafeToStop: info.UnsafeToStop, Upkeep: info.Upkeep, Reasons: info.Reasons}
			info.setUnknown(err)
		}
		timedOut := errors.Is(err, context.DeadlineExceeded)
		info.Hangs, f.timedOut = timedOut && f.timedOut, timedOut
		info = f.complete(info)
		if ctx.Err() == nil { // the result of a cancelled probe is meaningless
			f.publish(info)
		}
		f.finish(run, info)
		a.startPending(info.Owed)
	})
	return true
}

// publish calls OnInfo if the facts have changed. The next probe cannot start until publish returns, so calls never overlap.
func (f *facts) publish(info Info) {
	if info.Status == wire.StatusHealthy {
		f.agent.saveWasHealthy()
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

// reload invalidates the cached facts, and wakes refresh() to run the newly configured probe.
func (f *facts) reload() {
	f.invalidate()
	select {
	case f.reloaded <- struct{}{}:
	default:
	}
}

// refresh runs the probe at its interval until ctx ends. If no probe is configured, it publishes only the machine's status.
func (f *facts) refresh(ctx context.Context) {
	for ctx.Err() == nil {
		setup := f.agent.Setup()
		var due <-chan time.Time // nil if the facts cannot change
		if setup.Probe != nil || f.agent.cfg.ShutdownFile != "" {
			due = time.After(cmp.Or(max(setup.ProbeInterval, 0), defaultProbeInterval))
		}
		_, _, _ = f.probed(ctx) // the call fails only when the agent stops
		select {
		case <-ctx.Done():
		case <-f.reloaded:
		case <-due:
		}
	}
}

// close stops a running probe and waits for it. The agent must already be closed, so that no new probe can start.
func (f *facts) close() {
	f.mu.Lock()
	if f.running != nil {
		f.running.cancel()
	}
	f.mu.Unlock()
	f.probes.Wait()
}
