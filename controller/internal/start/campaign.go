package start

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/controller/campaign"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/run"
	"github.com/replicante-io/playbooks/internal/spelling"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// prepareCampaign completes the draft of a campaign, or of a playbook that is started in several clusters.
func (s *Starter) prepareCampaign(ctx context.Context, d *Draft) error {
	req, name := &d.req, d.applied.Name
	about := record.Campaign{Selector: req.Selector, Implicit: !d.Spec.IsCampaign()}
	err := cmp.Or(s.checkClusters(req.RunRequest), s.checkLabels(d.Spec, req.Where))
	var shares map[string]share
	switch {
	case err != nil:
	case about.Implicit:
		about.Revisions, about.StartBy = map[string]int64{name: d.applied.Revision}, req.StartBy
		d.applied.Spec = playbook.Everywhere(name)
		if req.Origin.Caller.Kind != record.CallerSchedule {
			if shares, err = s.shares(req.RunRequest, d.Spec, d.params); err != nil {
				return err
			}
			d.applied.Spec = canaryFirst(name)
			req.Nodes = slices.SortedFunc(maps.Keys(shares), record.CompareIDs)
		}
		if d.Spec, err = playbook.Load(d.applied.Spec); err == nil {
			_, err = s.fleet.Prepare(ctx, about.Revisions) // the request has the warning about its one playbook
		}
	case req.Where != "":
		err = notForCampaign("where", true)
	default:
		var changed []record.Error
		about.Revisions, changed, err = s.latestRevisions(ctx, d.Spec.Children())
		req.warnings = append(req.warnings, changed...)
	}
	if err != nil {
		return err
	}
	if caller := req.Origin.Caller; caller.Kind != record.CallerSchedule && caller.Kind != "" {
		caller.Address = ""
		about.StartedBy = &caller
	}
	about.ScheduledBy = req.RightsOf
	if d.Commit, err = s.fleet.newRun(d); err != nil {
		return err
	}
	d.Commit.Run.Campaign = &about
	d.CampaignPlan, d.CampaignError = campaign.Create(d.Commit, d.Spec, s.fleet)
	d.Commit.Events[0].Data["nodes"] = int64(d.Commit.Run.Counts[record.NodePending])
	policy.AwaitApproval(d.Commit, d.Spec, nil)
	addShares(d.CampaignPlan, shares)
	if err := cmp.Or(s.checkChildParams(ctx, d), s.checkChildAgents(d), s.checkShards(ctx, d)); err != nil {
		return err
	}
	return s.checkChildSeries(ctx, d)
}

func notForCampaign(what string, isCampaign bool) error {
	return &record.RejectedError{Code: record.CodeNotForCampaign, Data: record.Document{"what": what, "campaign": isCampaign}}
}

// latestRevisions returns the latest revision of each playbook that a campaign starts, and the warnings of Fleet.Prepare.
func (s *Starter) latestRevisions(ctx context.Context, playbooks []string) (map[string]int64, []record.Error, error) {
	revisions := map[string]int64{}
	for _, name := range playbooks {
		applied, spec, warnings, err := s.fleet.Playbooks.readSupported(ctx, name, 0)
		if err != nil {
			return nil, nil, err
		}
		if len(warnings) > 0 { // keep the latest revision, because the replicas may be upgraded before a child run starts
			applied.Revision, _ = warnings[0].Data["revision"].(int64)
		}
		if spec.IsCampaign() {
			return nil, nil, &record.RejectedError{Code: record.CodeNotForCampaign, Data: record.Document{"what": "child", "campaign": true, "playbook": name}}
		}
		revisions[name] = applied.Revision
	}
	changed, err := s.fleet.Prepare(ctx, revisions)
	return revisions, changed, err
}

