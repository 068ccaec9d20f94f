package view

import (
	"cmp"
	"context"
	"slices"

	"github.com/replicante-io/playbooks/internal/api/auth"
	"github.com/replicante-io/playbooks/internal/condition"
	"github.com/replicante-io/playbooks/internal/outage"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// Conditions reads the conditions of clusters for all views.
//
// The leader keeps them in the store. For a cluster that has none there yet, this replica applies the same function to the stored nodes.
type Conditions struct {
	Store   store.Store
	Rights  *auth.Rights
	Version string
}

// Of returns the condition of a cluster, without its texts. It has no findings if the cluster has no nodes.
func (c *Conditions) Of(ctx context.Context, cluster string) (record.Condition, error) {
	found, err := c.OfEach(ctx, []string{cluster})
	return *cmp.Or(found[cluster], &record.Condition{Cluster: cluster}), err
}

// Explained returns the condition of a cluster with its texts.
func (c *Conditions) Explained(ctx context.Context, cluster string) (*record.Condition, error) {
	found, err := c.Of(ctx, cluster)
	return text.ForCondition(found, record.Now()), err
}

// ShowPlan returns a plan as the caller may see it, with its texts and the condition of its cluster.
func (c *Conditions) ShowPlan(ctx context.Context, plan record.Plan) (_ record.Plan, err error) {
	plan = text.ForPlan(c.Rights.VisiblePlan(ctx, plan))
	if plan.Campaign == nil && c.Rights.Sees(ctx)(plan.Cluster, "") {
		plan.Condition, err = c.Explained(ctx, plan.Cluster)
	}
	plan.Summary = text.SummarizePlan(&plan)
	return plan, err
}

// OfEach returns the conditions of several clusters, without their texts.
func (c *Conditions) OfEach(ctx context.Context, clusters []string) (map[string]*record.Condition, error) {
	only := ""
	if len(clusters) == 1 {
		only = clusters[0]
	}
	stored, err := store.Conditions(ctx, c.Store, only)
	if err != nil {
		return nil, err
	}
	missing := slices.DeleteFunc(slices.Clone(clusters), func(id string) bool { return stored[id] != nil })
	if err := c.judge(ctx, only, missing, stored); err != nil {
		return nil, err
	}
	found, sees := make(map[string]*record.Condition, len(clusters)), c.Rights.Sees(ctx)
	for _, id := range clusters {
		found[id] = &cmp.Or(stored[id], &record.ConditionRecord{Condition: record.Condition{Cluster: id}}).Condition
		for i, f := range found[id].Findings {
			if f.Code == record.FindingHoldOverdue && !sees(id, record.HoldPlaybook) {
				found[id].Findings[i].Data = nil
			}
		}
		for i, e := range found[id].Excuses {
			if e.Held && !sees(id, record.HoldPlaybook) {
				found[id].Excuses[i] = record.Excuse{Nodes: e.Nodes, Held: true, Released: e.Released}
			}
		}
	}
	return found, nil
}

// judge adds the conditions that follow from the stored nodes of clusters.
func (c *Conditions) judge(ctx context.Context, only string, clusters []string, stored map[string]*record.ConditionRecord) error {
	if len(clusters) == 0 {
		return nil
	}
	var runs []record.Run
	for _, filter := range []store.RunFilter{{Cluster: only, States: UnderWay}, {Cluster: only, Playbook: record.HoldPlaybook, Unknown: true}} {
		found, _, err := c.Store.Runs(ctx, filter, store.Page{Limit: 1000})
		if err != nil {
			return err
		}
		runs = append(runs, found...)
	}
	return c.withNodes(ctx, clusters, func(id string, nodes []*record.Node) {
		facts := condition.Facts{Cluster: id, Nodes: nodes, Version: c.Version, At: record.Now(), Unwatched: true}
		facts.Out, facts.Shards = map[string]bool{}, outage.FromStore(facts.Nodes, nil, facts.At)
		for i := range runs {
			if runs[i].Cluster == id {
				facts.Add(&runs[i])
			}
		}
		stored[id] = new(condition.Judge(&facts, &record.ConditionRecord{}))
	})
}

// withNodes calls do() once for each of the clusters that has nodes. It holds the nodes of only one cluster at a time.
func (c *Conditions) withNodes(ctx context.Context, clusters []string, do func(cluster string, nodes []*record.Node)) (err error) {
	const few = 20 // for more clusters, it is faster to read all nodes
	slices.Sort(clusters)
	queries := clusters
	if len(clusters) > few {
		queries = []string{""}
	}
	var held []*record.Node
	flush := func() {
		if len(held) > 0 {
			do(held[0].ClusterID, held)
		}
		held = nil
	}
	for page := (store.Page{Limit: 1000}); len(queries) > 0; {
		var nodes []record.Node
		if nodes, page.Cursor, err = c.Store.Nodes(ctx, queries[0], page); err != nil {
			return err
		}
		for i := range nodes {
			if len(held) > 0 && held[0].ClusterID != nodes[i].ClusterID {
				flush()
			}
			if _, wanted := slices.BinarySearch(clusters, nodes[i].ClusterID); wanted {
				held = append(held, &nodes[i])
			}
		}
		if page.Cursor == "" {
			queries = queries[1:]
		}
	}
	flush()
	return nil
}

// UnderWay lists the states of runs that have started but not ended.
var UnderWay = []record.RunState{record.RunRunning, record.RunPausing, record.RunPaused, record.RunCancelling, record.RunRollingBack}

// AddFindings gives each node the summaries of the findings that concern it.
func AddFindings(c *record.Condition, nodes []record.Node) {
	for _, f := range c.Findings {
		brief := text.BriefFinding(f)
		brief.Nodes, brief.MoreNodes = nil, 0
		for i := range nodes {
			if f.Concerns(nodes[i].NodeID) {
				nodes[i].Findings = append(nodes[i].Findings, brief)
			}
		}
	}
}
