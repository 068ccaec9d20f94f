// Package agent runs actions on one node, one at a time and in the order in which they were accepted, and serves the
// agent's HTTP interface (package wire).
//
// The agent starts an action at most once, across any crash, as long as the journal exists. It writes an action to the journal
// before it responds to the POST, and writes the action's start before it runs the command. The journal never forgets an ID.
//
// After a restart, the agent stops the leftover processes of earlier actions before it serves any request. It reports a result only
// after the result is in the journal.
package agent

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/journal"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/output"
	"github.com/replicante-io/playbooks/internal/agent/process"
	"github.com/replicante-io/playbooks/internal/cmdline"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/record"
)

// ErrJournalInUse means that another agent runs on the same data directory.
var ErrJournalInUse = journal.ErrInUse

// Config configures an agent. The fields that also appear in Setup are initial values, which Reload replaces.
type Config struct {
	NodeID    string
	ClusterID string
	// Attributes are the node's static attributes. A probe attribute with the same name takes precedence.
	Attributes map[string]any
	// DataDir is the directory of the journal. Only one agent at a time may use the directory. If DataDir is empty, as for simulated
	// nodes, the journal is kept in memory and is lost when the agent closes.
	DataDir string
	// Actions are the external commands by name. No other command is ever run.
	Actions map[string]Command
	// Builtins are the actions that are compiled into the agent, keyed by their full kind names.
	Builtins map[string]Builtin
	// Predict reports what a restart would do to the datastore. It may be nil. See record.FeatureStartCheck.
	Predict func(context.Context) *record.StartReport
	// PredictAfter is Predict for a server that may get the same unpredicted changes as other nodes had after their restarts, or that
	// stops without a hand-over. It may be nil. See record.FeatureUnpredicted.
	PredictAfter func(ctx context.Context, shown []record.UnpredictedChange, inPlace bool) *record.StartReport
	// CheckStop is called just before a command that its run knows to stop the server. If it returns an error, the command does not
	// start. It may be nil. See wire.MetaStartCheck.
	CheckStop func(context.Context, *Call, record.StartCheck) error
	// CheckSeries says whether the datastore can be upgraded between two release series. It may be nil. See record.FeatureSeries.
	CheckSeries func(ctx context.Context, from, to string) record.SeriesCheck
	// AcceptMissedWrites ends record.ReasonMissedWrites, and reports whether the server had that reason. It may be nil.
	AcceptMissedWrites func(context.Context) (bool, error)
	// AnswerMember answers a request of another node's agent. It may be nil. See Agent.AskMembers.
	AnswerMember func(ctx context.Context, from, kind string, body []byte) (any, error)
	// Settings reads the datastore's settings. It may be nil. See record.FeatureSettings.
	Settings func(context.Context) record.Settings
	// Secrets maps the name in ${secret('name')} to a function that reads the secret. The functions are called concurrently whenever
	// a command starts, prints or ends, and must return quickly. The agent uses each value verbatim, without trimming.
	Secrets map[string]func() (string, error)
	// Passwords maps names to functions that read other sensitive values. These values are kept out of digests, and are not passed
	// to actions.
	Passwords map[string]func() (string, error)
	// Output limits how much action output is kept in DataDir.
	Output OutputConfig
	// Probe checks the status of the node. It is called every ProbeInterval and when facts are requested, never concurrently. It
	// must return when its context ends, and reports a timeout as context.DeadlineExceeded. If Probe is nil, the node is HEALTHY.
	Probe         func(context.Context) (Info, error)
	ProbeInterval time.Duration // 5 s by default
	ProbeTimeout  time.Duration // the longest time that Probe can take; 0 if unknown
	// BootID identifies the current boot of the machine. It defaults to the kernel's boot ID. A simulated node (no DataDir) has no
	// default.
	BootID string
	// MachineID identifies the machine and the journal on it. By default it is determined when the agent opens; a simulated node (no DataDir)
	// has none.
	MachineID string
	// ShutdownFile is the file in which systemd-logind announces a scheduled shutdown. The node is not HEALTHY while a shutdown is
	// near. The default is systemd's standard path. A simulated node (no DataDir) has no default.
	ShutdownFile string
	// Neighbours returns the other nodes of the machine. It is called at each status check, and may be nil.
	Neighbours func() []record.Neighbour
	// NoMachine marks a node as simulated even though it has a DataDir. The agent then reports nothing about its machine.
	NoMachine bool
	// OnInfo is called when the facts of the node change. It is never called concurrently, and must return quickly.
	OnInfo func(Info)
	// Warning returns a problem of the agent itself, or "". The text is added to the node's status_reason. Warning may be nil, and
	// must return quickly.
	Warning func() string
	// OnStart is called just before an action runs. It must return quickly.
	OnStart func(wire.Action)
	// OnEnd is called after an action has run and its result is in the journal. It must return quickly.
	OnEnd   func()
	Version wire.AgentVersion
	// KillGrace is the delay between sending SIGTERM and SIGKILL to a process group. The default is 5 s.
	KillGrace time.Duration
	// Reaper collects orphaned processes. Set it only if the process runs nothing but this agent.
	Reaper *Reaper
	Log    hclog.Logger
}