// checkClusters refuses a campaign whose request names an unknown cluster.
func (s *Starter) checkClusters(req record.RunRequest) error {
	known := s.fleet.Clusters()
	named := req.Nodes
	if !record.IsPattern(req.Cluster) {
		named = append(slices.Clip(named), req.Cluster)
	}
	for _, cluster := range named {
		if _, found := slices.BinarySearch(known, cluster); !found {
			data := record.Document{"cluster": cluster}
			if near := spelling.Nearest(cluster, known); near != "" && record.MatchesCluster([]string{req.Cluster}, near) {
				data["meant"] = near
			}
			return &record.RejectedError{Code: record.CodeNoNodes, Data: data}
		}
	}
	return nil
}

// checkChildParams refuses a campaign whose params do not fit one of its playbooks, before any cluster is touched.
func (s *Starter) checkChildParams(ctx context.Context, d *Draft) error {
	for _, stage := range d.CampaignPlan.Stages {
		spec, err := s.fleet.Playbooks.Spec(ctx, stage.Playbook, stage.Revision)
		if err != nil {
			return err
		}
		for _, cluster := range stage.Clusters {
			_, problems := d.req.bindParams(spec, cluster.Params)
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

// checkChildAgents refuses a campaign if one of its clusters has an agent that is too old, before any cluster is touched. A schedule or a
// `where` is left to the check of each child, so that one cluster does not block all others.
func (s *Starter) checkChildAgents(d *Draft) error {
	if d.req.Origin.Caller.Kind == record.CallerSchedule || d.req.Where != "" {
		return nil
	}
	for _, stage := range d.CampaignPlan.Stages {
		for _, c := range stage.Clusters {
			if old := record.AgentsTooOld(s.fleet.Inventory.EnabledNodes(c.Cluster)...); old != nil {
				old.Data["cluster"] = c.Cluster
				return &record.RejectedError{Code: old.Code, Data: old.Data}
			}
		}
	}
	return nil
}

// OpenCampaigns returns a warning for each other open campaign that will reach a cluster of r. The argument plan is nil unless r is
// itself a campaign.
func (s *Starter) OpenCampaigns(r *record.Run, plan *record.PlanCampaign) (warnings []record.Error) {
	own := map[string]bool{r.Cluster: true}
	if plan != nil {
		clear(own)
		for _, stage := range plan.Stages {
			for _, cluster := range stage.Clusters {
				own[cluster.Cluster] = true
			}
		}
	}
	others := slices.DeleteFunc(s.runners.All(), func(other *run.Runner) bool {
		return !other.IsCampaign() || other.ID() == r.ID || r.Parent != nil && other.ID() == r.Parent.RunID
	})
	slices.SortFunc(others, func(a, b *run.Runner) int { return cmp.Compare(a.ID(), b.ID()) })
	for _, other := range others {
		if data := s.overlapData(other, own); data != nil && len(warnings) < MaxListed {
			warnings = append(warnings, record.Error{Code: record.CodeOpenCampaign, Data: data})
		}
	}
	return warnings
}

// overlapData returns the data for a warning that another campaign will reach some of the clusters. It returns nil if the campaign
// will reach none.
func (s *Starter) overlapData(other *run.Runner, clusters map[string]bool) record.Document {
	head, records := other.Records()
	spec, err := playbook.Load(head.Playbook.Spec)
	if err != nil {
		return nil // the other campaign cannot advance, because its runner gets the same error
	}
	engine, err := campaign.Load(head, spec, slices.DeleteFunc(records, func(n record.RunNode) bool { return !clusters[n.Node] }), s.fleet)
	if err != nil {
		return nil
	}
	ahead := slices.DeleteFunc(slices.SortedFunc(maps.Keys(clusters), record.CompareIDs), func(cluster string) bool { return engine.Ahead(cluster) == "" })
	if len(ahead) == 0 {
		return nil
	}
	var named []any
	for _, cluster := range ahead[:min(len(ahead), MaxNamed)] {
		named = append(named, cluster)
	}
	return record.Document{"campaign": head.Playbook.Name, "run": head.ID, "stage": engine.Ahead(ahead[0]), "named": named, "clusters": int64(len(ahead))}
}
