package start

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/google/uuid"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// Draft is a run that has not been stored yet.
type Draft struct {
	Commit *record.Commit // the commit that creates the run
	Spec   *playbook.Spec
	Nodes  []record.Node // the enabled nodes of the cluster; nil for a campaign

	// CampaignPlan is set if the run is a campaign. CampaignError says why the campaign could not finish, or is nil.
	CampaignPlan  *record.PlanCampaign
	CampaignError *record.Error
	// BadStart is set if the rule bad_start refuses the run. A plan shows this refusal together with the settings that cause it.
	BadStart *record.Error
	// Installed has the release of each node whose next start would run another version.
	Installed map[string]release.Release

	req              Request
	applied          record.Playbook // becomes the run's own copy of its playbook
	params           record.Document // validated, and completed with defaults
	freezeOverridden *record.Event   // nil unless the request overrides freezes
}

// newRun returns the commit that creates a run, without its stages and nodes.
func (f *Fleet) newRun(d *Draft) (*record.Commit, error) {
	req, applied, params := d.req, &d.applied, d.params
	if req.RunID == "" {
		id, err := uuid.NewV7()
		if err != nil {
			return nil, err
		}
		req.RunID = id.String()
	}
	now, term := f.Clock.Now(), f.Term
	run := record.Run{
		ID: req.RunID, Cluster: req.Cluster, Params: params, State: record.RunPending, Reason: req.Reason,
		Where: req.Where, Nodes: req.Nodes, OverrideFreeze: req.OverrideFreeze, OverrideLimit: req.OverrideLimit, Override: req.Override,
		Playbook: record.PlaybookCopy{
			Name: applied.Name, Version: applied.Version, Revision: applied.Revision, Source: applied.Source, Spec: applied.Spec,
		},
		RequestedBy: req.Origin.Actor, AlsoRequestedBy: req.Origin.Also(), IdempotencyKey: req.Origin.Key, Term: term, CreatedTS: now, UpdateTS: now,
		Hold: req.Hold, Parent: req.Parent, Kept: req.Parent != nil, Seq: 1, Rev: 1, CommitID: fmt.Sprintf("%d.1", term),
	}
	return &record.Commit{ID: run.CommitID, Run: run, Events: []record.Event{{
		RunID: run.ID, Seq: 1, TS: now, Type: record.EventRunCreated, Actor: req.Origin.Actor,
		Data: record.Document{"playbook": applied.Name, "revision": applied.Revision},
	}}}, nil
}

// audit adds the request's record to the commit, and an event for each override.
func (d *Draft) audit(written *record.RequestRecord) {
	create, req := d.Commit, &d.req
	if d.freezeOverridden != nil {
		create.Add(*d.freezeOverridden, req.Origin.Actor)
	}
	if req.OverrideLimit {
		create.Add(record.Event{Type: record.EventLimitOverridden, Data: record.Document{"reason": req.Reason}}, req.Origin.Actor)
	}
	if len(req.Override) > 0 {
		create.Add(policy.Overridden(req.Override, record.Document{"reason": req.Reason}), req.Origin.Actor)
	}
	create.Requests = []record.RequestRecord{*written.About(record.AuditTarget{
		Cluster: create.Run.Cluster, Playbook: create.Run.Playbook.Name, RunID: create.Run.ID, Reason: req.Reason,
		Node: cmp.Or(req.Hold, &record.Hold{}).Node, Objects: record.OverrideObjects(req.Override, req.OverrideLimit, req.OverrideFreeze),
	})}
}

// addNodes gives a new run its stages, and a record for each node.
func addNodes(create *record.Commit, spec *playbook.Spec, known []record.Node, selected map[string]bool, disabled []record.DisabledNode) {
	run := &create.Run
	run.Counts = map[record.NodeState]int{record.NodePending: len(selected)}
	run.Concurrency, run.Stages = spec.Concurrency, policy.NewStages(spec)
	create.Events[0].Data["nodes"] = int64(len(selected))
	create.Nodes = make([]record.RunNode, len(known))
	for i := range known {
		create.Nodes[i] = record.RunNode{
			RunID: run.ID, Cluster: run.Cluster, Node: known[i].NodeID,
			State: record.NodePending, Membership: record.MemberKnown, Absent: !known[i].Present, Placement: known[i].Placement(),
		}
	}
	keepBaselines(create.Nodes, known, spec)
	leaveOut(create, selected)
	leaveDisabled(create, disabled)
}