func (c *Config) hasMachine() bool { return c.DataDir != "" && !c.NoMachine }

// Command is a configured command. It is run without a shell.
type Command struct {
	Command []string
	// Timeout limits how long the command may run. If it is 0, only the request's timeout applies.
	Timeout time.Duration
	// User is the name or UID of the user that runs the command. If it is empty, the agent's own user does.
	User string
	// Effect is what the command does to the node's service: none, restart, reboot or stop. It is empty if no effect is declared.
	Effect string
	// Daemon is true if the command starts a server. The action then ends when the command exits, and the agent leaves the remaining
	// processes running.
	Daemon bool
	// Args declares the arguments whose values replace ${args.NAME} in Command. If Args is empty, nothing is replaced.
	Args Arguments
	// Secrets are the names of the secrets that the args of an action may refer to.
	Secrets []string
	// ReadOnly is true if the command changes nothing. It may then run at any time, even while an action is running.
	ReadOnly bool
	// Check, if set, is called before each start of the command. If it returns an error, the command does not start.
	Check func() error
}

// Arguments declares, for each argument name, which values are allowed in a command line.
type Arguments = cmdline.Arguments

// OutputConfig says how much action output an agent keeps. A simulated node (no DataDir) keeps none.
type OutputConfig = output.Config

// Reaper adopts the orphaned descendants of this process and reaps them when they exit. Use it only in a process that runs a single
// agent and nothing else.
type Reaper = process.Reaper

// Orphan is a process that a command has left behind, such as a server that was started in the background.
type Orphan = process.Orphan

// NewReaper makes this process the subreaper of its descendants.
func NewReaper() (*Reaper, error) { return process.NewReaper() }

const (
	defaultKillGrace = 5 * time.Second
	// keepFinished is how long the details of a finished action are kept. Its ID is kept forever.
	keepFinished = 14 * 24 * time.Hour
	// Every purgeInterval, the details of at most purgeLimit old actions are purged.
	purgeInterval = time.Hour
	purgeLimit    = 500
)

// Agent is the agent of one node. Create it with New, then call either Run, or Open and Close.
type Agent struct {
	cfg    Config
	setup  atomic.Pointer[Setup]
	log    hclog.Logger
	facts  *facts
	outbox outbox

	outputs       *output.Store // nil if the agent keeps no output
	outputReaders atomic.Int32
	execs         atomic.Int32 // the number of read-only commands that still have a process

	wasHealthy      atomic.Bool
	wasHealthySaved bool // true once wasHealthyFile is written; the field needs no lock because probes never overlap

	// change is the lock that serializes updates to actions and terms, so that each update is in the journal before it becomes
	// visible. Lock a.change before a.mu.
	change    sync.Mutex
	journal   journal.Journal
	terms     map[string]int64
	nextSeq   uint64
	lastPurge time.Time

	// mu guards the state that requests read. No I/O is done while it is held.
	mu      sync.Mutex
	state   lifeState
	live    map[string]*task // accepted actions that have not ended, by ID
	queue   []*task          // in order of acceptance; the first may be running
	working bool
	workers sync.WaitGroup
	closing chan struct{}
	ready   chan struct{}
}

