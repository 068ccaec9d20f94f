package start

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/controller/internal/runners"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// Starter validates requests and starts their runs. It is safe for concurrent use.
type Starter struct {
	store    store.Store
	fleet    *Fleet
	selector *NodeSelector
	runners  *runners.Pool
	// retrying is a lock that is held while a retry starts a run of another revision, so that two retries start only one run.
	retrying chan struct{}
}

// New returns a Starter that adds its runs to pool.
func New(s store.Store, fleet *Fleet, selector *NodeSelector, pool *runners.Pool) *Starter {
	return &Starter{store: s, fleet: fleet, selector: selector, runners: pool, retrying: make(chan struct{}, 1)}
}

// Start validates a request, and creates and queues its run. The argument written is the request's audit and idempotency record,
// which is stored together with the run.
func (s *Starter) Start(ctx context.Context, req Request, written *record.RequestRecord) (record.Run, error) {
	d, err := s.prepare(ctx, req)
	if err != nil {
		return record.Run{}, err
	}
	if refusal := d.CampaignError; refusal != nil {
		return record.Run{}, &record.RejectedError{Code: refusal.Code, Data: refusal.Data}
	}
	if err := s.refuseCertainFailure(ctx, d); err != nil {
		if req.fresh || d.CampaignPlan != nil {
			return record.Run{}, err
		}
		req.fresh = true // the facts in the nodes' keys may be some seconds old
		return s.Start(ctx, req, written)
	}
	d.audit(written)
	return s.runners.Create(ctx, d.Commit, d.Spec, runners.CreateOptions{FailIfBusy: req.IfBusy == "fail", AwaitPlace: req.Origin.Placed})
}

// DryRun returns the run that Start would create, and stores nothing. Unlike Start, it always checks the status of the nodes, and
// it accepts a frozen cluster and a playbook that has not been applied.
func (s *Starter) DryRun(ctx context.Context, req Request) (*Draft, error) {
	req.dryRun = true
	return s.prepare(ctx, req)
}

// prepare validates a request, and returns the run that it asks for.
func (s *Starter) prepare(ctx context.Context, req Request) (*Draft, error) {
	d := &Draft{req: req}
	err := s.loadPlaybook(ctx, d)
	if err != nil {
		return nil, err
	}
	if err := d.checkHold(); err != nil {
		return nil, err
	}
	isCampaign := d.Spec.IsCampaign() || req.spreads()
	d.freezeOverridden, err = s.checkFreeze(req.RunRequest)
	// A freeze does not reject a campaign or a hold. A campaign skips frozen clusters, and a hold waits for the freeze to end.
	if err != nil && !req.dryRun && !isCampaign && req.Hold == nil {
		return nil, err
	}
	var problems record.Problems
	d.params, problems = req.bindParams(d.Spec, req.Params)
	if len(problems) > 0 {
		return nil, &record.RejectedError{Code: record.CodeBadParams, Problems: problems}
	}
	d.Spec = d.Spec.WithParams(d.params)
	if isCampaign {
		err = s.prepareCampaign(ctx, d)
	} else {
		err = s.prepareNodes(ctx, d)
	}
	if err != nil {
		return nil, err
	}
	run := &d.Commit.Run
	run.Warnings = append(run.Warnings, d.req.warnings...)
	if req.Parent == nil && req.Hold == nil { // a child run does not repeat the warnings of its campaign
		run.Warnings = append(run.Warnings, s.OpenCampaigns(run, d.CampaignPlan)...)
	}
	return d, nil
}

// loadPlaybook gives a draft the playbook that its request names.
func (s *Starter) loadPlaybook(ctx context.Context, d *Draft) (err error) {
	if unapplied := d.req.Origin.Draft; d.req.dryRun && unapplied != nil {
		d.applied = *unapplied
		d.Spec, err = playbook.Load(d.applied.Spec)
	} else {
		err = s.readPlaybook(ctx, d)
	}
	if err == nil && d.req.Hold.IsReplacement() {
		d.applied, d.Spec, err = afterGrant(d.applied, d.Spec)
	}
	return err
}

// readPlaybook gives a draft its stored playbook. Only a stored schedule or campaign may name a withdrawn revision.
func (s *Starter) readPlaybook(ctx context.Context, d *Draft) (err error) {
	req := &d.req
	revision := req.Revision
	if req.Parent != nil || req.Origin.Caller.Kind == record.CallerSchedule {
		revision = record.RevisionToStart(req.Playbook, revision)
	}
	var earlier []record.Error
	if revision != 0 && req.Parent == nil { // a person has chosen the revision, so no other may take its place
		d.applied, d.Spec, err = s.fleet.Playbooks.read(ctx, req.Playbook, revision)
	} else {
		d.applied, d.Spec, earlier, err = s.fleet.Playbooks.readSupported(ctx, req.Playbook, revision)
	}
	req.warnings = slices.Concat(req.warnings, earlier, record.RulesChanged(req.Playbook, cmp.Or(req.Revision, d.applied.Revision), d.applied.Spec))
	return err
}

