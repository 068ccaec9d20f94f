package datastore

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
)

// stoppedProcess describes the last server process that an action has stopped. A retry needs these details while the server is down.
type stoppedProcess struct {
	program string
}

// startWatch observes one restart of the server. start_judge.go judges the observations.
type startWatch struct {
	// These fields never change, so the progress line may read them.
	d        *Datastore
	began    time.Time
	before   start
	old      machine.Process
	oldRun   string   // the supervisor's ID of that start
	byHand   bool     // true after a reboot, if the agent's file accepts a manual start
	programs []string // the names that the server's process may have

	ordering atomic.Bool // true until the command, the driver or the supervisor has finished the restart

	current  machine.Process // the new process, once it has answered
	searched bool            // true if the agent has looked for that process since the server began to answer
	evidence evidence
}

// watchStart begins to observe a restart, and describes it in the progress line. The argument "before" identifies the server that is
// about to stop. It is zero if the stop is over already.
func (a *attempt) watchStart(ctx context.Context, before start) {
	const tick = 10 * time.Millisecond // the kernel rounds the start time of a process down
	s := &startWatch{d: a.Datastore, began: time.Now().Add(-tick), before: before, old: machine.Find(before.pid)}
	if s.old.Runs() {
		a.lastStopped = stoppedProcess{machine.Name(s.old.PID)}
	}
	s.programs = append([]string{a.lastStopped.program}, a.Datastore.kind.Programs...)
	if a.underWay {
		a.server.log.skip()
	}
	if a.kind != record.ActionCheckStart {
		s.oldRun = s.state(ctx).RunID
	} else {
		s.byHand = a.file.Accepts(config.AcceptManualStart)
	}
	a.watch = s
	a.progress.show(s.describe)
}

// state returns the state at the supervisor. Its phase is Absent if that is unknown.
func (s *startWatch) state(ctx context.Context) supervisor.State {
	ctx, cancel := context.WithTimeout(ctx, s.d.file.Timeout)
	defer cancel()
	state, _ := s.d.supervisor.State(ctx)
	return state
}

// observe adds what the machine knows to a status.
func (s *startWatch) observe(ctx context.Context, status *serverStatus) *observation {
	o := &observation{status: status, oldRuns: s.old.Runs(), managed: s.d.kind.Manager, ordering: s.ordering.Load()}
	o.oldAnswers = status.answers() && s.before != start{} && status.last == s.before
	// A restart command need not use the supervisor, and may leave the server stopped there for a while. The state then counts only once
	// the supervisor has started the server again.
	state := s.state(ctx)
	known, startedAgain := state.Phase != supervisor.Absent, state.Phase != supervisor.Idle && state.RunID != s.oldRun
	if known && (s.d.restartsDirectly() || startedAgain) {
		o.supervisor, o.state = s.d.supervisor.String(), state
	}
	o.byHand = s.byHand && status.Status == wire.StatusUnavailable && (!known || state.Phase == supervisor.Idle && !state.Busy)
	if status.answers() {
		return o
	}
	var failedStarted time.Time // the oldest process counts, because the children of a killed server have its name, and fail after it
	for _, orphan := range state.Background {
		isServer := orphan.Started.After(s.began) && slices.Contains(s.programs, orphan.Name)
		if orphan.Failure == "" {
			o.orphanRuns, o.newRuns = true, o.newRuns || isServer
		} else if isServer && (o.orphanFailure == "" || orphan.Started.Before(failedStarted)) {
			failedStarted = orphan.Started
			o.orphanFailure = "the restart command has started " + orphan.Name + ", which has " + orphan.Failure
		}
	}
	return o
}

// describe returns the progress line.
func (s *startWatch) describe(ctx context.Context) *reason.Reason {
	status := s.d.server.latest.Load()
	if status == nil {
		return reason.Text("")
	}
	o := s.observe(ctx, status)
	if o.stopping() || !status.answers() && s.before.startID != "" {
		o.waitsFor = s.d.stopWaitsFor(ctx, s.old)
	}
	return o.line(s.d.server.log.reason(ctx, status), s.d.server.log.command())
}

// followProcess remembers the new process while it answers, and notes in the observation when that process has exited.
func (s *startWatch) followProcess(o *observation) {
	switch status := o.status; {
	case status.Status == wire.StatusUnavailable:
		s.searched = false
		o.exited = s.current.PID != 0 && !s.current.Runs()
		if o.exited {
			s.current = machine.Process{}
		}
	case !status.answers() || o.stopping() || s.current.Runs():
	case status.PID != 0:
		s.follow(status.PID)
	case !s.searched && !o.managed && s.d.file.Address != "": // a recovering PostgreSQL does not report its process
		pid, _ := s.d.host.Listener(s.d.file.Address) // after an error, pid is 0
		s.searched = true
		s.follow(pid)
	}
}

// follow keeps the last known process if pid has exited since it answered.
func (s *startWatch) follow(pid int) {
	if process := machine.Find(pid); process.Runs() {
		s.current = process
	}
}

// judge takes the next status, and returns the proof that the server is down, or nil.
func (s *startWatch) judge(ctx context.Context, status *serverStatus) (o *observation, proof *reason.Reason) {
	o = s.observe(ctx, status)
	s.followProcess(o)
	return o, s.evidence.add(o, time.Now())
}

// awaitServer polls the status of a restarting server until check() returns an error or an empty wait reason. It fails with
// record.CodeServerDown as soon as there is proof that the server is down.
func (a *attempt) awaitServer(ctx context.Context, check func(*serverStatus) (waitsFor *reason.Reason, err error)) (serverStatus, error) {
	if a.watch == nil {
		a.watchStart(ctx, start{})
	}
	return a.await(ctx, func(status *serverStatus) (*reason.Reason, error) {
		_, proof := a.watch.judge(ctx, status)
		waitsFor, err := check(status)
		if proof != nil && !waitsFor.Empty() && err == nil && ctx.Err() == nil {
			err = a.serverDown(ctx, proof)
		}
		return waitsFor, err
	})
}
