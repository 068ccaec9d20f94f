package ledger

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// StopTimeout is how long a run waits for the end of an action after it has told the agent to stop it.
const StopTimeout = 20 * time.Second

const (
	// A stderr tail shorter than wholeStderr is the complete output. Agents keep 4 KiB, and masking secrets may shorten the tail a little.
	wholeStderr   = 4000
	maxStderrLine = 300 // the longest line of stderr that an error includes
)

// ActionEnd is how an action ended: DONE, FAILED or UNKNOWN.
type ActionEnd struct {
	Node, ActionID string
	State          record.ActionState
	Payload        record.Document
	ExitCode       *int
	StdoutTail     string
	StderrTail     string
	Error          *record.Error
	Unsettled      bool // true if the action is UNKNOWN and may still be running
	Replayed       bool // see record.Action
	Digest         record.Digest
	Warning        string
	WarningReason  *record.Reason // the parts of Warning; may be nil
	StartReport    *record.StartReport
}

// LastAction returns the node's latest action, or nil. No other action can be in flight or unsettled.
func (n *Node) LastAction() *record.Action {
	if len(n.Actions) == 0 {
		return nil
	}
	return &n.Actions[len(n.Actions)-1]
}

// LastActionOf returns the latest action of an entry, or nil.
func (n *Node) LastActionOf(entry *record.NodeStage) *record.Action {
	for i := len(n.Actions) - 1; i >= 0; i-- {
		if BelongsTo(&n.Actions[i], entry) {
			return &n.Actions[i]
		}
	}
	return nil
}

// BelongsTo reports whether an action was started in the stage and pass of the given entry.
func BelongsTo(a *record.Action, entry *record.NodeStage) bool { return a.BelongsTo(entry) }

// Acts reports whether an action of the node is in flight.
func (n *Node) Acts() bool { return len(n.Actions) > 0 && n.LastAction().State.InFlight() }

// NeedsLock reports whether the node is in an open batch, or may be running an action.
func (n *Node) NeedsLock() bool { return n.BatchEntry() != nil || n.Acts() || n.Unsettled() }

// OnlyUnsettled reports whether the run is done with the node, except for an action that may still be running.
func (n *Node) OnlyUnsettled() bool { return n.BatchEntry() == nil && n.Unsettled() }

// Stands reports whether an action is still in effect: it is not part of a rollback or cleanup, and has not been rolled back.
func (n *Node) Stands(a *record.Action) bool {
	at := slices.IndexFunc(n.Stages, func(entry record.NodeStage) bool { return BelongsTo(a, &entry) })
	return !a.Pass.AfterOutcome() && at > n.undoneAt(a.Stage)
}

// TouchedBy reports whether an action of a stage may have reached the node, and has not been rolled back.
func (n *Node) TouchedBy(stage string) bool {
	return slices.ContainsFunc(n.Actions, func(a record.Action) bool {
		return a.Stage == stage && (!a.Refused() || a.LastingPayload() != nil) && n.Stands(&a)
	})
}

// sameStep reports whether two actions of a node are attempts of one step.
func sameStep(a, b *record.Action) bool {
	return a.Stage == b.Stage && a.Step == b.Step && (a.Pass == record.PassRollback) == (b.Pass == record.PassRollback)
}

// NextAction returns the next attempt of a node's step, without saving it. It fails if the node's record would become too large.
func (r *Records) NextAction(n *Node, args record.Document, secrets []record.SecretRef) (record.Action, *record.Error) {
	return r.NextActionOf(n, r.Step(n), args, secrets)
}

// NextActionOf is NextAction for a step that stands in for the node's current step.
func (r *Records) NextActionOf(n *Node, step *playbook.Step, args record.Document, secrets []record.SecretRef) (record.Action, *record.Error) {
	return r.nextAction(n, n.LastEntry(), step, args, secrets)
}

