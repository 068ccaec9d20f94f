package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/campaign"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/run"
	"github.com/replicante-io/playbooks/internal/spelling"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// launch is a request for a run, with what only schedules and campaigns add to it.
type launch struct {
	record.RunRequest
	// Of a schedule.
	selector record.Selector
	startBy  *time.Time
	// Of a hold, which also has an id.
	hold *record.Hold
	// Of a child.
	id         string
	parent     *record.Parent
	approvedBy string
	// Of a retry with another revision.
	warnings []record.Error
}

// prepareCampaign makes the run of a campaign, or of a playbook that is started in several clusters.
func (t *term) prepareCampaign(ctx context.Context, request record.Request, start launch, applied record.Playbook, spec *playbook.Spec, params record.Document) (*prepared, error) {
	about := record.Campaign{Selector: start.selector, Implicit: !spec.IsCampaign()}
	err := t.checkClusters(start.RunRequest)
	var shares map[string]share
	switch {
	case err != nil:
	case about.Implicit:
		about.Revisions, about.StartBy = map[string]int64{applied.Name: applied.Revision}, start.startBy
		applied.Spec = playbook.Everywhere(applied.Name)
		if request.Caller.Kind != record.CallerSchedule {
			if shares, err = t.shares(start.RunRequest, spec, params); err != nil {
				return nil, err
			}
			applied.Spec, start.Nodes = canaryFirst(applied.Name), slices.SortedFunc(maps.Keys(shares), record.CompareIDs)
		}
		if spec, err = playbook.Load(applied.Spec); err == nil {
			err = t.children.Prepare(ctx, about.Revisions)
		}
	case start.Where != "":
		err = notForCampaign("where", true)
	default:
		about.Revisions, err = t.latestRevisions(ctx, spec.Children())
	}
	if err != nil {
		return nil, err
	}
	if caller := request.Caller; caller.Kind != record.CallerSchedule && caller.Kind != "" {
		caller.Address = ""
		about.StartedBy = &caller
	}
	create, err := t.newRun(request, start, applied, params)
	if err != nil {
		return nil, err
	}
	create.Run.Campaign = &about
	p := &prepared{create: create, spec: spec}
	p.plan, p.planError = campaign.Create(create, spec, t.children)
	create.Events[0].Data["nodes"] = int64(create.Run.Counts[record.NodePending])
	policy.AwaitApproval(create, spec, nil)
	err = t.checkChildParams(ctx, &request, p.plan)
	addShares(p.plan, shares)
	return p, err
}

func notForCampaign(what string, isCampaign bool) error {
	return &record.RejectedError{Code: record.CodeNotForCampaign, Data: record.Document{"what": what, "campaign": isCampaign}}
}

// latestRevisions returns the latest revision of each playbook that a campaign starts.
func (t *term) latestRevisions(ctx context.Context, playbooks []string) (map[string]int64, error) {
	revisions := map[string]int64{}
	for _, name := range playbooks {
		applied, spec, err := t.playbook(ctx, record.RunRequest{Playbook: name})
		if err != nil {
			return nil, err
		}
		if spec.IsCampaign() {
			return nil, &record.RejectedError{Code: record.CodeNotForCampaign, Data: record.Document{"what": "child", "campaign": true, "playbook": name}}
		}
		revisions[name] = applied.Revision
	}
	return revisions, t.children.Prepare(ctx, revisions)
}

// checkClusters refuses the start of a campaign that names clusters which are not known.
func (t *term) checkClusters(start record.RunRequest) error {
	known := t.children.Clusters()
	named := start.Nodes
	if !record.IsPattern(start.Cluster) {
		named = append(slices.Clip(named), start.Cluster)
	}
	for _, cluster := range named {
		if _, found := slices.BinarySearch(known, cluster); !found {
			data := record.Document{"cluster": cluster}
			if near := spelling.Nearest(cluster, known); near != "" && record.MatchesCluster([]string{start.Cluster}, near) {
				data["meant"] = near
			}
			return &record.RejectedError{Code: record.CodeNoNodes, Data: data}
		}
	}
	return nil
}

// checkChildParams refuses a campaign whose params do not fit one of its playbooks, before any cluster is touched.
func (t *term) checkChildParams(ctx context.Context, request *record.Request, plan *record.PlanCampaign) error {
	for _, stage := range plan.Stages {
		spec, err := t.children.spec(ctx, stage.Playbook, stage.Revision)
		if err != nil {
			return err
		}
		for _, cluster := range stage.Clusters {
			_, problems := bindParams(request, spec, cluster.Params)
			if cluster.Error != nil {
				problems = record.Problems{{Path: "params", Code: cluster.Error.Code, Message: fmt.Sprint(cluster.Error.Data["error"])}}
			}
			for i := range problems {
				problems[i].Message = fmt.Sprintf("stage %s, playbook %s in cluster %s: %s", stage.Name, stage.Playbook, cluster.Cluster, problems[i].Message)
			}
			if len(problems) > 0 {
				return &record.RejectedError{Code: record.CodeBadParams, Problems: problems}
			}
		}
	}
	return nil
}

