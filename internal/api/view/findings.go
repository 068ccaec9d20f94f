package view

import (
	"context"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/internal/condition"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// FleetFindings has the errors and warnings of the clusters that a caller may see, without those that other findings explain.
type FleetFindings struct {
	Items    []FleetFinding `json:"items"`
	Errors   int            `json:"errors" doc:"The number of errors, including those beyond the limit."`
	Warnings int            `json:"warnings" doc:"The number of warnings, including those beyond the limit."`
}

// FleetFinding is a finding with its cluster.
type FleetFinding struct {
	Cluster string `json:"cluster"`
	record.ClusterFinding
}

// Troubled returns the conditions that have an error or a warning, without their texts. It covers the clusters that the caller may
// see, the worst first.
func (c *Clusters) Troubled(ctx context.Context) ([]*record.Condition, error) {
	known, err := c.Store.Clusters(ctx)
	if err != nil {
		return nil, err
	}
	var ids []string
	sees := c.Rights.Sees(ctx)
	for i := range known {
		if sees(known[i].ClusterID, "") {
			ids = append(ids, known[i].ClusterID)
		}
	}
	all, err := c.Conditions.OfEach(ctx, ids)
	var troubled []*record.Condition
	for _, id := range slices.Sorted(maps.Keys(all)) {
		if len(all[id].Problems()) > 0 {
			troubled = append(troubled, all[id])
		}
	}
	slices.SortStableFunc(troubled, func(a, b *record.Condition) int { return condition.Compare(&a.Findings[0], &b.Findings[0]) })
	return troubled, err
}

// Findings returns the worst findings with their texts, and counts all.
func (c *Clusters) Findings(ctx context.Context, limit int) (FleetFindings, error) {
	troubled, err := c.Troubled(ctx)
	found, now := FleetFindings{Items: []FleetFinding{}}, record.Now()
	for _, one := range troubled {
		for _, f := range record.Fold(text.ForCondition(*one, now).Problems()) {
			found.Items = append(found.Items, FleetFinding{one.Cluster, f})
			if f.Severity == record.SeverityError {
				found.Errors++
			} else {
				found.Warnings++
			}
		}
	}
	slices.SortStableFunc(found.Items, func(a, b FleetFinding) int { return condition.Compare(&a.ClusterFinding, &b.ClusterFinding) })
	found.Items = found.Items[:min(len(found.Items), limit)]
	return found, err
}