// keepBaselines records the current state of each node if the new run or one of its stages needs an approval. The approver can
// then see what has changed. Both slices must be in the same order.
func keepBaselines(nodes []record.RunNode, known []record.Node, spec *playbook.Spec) {
	if spec.Approval == nil && !slices.ContainsFunc(spec.Stages, func(s playbook.Stage) bool { return s.Approval != nil }) {
		return
	}
	for i := range known {
		nodes[i].Baseline = new(known[i].Baseline())
	}
}

// leaveOut marks the unselected nodes of a new run as skipped.
func leaveOut(create *record.Commit, selected map[string]bool) {
	run := &create.Run
	left := len(create.Nodes) - len(selected)
	if left == 0 {
		return
	}
	run.Counts[record.NodeSkipped] = left
	create.Events[0].Data["left_out"] = int64(left)
	cause := policy.OutsideSubset(run)
	for i := range create.Nodes {
		if n := &create.Nodes[i]; !selected[n.Node] {
			n.State, n.History = record.NodeSkipped, []record.NodeChange{{State: record.NodeSkipped, TS: run.CreatedTS, Cause: cause}}
		}
	}
}

// leaveDisabled adds the disabled nodes to a new run, as skipped.
func leaveDisabled(create *record.Commit, disabled []record.DisabledNode) {
	if len(disabled) == 0 {
		return
	}
	create.Run.Counts[record.NodeSkipped] += len(disabled)
	var named []any
	for i := range disabled {
		cause := policy.Disabled(disabled[i].Reason, disabled[i].DisabledBy)
		create.Nodes = append(create.Nodes, record.RunNode{RunID: create.Run.ID, Cluster: create.Run.Cluster, Node: disabled[i].NodeID,
			State: record.NodeSkipped, Membership: record.MemberKnown,
			History: []record.NodeChange{{State: record.NodeSkipped, TS: create.Run.CreatedTS, Cause: cause}}})
		if len(named) < MaxListed {
			named = append(named, disabled[i].NodeID)
		}
	}
	create.Events[0].Data["disabled"], create.Events[0].Data["disabled_total"] = named, int64(len(disabled))
	slices.SortFunc(create.Nodes, func(a, b record.RunNode) int { return record.CompareIDs(a.Node, b.Node) })
}

// nameWithoutProbe adds a list to the run's first event: the selected nodes that have no probe. The status of such a node shows only
// that its agent is alive.
func nameWithoutProbe(create *record.Commit, selected map[string]bool, known []record.Node) {
	var named []any
	count := 0
	for i := range known {
		if !known[i].NoProbe || !selected[known[i].NodeID] {
			continue
		}
		count++
		if len(named) < MaxListed {
			named = append(named, known[i].NodeID)
		}
	}
	if count > 0 {
		create.Events[0].Data["no_probe"], create.Events[0].Data["no_probe_total"] = named, int64(count)
	}
}

// addChecks gives the run's copy of its playbook the checks of the stops on the selected nodes.
func (d *Draft) addChecks(selected []record.Node) (err error) {
	missing := choose.MissingChecks(record.Run{Cluster: d.req.Cluster, Params: d.params}, d.Spec, selected)
	if !missing.Stops || record.IsBuiltin(d.applied.Name) {
		return nil
	}
	if d.applied.Spec, err = missing.AddTo(d.applied.Spec, d.Spec); err != nil {
		return err
	}
	spec, err := playbook.Load(d.applied.Spec)
	if err != nil {
		return fmt.Errorf("add the checks of its stops to playbook %s: %w", d.applied.Name, err)
	}
	d.Spec = spec.WithParams(d.params)
	return nil
}
