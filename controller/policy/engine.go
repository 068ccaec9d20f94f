// Package policy is the engine of a run. It is pure: it uses no clock, network, log or store.
//
// Apply takes inputs, asks package choose what to do, and changes the records through package ledger. It returns one commit, and the
// effects to carry out once that commit is stored. Effects are derived from the records alone, so Resume can compute them all for a
// new leader.
//
// These rules hold for any order of inputs:
//
//   - An action is saved before its start is an effect.
//   - A node has at most one action that is not settled.
//   - A group works on no more nodes than the size of its batch.
//   - No step starts once the stage is over its failure budget, or the run is paused, cancelled or failed. Steps that undo
//     or clean up still run.
//   - A node leaves a final state only through a command, a rollback or a cleanup, or if it returns after its removal, does not stay
//     healthy, or later needs the restart or reboot for which it was skipped.
package policy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

const (
	// CommitBytes bounds one commit. Databases limit transactions, and a leader whose commits take too long loses its lease.
	CommitBytes = 8 << 20
	// maxEntries bounds how many nodes enter a batch in one commit.
	maxEntries = 1024
)

// Config is what an engine needs besides the records.
type Config struct {
	// Grace is how long a node may be gone, unless the playbook says otherwise.
	Grace time.Duration
	// Claimed is true after a takeover, and when this leader has had to read the run again.
	Claimed bool
	// Restored is true if the store has been restored from a backup since the run's last commit.
	Restored bool
	Refused  Refused
	Freezes  choose.Freezes    // the freezes of the run's cluster
	Cluster  *playbook.Cluster // the cluster document, or nil if there is none
	// CommitBytes overrides the default size limit of a commit, unless it is 0.
	CommitBytes int
	// Simulated is true in a preview: see choose.View.
	Simulated bool
}

// Refused lists the records that the store has rejected permanently. It exists only in this leader's memory, so the next leader tries again.
type Refused struct {
	// Nodes says why the record of a node could not be stored. The node fails, without the output of its actions.
	Nodes map[string]string
	// Run says why nothing of the run could be stored. The run fails.
	Run string
}

// Engine advances one run. It is not safe for concurrent use. Drop it if one of its commits fails.
//
// The engine has four layers. From the bottom, they are core, stager, stepper and Engine. Each layer can use only the layers below it.
// A stage or a batch is open from its start until its end. Only the ledger is stored. All other state lives in memory, and a new leader
// rebuilds it.
type Engine struct {
	stepper
	where  *playbook.Expr // nil if the run has no `where` filter
	timers timers
	queue  queuePlace
	// forgotten nodes keep empty facts until they have an etcd key again, so that a response still in flight cannot restore their old facts.
	forgotten    map[*ledger.Node]bool
	disconnected Disconnected
}

// stepper runs the steps of nodes and of maintenance, and follows their actions.
type stepper struct {
	stager
	orders orders
	stops  stops
	holder holder
	writes writesWatch
	grants map[*ledger.Node]grant
}

// stager opens and closes stages and their batches, and checks their health.
type stager struct {
	core
	batches batches
}

// Load builds an engine from stored records, and takes ownership of them. The argument spec is the run's playbook. The argument
// known lists the cluster's nodes.
func Load(config Config, run record.Run, spec *playbook.Spec, nodes []record.RunNode, known []record.Node) (*Engine, error) {
	spec = spec.WithParams(run.Params)
	where, err := Where(spec, run.Where)
	if err != nil {
		return nil, fmt.Errorf("load the where expression of run %s: %w", run.ID, err)
	}
	l, err := ledger.Load(run, spec, nodes, known)
	if err != nil {
		return nil, err
	}
	config.CommitBytes = cmp.Or(config.CommitBytes, CommitBytes)
	e := &Engine{where: where}
	e.core = core{config: config, ledger: l, view: choose.NewView(&l.Records)}
	e.view.Grace, e.view.Simulated, e.view.Unstorable = cmp.Or(spec.Membership.Grace, config.Grace), config.Simulated, config.Refused.Run != ""
	e.view.SetFreezes(config.Freezes)
	e.view.SetCluster(config.Cluster)
	e.facts = factRequests{effects: &e.cycle.effects, open: map[FactKey]FactRequest{}}
	e.orders.effects, e.refusals.changes = &e.cycle.effects, 1
	e.refused, e.forgotten, e.stops = map[*ledger.Node]string{}, map[*ledger.Node]bool{}, stops{asked: map[*ledger.Node]bool{}}
	e.grants = map[*ledger.Node]grant{}
	for _, n := range l.Nodes {
		e.watchTurn(n)
		if why := cmp.Or(config.Refused.Nodes[n.ID()], config.Refused.Run); why != "" {
			e.refused[n] = why
		}
	}
	e.resetGroups()
	return e, nil
}

// RestoreWrites tells a new engine the writes of its shards. Call it before Resume.
func (e *Engine) RestoreWrites(shards Writes) { e.onWrites(shards) }

// Run returns the run as of the last Apply. The caller must not change what it points to.
func (e *Engine) Run() record.Run { return e.ledger.Run }

// Resume returns every effect that the stored records require, and makes any decisions that are due. Call it once, before Apply. A
// takeover needs nothing more, because open batches, actions and health checks continue from their records.
func (e *Engine) Resume(now time.Time) (record.Commit, Effects) {
	e.ledger.AlignClock(now)
	e.begin(now)
	e.holder.heard = e.ledger.Now
	if e.config.Claimed && !e.ledger.Ended() {
		e.ledger.ForgiveAbsence()
		e.ledger.AddEvent(record.Event{Type: record.EventRunClaimed, Data: record.Document{"term": e.ledger.Run.Term}})
	}
	for _, n := range e.ledger.Nodes {
		if n.NeedsLock() {
			e.view.Locked[n] = true
		}
		if n.Acts() || n.Unsettled() {
			e.orders.send(n)
		}
		if !e.ledger.Ended() {
			e.watchNode(n)
		}
	}
	e.ledger.RecountUnsettled()
	if !e.ledger.Ended() {
		if e.config.Restored {
			e.restored()
		}
		e.adoptRules()
		e.endRefused()
		e.followCampaignReboots()
		e.advance()
	}
	return e.finish()
}

