package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/run"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// replay answers a request that was carried out before.
func (t *term) replay(ctx context.Context, done record.IdempotencyRecord) (record.Run, error) {
	if done.RunID == "" {
		return record.Run{}, nil
	}
	run, err := t.shared.Store.Run(ctx, done.RunID)
	if err != nil {
		return record.Run{}, fmt.Errorf("read run %s: %w", done.RunID, err)
	}
	return run, nil
}

// start creates a run, with a record for every known node, and queues it. If its cluster is free, the same commit admits it.
func (t *term) start(ctx context.Context, request record.Request, start launch, written *record.RequestRecord) (record.Run, error) {
	p, err := t.prepare(ctx, request, start, false)
	if err != nil {
		return record.Run{}, err
	}
	if p.planError != nil {
		return record.Run{}, &record.RejectedError{Code: p.planError.Code, Data: p.planError.Data}
	}
	create := p.create
	if p.overridden != nil {
		create.Add(*p.overridden, request.Actor)
	}
	if start.OverrideLimit {
		create.Add(record.Event{Type: record.EventLimitOverridden, Data: record.Document{"reason": start.Reason}}, request.Actor)
	}
	if len(start.Override) > 0 {
		create.Add(policy.Overridden(start.Override, record.Document{"reason": start.Reason}), request.Actor)
	}
	create.Requests = []record.RequestRecord{*written.About(record.AuditTarget{
		Cluster: create.Run.Cluster, Playbook: create.Run.Playbook.Name, RunID: create.Run.ID, Reason: start.Reason,
		Node: cmp.Or(start.hold, &record.Hold{}).Node, Objects: record.OverrideObjects(start.Override, start.OverrideLimit, start.OverrideFreeze),
	})}
	if by := t.enter(&create.Run, start.IfBusy == "fail"); by != "" {
		return record.Run{}, &record.RejectedError{Code: record.CodeClusterBusy, Data: record.Document{"cluster": start.Cluster, "run": by}}
	}
	if t.admit(&create.Run) {
		policy.StartAtCreation(create, p.spec, t.shared.Clock.Now())
	}
	if err := t.create(ctx, create); err != nil {
		t.shared.Capacity.Leave(create.Run.Cluster, create.Run.ID)
		if errors.Is(err, store.ErrStaleTerm) {
			t.fail(err)
		}
		return record.Run{}, fmt.Errorf("create run %s: %w", create.Run.ID, err)
	}
	failpoint.Point(failpoint.Created)
	t.witness.stored(&create.Run)
	r := t.runner(claimed{run: run.Snapshot(create.Run), nodes: create.Nodes, spec: p.spec, isNew: true}, policy.Refused{})
	if request.Placed {
		return t.ownPlaced(ctx, r), nil
	}
	t.own(r)
	return run.Snapshot(create.Run), nil
}

// placeTimeout bounds how long the answer to a start waits for the first decision of its run.
const placeTimeout = time.Second

// ownPlaced starts the runner of a new run, and returns the run after its first decision. By then the queue has admitted it, or named the run before it.
func (t *term) ownPlaced(ctx context.Context, r *run.Runner) record.Run {
	ctx, cancel := context.WithTimeout(ctx, placeTimeout)
	defer cancel()
	decided := r.Post(ctx, policy.Tick{})
	t.own(r)
	if placed, err := decided(ctx); err == nil {
		return placed
	}
	return r.Committed() // the run exists, so its start has not failed
}

// enter gives a new run its place in the queue, unless it has to be approved first. With ifFree it is refused if another run is in the way now.
func (t *term) enter(r *record.Run, ifFree bool) (inTheWay string) {
	if r.Campaign != nil { // only its children are queued
		return ""
	}
	if r.State != record.RunPendingApprove {
		return t.shared.Capacity.Enter(r, ifFree)
	}
	if ifFree {
		return t.shared.Capacity.InTheWay(r)
	}
	return ""
}

// admit reports whether a new run may start at once, which saves it a commit. A freeze may have begun since the request was checked.
func (t *term) admit(r *record.Run) bool {
	frozen, _ := t.rules.of(r.Cluster).Freezes.Holding(t.wall())
	return r.State == record.RunPending && (r.Campaign != nil || (frozen == nil || r.OverrideFreeze || r.Hold != nil) && t.shared.Capacity.Admit(r))
}