type lifeState int

const (
	stateNew lifeState = iota
	stateOpen
	stateClosed
)

// New returns an agent that is not yet open.
func New(cfg Config) *Agent {
	if cfg.Log == nil {
		cfg.Log = hclog.NewNullLogger()
	}
	if cfg.KillGrace <= 0 {
		cfg.KillGrace = defaultKillGrace
	}
	if cfg.hasMachine() && cfg.BootID == "" {
		cfg.BootID = machine.BootID()
	}
	if cfg.hasMachine() && cfg.ShutdownFile == "" {
		cfg.ShutdownFile = shutdownFile
	}
	a := &Agent{cfg: cfg, log: cfg.Log, closing: make(chan struct{}), ready: make(chan struct{})}
	a.setup.Store(&Setup{cfg.Actions, cfg.Secrets, cfg.Probe, cfg.ProbeInterval, cfg.ProbeTimeout})
	a.facts = &facts{agent: a, reloaded: make(chan struct{}, 1)}
	if cfg.hasMachine() {
		a.facts.machine = &machine.Watch{}
	}
	return a
}

// Run opens the agent, probes the node until ctx ends, and closes the agent. Use Handler to serve its API meanwhile.
func (a *Agent) Run(ctx context.Context) error {
	if err := a.Open(ctx); err != nil {
		return err
	}
	a.facts.refresh(ctx)
	return a.Close()
}

// Open opens the journal, stops the processes left over from before a restart, and records the interrupted actions as lost. It
// blocks until those processes have exited or ctx ends. The agent serves requests once Open has returned. An open agent runs no
// goroutine while it has no actions.
func (a *Agent) Open(ctx context.Context) error {
	if a.cfg.NodeID == "" || a.cfg.ClusterID == "" {
		return errors.New("open agent: the node ID and the cluster ID are required")
	}
	if err := a.Setup().check(); err != nil {
		return fmt.Errorf("open agent: %w", err)
	}
	a.change.Lock()
	defer a.change.Unlock()
	a.mu.Lock()
	state := a.state
	a.mu.Unlock()
	if state != stateNew {
		return errors.New("open agent: an agent can be opened only once")
	}
	var err error
	if a.cfg.DataDir == "" {
		a.journal = journal.InMemory()
	} else if a.journal, err = journal.Open(a.cfg.DataDir); err != nil {
		return err
	}
	if a.cfg.hasMachine() && a.cfg.MachineID == "" {
		if a.cfg.MachineID, err = machineID("/", filepath.Join(a.cfg.DataDir, journal.FileName)); err != nil {
			a.log.Warn("this machine cannot be distinguished from its clones", "error", err)
		}
	}
	if err := a.recover(ctx); err != nil {
		return errors.Join(err, a.journal.Close())
	}
	a.loadWasHealthy()
	a.outputs = output.OpenStore(a.cfg.DataDir, a.cfg.Output, actionID.MatchString, a.log)
	a.mu.Lock()
	a.state = stateOpen
	a.mu.Unlock()
	a.warnOfCommands()
	a.warnOfSecrets()
	close(a.ready)
	a.log.Info("agent is ready", "node", a.cfg.NodeID, "journal", a.journal.ID())
	return nil
}

// BootID returns the boot ID of the machine, "" if it is not known.
func (a *Agent) BootID() string { return a.cfg.BootID }

// MachineID returns the ID of the machine and its journal, or "" if unknown. Call it only after the agent is ready.
func (a *Agent) MachineID() string { return a.cfg.MachineID }

