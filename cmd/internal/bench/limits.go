package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/controller"
)

// Limits compares a run in about 100 batches, under every kind of limit, with a run in one plain batch. Times are processor time of the
// control plane, per node.
type Limits struct {
	// PlainMS is the time of the run with one plain batch, and LimitsMS that of the run with limits.
	PlainMS  float64 `json:"plain_ms"`
	LimitsMS float64 `json:"limits_ms"`
	// Asked is how often each agent was asked for the facts of its node.
	Asked float64 `json:"asked"`
	// AskingMS is the time of as many requests with the control plane's HTTP client alone.
	AskingMS float64 `json:"asking_ms"`
	// Ratio is LimitsMS divided by PlainMS.
	Ratio float64 `json:"ratio"`
	// CheckedMS is the time of a run in about 100 batches with a health check and only the default limit. CheckedS is how long that run took.
	CheckedMS float64 `json:"checked_ms"`
	CheckedS  float64 `json:"checked_s"`
}

// limitedBatches are the keys of a stage that are decided again before each batch.
const limitedBatches = `      groups: {by: node.attributes.zone}
      order_by: 'node.role == "PRIMARY"'
      guard: 'nodes.filter(n, n.status == "HEALTHY").size() * 2 > nodes.size()'
      max_unavailable: "10%"
      batch: "1%"
      health: none
`

// checkedBatches are about 100 batches with nothing but the defaults and a health check.
const checkedBatches = `      batch: "1%"
      health: {settle: 0s}
`

// measureLimits runs the same step on all nodes again, with limits. PlainS is the processor time of the run without limits.
func (c Config) measureLimits(ctx context.Context, api *client.Client, plainS float64) (*Limits, error) {
	before, err := c.Fleet.count(ctx)
	if err != nil {
		return nil, err
	}
	limited, err := c.run(ctx, api, "limits", limitedBatches, true)
	if err != nil {
		return nil, err
	}
	after, err := c.Fleet.count(ctx)
	if err != nil {
		return nil, err
	}
	used := c.plane.processorTime()
	_, err = fanOut(ctx, c.Fleet, controller.Concurrency, func(ctx context.Context, agent wire.Agent) error {
		_, err := c.agents.NodeInfo(ctx, agent)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("bare questions: %w", err)
	}
	question := c.Fleet.perNode(c.plane.processorTime() - used)
	result := &Limits{
		PlainMS: plainS * 1000 / float64(c.Fleet.Nodes), LimitsMS: c.Fleet.perNode(limited.processor),
		Asked: float64(after.Asked-before.Asked) / float64(c.Fleet.Nodes),
	}
	result.AskingMS = result.Asked * question
	result.Ratio = result.LimitsMS / result.PlainMS
	checked, err := c.run(ctx, api, "checked", checkedBatches, false)
	if err != nil {
		return nil, err
	}
	result.CheckedMS, result.CheckedS = c.Fleet.perNode(checked.processor), checked.time.Seconds()
	return result, nil
}

// perNode returns a time per node, in milliseconds.
func (f Fleet) perNode(d time.Duration) float64 { return d.Seconds() * 1000 / float64(f.Nodes) }
