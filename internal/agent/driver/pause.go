package driver

import (
	"context"

	"github.com/replicante-io/playbooks/internal/agent/handover"
)

// Pauser is a Driver whose primary may be watched by a failover manager that would mistake a stop for a failure. Its Prepare pauses that
// manager, and its Finish resumes it.
type Pauser interface {
	Driver
	// CheckPause returns why the manager could promote a replica if this server stopped or started as a primary now, or nil. It changes
	// nothing, and calls may overlap with all others.
	CheckPause(ctx context.Context, stop StopKind) *handover.Problem
	// ReportPause adds to the facts of each periodic status check, also if the server does not answer. It sends no requests. It reports
	// what the driver has paused with NeedsOperator and the key record.ReasonLeftPaused.
	ReportPause(f *Facts)
}

// StopKind says what a failover manager's pause can rely on.
type StopKind int

// The kinds of stop.
const (
	PreparedStop StopKind = iota // Prepare comes first, so it is enough that the manager can be paused
	HeldStop                     // the server is held, so what Prepare has paused stays paused
	CommandStop                  // a user's command stops the server without Prepare, so only a person's pause counts
	SilentStop                   // the server does not answer, so a failover may be under way, and a new pause would come too late
)
