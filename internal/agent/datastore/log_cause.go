package datastore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/logcause"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/record"
)

// This file adds what the logs report to the reasons of a status. No text of a log gets there.

// openLogs prepares the searches in the logs of the server and of its companion.
func (s *server) openLogs(c Config) {
	s.log = (&logSearch{named: logPlaces{Ref: cmp.Or[supervisor.Supervisor](s.config.Supervisor, supervisor.None{}).Ref()}, address: c.File.Address, find: s.findLogs, timeout: s.timeout, host: s.config.Host}).open()
	if c.File.LogFile != "" {
		s.log.named.Files = []string{c.File.LogFile}
	}
	s.companionLog = (&logSearch{find: s.findLogs, timeout: s.timeout, host: s.config.Host}).open()
	if companion := c.File.Companion(); companion != nil {
		s.companionLog.address = companion.Address
	}
}

// struggle is a status in which the server was starting, or had started and was not healthy.
type struggle struct {
	at  time.Time // when the status check began
	of  start     // zero if the status does not identify its process
	why *reason.Reason
}

// markLogs is called before a status check, and returns the function to call after it. That function notes where a new process logs.
// The lines that a sound process had written before the check explain no later problem, so it skips them. The caller holds s.checking.
func (s *server) markLogs() (observe func(context.Context, *serverStatus)) {
	serverEnd, companionEnd := s.log.end(), s.companionLog.end()
	// An old process may answer and exit during the check, so it must be gone before.
	began, from := time.Now(), s.log.position()
	oldIsGone := from == nil || !from.process.Runs()
	return func(ctx context.Context, status *serverStatus) {
		if status.answers() && s.log.follow(ctx, status.PID) {
			serverEnd = s.log.end()
		}
		switch {
		case status.Status == wire.StatusHealthy:
			if !s.isReplaced(status.StartID) { // its successor may have been started too early, and have failed already
				s.log.skipTo(serverEnd)
			}
			s.struggle.Store(nil)
		case (status.answers() || status.notListening) && oldIsGone && from == s.log.position():
			s.struggle.Store(&struggle{began, start{status.StartID, status.PID}, status.WhyStatus()})
		}
		if len(status.Companions) > 0 && s.companionDown(status) < 0 {
			// The search for a listener is costly, so it is not repeated for a companion that the agent cannot see.
			known := s.companionLog.followed()
			if (known.PID != 0 || s.companionLog.position() == nil) && !known.Runs() && s.companionLog.followListener(ctx) {
				companionEnd = s.companionLog.end()
			}
			s.companionLog.skipTo(companionEnd)
		}
		s.history.Logs, s.history.CompanionLogs = s.log.known(), s.companionLog.known()
	}
}

// isReplaced reports whether the agent has ordered the restart of the process with a start ID.
func (s *server) isReplaced(startID string) bool {
	stop := s.pending.peek().Stop
	return stop.pending(startID) && !stop.Held
}

// companionDown returns the index of the reason that the node's companion does not answer, or -1.
func (s *server) companionDown(status *serverStatus) int {
	return slices.IndexFunc(status.Reasons, func(r record.NodeReason) bool { return r.Key != "" && r.Key == s.kind.Companion.Down })
}

// explain adds the causes that the logs report to the reasons of a status. For a process that is down, it says how to read its error.
func (s *server) explain(ctx context.Context, status *serverStatus) {
	if at := s.companionDown(status); at >= 0 {
		found := s.companionLog.latest(ctx)
		status.Reasons = slices.Clone(status.Reasons)
		r, name := &status.Reasons[at], s.kind.Companion.Name
		if found.Down != "" {
			r.Cause += fmt.Sprintf(", and the %s's log reports %s", name, found.Down)
		}
		r.Advice = fmt.Sprintf("read the %s's log on the node, and start the %[1]s", name)
		if command := cmp.Or(found.command, s.companionLog.command()); command != "" {
			r.Advice = fmt.Sprintf("read the %s's log with `%s` on the node, fix the cause, and start the %[1]s", name, command)
		}
		status.Reason = status.WhyStatus().Error()
		if len(status.Reasons) == 1 {
			return // the server itself is sound
		}
	}
	found := s.log.about(ctx, status)
	ended := status.Status == wire.StatusUnavailable && found.Ending.Certain
	if found.Down == "" && !ended {
		return
	}
	status.Reasons, status.Explained = withCause(found.Down, status.Reasons), true
	if first := &status.Reasons[0]; ended && first.Advice == "" {
		first.Advice = "read the error in its log with `" + found.command + "` on the node"
	}
	status.Reason = status.WhyStatus().Error()
}

// reason returns the reasons of a status for a progress line, preceded by the cause that the logs report.
func (l *logSearch) reason(ctx context.Context, status *serverStatus) *reason.Reason {
	why := status.WhyStatus().Value()
	if cause := l.about(ctx, status).Down; cause != "" {
		why = reason.Wrap(withCause(cause, status.Reasons)...).Value()
	}
	why.Cause, why.Logged = why.Parts().Cause, "" // it stays in the middle of the line
	return reason.Wrap(why)
}

// about returns what the logs report about a status. The field Down has the cause, even if the server answers.
func (l *logSearch) about(ctx context.Context, status *serverStatus) (found logFinding) {
	// A server that rejects the driver has already given the reason in its error.
	if status.Status == wire.StatusHealthy || status.Explained || status.ClusterFault || status.rejectsDriver() {
		return found
	}
	found = l.latest(ctx)
	if status.answers() || status.notListening {
		return logFinding{Finding: logcause.Finding{Down: found.Running}}
	}
	return found
}

// withCause returns a copy of reasons whose first has a cause from the log. It drops the advice to raise the timeout, which would mislead.
func withCause(cause logcause.Cause, reasons []record.NodeReason) []record.NodeReason {
	if len(reasons) == 0 {
		reasons = []record.NodeReason{{Kind: record.ReasonUnhealthy, Key: record.ReasonProbe}}
	}
	reasons = slices.Clone(reasons)
	reasons[0].Logged = string(cause)
	if cause != "" && reasons[0].Key == record.ReasonNoAnswer {
		reasons[0].Advice = ""
	}
	return reasons
}
