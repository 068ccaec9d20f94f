// Package agent runs actions on one node, one at a time and in the order in which they were accepted, and serves the
// agent's HTTP interface (package wire).
//
// It promises that an action is started at most once as long as its journal exists, across any crash: an action is in the
// journal before its POST is answered, its start is in the journal before its command runs, and an ID stays known for as
// long as the journal does. What an earlier process of the agent left running is stopped before any request is answered.
// Nothing is reported that is not in the journal.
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

	"github.com/replicante-io/playbooks/internal/cmdline"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/internal/machine"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/failpoint"
)

// ErrJournalInUse means that another agent runs on the same data directory.
var ErrJournalInUse = errors.New("another agent uses this journal")

// Config says what an agent is. The fields that Setup also has are only what it starts with.
type Config struct {
	NodeID    string
	ClusterID string
	// Attributes are the node's own; those of the probe replace them.
	Attributes map[string]any
	// DataDir holds the journal; one agent at a time may use it. "" keeps the journal in memory, for simulated nodes: such
	// an agent forgets everything when it is closed.
	DataDir string
	// Actions are the external commands by name. No other command is ever run.
	Actions map[string]Command
	// Builtins are the actions that are part of the program, by their full kinds.
	Builtins map[string]Builtin
	// Secrets read the values that actions name as ${secret('name')}, by name. They are called whenever a command starts, prints or ends, by
	// several goroutines, and must be short. What they return is the value, to the last character.
	Secrets map[string]func() (string, error)
	// Passwords read further values on which no digest may depend. No action gets them.
	Passwords map[string]func() (string, error)
	// Output says how much of what actions print is kept in DataDir.
	Output OutputConfig
	// Probe observes the node. It is called every ProbeInterval and when facts are requested, never twice at once, and must
	// return when its context ends. An error that is context.DeadlineExceeded says that it timed out. Without it the node is HEALTHY.
	Probe         func(context.Context) (Info, error)
	ProbeInterval time.Duration // 5 s by default
	ProbeTimeout  time.Duration // at most how long Probe takes; 0 if that is not known
	// BootID identifies the boot of the machine. By default it is what the kernel reports; a simulated node (no DataDir) has none.
	BootID string
	// MachineID identifies the machine and the journal on it. By default it is determined when the agent opens; a simulated node (no DataDir)
	// has none.
	MachineID string
	// ShutdownFile is where systemd-logind describes a scheduled shutdown of the machine, during which no node is HEALTHY. By default it is
	// that of this machine; a simulated node (no DataDir) has none.
	ShutdownFile string
	// NoMachine makes a node with a DataDir a simulated one: its agent reports nothing about the machine that it runs on.
	NoMachine bool
	// OnInfo is called with the facts of the node when they have changed. Calls follow each other and must be short.
	OnInfo func(Info)
	// Warning is what is wrong with the agent, for the status_reason of its node; "" for nothing. It must be short. It may be nil.
	Warning func() string
	// OnStart is called with each action that is started, before it runs. It must be short.
	OnStart func(wire.Action)
	// OnEnd is called after each such action, once its end is in the journal. It must be short.
	OnEnd   func()
	Version wire.AgentVersion
	// KillGrace is how long a process group has between SIGTERM and SIGKILL; 5 s by default.
	KillGrace time.Duration
	// Reaper is for a process that is this agent and nothing else; nil otherwise.
	Reaper *Reaper
	Log    hclog.Logger
}

func (c *Config) hasMachine() bool { return c.DataDir != "" && !c.NoMachine }

// Command is a configured command. It is run without a shell.
type Command struct {
	Command []string
	// Timeout stops the command; 0: only the request's timeout does.
	Timeout time.Duration
	// User is whom the command runs as, by name or number; "" is the agent's own user.
	User string
	// Effect is what the command does to the node's service: none, restart, reboot or stop; "" if that is not declared.
	Effect string
	// Daemon is true if the command starts a server. It then ends with its own process, and what that leaves running is not the action's.
	Daemon bool
	// Args declare the arguments whose values replace ${args.NAME} in Command. Without any, Command stays as it is.
	Args Arguments
	// ReadOnly is true if the command changes nothing. It may then be run at any time, beside an action.
	ReadOnly bool
	// Check is called before each start of the command, which an error prevents. It may be nil.
	Check func() error
}

// Arguments declare which values may stand in a command line, by name.
type Arguments = cmdline.Arguments

const (
	defaultKillGrace = 5 * time.Second
	// keepFinished is how long the details of a finished action are kept. Its ID is kept forever.
	keepFinished = 14 * 24 * time.Hour
	// purgeInterval is how often details are purged, purgeLimit how many at a time.
	purgeInterval = time.Hour
	purgeLimit    = 500
)