// create stores a run, and tries again while the store does not answer.
func (t *term) create(ctx context.Context, create *record.Commit) error {
	failpoint.Point(failpoint.Creating)
	first := true
	return retryUnavailable(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, 6*run.CommitTimeout)
		defer cancel()
		err := t.shared.Store.Create(ctx, t.shared.Term.Term, *create)
		if errors.Is(err, store.ErrExists) && !first { // an earlier try may have been stored
			if there, readErr := t.shared.Store.Run(ctx, create.Run.ID); readErr == nil && there.CommitID == create.ID {
				return nil
			} else if readErr != nil && !errors.Is(readErr, store.ErrNotFound) {
				return readErr
			}
		}
		first = false
		return err
	})
}

// prepared is a run that is not stored yet.
type prepared struct {
	create *record.Commit
	spec   *playbook.Spec
	known  []record.Node // without those that are disabled
	// overridden is the event of a start that overrides freezes; nil if it does not.
	overridden *record.Event
	// Of a campaign: what it would do, and why it would not get to its end.
	plan      *record.PlanCampaign
	planError *record.Error
}

// prepare makes a run, with its own copy of the playbook. For a plan it asks all agents for fresh facts, and a freeze is no reason to refuse.
func (t *term) prepare(ctx context.Context, request record.Request, start launch, plans bool) (*prepared, error) {
	var applied record.Playbook
	var spec *playbook.Spec
	var err error
	if plans && request.Draft != nil {
		applied = *request.Draft
		spec, err = playbook.Load(applied.Spec)
	} else {
		applied, spec, err = t.playbook(ctx, start.RunRequest)
	}
	if err == nil && start.hold.IsReplacement() {
		applied, spec, err = afterGrant(applied, spec)
	}
	if err != nil {
		return nil, err
	}
	if err := checkHold(start, spec); err != nil {
		return nil, err
	}
	isCampaign := spec.IsCampaign() || start.spreads(&request)
	overridden, frozen := t.checkFreeze(start.RunRequest)
	if frozen != nil && !plans && !isCampaign && start.hold == nil { // a campaign passes over frozen clusters, and a hold waits
		return nil, frozen
	}
	params, problems := bindParams(&request, spec, start.Params)
	if len(problems) > 0 {
		return nil, &record.RejectedError{Code: record.CodeBadParams, Problems: problems}
	}
	spec = spec.WithParams(params)
	var p *prepared
	if isCampaign {
		p, err = t.prepareCampaign(ctx, request, start, applied, spec, params)
	} else {
		p, err = t.prepareNodes(ctx, request, start, applied, spec, params, plans)
	}
	if err != nil {
		return nil, err
	}
	p.overridden, p.create.Run.Warnings = overridden, append(p.create.Run.Warnings, start.warnings...)
	if start.parent == nil && start.hold == nil { // the start of its campaign has named them
		p.create.Run.Warnings = append(p.create.Run.Warnings, t.openCampaigns(&p.create.Run, p.plan)...)
	}
	return p, nil
}

// stored reports whether a request repeats what was accepted earlier. That keeps working, whatever has been forbidden since.
func stored(request *record.Request) bool {
	return request.Caller.Kind == record.CallerSchedule || request.Caller.Kind == record.CallerCampaign
}

// bindParams checks the params of a request: more strictly if somebody gives them now than if they were stored.
func bindParams(request *record.Request, spec *playbook.Spec, given record.Document) (record.Document, record.Problems) {
	if stored(request) {
		return spec.BindParams(given)
	}
	return spec.BindGiven(given)
}

// enabledNodes returns the known nodes of a cluster that are not disabled.
func (t *term) enabledNodes(cluster string) []record.Node {
	return slices.DeleteFunc(t.shared.Inventory.Known(cluster), func(n record.Node) bool { return n.Disabled })
}

