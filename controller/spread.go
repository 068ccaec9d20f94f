package controller

import (
	"errors"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// spreads reports whether a playbook is started in several clusters: by a schedule, or for the nodes that a where selects in them.
func (l *launch) spreads(request *record.Request) bool {
	if request.Caller.Kind == record.CallerSchedule {
		return len(l.selector) > 0 || record.IsPattern(l.Cluster)
	}
	return record.IsPattern(l.Cluster) && l.Where != "" && request.Draft == nil
}

// canaryFirst returns the stored spec of a campaign that starts a playbook in one cluster, and then in a tenth of them at a time.
// It ends with the first failure.
func canaryFirst(name string) record.Document {
	return record.Document{"kind": record.KindCampaign, "stages": []any{map[string]any{
		"name": "clusters", "at_once": []any{int64(1), "10%"}, "run": map[string]any{"playbook": name},
	}}}
}

// share is what the where of a request selects in one cluster, and why a run there would be refused.
type share struct {
	nodes   []string
	refusal *record.RejectedError
}

// shares returns the clusters of a request in which its where selects a node, or cannot decide. It uses the known facts, and asks no agent.
func (t *term) shares(start record.RunRequest, spec *playbook.Spec, params record.Document) (map[string]share, error) {
	where, wrong := spec.ParseWhere(start.Where)
	if len(wrong) > 0 {
		return nil, &record.RejectedError{Code: record.CodeBadWhere, Problems: wrong}
	}
	shares, all := map[string]share{}, 0
	for _, cluster := range t.children.Clusters() {
		if !record.MatchesCluster([]string{start.Cluster}, cluster) || len(start.Nodes) > 0 && !slices.Contains(start.Nodes, cluster) {
			continue
		}
		child := launch{id: "trial", parent: &record.Parent{}, RunRequest: record.RunRequest{Cluster: cluster, Where: start.Where}}
		create, _ := t.newRun(record.Request{}, child, record.Playbook{Name: start.Playbook}, params) // only a new id can fail
		known := t.enabledNodes(cluster)
		all += len(known)
		selected, undecided, err := policy.SelectNodes(create.Run, t.rules.of(cluster).Document, where, known)
		switch {
		case err != nil:
			return nil, badWhere(err)
		case len(undecided) > 0:
			shares[cluster] = share{refusal: nodesUndecided(child.RunRequest, undecided)}
		case len(selected) > 0:
			addNodes(create, spec, known, selected, nil)
			refusal, _ := errors.AsType[*record.RejectedError](checkAllowed(create, spec, known))
			shares[cluster] = share{slices.SortedFunc(maps.Keys(selected), record.CompareIDs), refusal}
		}
	}
	if len(shares) == 0 {
		return nil, &record.RejectedError{Code: record.CodeNoneSelected, Data: record.Document{"cluster": start.Cluster, "where": start.Where, "of": int64(all)}}
	}
	return shares, nil
}

// addShares names the nodes of each cluster in the plan of a campaign.
func addShares(plan *record.PlanCampaign, shares map[string]share) {
	for _, stage := range plan.Stages {
		for i := range stage.Clusters {
			cluster := &stage.Clusters[i]
			own := shares[cluster.Cluster]
			cluster.Nodes, cluster.Selected = own.nodes[:min(len(own.nodes), maxListed)], len(own.nodes)
			if own.refusal != nil {
				why := map[string]any{"code": own.refusal.Code, "data": map[string]any(own.refusal.Data)}
				cluster.Error = &record.Error{Code: record.CodeChildRefused, Data: record.Document{"playbook": stage.Playbook, "error": why}}
			}
		}
	}
}