// Agent is the agent of one node. It is made by New, and works between Open and Close, or while Run runs.
type Agent struct {
	cfg   Config
	setup atomic.Pointer[Setup]
	log   hclog.Logger
	facts *facts

	outputs       *outputStore // nil: no output is kept
	outputReaders atomic.Int32
	execs         atomic.Int32 // read-only commands that have a process

	wasHealthy  atomic.Bool
	servedSaved bool // servedFile is on the disk; one probe after the other writes it

	// change is held by whoever changes an action or a term: the change is in the journal before anyone sees it. It is taken
	// before mu.
	change    sync.Mutex
	journal   journal
	terms     map[string]int64
	nextSeq   uint64
	lastPurge time.Time

	// mu guards what is seen. No I/O is done while it is held.
	mu      sync.Mutex
	state   lifeState
	live    map[string]*task // accepted, not ended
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

// New makes an agent that does nothing yet.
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

// Run opens the agent, runs until ctx ends, and closes it. Handler serves it meanwhile.
func (a *Agent) Run(ctx context.Context) error {
	if err := a.Open(ctx); err != nil {
		return err
	}
	a.facts.refresh(ctx)
	return a.Close()
}

// Open opens the journal, stops what an earlier process left running (however long that takes, until ctx ends), and records
// what was lost. Requests are answered from then on. An open agent without actions has no goroutine.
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
		return errors.New("open agent: it has been opened before")
	}
	var err error
	if a.cfg.DataDir == "" {
		a.journal = newMemoryJournal()
	} else if a.journal, err = openBoltJournal(a.cfg.DataDir); err != nil {
		return err
	}
	if a.cfg.hasMachine() && a.cfg.MachineID == "" {
		if a.cfg.MachineID, err = machineID("/", filepath.Join(a.cfg.DataDir, journalFile)); err != nil {
			a.log.Warn("this machine cannot be told from a clone of it", "error", err)
		}
	}
	if err := a.recover(ctx); err != nil {
		return errors.Join(err, a.journal.close())
	}
	a.readServed()
	a.outputs = openOutputStore(a.cfg.DataDir, a.cfg.Output, a.log)
	a.mu.Lock()
	a.state = stateOpen
	a.mu.Unlock()
	a.warnOfCommands()
	a.warnOfSecrets()
	close(a.ready)
	a.log.Info("agent is ready", "node", a.cfg.NodeID, "journal", a.journal.id())
	return nil
}

// BootID returns the boot ID of the machine, "" if it is not known.
func (a *Agent) BootID() string { return a.cfg.BootID }

// MachineID identifies the machine and the journal on it, "" if that is not known; it may be called once the agent is ready.
func (a *Agent) MachineID() string { return a.cfg.MachineID }

// Ready is closed once the agent is open.
func (a *Agent) Ready() <-chan struct{} { return a.ready }

// JournalID identifies the journal; it may be called once the agent is ready.
func (a *Agent) JournalID() string { return a.journal.id() }

// Close stops the running action, which is then lost, waits for its end, and closes the journal. Queued actions will be
// never_started when the journal is opened again.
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
		a.outputs.close()
	}
	a.change.Lock()
	defer a.change.Unlock()
	return a.journal.close()
}

// recover stops what an earlier process left running, and only then records what was lost.
func (a *Agent) recover(ctx context.Context) error {
	open, err := a.journal.unfinished()
	if err != nil {
		return fmt.Errorf("read the unfinished actions from the journal: %w", err)
	}
	if a.terms, err = a.journal.terms(); err != nil {
		return fmt.Errorf("read the terms from the journal: %w", err)
	}
	running := slices.DeleteFunc(slices.Clone(open), func(e *entry) bool {
		return e.Action.State.Phase != wire.PhaseRunning
	})
	for _, e := range running {
		if err := a.stopRemaining(ctx, e); err != nil {
			return fmt.Errorf("stop what still runs of action %s: %w", e.Action.ID, err)
		}
	}
	changes := make([]change, 0, len(open))
	for _, e := range open {
		if e.Action.State.Phase == wire.PhaseRunning {
			e.fail(wire.CodeLost, "the agent stopped while the action ran; what was left of it was stopped")
		} else {
			e.fail(wire.CodeNeverStarted, "the agent stopped before the action was started")
		}
		a.log.Warn("action was lost when the agent stopped", "action", e.Action.ID, "phase", e.Action.State.Phase,
			"error", string(e.Action.State.Error))
		changes = append(changes, change{put: e})
	}
	if len(changes) > 0 {
		if err := a.journal.write(changes...); err != nil {
			return fmt.Errorf("record the lost actions in the journal: %w", err)
		}
	}
	a.purge(failpoint.Wall())
	return nil
}

// stopRemaining stops what an earlier process of the agent left running of an action. It returns when nothing is left, or ctx
// ends. It cannot know what was meant to stay.
func (a *Agent) stopRemaining(ctx context.Context, e *entry) error {
	if !startsProcesses(e.Action.Kind) {
		return nil
	}
	if e.Process != nil && e.Process.Daemon && !e.Process.runs() { // what it has left is the server
		removeFiles(a.cfg.DataDir, e.Action.ID)
		return nil
	}
	group := cgroupOf(e.Action.ID)
	if e.Process != nil && e.Process.Cgroup != "" {
		group = &cgroup{dir: e.Process.Cgroup}
	}
	if err := a.stop(ctx, e.Action.ID, nil, newActionProcesses(e.Action.ID, e.Process, group, nil)); err != nil {
		return err
	}
	group.remove()
	removeFiles(a.cfg.DataDir, e.Action.ID)
	return nil
}

// purge drops the details of actions that finished long ago, a bounded number at a time. The caller holds change.
func (a *Agent) purge(now time.Time) {
	if now.Sub(a.lastPurge) < purgeInterval {
		return
	}
	dropped, err := a.journal.purge(now.Add(-keepFinished), purgeLimit)
	if err != nil {
		a.log.Warn("old actions cannot be purged from the journal", "error", err)
	}
	if dropped < purgeLimit {
		a.lastPurge = now
	}
}