// prepareNodes makes the run of a playbook, with a record for every known node. With looks, it asks all agents for fresh facts.
func (t *term) prepareNodes(ctx context.Context, request record.Request, start launch, applied record.Playbook, spec *playbook.Spec, params record.Document, looks bool) (*prepared, error) {
	selected, known, disabled, err := t.chooseNodes(ctx, &request, spec, params, start.RunRequest, func(known []record.Node) bool { return looks || anyCaveat(known) })
	if err != nil {
		return nil, err
	}
	if start.hold == nil { // a hold skips the actions that its agent does not have
		if applied.Spec, err = t.resolveActions(ctx, applied.Spec, spec, selectedOf(known, selected)); err != nil {
			return nil, err
		}
	}
	create, err := t.newRun(request, start, applied, params)
	if err != nil {
		return nil, err
	}
	addNodes(create, spec, known, selected, disabled)
	nameWithoutProbe(create, selected, known)
	t.forewarn(create, spec, !stored(&request) && start.hold == nil)
	if start.hold != nil {
		warnOfPrimary(&create.Run, known)
	} else if err := checkAllowed(create, spec, known); err != nil {
		return nil, err
	}
	if err := t.checkArguments(ctx, create, spec, known, selected); err != nil {
		return nil, err
	}
	if err := t.checkCaveats(create, spec, known); err != nil {
		return nil, err
	}
	if start.approvedBy != "" {
		policy.Preapprove(create, spec, start.approvedBy)
	}
	if start.approvedBy == "" || spec.Approval != nil && spec.Approval.Confirmation {
		policy.AwaitApproval(create, spec, t.rules.of(start.Cluster).Document)
	}
	return &prepared{create: create, spec: spec, known: known}, nil
}

// addNodes gives a new run its stages, and a record for each node.
func addNodes(create *record.Commit, spec *playbook.Spec, known []record.Node, selected map[string]bool, disabled []record.DisabledNode) {
	run := &create.Run
	run.Counts, run.Concurrency, run.Stages = map[record.NodeState]int{record.NodePending: len(selected)}, spec.Concurrency, policy.NewStages(spec)
	create.Nodes, create.Events[0].Data["nodes"] = make([]record.RunNode, len(known)), int64(len(selected))
	for i := range known {
		create.Nodes[i] = record.RunNode{
			RunID: run.ID, Cluster: run.Cluster, Node: known[i].NodeID,
			State: record.NodePending, Membership: record.MemberKnown, Absent: !known[i].Present,
		}
	}
	keepBaselines(create.Nodes, known, spec)
	leaveOut(create, selected)
	leaveDisabled(create, disabled)
}

// newRun returns the commit that creates a run, without its stages and nodes.
func (t *term) newRun(request record.Request, start launch, applied record.Playbook, params record.Document) (*record.Commit, error) {
	if start.id == "" {
		id, err := uuid.NewV7()
		if err != nil {
			return nil, err
		}
		start.id = id.String()
	}
	now, term := t.shared.Clock.Now(), t.shared.Term.Term
	run := record.Run{
		ID: start.id, Cluster: start.Cluster, Params: params, State: record.RunPending, Reason: start.Reason,
		Where: start.Where, Nodes: start.Nodes, OverrideFreeze: start.OverrideFreeze, OverrideLimit: start.OverrideLimit, Override: start.Override,
		Playbook: record.PlaybookCopy{
			Name: applied.Name, Version: applied.Version, Revision: applied.Revision, Source: applied.Source, Spec: applied.Spec,
		},
		RequestedBy: request.Actor, AlsoRequestedBy: request.Also(), IdempotencyKey: request.Key, Term: term, CreatedTS: now, UpdateTS: now,
		Hold: start.hold, Parent: start.parent, Kept: start.parent != nil, Seq: 1, Rev: 1, CommitID: fmt.Sprintf("%d.1", term),
	}
	return &record.Commit{ID: run.CommitID, Run: run, Events: []record.Event{{
		RunID: run.ID, Seq: 1, TS: now, Type: record.EventRunCreated, Actor: request.Actor,
		Data: record.Document{"playbook": applied.Name, "revision": applied.Revision},
	}}}, nil
}

// playbook is the revision that a run is requested of.
func (t *term) playbook(ctx context.Context, start record.RunRequest) (record.Playbook, *playbook.Spec, error) {
	applied, err := t.shared.Store.Playbook(ctx, start.Playbook, start.Revision)
	if errors.Is(err, store.ErrNotFound) {
		data := record.Document{"playbook": start.Playbook}
		if start.Revision != 0 {
			data["revision"] = start.Revision
		}
		return applied, nil, &record.RejectedError{Code: record.CodePlaybookNotFound, Data: data}
	}
	if err != nil {
		return applied, nil, fmt.Errorf("read playbook %s: %w", start.Playbook, err)
	}
	spec, err := playbook.Load(applied.Spec)
	if rejected := unknownFeature(err, record.Document{"playbook": applied.Name, "revision": applied.Revision}); rejected != nil {
		return applied, nil, rejected
	}
	if err != nil {
		return applied, nil, fmt.Errorf("load playbook %s revision %d: %w", applied.Name, applied.Revision, err)
	}
	return applied, spec, t.knownToOthers(ctx, record.Documents{Playbooks: []record.Playbook{applied}})
}
