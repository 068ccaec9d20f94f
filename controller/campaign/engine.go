package campaign

import (
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// Fleet is the leader's current view of all clusters. Its methods must not block.
type Fleet interface {
	// Clusters returns the sorted names of all clusters that have nodes or a document. The caller owns the slice.
	Clusters() []string
	Labels(cluster string) map[string]string
	// HasNodes reports whether the cluster has a node that is not disabled.
	HasNodes(cluster string) bool
	// Hold returns why a child could not begin in the cluster now, or nil. It is unrelated to holds on nodes. The run start.Own does not
	// count as an obstacle.
	Hold(cluster string, start Start) *record.Wait
	// WouldWait returns why a child could not open its first batch now, or nil.
	WouldWait(cluster string, start Start) *record.Wait
	// Unwell returns the unhealthy nodes of a cluster, sorted by id.
	Unwell(cluster string) []Unwell
}

// Start describes a planned child run, for queries to a Fleet.
type Start struct {
	Playbook                      string
	Revision                      int64
	Params                        record.Document // used only by WouldWait
	Where                         string
	Own                           string
	OverrideFreeze, OverrideLimit bool
	Override                      []record.Rule
}

// Inputs lists the changes since the last Apply.
type Inputs struct {
	Children     []record.Run // newly committed states of children, in any order
	Results      []Result
	Findings     []Findings
	Commands     []policy.Command
	RulesChanged bool // true if a freeze or a cluster document has changed
	Released     bool // true if all children are now allowed to expire
}

// Order is an instruction for a child, such as start or pause. Execute it once, using Child.RunID and Child.Orders as its
// idempotency key, and report a Result.
type Order struct {
	Cluster string
	Child   record.Child
	// Withdrawn says that a start or retry is no longer wanted. An earlier leader may have carried it out already.
	Withdrawn bool
}

// Result is the outcome of an Order.
type Result struct {
	Order
	Run      *record.Run   // the child afterwards; nil if it does not exist
	Deferred bool          // true if nothing was done, because the cluster could not begin or the order was withdrawn
	Refusal  *record.Error // set if the order was refused and a retry would not help
}

// Effects lists the work that the runner must do after it has stored the commit from the same Apply.
type Effects struct {
	Orders  []Order
	Reviews []Review
	WakeAt  *time.Time // the latest time for the next Apply, or nil
}

// Engine advances one campaign. It is not safe for concurrent use. Drop it if one of its commits fails.
type Engine struct {
	ledger *ledger.Ledger
	view   *choose.View
	fleet  Fleet

	// The following fields are not stored. A new leader rebuilds them.
	children  map[string]*record.Run // the latest known state of each child, by run id
	sent      map[string]int         // for each child, the sequence number of the order in flight
	holds     map[*ledger.Node]*record.Wait
	degraded  map[*ledger.Node]time.Time // when a cluster was last found unable to open a batch
	reviewing map[*ledger.Node]bool
	ordered   []*ledger.Node // the open stage's clusters in start order; nil until sorted

	// The following fields are reset by each Apply.
	effects Effects
	wait    *record.Wait
	worse   *record.Wait // the wait for finished clusters that have become unhealthy, or nil
}

// Load creates an engine from stored records, and takes ownership of them.
func Load(run record.Run, spec *playbook.Spec, clusters []record.RunNode, fleet Fleet) (*Engine, error) {
	l, err := ledger.Load(run, spec, clusters, nil)
	if err != nil {
		return nil, err
	}
	return &Engine{
		ledger: l, view: choose.NewView(&l.Records), fleet: fleet,
		children: map[string]*record.Run{}, sent: map[string]int{}, holds: map[*ledger.Node]*record.Wait{},
		degraded: map[*ledger.Node]time.Time{}, reviewing: map[*ledger.Node]bool{},
	}, nil
}

// Run returns the run as of the last Apply. The caller must not change what it points to.
func (e *Engine) Run() record.Run { return e.ledger.Run }

// Children returns the ids of all children, including any that may not have been created yet.
func (e *Engine) Children() (ids []string) {
	for _, n := range e.ledger.Nodes {
		for i := range n.Children {
			ids = append(ids, n.Children[i].RunID)
		}
	}
	return ids
}

// Resume gives the engine the current state of all existing children. Call it once, before the first Apply.
func (e *Engine) Resume(now time.Time, claimed bool, children []record.Run) {
	e.ledger.AlignClock(now)
	e.ledger.SetNow(now)
	if claimed && !e.ledger.Ended() {
		e.ledger.ForgiveAbsence()
		e.extendAfterTakeover()
		e.ledger.AddEvent(record.Event{Type: record.EventRunClaimed, Data: record.Document{"term": e.ledger.Run.Term}})
	}
	for i := range children {
		e.observe(&children[i])
	}
	for _, n := range e.ledger.Filter((*ledger.Node).Followed) {
		if child := n.Child(); child.State != "" && e.children[child.RunID] == nil {
			e.observe(new(Gone(record.Run{ID: child.RunID, Cluster: n.ID()})))
		}
	}
}

// AdoptRules is called after Resume, with the warnings about the campaign's playbooks that were stored with earlier rules. The campaign
// shows them, and starts no withdrawn revision. It need not pause, because each child that is under way pauses by itself.
func (e *Engine) AdoptRules(changed []record.Error) {
	e.ledger.WarnOfRules(changed, false)
	revisions := maps.Clone(e.ledger.Run.Campaign.Revisions)
	for name, number := range revisions {
		revisions[name] = record.RevisionToStart(name, number)
	}
	if !maps.Equal(revisions, e.ledger.Run.Campaign.Revisions) {
		e.changeCampaign(func(c *record.Campaign) { c.Revisions = revisions })
	}
}

// Restored is called after Resume if the store has been restored from a backup. The campaign then waits for a person.
func (e *Engine) Restored() {
	if e.ledger.Ended() {
		return
	}
	e.ledger.SetRestored()
	if e.ledger.Running() {
		e.pauseFor(&record.Error{Code: record.CodeRestored})
	} else if e.ledger.Run.State == record.RunPendingApprove {
		e.ledger.DropApprovalTimeout()
	}
}

// Gone returns a placeholder for a child that was deleted from the store. The child counts as a failed run that never began.
func Gone(child record.Run) record.Run {
	return record.Run{ID: child.ID, Cluster: child.Cluster, Parent: child.Parent, Rev: child.Rev + 1, State: record.RunFailed,
		Error: &record.Error{Code: record.CodeNoSuchNode, Data: record.Document{"run": child.ID}}}
}

// Apply processes inputs. It returns one commit, the effects to carry out once that commit is stored, and the errors of refused
// commands. The errors are keyed by the command's index in in.Commands.
func (e *Engine) Apply(now time.Time, in Inputs) (record.Commit, Effects, map[int]*record.RejectedError) {
	e.ledger.SetNow(now)
	e.effects, e.wait = Effects{}, nil
	if in.RulesChanged {
		clear(e.holds)
		clear(e.degraded)
	}
	if in.Released && e.ledger.Ended() {
		e.ledger.Keep(false)
	}
	for i := range in.Children {
		e.observe(&in.Children[i])
	}
	for _, result := range in.Results {
		e.onResult(result)
	}
	for _, findings := range in.Findings {
		e.onFindings(findings)
	}
	rejected := map[int]*record.RejectedError{}
	for i, command := range in.Commands {
		if refusal := e.onCommand(command); refusal != nil {
			rejected[i] = refusal
		}
	}
	for !e.ledger.Ended() && e.advance() {
		e.wait = nil
	}
	e.finish()
	return e.ledger.Commit(), e.effects, rejected
}

// advance makes at most one state transition, and reports whether it did. If it returns false, e.wait says what the campaign waits for.
func (e *Engine) advance() bool {
	run := &e.ledger.Run
	e.worse = e.watch()
	switch working := e.ledger.Filter(progresses); {
	case run.State == record.RunPendingApprove:
		return e.awaitApproval(e.ledger.Spec.Approval, "", run.ApprovalUntil)
	case run.State == record.RunPaused:
		data := record.Document{}
		if run.Error != nil {
			data["error"] = ledger.ErrorData(run.Error)
		}
		e.wait = &record.Wait{For: record.WaitPause, Data: data}
		return false
	case e.ledger.Running() && e.firstOverBudget() >= 0:
		e.overBudget(e.firstOverBudget())
	case e.ledger.Running() && e.ledger.StageWait(record.WaitApproval) != nil:
		return e.awaitApproval(e.ledger.StageSpec().Approval, e.ledger.StageSpec().Name, e.ledger.StageWait(record.WaitApproval).Until)
	case e.ledger.Running() && slices.ContainsFunc(e.ledger.Nodes, unreviewed):
		e.wait = e.worse
		return false
	case e.worse != nil:
		return e.awaitRecovery()
	case e.ledger.Running() && e.ledger.Stage() != nil:
		return e.advanceStage()
	case len(working) > 0:
		then := run.Outcome
		if run.State == record.RunPausing {
			then = record.RunPaused
		}
		e.waitForChildren(working, withText(record.Document{}, "then", string(then)))
		return false
	case run.State == record.RunPausing:
		e.ledger.SetState(record.RunPaused)
		e.ledger.DropStageWait(record.WaitApproval)
		e.ledger.AddEvent(record.Event{Type: record.EventRunPaused})
	default:
		e.end()
	}
	return true
}

// finish completes an Apply. It emits orders and reviews, and updates the run's derived fields.
func (e *Engine) finish() {
	e.emitOrders()
	e.askReviews()
	e.noteAttention()
	e.noteOutages()
	e.ledger.ReportStates()
	e.ledger.StampFinish()
	if old := e.ledger.Run.Waiting; e.wait != nil {
		wait := *e.wait
		wait.Since = e.ledger.Now
		if old != nil && old.For == wait.For && old.Stage == wait.Stage {
			wait.Since = old.Since
		}
		e.wait = &wait
	}
	e.ledger.SetRunWait(e.wait)
	e.ledger.KeepTime()
	e.wakeAt(e.ledger.NextHeartbeat())
}

// wakeAt requests an Apply no later than the given time on the ledger's clock. It does nothing if the time is nil.
func (e *Engine) wakeAt(at *time.Time) {
	if at != nil && (e.effects.WakeAt == nil || at.Add(-e.ledger.Offset).Before(*e.effects.WakeAt)) {
		e.effects.WakeAt = new(at.Add(-e.ledger.Offset))
	}
}

// changeCampaign updates a copy of Run.Campaign and stores it. The callback must replace maps and slices rather than modify them.
func (e *Engine) changeCampaign(change func(*record.Campaign)) {
	campaign := *e.ledger.Run.Campaign
	change(&campaign)
	e.ledger.SetCampaign(campaign)
}

// end ends the campaign. Call it only when no child is still working.
func (e *Engine) end() {
	outcome, why := e.ledger.Run.Outcome, e.ledger.Run.Error
	for _, n := range e.ledger.Nodes {
		e.endCluster(n, outcome)
	}
	failed := e.ledger.Filter((*ledger.Node).Failed)
	left := e.ledger.Filter(func(n *ledger.Node) bool { return n.State.Retried() })
	switch {
	case outcome == record.RunCancelled, outcome == record.RunFailed && why.Code != record.CodeClustersFailed:
	case outcome == record.RunFailed && e.firstOverBudget() >= 0: // more clusters may have failed in the meantime
		why = e.budgetError(e.firstOverBudget())
	case len(failed) > 0:
		outcome, why = record.RunFailed, &record.Error{Code: record.CodeClustersFailed, Data: failures(failed)}
	case len(left) > 0:
		outcome, why = record.RunFailed, &record.Error{Code: record.CodeClustersLeft, Data: record.Document{"clusters": int64(len(left))}}
	default:
		// A failed campaign also ends as DONE if operators have repaired all its failed clusters.
		outcome, why = record.RunDone, nil
	}
	for st := e.ledger.Stage(); st != nil; st = e.ledger.Stage() {
		switch {
		case st.StartTS == nil:
			e.ledger.CloseClusterStage(record.StageNotReached)
		case outcome == record.RunCancelled && st.State == record.StageRunning:
			e.ledger.CloseClusterStage(record.StageCancelled)
		default:
			e.ledger.CloseClusterStage(e.stageEnd(e.ledger.Run.StageIndex))
		}
	}
	for i := range e.ledger.Run.Stages {
		if e.ledger.Run.Stages[i].State == record.StageFailed {
			e.ledger.SetStageState(i, e.stageEnd(i))
		}
	}
	if outcome == record.RunDone {
		e.ledger.SetConclusion(e.conclusion())
	}
	e.ledger.End(outcome, why)
}

// endCluster gives a cluster its final state at the end of the campaign.
func (e *Engine) endCluster(n *ledger.Node, outcome record.RunState) {
	if n.State.Final() {
		return
	}
	state, cause := record.NodeNotReached, &record.Error{Code: record.CauseRunFailed}
	if outcome == record.RunCancelled {
		cause.Code = record.CauseRunCancelled
	}
	entry := n.LastEntry()
	if entry != nil && entry.State != record.NodeStageDone {
		e.ledger.SetEntry(n, entry, record.NodeStageNotReached, cause)
	}
	switch child := n.Child(); {
	case child != nil && child.Needs != "" && entry.State != record.NodeStageDone:
		state, cause = record.NodeIncomplete, &record.Error{Code: record.CauseChildWaits, Data: record.Document{"run": child.RunID, "needs": string(child.Needs)}}
	case hadChild(n):
		state = record.NodeIncomplete
	case entry == nil && e.nextStage(n, 0) < 0, entry == nil && outcome == "":
		state, cause = record.NodeSkipped, &record.Error{Code: record.CauseRelabelled, Data: record.Document{"stage": n.MeantFor}}
	}
	e.ledger.SetNode(n, state, cause)
}

func failures(failed []*ledger.Node) record.Document {
	return record.Document{"failed": int64(len(failed)), "named": choose.NameFailed(failed)}
}

// withText sets data[key] to the text, unless the text is empty.
func withText(data record.Document, key, text string) record.Document {
	if text != "" {
		data[key] = text
	}
	return data
}
