package start

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/record"
)

// checkShards looks for a campaign that has the config servers of a sharded MongoDB and some of its shards, but not all. It refuses a step
// to another series, after which the routers could not talk to the rest, and otherwise warns.
func (s *Starter) checkShards(ctx context.Context, d *Draft) error {
	var configServers []record.Node
	clusterOf, upgraded := map[string]string{}, map[string]bool{} // by replica set, and by cluster
	for _, stage := range d.CampaignPlan.Stages {
		spec, err := s.fleet.Playbooks.Spec(ctx, stage.Playbook, stage.Revision)
		if err != nil {
			return err
		}
		for _, c := range stage.Clusters {
			upgraded[c.Cluster] = upgraded[c.Cluster] || spec.ChangesSeries()
			nodes := s.fleet.Inventory.EnabledNodes(c.Cluster)
			for _, n := range nodes {
				if set, inSet := n.Attributes["set"].(string); inSet {
					clusterOf[set] = c.Cluster
				}
			}
			if at := slices.IndexFunc(nodes, func(n record.Node) bool { return len(shardSets(n)) > 0 }); at >= 0 {
				configServers = append(configServers, nodes[at])
			}
		}
	}
	for _, n := range configServers {
		all := shardSets(n)
		missing := slices.DeleteFunc(slices.Clone(all), func(set string) bool { return clusterOf[set] != "" })
		if len(missing) == 0 || !slices.ContainsFunc(all, func(set string) bool { return clusterOf[set] != "" && clusterOf[set] != n.ClusterID }) {
			continue
		}
		data := caveatData(record.NodeReason{Key: record.ReasonUnsupported, Advice: "give each shard agents, and the labels that the campaign selects",
			Cause: fmt.Sprintf("the campaign leaves out these shards of %s: %s", n.ClusterID, strings.Join(missing[:min(len(missing), MaxListed)], ", "))},
			policy.Met{Nodes: []string{n.NodeID}})
		if upgraded[n.ClusterID] {
			data["cluster"] = n.ClusterID
			return &record.RejectedError{Code: record.CodeNoUpgrade, Data: data}
		}
		d.Commit.Run.Warnings = append(d.Commit.Run.Warnings, record.Error{Code: record.CodeRisk, Data: data})
	}
	return nil
}

func shardSets(n record.Node) []string {
	names, _ := n.Attributes["shard_sets"].(string)
	return strings.Fields(names)
}