func (r *Records) nextAction(n *Node, entry *record.NodeStage, step *playbook.Step, args record.Document, secrets []record.SecretRef) (record.Action, *record.Error) {
	if args == nil {
		args = record.Document{}
	}
	args = n.Fact.WithDataLoss(step.Action, args, &r.Run)
	next := record.Action{
		Stage: entry.Name, Pass: entry.Pass, PassNumber: entry.PassNumber, Step: step.Name, Attempt: 1,
		Kind: step.Action, Args: n.Fact.KnownArgs(step.Action, args), Secrets: secrets, AgentURL: n.Fact.AgentURL, JournalID: n.Fact.JournalID, Effect: declaredEffect(n, step.Action),
		Term: r.Run.Term, State: record.ActionSaved, StartTS: r.Now, Timeout: step.Timeout.String(), DeadlineTS: r.Now.Add(step.Timeout),
	}
	then := n.RunNode
	then.Actions = slices.Clone(n.Actions)
	for i := range then.Actions {
		if a := &then.Actions[i]; sameStep(a, &next) {
			next.Attempt = max(next.Attempt, a.Attempt+1)
			trim(a)
		}
	}
	next.ID = record.ActionID(r.Run.ID, n.ID(), entry.Name, entry.Pass, step.Name, next.Attempt)
	then.Actions = append(then.Actions, next)
	if most, _ := r.room(&next); !fits(then, most) {
		return record.Action{}, tooLarge("the arguments", step.Name, most)
	}
	return next, nil
}

// SaveAction adds an action to a node's record. The action may be sent once the commit is stored.
func (l *Ledger) SaveAction(n *Node, action record.Action) {
	if action.MovesRole(&n.Fact) {
		action.HandOver = &record.HandOver{}
	}
	n.noteRoleGivenUp(&action)
	l.addAction(n, action)
	n.LastEntry().LeftOut = false
	l.SetEntry(n, n.LastEntry(), record.NodeStageActing, nil)
}

func (l *nodeWriter) addAction(n *Node, action record.Action) {
	for i := range n.Actions {
		if a := &n.Actions[i]; sameStep(a, &action) {
			trim(a)
			l.addResult(n, a)
		}
	}
	if n.dirty {
		l.markedBytes += record.Size(action.Args)
	}
	n.Actions = append(n.Actions, action)
	dropOldOutput(&n.RunNode)
	l.ActionsInFlight++
}

// trim reduces an earlier attempt to its state, error, times, changed settings and replaced packages.
func trim(a *record.Action) {
	if a.StartReport != nil {
		a.Changed = a.StartReport.Changes
	}
	a.Args, a.Secrets, a.Payload, a.StartReport, a.StdoutTail, a.StderrTail = nil, nil, a.LastingPayload(), nil, "", ""
}

// AcceptAction records that the agent has accepted the node's action, and restarts the action's timeout.
func (l *nodeWriter) AcceptAction(n *Node) {
	a := n.LastAction()
	a.State = record.ActionRunning
	if timeout, err := time.ParseDuration(a.Timeout); err == nil {
		a.DeadlineTS = l.Now.Add(timeout)
	}
	l.mark(n)
}

// StopAction records that the node's action is being stopped, and why.
func (l *nodeWriter) StopAction(n *Node, code string) {
	a := n.LastAction()
	a.State, a.CancelCode, a.CancelUntil = record.ActionCancelling, code, l.After(StopTimeout)
	l.mark(n)
}

// AwaitStop changes when the run gives up on an action that is being stopped.
func (l *nodeWriter) AwaitStop(n *Node, until *time.Time) {
	n.LastAction().CancelUntil = until
	l.mark(n)
}

// SetHandOver records the result of a node's hand-over.
func (l *nodeWriter) SetHandOver(n *Node, a *record.Action, result record.HandOver) {
	a.HandOver = &result
	l.mark(n)
}

