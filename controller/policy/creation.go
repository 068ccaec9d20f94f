package policy

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// The controller calls these functions while it creates or claims a run, before there is an engine.

// NewStages returns the stage records of a new run.
func NewStages(spec *playbook.Spec) []record.RunStage { return ledger.MainPass(spec).NewRecords() }

// AwaitApproval makes a new run wait for its approval if the playbook requires one, and reports whether the run waits. Such a run
// has no place in the queue of its cluster until it is approved. The cluster document may be nil.
func AwaitApproval(create *record.Commit, spec *playbook.Spec, cluster *playbook.Cluster) bool {
	if spec.Approval == nil {
		return false
	}
	l := ledger.New(create.Run, spec)
	l.RequireApproval(spec.Approval.Timeout)
	view := choose.NewView(&l.Records)
	view.SetCluster(cluster)
	l.SetRunWait(choose.Waiting(view, choose.Queue{}))
	l.Amend(create)
	return true
}

// Preapprove grants all approvals of a new run, in the name of the approver of its campaign. It does not grant confirmations, because
// they may stand for manual work. The exception is a trial run, whose approver is empty.
func Preapprove(create *record.Commit, spec *playbook.Spec, approver string) {
	l := ledger.New(create.Run, spec)
	approved := func(event record.Event) {
		event.Actor, event.Data = approver, record.Document{"reason": "with campaign " + create.Run.Parent.Campaign}
		l.AddEvent(event)
	}
	covered := func(a *playbook.Approval) bool { return a != nil && (!a.Confirmation || approver == "") }
	if covered(spec.Approval) {
		approved(record.Event{Type: record.EventRunApproved})
	}
	for i, stage := range l.Pass.Stages {
		if covered(stage.Approval) {
			l.Preapprove(i)
			approved(record.Event{Type: record.EventStageApproved, Stage: stage.Name})
		}
	}
	l.Amend(create)
}

// StartAtCreation starts a new run in the commit that creates it. The caller must have checked that the cluster is neither busy nor
// frozen.
func StartAtCreation(create *record.Commit, spec *playbook.Spec, now time.Time) {
	l := ledger.New(create.Run, spec)
	l.SetNow(now)
	l.Start()
	l.Amend(create)
}

// Where compiles the expression that restricts a run to some nodes. It returns nil for an empty text.
func Where(spec *playbook.Spec, text string) (*playbook.Expr, error) {
	if text == "" {
		return nil, nil
	}
	where, problems := spec.Where(text)
	if len(problems) > 0 {
		return nil, problems
	}
	return where, nil
}

// Undecided is a node that lacks a fact which the `where` expression needs.
type Undecided struct {
	Node record.Node
	Err  error
}

// SelectNodes returns the known nodes that match a run's node list and its `where` expression. The expression and the cluster
// document may be nil. A missing fact makes a node undecided. Any other evaluation error is returned.
func SelectNodes(run record.Run, cluster *playbook.Cluster, where *playbook.Expr, known []record.Node) (selected map[string]bool, undecided []Undecided, err error) {
	view, seen := choose.NewView(&ledger.New(run, &playbook.Spec{}).Records), choose.NewFacts(0, known)
	view.SetCluster(cluster)
	selected = make(map[string]bool, len(known))
	for i := range known {
		id := known[i].NodeID
		if !inNodeList(&run, id) {
			continue
		}
		if where == nil {
			selected[id] = true
			continue
		}
		switch matches, err := view.Matches(where, &ledger.Node{RunNode: record.RunNode{Node: id}}, seen); {
		case errors.Is(err, playbook.ErrAbsent):
			undecided = append(undecided, Undecided{known[i], err})
		case err != nil:
			return nil, nil, fmt.Errorf("node %s: %w", id, err)
		case matches:
			selected[id] = true
		}
	}
	return selected, undecided, nil
}

func inNodeList(run *record.Run, id string) bool {
	return len(run.Nodes) == 0 || slices.Contains(run.Nodes, id)
}

// OutsideSubset returns the cause for a node that the run's node list or `where` excludes.
func OutsideSubset(run *record.Run) *record.Error {
	data := withText(record.Document{}, "where", run.Where)
	if len(run.Nodes) > 0 {
		data["named"] = int64(len(run.Nodes))
	}
	return &record.Error{Code: record.CauseSubset, Data: data}
}

// Disabled returns the cause for a disabled node that a run leaves out. Both arguments may be empty.
func Disabled(reason, by string) *record.Error {
	return &record.Error{Code: record.CauseDisabled, Data: withText(withText(record.Document{}, "reason", reason), "by", by)}
}

// withText sets data[key] to text unless text is empty, and returns data.
func withText(data record.Document, key, text string) record.Document {
	if text != "" {
		data[key] = text
	}
	return data
}

// Busy returns the nodes that a run with these records must have locked.
func Busy(nodes []record.RunNode) []string { return idsWhere(nodes, (*ledger.Node).NeedsLock) }

// Unsettled returns the busy nodes that are locked only for an action that may still be running.
func Unsettled(nodes []record.RunNode) []string { return idsWhere(nodes, (*ledger.Node).OnlyUnsettled) }

func idsWhere(nodes []record.RunNode, matches func(*ledger.Node) bool) []string {
	var ids []string
	var n ledger.Node
	for i := range nodes {
		n.RunNode = nodes[i]
		if matches(&n) {
			ids = append(ids, n.ID())
		}
	}
	return ids
}
