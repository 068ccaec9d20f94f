// Package supervisor defines how a server is run: by a systemd unit, by a user's command, or by a container engine. The folders below it
// have the implementations, and package host chooses among them. A supervisor knows no datastore.
package supervisor

import (
	"context"
	"errors"
	"net/netip"
	"time"
)

// Supervisor runs one server. A method returns errors.ErrUnsupported for a question that this kind of supervisor cannot answer. Any other
// error means that it has not answered, and proves nothing about the server. All methods are safe for concurrent use.
type Supervisor interface {
	// String names it for people, such as "unit redis.service".
	String() string
	Ref() Ref
	Traits() Traits

	// Check returns why it could not restart the process, with advice, or nil. If pid is 0, the server is down or unseen, and only the
	// supervisor itself is checked.
	Check(ctx context.Context, pid int) error
	// State says whether the server runs, and how it has ended.
	State(ctx context.Context) (State, error)
	// Limits says when it kills a slow server.
	Limits(ctx context.Context) (Limits, error)

	// Restart restarts the server, or starts it if it is down. The caller has to check that the server comes up.
	Restart(ctx context.Context, o Order) error
	// Stop returns when the server has ended. It kills the server only after StopTimeout. See Traits.Stops.
	Stop(ctx context.Context, o Order) error
	// Start starts a server that is down, and does nothing otherwise.
	Start(ctx context.Context) error

	// Definition describes the next start of a process. It returns nil if this supervisor does not run that process.
	Definition(ctx context.Context, pid int) (*Definition, error)
	// StaysDown returns why a boot would not start the server, or nil.
	StaysDown(ctx context.Context) (*Fault, error)

	// Log returns the last lines that the server has printed since a time. If that is zero, they may be of any age.
	Log(ctx context.Context, since time.Time) (Log, error)
	// SyncLog waits until Log has all lines that the server has printed. After a failure, the last lines may be missing.
	SyncLog(ctx context.Context)
	// LogCommand returns a shell command that prints the end of that log, or "".
	LogCommand() string
}

// StopTimeout is how long Stop lets a server save its data.
const StopTimeout = time.Hour

// Ref identifies a supervisor across restarts of the agent. The zero value is none. The agent stores it.
type Ref struct {
	Unit      string `json:"unit,omitempty"`
	Engine    string `json:"engine,omitempty"`
	Container string `json:"container,omitempty"`
}

// Traits says what a supervisor can do.
type Traits struct {
	Restarts bool
	// Stops is true if Stop and Start work. Nothing else may start a server after Stop, not even a boot.
	Stops bool
	// Indirect is true if a user's command restarts the server. It might do anything, and State is that of the supervisor behind it.
	Indirect bool
}

// Order is the action that stops a server.
type Order struct {
	Action interface {
		Say(format string, args ...any)
		// Command runs an action of the agent's file.
		Command(ctx context.Context, name string) error
	}
	PID int // of the server; 0 if it is down or unseen
}

// Phase is where a server is between its start and its end.
type Phase int

// The phases.
const (
	Absent        Phase = iota // The supervisor has no such server.
	Idle                       // It has not been started, or has been stopped.
	Starting                   // The supervisor waits until it is ready.
	Running                    // It may still be loading its data.
	Stopping                   // It has been told to end.
	AwaitsRestart              // It has exited, and the supervisor will start it again.
	Failed                     // It has ended by itself, and stays down.
	Hollow                     // It counts as started, but has no process.
	Unknown                    // The supervisor has a state that the agent does not know.
)

// State is the state of a server at its supervisor.
type State struct {
	Phase Phase
	// Text has the supervisor's own words for the phase, such as "activating (auto-restart)".
	Text string
	// Busy is true while the supervisor has an order to carry out, such as a restart.
	Busy  bool
	RunID string // changes with each start
	PID   int    // the main process, or 0
	// Exits counts the exits after which the supervisor has started the server again, or will do so.
	Exits int
	// End says how the server has last ended, such as "exited with status 1". Killed is true if it could not end in order.
	End    string
	Killed bool
	// Background has the processes that a user's command has left behind.
	Background []Process
}

// Stopped reports whether the server is down, and nothing is about to start it.
func (s State) Stopped() bool { return !s.Busy && (s.Phase == Idle || s.Phase == Failed) }

// Process is a process that a command has left in the background.
type Process struct {
	Name    string
	Started time.Time
	// Failure says how the process has ended, such as "exited with status 1". It is empty while the process runs.
	Failure string
}

// Limits are the times after which a supervisor kills a server.
type Limits struct {
	Start, Stop Limit
	// Unattended is the limit of a stop that the agent does not order, if that is another.
	Unattended Limit
	LastStart  time.Duration // how long the last start has taken; 0 if unknown
}

// Limit is a timeout. The zero value is none.
type Limit struct {
	After time.Duration
	// Kills is a clause such as "systemd kills redis.service", and Advice says how to raise the limit.
	Kills, Advice string
}

// NotStartedError is the error of a restart after which the server has ended at once.
type NotStartedError struct{ Supervisor, End string }

func (e *NotStartedError) Error() string { return "the server in " + e.Supervisor + " has " + e.End }

// Log is the end of what a server has printed.
type Log struct {
	Name  string // such as "the journal of redis.service"
	Lines []string
	// From returns a shell command that prints the log from one of the lines on, and the index of the first line that it prints.
	From func(index int) (command string, first int)
}

// Host knows the supervisors of a machine.
type Host interface {
	// Definition describes the next start of a process, or returns nil. It asks the given supervisor first, unless that is nil.
	Definition(ctx context.Context, first Supervisor, pid int) (*Definition, error)
	Open(Ref) Supervisor
	// Boot returns nil if the machine has no service manager.
	Boot() Boot

	// Lookup resolves a name that only the server's container knows. The address is invalid for any other name. The error wraps
	// syscall.ECONNREFUSED if the name is that of a container which does not run.
	Lookup(ctx context.Context, name string) (netip.Addr, error)
	// Listener is like machine.Listener, but also finds a process in a container.
	Listener(address string) (pid int, err error)
}

// None is the supervisor of a server of which the agent does not know how it is run. Other supervisors embed it for what they cannot do.
type None struct{}

var _ Supervisor = None{}

func (None) String() string                                       { return "no supervisor" }
func (None) Ref() Ref                                             { return Ref{} }
func (None) Traits() Traits                                       { return Traits{} }
func (None) Check(context.Context, int) error                     { return nil }
func (None) State(context.Context) (State, error)                 { return State{}, errors.ErrUnsupported }
func (None) Limits(context.Context) (Limits, error)               { return Limits{}, nil }
func (None) Restart(context.Context, Order) error                 { return errors.ErrUnsupported }
func (None) Stop(context.Context, Order) error                    { return errors.ErrUnsupported }
func (None) Start(context.Context) error                          { return errors.ErrUnsupported }
func (None) StaysDown(context.Context) (*Fault, error)            { return nil, errors.ErrUnsupported }
func (None) Log(context.Context, time.Time) (Log, error)          { return Log{}, errors.ErrUnsupported }
func (None) SyncLog(context.Context)                              {}
func (None) LogCommand() string                                   { return "" }
func (None) Definition(context.Context, int) (*Definition, error) { return nil, nil }