// SetCannotStop records that the agent cannot stop the node's action.
func (l *Ledger) SetCannotStop(n *Node) {
	a := n.LastAction()
	a.CannotStop = true
	l.mark(n)
	l.AddEvent(n.ActionEvent(record.EventActionCannotStop, record.Document{}))
}

// ActionEvent returns a new event about the node's latest action.
func (n *Node) ActionEvent(kind record.EventType, data record.Document) record.Event {
	a := n.LastAction()
	data["action"] = a.ID
	return record.Event{Type: kind, Node: n.ID(), Stage: a.Stage, Step: a.Step, Data: data}
}

// EndAction records how the node's action ended. If the store has rejected the node's record, the argument refused gives the reason.
func (l *Ledger) EndAction(n *Node, end ActionEnd, refused string) {
	a := n.LastAction()
	if a.State.InFlight() {
		l.ActionsInFlight--
	}
	a.State, a.FinishTS, a.CancelUntil, a.Replayed = end.State, new(l.Now), nil, end.Replayed
	a.Payload, a.ExitCode, a.StdoutTail, a.StderrTail, a.Error = end.Payload, end.ExitCode, end.StdoutTail, end.StderrTail, end.Error
	a.StartReport = end.StartReport
	l.setDigest(n, end.Digest)
	l.setWarning(n, end.Warning, end.WarningReason)
	if a.State != record.ActionDone {
		a.Error = actionError(a)
	}
	if refused != "" {
		dropOutput(a, &record.Error{Code: record.CodeNotStorable, Data: record.Document{"step": a.Step, "error": refused}})
	} else if _, most := l.room(a); len(a.Payload) > 0 && !fits(n.RunNode, most) {
		dropOutput(a, tooLarge("the payload", a.Step, most))
	}
	dropOldOutput(&n.RunNode)
	if end.Unsettled {
		a.Unsettled = true
		l.change().Unsettled++
	}
	l.mark(n)
	l.addResult(n, a)
}

// actionError returns the error of an action with its step, its exit code, and the first and last line of its stderr.
func actionError(a *record.Action) *record.Error {
	err := *cmp.Or(a.Error, &record.Error{Code: record.CodeFailed})
	data := record.Document{"step": a.Step}
	maps.Copy(data, err.Data)
	if a.ExitCode != nil {
		data["exit_code"] = int64(*a.ExitCode)
	}
	if line := record.LastLine(a.StderrTail, maxStderrLine); line != "" {
		data["last_stderr_line"] = line
		if first := record.FirstLine(a.StderrTail, maxStderrLine); first != line && len(a.StderrTail) < wholeStderr {
			data["first_stderr_line"] = first
		}
	}
	err.Data = data
	return &err
}

// dropOutput removes output that cannot be stored. A DONE action becomes FAILED, so that later steps do not rely on the missing payload.
func dropOutput(a *record.Action, why *record.Error) {
	a.Payload, a.StartReport, a.StdoutTail, a.StderrTail = nil, nil, "", ""
	if a.State == record.ActionDone {
		a.State, a.Error = record.ActionFailed, why
	}
}

// SettleAction records that the node's unsettled action has ended, or that the run no longer waits for it.
func (l *Ledger) SettleAction(n *Node) {
	n.LastAction().Unsettled = false
	l.change().Unsettled--
	l.mark(n)
}

// SetActionError replaces the error of the node's latest action.
func (l *nodeWriter) SetActionError(n *Node, err *record.Error) {
	n.LastAction().Error = err
	l.mark(n)
}

// RecountUnsettled corrects the run's count of unsettled actions. If the store had lost a node's record, the count would never reach 0.
func (l *runWriter) RecountUnsettled() {
	if unsettled := len(l.Filter((*Node).Unsettled)); unsettled != l.Run.Unsettled {
		l.change().Unsettled = unsettled
	}
}

// Changed reports whether the next commit includes the node's record.
func (n *Node) Changed() bool { return n.dirty }
