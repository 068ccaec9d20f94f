package start

import (
	"errors"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// canaryFirst returns the spec of a campaign that runs a playbook in one cluster first, and then in 10% of the clusters at a
// time. The campaign ends at the first failure.
func canaryFirst(name string) record.Document {
	return record.Document{"kind": record.KindCampaign, "stages": []any{map[string]any{
		"name": "clusters", "at_once": []any{int64(1), "10%"}, "run": map[string]any{"playbook": name},
	}}}
}

// share holds the nodes that a request's `where` selects in one cluster. The field refusal is set if a run in that cluster would be
// refused.
type share struct {
	nodes   []string
	refusal *record.RejectedError
}

// shares evaluates a request's `where` in each matching cluster. It returns the clusters in which the expression selects a node,
// or cannot be evaluated. It uses cached facts, and asks no agent.
func (s *Starter) shares(req record.RunRequest, spec *playbook.Spec, params record.Document) (map[string]share, error) {
	where, wrong := spec.ParseWhere(req.Where)
	if len(wrong) > 0 {
		return nil, &record.RejectedError{Code: record.CodeBadWhere, Problems: wrong}
	}
	shares, all := map[string]share{}, 0
	for _, cluster := range s.fleet.Clusters() {
		if !record.MatchesCluster([]string{req.Cluster}, cluster) || len(req.Nodes) > 0 && !slices.Contains(req.Nodes, cluster) {
			continue
		}
		child := record.RunRequest{Playbook: req.Playbook, Cluster: cluster, Where: req.Where}
		create := s.fleet.newTrialRun(child, params)
		known := s.fleet.Inventory.EnabledNodes(cluster)
		all += len(known)
		selected, undecided, err := policy.SelectNodes(create.Run, s.fleet.Rules.For(cluster).Document, where, known)
		switch {
		case err != nil:
			return nil, badWhere(err)
		case len(undecided) > 0:
			shares[cluster] = share{refusal: nodesUndecided(child, undecided)}
		case len(selected) > 0:
			addNodes(create, spec, known, selected, nil)
			refusal, _ := errors.AsType[*record.RejectedError](checkAllowed(create, spec, known))
			shares[cluster] = share{slices.SortedFunc(maps.Keys(selected), record.CompareIDs), refusal}
		}
	}
	if len(shares) == 0 {
		return nil, &record.RejectedError{Code: record.CodeNoneSelected, Data: record.Document{"cluster": req.Cluster, "where": req.Where, "of": int64(all)}}
	}
	return shares, nil
}

// addShares adds each cluster's selected nodes to a campaign's plan.
func addShares(plan *record.PlanCampaign, shares map[string]share) {
	for _, stage := range plan.Stages {
		for i := range stage.Clusters {
			cluster := &stage.Clusters[i]
			own := shares[cluster.Cluster]
			cluster.Nodes, cluster.Selected = own.nodes[:min(len(own.nodes), MaxListed)], len(own.nodes)
			if own.refusal != nil {
				why := map[string]any{"code": own.refusal.Code, "data": map[string]any(own.refusal.Data)}
				cluster.Error = &record.Error{Code: record.CodeChildRefused, Data: record.Document{"playbook": stage.Playbook, "error": why}}
			}
		}
	}
}