// prepareNodes completes the draft of a run in a single cluster. It adds a record for each known node, and checks that the
// selected nodes can run the playbook.
func (s *Starter) prepareNodes(ctx context.Context, d *Draft) error {
	req, spec := &d.req, d.Spec
	needsStatus := func(known []record.Node) bool {
		return req.dryRun || req.fresh || anyCaveat(known) || req.Hold == nil && mayStopServer(spec, known)
	}
	selected, known, disabled, err := s.selector.chooseNodes(ctx, d, needsStatus)
	if err != nil {
		return err
	}
	d.Nodes = known
	if old := record.AgentsTooOld(selectedOf(known, selected)...); old != nil && !req.Hold.IsReplacement() {
		return &record.RejectedError{Code: old.Code, Data: old.Data}
	}
	if err := d.checkSwitchover(selected); err != nil {
		return err
	}
	noReturn, err := s.checkSeries(ctx, stepOf(spec, d.params, known))
	if err != nil {
		return err
	}
	req.warnings = append(req.warnings, noReturn...)
	if req.Hold == nil { // a hold skips the actions that its agent does not have
		if d.applied.Spec, err = s.resolveActions(ctx, d.applied.Spec, spec, selectedOf(known, selected)); err != nil {
			return err
		}
		if err := d.addChecks(selectedOf(known, selected)); err != nil {
			return err
		}
		spec = d.Spec
	}
	if d.Commit, err = s.fleet.newRun(d); err != nil {
		return err
	}
	create := d.Commit
	addNodes(create, spec, known, selected, disabled)
	nameWithoutProbe(create, selected, known)
	create.Run.Warnings = policy.Warnings(create, spec, s.fleet.Inventory.Known(req.Cluster))
	if req.Hold != nil {
		warnOfPrimary(&create.Run, known)
	} else if err := checkAllowed(create, spec, known); err != nil {
		return err
	}
	if err := s.checkVersions(create, spec, known); err != nil {
		return err
	}
	if err := s.checkArguments(ctx, create, spec, known, selected); err != nil {
		return err
	}
	forbidding, err := s.checkNeighbours(ctx, d)
	if err != nil {
		return err
	}
	predicted := s.fleet.Forecast(ctx, create, spec, known)
	forbidding = append(s.checkCaveats(create, spec, predicted.WithCaveats(known)), forbidding...)
	if len(forbidding) > 0 || predicted.Refusal != nil && !req.dryRun {
		return refuse(append(forbidding, predicted.Refusals...), known)
	}
	for i := range create.Nodes {
		create.Nodes[i].Announced = predicted.Announced[create.Nodes[i].Node]
	}
	create.Run.Forecast, d.BadStart, d.Installed = predicted.Forecast, predicted.Refusal, predicted.Installed()
	create.Run.Warnings = append(create.Run.Warnings, predicted.Warnings...)
	record.SortWarnings(create.Run.Warnings)
	approved := req.ApprovedBy != nil && s.MayIn(ctx, *req.ApprovedBy, access.Approve, &create.Run) == nil
	if approved {
		policy.Preapprove(create, spec, req.ApprovedBy.Actor())
	}
	if !approved || spec.Approval != nil && spec.Approval.Confirmation {
		policy.AwaitApproval(create, spec, s.fleet.Rules.For(req.Cluster).Document)
	}
	return nil
}

// checkFreeze rejects a start in a frozen cluster, unless the request overrides freezes. For such a request it returns the event
// that records the override.
func (s *Starter) checkFreeze(req record.RunRequest) (overridden *record.Event, err error) {
	held, until := s.fleet.Rules.ActiveFreeze(req.Cluster)
	if held == nil && !req.OverrideFreeze {
		return nil, nil
	}
	data := record.Document{}
	if held != nil {
		data["freeze"] = held.Name
		if held.Spec.Reason != "" {
			data["why"] = held.Spec.Reason
		}
		if until != nil {
			data["until"] = until.UTC().Format(time.RFC3339)
		}
	}
	if !req.OverrideFreeze {
		data["cluster"] = req.Cluster
		return nil, &record.RejectedError{Code: record.CodeFrozen, Data: data}
	}
	if req.Reason != "" {
		data["reason"] = req.Reason
	}
	return &record.Event{Type: record.EventFreezeOverridden, Data: data}, nil
}