// campaignPlan returns the plan of a campaign.
func campaignPlan(p *prepared) record.Plan {
	r := &p.create.Run
	return record.Plan{
		Cluster: r.Cluster, Playbook: record.PlanPlaybook{Name: r.Playbook.Name, Version: r.Playbook.Version, Revision: r.Playbook.Revision},
		Params: r.Params, Where: r.Where, Only: r.Nodes, ObservedTS: r.CreatedTS, Stages: []record.PlanStage{}, Campaign: p.plan, Error: p.planError,
		Warnings: r.Warnings,
		Approval: p.spec.Approval.Planned(playbook.Vars{"params": r.Params}),
	}
}

// openCampaigns warns of the other open campaigns that will come to the clusters of a run. Plan is that of a campaign, or nil.
func (t *term) openCampaigns(r *record.Run, plan *record.PlanCampaign) (warnings []record.Error) {
	own := map[string]bool{r.Cluster: true}
	if plan != nil {
		clear(own)
		for _, stage := range plan.Stages {
			for _, cluster := range stage.Clusters {
				own[cluster.Cluster] = true
			}
		}
	}
	others := slices.DeleteFunc(t.all(), func(other *run.Runner) bool {
		return !other.IsCampaign() || other.ID() == r.ID || r.Parent != nil && other.ID() == r.Parent.RunID
	})
	slices.SortFunc(others, func(a, b *run.Runner) int { return cmp.Compare(a.ID(), b.ID()) })
	for _, other := range others {
		if data := t.comesTo(other, own); data != nil && len(warnings) < maxListed {
			warnings = append(warnings, record.Error{Code: record.CodeOpenCampaign, Data: data})
		}
	}
	return warnings
}

// comesTo returns the data of the warning about a campaign, or nil if it will come to none of the clusters.
func (t *term) comesTo(other *run.Runner, clusters map[string]bool) record.Document {
	head, records := other.Records()
	spec, err := playbook.Load(head.Playbook.Spec)
	if err != nil {
		return nil // its runner cannot advance it either
	}
	engine, err := campaign.Load(head, spec, slices.DeleteFunc(records, func(n record.RunNode) bool { return !clusters[n.Node] }), t.children)
	if err != nil {
		return nil
	}
	ahead := slices.DeleteFunc(slices.SortedFunc(maps.Keys(clusters), record.CompareIDs), func(cluster string) bool { return engine.Ahead(cluster) == "" })
	if len(ahead) == 0 {
		return nil
	}
	var named []any
	for _, cluster := range ahead[:min(len(ahead), maxNamed)] {
		named = append(named, cluster)
	}
	return record.Document{"campaign": head.Playbook.Name, "run": head.ID, "stage": engine.Ahead(ahead[0]), "named": named, "clusters": int64(len(ahead))}
}

// Turns returns what the clusters of a campaign wait for whose children are still to come. It changes nothing.
func (c *Controller) Turns(ctx context.Context, runID string) (map[string]record.Turn, error) {
	return inTerm(ctx, c, func(ctx context.Context, t *term) (map[string]record.Turn, error) { return t.turns(ctx, runID) })
}

func (t *term) turns(ctx context.Context, runID string) (map[string]record.Turn, error) {
	p, err := t.progress(ctx, runID)
	if err != nil || p.Run.Campaign == nil || p.Run.State.Final() {
		return nil, err
	}
	spec, err := playbook.Load(p.Run.Playbook.Spec)
	if err != nil {
		return nil, fmt.Errorf("load the campaign of run %s: %w", runID, err)
	}
	if err := t.children.Prepare(ctx, p.Run.Campaign.Revisions); err != nil {
		return nil, err
	}
	engine, err := campaign.Load(p.Run, spec, p.Nodes, t.children)
	if err != nil {
		return nil, err
	}
	turns := engine.Turns(p.Now)
	for _, turn := range turns {
		if turn.Wait == nil || turn.Wait.For != record.WaitQueue {
			continue
		}
		if other, _ := t.runnerOf(fmt.Sprint(turn.Wait.Data["run"])); other != nil {
			turn.Wait.Data["needs"] = string(new(other.Committed()).NeedsOperator())
		}
	}
	return turns, nil
}

// childCommitted tells a campaign that one of its children has changed.
func (t *term) childCommitted(child record.Run) {
	if parent, _ := t.runnerOf(child.Parent.RunID); parent != nil {
		child.Playbook.Spec, child.Stages = nil, nil
		parent.Child(child)
	}
}

// wakeCampaigns has all campaigns look at their clusters again.
func (t *term) wakeCampaigns() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id := range t.campaigns {
		t.runners[id].Wake()
	}
}

// releaseOrphans lets children expire whose campaign is gone, or was finished by a version that does not know campaigns.
func (t *term) releaseOrphans(ctx context.Context, open []record.Run) error {
	isOpen := map[string]bool{}
	for i := range open {
		isOpen[open[i].ID] = open[i].Kept || open[i].FinishTS == nil
	}
	var orphans []string
	for i := range open {
		if child := &open[i]; child.Kept && child.Parent != nil && !isOpen[child.Parent.RunID] {
			orphans = append(orphans, child.ID)
		}
	}
	if err := t.children.Keep(ctx, orphans, false); err != nil && ctx.Err() == nil && !errors.Is(err, run.ErrClosed) {
		t.log.Warn("runs of a campaign that is gone cannot be made to expire", "error", err)
	}
	return nil
}
