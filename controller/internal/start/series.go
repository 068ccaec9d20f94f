package start

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// seriesStep is an upgrade of one cluster to another release series.
type seriesStep struct {
	from, to string
	nodes    []record.Node // the enabled nodes, except those without a driver; nil if the run makes no such upgrade
	cluster  string        // set only in a campaign
}

func stepOf(spec *playbook.Spec, params record.Document, nodes []record.Node) (step seriesStep) {
	step.from, _ = params[record.ParamFrom].(string)
	step.to, _ = params[record.ParamTo].(string)
	if spec.ChangesSeries() {
		known := step.from != "" && step.to != "" // otherwise only the run's own steps can check it
		step.nodes = slices.DeleteFunc(slices.Clone(nodes), func(n record.Node) bool {
			return !n.AgentSilent() && (!known || !slices.Contains(n.Kinds, record.FeatureSeries))
		})
	}
	return step
}

var noAnswer = record.Reason{Cause: "its agent does not answer, so the step cannot be checked", Advice: "repair the agent, or disable the node"}

// checkSeries refuses upgrades if any node's agent objects or does not answer, even that of a node which the run leaves out. Otherwise it
// warns of each point of no return.
func (s *Starter) checkSeries(ctx context.Context, steps ...seriesStep) (warnings []record.Error, err error) {
	const timeout, clustersAtOnce = 8 * time.Second, 16
	checks := make([]map[string]record.SeriesCheck, len(steps))
	var asking errgroup.Group
	var refused atomic.Bool
	asking.SetLimit(clustersAtOnce)
	for i, step := range steps {
		if len(step.nodes) > 0 && !refused.Load() { // steps are asked in order, so a refusal precedes each one that is not asked
			asking.Go(func() error {
				ctx, cancel := context.WithTimeout(ctx, timeout)
				defer cancel()
				checks[i] = s.fleet.Inventory.AskSeries(ctx, slices.DeleteFunc(slices.Clone(step.nodes), func(n record.Node) bool { return !n.Present }), step.from, step.to)
				for _, n := range step.nodes {
					if _, answered := checks[i][n.NodeID]; !answered {
						checks[i][n.NodeID] = record.SeriesCheck{Refusal: &noAnswer}
					}
				}
				if step.refusal(checks[i]) != nil {
					refused.Store(true)
				}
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
