package start

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/controller/internal/restartimpact"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// seriesStep is an upgrade of one cluster to another release series.
type seriesStep struct {
	from, to string
	nodes    []record.Node // those whose agents can be asked; nil if the run makes no such upgrade
	cluster  string        // set only in a campaign
}

func stepOf(spec *playbook.Spec, params record.Document, nodes []record.Node) (step seriesStep) {
	step.from, _ = params[record.ParamFrom].(string)
	step.to, _ = params[record.ParamTo].(string)
	if spec.ChangesSeries() && step.from != "" && step.to != "" {
		step.nodes = slices.DeleteFunc(slices.Clone(nodes), func(n record.Node) bool { return !restartimpact.CanAsk(&n, record.FeatureSeries) })
	}
	return step
}

// checkSeries refuses upgrades if any node's agent objects, even that of a node which the run leaves out. Otherwise it warns of each point
// of no return. An agent that does not answer in time makes the same check in the run's first steps.
func (s *Starter) checkSeries(ctx context.Context, steps ...seriesStep) (warnings []record.Error, err error) {
	const timeout, clustersAtOnce = 8 * time.Second, 16
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	checks := make([]map[string]record.SeriesCheck, len(steps))
	var asking errgroup.Group
	asking.SetLimit(clustersAtOnce)
	for i, step := range steps {
		if len(step.nodes) > 0 {
			asking.Go(func() error {
				checks[i] = s.fleet.Inventory.AskSeries(ctx, step.nodes, step.from, step.to)
				return nil
			})
		}
	}
	_ = asking.Wait() // no function returns an error
	named := map[string]bool{"": true}
	for i, step := range steps {
		if err := step.refusal(checks[i]); err != nil {
			return nil, err
		}
		for _, n := range step.nodes {
			if point := checks[i][n.NodeID].NoReturn; !named[point] && len(warnings) < MaxListed {
				named[point], warnings = true, append(warnings, record.Error{Code: record.CodeNoReturn, Data: record.Document{"point": point}})
			}
		}
	}
	return warnings, nil
}

// refusal returns the first objection, with all nodes that share it.
func (step seriesStep) refusal(checks map[string]record.SeriesCheck) error {
	var first *record.Reason
	var refusing policy.Met
	for _, n := range step.nodes {
		if own := checks[n.NodeID].Refusal; own != nil && (first == nil || *first == *own) {
			first, refusing.Nodes = own, append(refusing.Nodes, n.NodeID)
		}
	}
	if first == nil {
		return nil
	}
	data := caveatData(record.NodeReason{Key: record.ReasonUnsupported, Cause: first.Cause, Advice: first.Advice}, refusing)
	if step.cluster != "" {
		data["cluster"] = step.cluster
	}
	return &record.RejectedError{Code: record.CodeNoUpgrade, Data: data}
}

// checkChildSeries checks all clusters of a campaign before the first one passes its point of no return. It leaves out a cluster that an
// earlier stage changes, because that stage may prepare the step.
func (s *Starter) checkChildSeries(ctx context.Context, d *Draft) error {
	var steps []seriesStep
	reached := map[string]bool{}
	for _, stage := range d.CampaignPlan.Stages {
		spec, err := s.fleet.Playbooks.Spec(ctx, stage.Playbook, stage.Revision)
		if err != nil {
			return err
		}
		for _, c := range stage.Clusters {
			if spec.ChangesSeries() && !reached[c.Cluster] {
				step := stepOf(spec, c.Params, s.fleet.Inventory.EnabledNodes(c.Cluster))
				step.cluster = c.Cluster
				steps = append(steps, step)
			}
			reached[c.Cluster] = true
		}
	}
	warnings, err := s.checkSeries(ctx, steps...)
	d.Commit.Run.Warnings = append(d.Commit.Run.Warnings, warnings...)
	return err
}