// watchNode builds the state that an open run keeps only in memory for a node.
func (e *Engine) watchNode(n *ledger.Node) {
	e.worklist.add(n)
	e.checkGone(n)
	e.ledger.TrackHealth(n)
}

// Apply takes inputs in order. It returns one commit, and the effects to carry out once it is stored. The map contains the rejected
// commands, by their index in inputs. Rejected commands do not affect the commit.
func (e *Engine) Apply(now time.Time, inputs []Input) (record.Commit, Effects, map[int]*record.RejectedError) {
	e.begin(now)
	for _, input := range inputs {
		if stall, is := input.(Stalled); is && !e.ledger.Ended() {
			e.onStalled(stall.For)
			e.holder.heard = e.ledger.Now // the holder could not reach this leader during the stall, so restart its timeout
		}
	}
	var rejected map[int]*record.RejectedError
	for i, input := range inputs {
		if refusal := e.take(input); refusal != nil {
			if rejected == nil {
				rejected = map[int]*record.RejectedError{}
			}
			rejected[i] = refusal
		}
	}
	e.wakeNodes()
	e.advance()
	commit, effects := e.finish()
	return commit, effects, rejected
}

func (e *Engine) begin(now time.Time) {
	e.ledger.SetNow(now)
	e.view.TimeChanged()
	e.cycle = cycle{}
	e.orders.begin()
	e.facts.begin(e.worklist.postponed)
	e.stops.begin(e.worklist.postponed)
	e.worklist.begin()
}

// advance makes decisions until none is left. It handles finished work before new work. Steps start last, because any other decision
// may exceed the failure budget or pause the run.
func (e *Engine) advance() {
	for moved := true; moved && !e.ledger.Ended(); {
		moved = e.watchHolder() || e.advanceNode() || e.advanceTurns() || e.advanceStops() || e.advanceRun() || e.advanceMaintenance() || e.startPrepared()
	}
	if e.ledger.Ended() {
		e.startPrepared() // drops the prepared actions, because the run has ended
		for e.advanceTurns() {
		}
	}
}

// advanceNode takes one node from the worklist, and reports whether there was one.
func (e *Engine) advanceNode() bool {
	if n := e.worklist.next(); n != nil {
		if handled := e.processWait(n); !handled {
			e.worklist.ready = append(e.worklist.ready, n)
		}
		return true
	}
	n := e.worklist.nextReady()
	if n == nil {
		return false
	}
	handled := *e.worklist.starting.At(n) || e.processWait(n) // a node may be in the ready list twice
	if !handled {
		e.runSteps(n)
	}
	return true
}

// finish updates the state that depends on all decisions of this Apply, and returns the commit and the effects.
func (e *Engine) finish() (record.Commit, Effects) {
	effects := &e.cycle.effects
	if !e.cycle.awaitsStatuses {
		e.facts.cancel(lastingKey)
	}
	if !e.cycle.inFinalCheck {
		e.ledger.SetFinalCheck(nil)
	}
	e.askBlockers()
	e.watchWrites()
	e.ledger.ReportStates()
	e.ledger.StampFinish()
	e.updateQueue()
	e.view.Disconnected = e.awaitedDisconnected()
	e.ledger.SetRunWait(choose.Waiting(e.view, e.queue.behind))
	e.ledger.KeepTime()
	effects.UnlockNodes = slices.DeleteFunc(effects.UnlockNodes, func(id string) bool { return e.view.Locked[e.ledger.Node(id)] })
	e.updateTimers()
	commit := e.ledger.Commit()
	effects.WakeAt = e.nextWake(slices.Concat(e.holderDeadlines(), e.writesDeadlines(), e.turnDeadlines()))
	effects.Unbroken = choose.Unbroken(e.Records())
	return commit, *effects
}

// Weight returns roughly how many bytes an input adds to the commit of its Apply.
func (e *Engine) Weight(input Input) int {
	id, content := "", 0
	switch in := input.(type) {
	case Ended:
		id, content = in.Node, record.Size(in.Payload)+len(in.StdoutTail)+len(in.StderrTail)
	case Accepted:
		id = in.Node
	}
	if n := e.ledger.Node(id); n != nil {
		return content + n.Size()
	}
	return 0
}

// endRefused fails the nodes or the run whose records the store has rejected. A node with a running action fails when the action ends.
func (e *Engine) endRefused() {
	notStorable := func(why string) *record.Error {
		return &record.Error{Code: record.CodeNotStorable, Data: record.Document{"error": why}}
	}
	for _, n := range e.ledger.Named(slices.Sorted(maps.Keys(e.config.Refused.Nodes))) {
		if !n.Acts() && !n.Unsettled() {
			e.failNode(n, notStorable(e.refusal(n)))
		}
	}
	switch err := notStorable(e.config.Refused.Run); {
	case !e.view.Unstorable:
	case !e.ledger.Begun():
		e.ledger.SetError(err)
		for _, n := range e.ledger.Nodes {
			e.finishNode(n, record.RunFailed)
		}
		e.endPass(record.RunFailed)
		e.endRun(record.RunFailed)
	case e.ledger.Pass.AfterOutcome():
		e.ledger.SetOutcome(record.RunFailed, err)
		e.ledger.SetKill(true)
	default:
		e.fail(err)
	}
}
