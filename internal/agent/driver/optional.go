package driver

import (
	"context"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/record"
)

// The agent finds these interfaces by type assertion, so a misspelled method would silently turn a feature off. Each driver therefore
// asserts those that it implements, as in "var _ driver.Switcher = (*etcd)(nil)".

// Switcher is a Driver that can hand the primary role over. Only a Switcher may report the mode CanHandOver.
type Switcher interface {
	Driver
	// HandOver makes another member the primary without losing an acknowledged write. It is called only after Status has reported
	// CanHandOver. It never forces a failover, and returns a NotBegunError if no member can take over, and an
	// UnconfirmedError if it does not know the result. Before it pauses anything, it records the pause in the notes, so that Finish can undo it.
	HandOver(ctx context.Context, notes Notes) error
	// SwitchOver is a HandOver whose result must last. The argument "to" is the successor's MemberID. If it is empty, the driver chooses.
	SwitchOver(ctx context.Context, notes Notes, to string) error
	// CheckHandOver makes the checks with which HandOver begins, and changes nothing. After HandOver has returned a NotBegunError, the
	// agent calls CheckHandOver in its status checks until it passes. The run waits meanwhile.
	CheckHandOver(ctx context.Context) error
}

// Restarter is a Driver whose datastore has its own way to restart. The agent restarts other datastores through their supervisor.
type Restarter interface {
	Driver
	// Restart restarts the server. It refuses a primary that could hand its role over.
	Restart(ctx context.Context) error
	// RestartInPlace restarts such a primary too. The agent calls it only if the user has agreed, to lower a record.ReplicaLimit.
	RestartInPlace(ctx context.Context) error
}

// Predictor is a Driver that can tell what a restart would do to its server.
type Predictor interface {
	Driver
	// Predict compares the running server with the configuration that it would start with. It changes nothing, and starts no
	// server. It reads each file through the View of the server's process. The agent calls it for plans and stops, and in the background, but only for a server that answers. Calls may overlap.
	//
	// Predict reports a harm only if the harm is certain. If a part is in doubt, Predict says so in NotChecked and reports the
	// rest. An error means that nothing was checked. Neither the report nor the error may quote a file or a free-text value.
	// If the server is too slow for a check, Predict returns an error that wraps context.DeadlineExceeded, such as a SlowError.
	Predict(ctx context.Context, restart Restart) (Prediction, error)
}

// Snapshotter is a Driver that can read its server's settings. The agent takes a snapshot before a stop and after the start.
type Snapshotter interface {
	Driver
	// Snapshot returns the settings in effect. After an error other than ErrLoading, the comparison is reported as not checked.
	Snapshot(ctx context.Context) (Snapshot, error)
	// Review returns the harms that two snapshots prove, in the past or present tense. It queries nothing.
	Review(before, after Snapshot) []record.Harm
}

// Upgrader is a Driver that knows what another version of its server requires. Package release has what follows from the versions alone.
// Both methods get the result of a status check in which the server has answered. They change nothing, and calls may overlap.
type Upgrader interface {
	Driver
	// StartsAs returns nil if it knows no reason why the server could not start as another version. It returns a WontStartError if the
	// start would certainly fail, and any other error if it cannot tell.
	StartsAs(ctx context.Context, f Facts, next release.Release) error
	// CheckUpgrade returns why a rolling upgrade to a later series must not begin, apart from the reasons of StartsAs.
	CheckUpgrade(ctx context.Context, f Facts, next release.Release) error
}

// SuccessorChecker is a Driver whose primary must not hand over to every replica.
type SuccessorChecker interface {
	Driver
	// CheckSuccessors is called before a user's command chooses the successor. It returns a StrandsError if a choice could do harm.
	CheckSuccessors(ctx context.Context) error
}

// Cleaner is a Driver whose Prepare changes the whole cluster. Any agent can undo that change if the node never returns.
type Cleaner interface {
	Driver
	// CleanUp undoes such a change that another node has left behind. The agent calls it after periodic status checks of a server that
	// answers. It must cost nothing unless there is something to undo.
	CleanUp(ctx context.Context) error
}

// Mender is a Driver whose server may damage its own files when another node hands its role over, or start in an outdated role.
type Mender interface {
	Driver
	// Mend undoes such damage. The agent calls it after periodic status checks, also of a server that is down or held, unless the agent's
	// file allows no action. It never overlaps with HandOver, Prepare or Finish. An error makes the node unsafe to stop.
	Mend(ctx context.Context, notes Notes) error
}

// LogFinder is a Driver whose server logs to a file that is neither its standard error nor a file that it keeps open.
type LogFinder interface {
	Driver
	// LogFile returns the absolute path of the log of the server, or of a companion, or "". If the name of the log changes, LogFile returns
	// a pattern with *, of which the newest file counts. The agent asks once for each process.
	LogFile(ctx context.Context, p *needs.Process) string
}

// CompanionSparer is a Driver whose companion, such as a Sentinel, may be created anew from another image.
type CompanionSparer interface {
	Driver
	// SpareCompanion returns why the companion must not be replaced now, as a clause, or nil. It waits for the other members.
	SpareCompanion(ctx context.Context, patience time.Duration) error
}
