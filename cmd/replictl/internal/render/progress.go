package render

import (
	"cmp"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// maxFollowed is how many nodes at a time get a line for each of their actions. Any further batch gets one line when it begins.
const maxFollowed = 8

// Progress prints a line for each thing that happens in a run, for a log. Of the events, it prints those that a DBA would tell a colleague.
// Actions that succeed have no events, so it reads them from the records of the nodes in open batches.
type Progress struct {
	printer  EventPrinter
	run      *record.Run
	readNode func(name string) (record.RunNode, error)

	followed map[string]*followedNode
	failure  *record.Event  // a failed action; it is not printed if the next event gives the same cause for its node
	failed   []record.Event // the first events of failed nodes, whose causes the run's error repeats
	waited   bool           // true if the run has waited before its start
}

type followedNode struct {
	batch     record.Event    // the event that began the node's batch
	actions   []record.Action // as last read
	readAt    time.Time       // the actions are complete up to this time on the leader's clock
	handsOver bool            // true once its hand-over has been seen
	printed   map[string]bool // the keys of the printed lines
}

// NewProgress returns a Progress for a run. If wide is true, it also prints the events about stages, batches and routine waits.
func NewProgress(to io.Writer, run *record.Run, wide bool, readNode func(name string) (record.RunNode, error)) *Progress {
	return &Progress{printer: EventPrinter{To: to, Campaign: run.Campaign != nil, brief: !wide}, run: run, readNode: readNode, followed: map[string]*followedNode{}}
}

// Print prints what has happened up to an event. Call Flush when no further event is waiting.
func (p *Progress) Print(e record.Event) {
	if p.failure != nil && e.Type == record.EventNodeState && e.Node == p.failure.Node && e.Data["code"] == p.failure.Data["code"] {
		p.failure = nil
	}
	p.printFailure()
	if e.Type == record.EventBatchStarted {
		p.follow(e)
	}
	// Any later event implies that a wait has ended, and the events of batches name the nodes that start.
	shown := !EndsWait(e) && !WaitsForSwitch(e) && e.Type != record.EventNodesState && (!p.printer.brief || p.matters(&e))
	if shown && e.Type != record.EventBatchStarted || e.Type == record.EventBatchFinished {
		p.printActions(&e)
	}
	switch {
	case !shown:
	case !p.printer.brief:
		p.printer.Print(e)
	case e.Type == record.EventActionFailed:
		p.failure = &e
	default:
		p.printOnce(e)
	}
	maps.DeleteFunc(p.followed, func(_ string, n *followedNode) bool { return n.endsWith(&e) })
}

// PrintChanges prints what has happened without an event. Call it only after all events of the given state of the run have been printed.
func (p *Progress) PrintChanges(run *record.Run, now time.Time) {
	p.printActions(nil)
	for _, n := range p.followed {
		if last := len(n.actions) - 1; p.printer.brief && last >= 0 && n.actions[last].HandOver != nil && !n.handsOver {
			n.handsOver, p.printer.said.handOver = true, now
		}
	}
	p.printer.PrintChanges(run, now)
}

// Flush prints the events that were held back.
func (p *Progress) Flush() {
	p.printFailure()
	p.printer.Flush()
}

func (p *Progress) printFailure() {
	if p.failure != nil {
		p.printer.Print(*p.failure)
		p.failure = nil
	}
}

// matters reports whether an event is more than mechanism. An event of an unknown type matters.
func (p *Progress) matters(e *record.Event) bool {
	builtin := record.IsBuiltin(p.run.Playbook.Name)
	switch e.Type {
	case record.EventRunStarted:
		return p.waited
	case record.EventStageStarted:
		return !builtin && len(p.run.Stages) > 1
	case record.EventStageFinished:
		return !builtin && len(p.run.Stages) > 1 && Field(e.Data, "state") != string(record.StageDone)
	case record.EventBatchStarted:
		nodes := batchNodes(e)
		return len(nodes) == 0 || p.followed[nodes[0]] == nil
	case record.EventBatchChecking, record.EventBatchFinished:
		return false
	case record.EventStepSkipped:
		action := Field(e.Data, "action")
		return p.followed[e.Node] != nil && (!builtin || action != "" && action != record.ActionHandOver)
	case record.EventRunWaiting: // PrintChanges prints a routine wait if it lasts
		about, _ := e.Data["about"].(map[string]any)
		return !mayBeRoutine(&record.Wait{For: record.WaitReason(Field(e.Data, "for")), Data: about})
	case record.EventRunFinished: // the result follows
		return e.Explanation != nil
	}
	return true
}

// printOnce prints an event without the causes that have been printed for failed nodes.
func (p *Progress) printOnce(e record.Event) {
	p.waited = p.waited || e.Type == record.EventRunWaiting
	switch {
	case e.Explanation == nil:
	case e.Type != record.EventNodeState:
		for _, node := range p.failed {
			e.Explanation = withoutRepeats(e.Explanation, node.Explanation, "Node "+node.Node+": ")
		}
	case record.NodeState(Field(e.Data, "state")).Failed() && len(p.failed) < MaxProblemNodes:
		p.failed = append(p.failed, e)
	}
	if e.Type != record.EventRunFinished || len(e.Explanation.Details()) > 0 {
		p.printer.Print(e)
	}
}

func batchNodes(started *record.Event) []string {
	nodes, _ := started.Data["nodes"].([]any)
	return Names(nodes)
}

func (p *Progress) follow(started record.Event) {
	if nodes := batchNodes(&started); len(p.followed)+len(nodes) <= maxFollowed {
		for _, name := range nodes {
			p.followed[name] = &followedNode{batch: started, printed: map[string]bool{}}
		}
	}
}

func (n *followedNode) endsWith(e *record.Event) bool {
	return e.Type == record.EventBatchFinished && e.Stage == n.batch.Stage && Field(e.Data, "group") == Field(n.batch.Data, "group")
}

// happening is the line for the start of an action, or for the result of a hand-over.
type happening struct {
	at         time.Time
	node, line string
}

// printActions prints what the followed nodes have done before an event, or until now if the event is nil.
func (p *Progress) printActions(before *record.Event) {
	var all []happening
	for name, n := range p.followed {
		if before == nil || before.TS.After(n.readAt) {
			if rec, err := p.readNode(name); err == nil { // otherwise the next call tries again
				n.update(&rec, before)
			}
		}
		all = append(all, n.take(name, before)...)
	}
	slices.SortStableFunc(all, func(a, b happening) int { return cmp.Or(a.at.Compare(b.at), record.CompareIDs(a.node, b.node)) })
	for _, h := range all {
		p.printer.Flush()
		p.printer.writeLines(h.at, layout.OneLine(h.node+": "+h.line), nil)
	}
}

func (n *followedNode) update(rec *record.RunNode, received *record.Event) {
	n.actions = slices.DeleteFunc(rec.Actions, func(a record.Action) bool { return a.Stage != n.batch.Stage || a.StartTS.Before(n.batch.TS) })
	if received != nil {
		n.readAt = received.TS
	}
	if last := len(rec.History) - 1; last >= 0 && rec.History[last].TS.After(n.readAt) {
		n.readAt = rec.History[last].TS
	}
}

// take returns the node's lines that are due and not printed yet. The event may be nil.
func (n *followedNode) take(name string, before *record.Event) (due []happening) {
	add := func(key string, at time.Time, line string) {
		// A step is skipped in the same commit in which the next step begins.
		early := before == nil || at.Before(before.TS) || at.Equal(before.TS) && before.Type != record.EventStepSkipped
		if early && line != "" && !n.printed[key] {
			n.printed[key], due = true, append(due, happening{at, name, line})
		}
	}
	ends := before != nil && (n.endsWith(before) || before.Type == record.EventNodeState && before.Node == name)
	for i := range n.actions {
		a := &n.actions[i]
		if a.Kind != record.ActionHandOver || a.HandOver != nil { // otherwise the node has no role to move
			add(a.ID, a.StartTS, text.Doing(a))
		}
		// The run learns the name of the new primary a moment after the action has ended.
		if line := text.HandedOver(a); line != "" && (a.HandOver.To != "" || ends || i < len(n.actions)-1) {
			add(a.ID+" result", *a.FinishTS, line)
		}
		if nodes, line := text.Following(a); line != "" && !n.printed[a.ID+" followers"] {
			n.printed[a.ID+" followers"], due = true, append(due, happening{*a.FinishTS, nodes, line})
		}
	}
	return due
}
