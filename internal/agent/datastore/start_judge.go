package datastore

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/record"
)

// observation is what the agent sees of a restarting server at one moment.
type observation struct {
	status   *serverStatus
	managed  bool // true if a manager such as Patroni starts and stops the server
	ordering bool // see startWatch
	byHand   bool // true if a person starts the server, and nothing shows that anybody has tried yet

	oldRuns, oldAnswers bool           // about the process from before the restart
	waitsFor            *reason.Reason // what keeps that process from stopping

	supervisor string // empty if none is known to run the server
	state      supervisor.State

	exited bool // true if a new process had answered, and has exited since the previous observation
	// These fields describe the processes that commands have left in the background.
	orphanRuns    bool   // any such process runs; it could be a supervisor, or a script that starts the server later
	newRuns       bool   // a new server runs
	orphanFailure string // how a new server has failed
}

func (o *observation) stopping() bool {
	if o.status.answers() && o.status.StartID != "" {
		return o.oldAnswers
	}
	return o.oldRuns || o.oldAnswers || o.state.Phase == supervisor.Stopping
}

// supervisorRuns reports whether the supervisor is running or starting the server. A manager runs without the server too.
func (o *observation) supervisorRuns() bool {
	return o.supervisor != "" && !o.managed && !o.state.Stopped() && o.state.Phase != supervisor.AwaitsRestart
}

// nothingRuns reports whether the server is down, and the agent knows of no process that is stopping or starting. That alone is no
// proof of a failed start: a program that the agent does not know may be about to start the server.
func (o *observation) nothingRuns() bool {
	return o.status.absent() && !o.stopping() && !o.supervisorRuns() && !o.orphanRuns
}

// line returns the progress line, given the reason of the status. It advises the command, which may be empty, if only the log can tell more.
func (o *observation) line(why *reason.Reason, logCommand string) *reason.Reason {
	state, status := "the server is down, or still starting", o.status
	switch {
	case !o.waitsFor.Empty():
		return reason.Errorf("the server has not stopped yet, and is waiting for %w", o.waitsFor)
	case o.stopping():
		return reason.Text("the server has not stopped yet")
	case status.Status == wire.StatusJoining:
		return reason.Then("the server is starting", why)
	case status.answers() && o.ordering:
		return reason.Then("the server answers, but the command that restarts it has not ended yet", why)
	case status.answers() && status.Status != wire.StatusHealthy:
		return reason.Then("the server has started, but is not healthy yet", why)
	case status.answers():
		return reason.Text("the agent is checking the role and the settings of the restarted server")
	case o.byHand:
		return reason.Text("waiting until somebody starts the server, because it is started by hand after a boot")
	case o.state.Phase == supervisor.AwaitsRestart:
		state = "the server has exited, and " + o.supervisor + " will start it again"
	case status.Status == wire.StatusUnknown:
		state = "the agent cannot tell whether the server has started"
	case o.supervisorRuns() || o.newRuns:
		state = "the server is starting"
	}
	if logCommand != "" {
		why = why.Advise("see %s", logCommand)
	}
	return reason.Then(state, why)
}

// failure returns how the start has failed, provided that nothing is starting the server now. The argument "exited" is true if the
// last process that answered is gone.
func (o *observation) failure(exited bool) *reason.Reason {
	switch {
	case o.byHand:
		return nil
	case o.state.Stopped() && !o.status.answers():
		return reason.Of(&supervisor.NotStartedError{Supervisor: o.supervisor, End: o.state.End})
	case !o.nothingRuns() || o.supervisor != "": // the supervisor will try again
		return nil
	case o.orphanFailure != "": // a manager that a command has started would be a running orphan
		return reason.Then(o.orphanFailure, o.status.WhyStatus())
	case exited && !o.managed && o.status.Status == wire.StatusUnavailable: // a manager, or whatever listens now, may try again
		return reason.Then("the server had started, but its process has exited", o.status.WhyStatus())
	}
	return nil
}

// proofTime is how long a failure has to last, so that a quick second try can still succeed. Tests shorten it.
var proofTime = 5 * time.Second

// maxExits is the number of exits that proves a crash loop.
const maxExits = 3

// evidence collects the observations of one restart. Only something that has failed counts as evidence, never the time that a start takes.
type evidence struct {
	exited          bool      // see observation.failure
	failedSince     time.Time // zero unless the previous observation showed a failure
	exits           int
	firstExit       time.Time
	supervisorExits int  // the supervisor's count at the previous observation
	startFailed     bool // what the manager has reported last
}

// add takes the next observation, and returns the proof that the server is down, or nil.
func (e *evidence) add(o *observation, now time.Time) *reason.Reason {
	removed := slices.ContainsFunc(o.status.Reasons, func(r record.NodeReason) bool { return r.Key == record.ReasonNotMember })
	if removed && o.status.Status == wire.StatusUnavailable && !o.ordering && !o.stopping() {
		return o.status.WhyStatus()
	}
	// A crash loop counts only at the moment of an exit. A later try that stays up is a slow start.
	if e.isNewExit(o) {
		e.exits++
		if e.exits == 1 {
			e.firstExit = now
		}
		if e.exits >= maxExits && now.Sub(e.firstExit) >= proofTime {
			return reason.Then("the server exits each time it is started", o.status.WhyStatus())
		}
	}
	e.exited = o.exited || e.exited && !o.status.answers()
	switch failure := o.failure(e.exited); {
	case failure == nil:
		e.failedSince = time.Time{}
	case e.failedSince.IsZero():
		e.failedSince = now
	case now.Sub(e.failedSince) >= proofTime:
		return failure
	}
	return nil
}

// isNewExit reports whether a start has failed since the previous observation. A manager may stop a healthy server by itself, for
// example to rewind it, and it may go on reporting one failed start during such a repair. So only its new reports count.
func (e *evidence) isNewExit(o *observation) (isNew bool) {
	if o.status.Status != wire.StatusUnknown {
		isNew, e.startFailed = o.status.StartFailed && !e.startFailed, o.status.StartFailed
	}
	if o.supervisor == "" {
		return isNew || o.exited && !o.managed
	}
	isNew, e.supervisorExits = isNew || o.state.Exits > e.supervisorExits, o.state.Exits
	return isNew
}