// Ready returns a channel that is closed once the agent is open.
func (a *Agent) Ready() <-chan struct{} { return a.ready }

// JournalID returns the ID of the journal. Call it only after the agent is ready.
func (a *Agent) JournalID() string { return a.journal.ID() }

// Close stops the running action, waits for it to end, and closes the journal. That action is recorded as lost. Queued actions are
// recorded as never_started when the journal is next opened.
func (a *Agent) Close() error {
	a.change.Lock()
	a.mu.Lock()
	if a.state != stateOpen {
		a.mu.Unlock()
		a.change.Unlock()
		return nil
	}
	a.state = stateClosed
	close(a.closing)
	if len(a.queue) > 0 && a.queue[0].stop != nil {
		a.queue[0].stop(errAgentStops)
	}
	a.mu.Unlock()
	a.change.Unlock()

	a.workers.Wait()
	a.facts.close()
	if a.outputs != nil {
		a.outputs.Close()
	}
	a.change.Lock()
	defer a.change.Unlock()
	return a.journal.Close()
}

// recover stops the processes left over from before a restart. Only then does it record the unfinished actions as failed.
func (a *Agent) recover(ctx context.Context) error {
	open, err := a.journal.Unfinished()
	if err != nil {
		return fmt.Errorf("read the unfinished actions from the journal: %w", err)
	}
	if a.terms, err = a.journal.Terms(); err != nil {
		return fmt.Errorf("read the terms from the journal: %w", err)
	}
	running := slices.DeleteFunc(slices.Clone(open), func(e *journal.Entry) bool {
		return e.Action.State.Phase != wire.PhaseRunning
	})
	for _, e := range running {
		if err := a.stopRemaining(ctx, e); err != nil {
			return fmt.Errorf("stop the remaining processes of action %s: %w", e.Action.ID, err)
		}
	}
	changes := make([]journal.Change, 0, len(open))
	for _, e := range open {
		if e.Action.State.Phase == wire.PhaseRunning {
			e.Fail(wire.CodeLost, "the agent stopped while the action ran; the action's remaining processes were stopped")
		} else {
			e.Fail(wire.CodeNeverStarted, "the agent stopped before the action was started")
		}
		a.log.Warn("action was lost when the agent stopped", "action", e.Action.ID, "phase", e.Action.State.Phase,
			"error", string(e.Action.State.Error))
		changes = append(changes, journal.Change{Put: e})
	}
	if len(changes) > 0 {
		if err := a.journal.Write(changes...); err != nil {
			return fmt.Errorf("record the lost actions in the journal: %w", err)
		}
	}
	a.purge(failpoint.Wall())
	return nil
}

// stopRemaining stops the processes of an action that was running when the agent last stopped. It returns when they are gone or ctx
// ends. It cannot tell whether the action meant to leave some of them running.
func (a *Agent) stopRemaining(ctx context.Context, e *journal.Entry) error {
	if !startsProcesses(e.Action.Kind) {
		return nil
	}
	// The command that starts the daemon has exited. The remaining processes belong to the daemon, so they must keep running.
	if e.Process != nil && e.Process.Daemon && !e.Process.Runs() {
		output.RemoveFiles(a.cfg.DataDir, e.Action.ID)
		return nil
	}
	left := process.Recovered(e.Action.ID, e.Process)
	if err := a.stop(ctx, e.Action.ID, nil, left); err != nil {
		return err
	}
	left.Cgroup.Remove()
	output.RemoveFiles(a.cfg.DataDir, e.Action.ID)
	return nil
}

// purge drops the details of actions that finished long ago, a bounded number at a time. The caller must hold a.change.
func (a *Agent) purge(now time.Time) {
	if now.Sub(a.lastPurge) < purgeInterval {
		return
	}
	dropped, err := a.journal.Purge(now.Add(-keepFinished), purgeLimit)
	if err != nil {
		a.log.Warn("old actions cannot be purged from the journal", "error", err)
	}
	if dropped < purgeLimit {
		a.lastPurge = now
	}
}
