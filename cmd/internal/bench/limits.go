package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/controller"
)

// Limits compares two runs. The plain run has a single batch. The run with limits has about 100 batches, and uses every kind of
// limit. Fields in milliseconds are the control plane's CPU time per node.
type Limits struct {
	// PlainMS is the CPU time of the plain run. LimitsMS is the CPU time of the run with limits.
	PlainMS  float64 `json:"plain_ms"`
	LimitsMS float64 `json:"limits_ms"`
	// Asked is how often each agent was asked for the facts of its node.
	Asked float64 `json:"asked"`
	// AskingMS is the CPU time that the HTTP client alone needs for the requests that Asked counts.
	AskingMS float64 `json:"asking_ms"`
	// Ratio is LimitsMS divided by PlainMS.
	Ratio float64 `json:"ratio"`
	// CheckedMS is the CPU time of a third run, which has about 100 batches, a health check and only the default limit.
	// CheckedS is the wall-clock time of that run.
	CheckedMS float64 `json:"checked_ms"`
	CheckedS  float64 `json:"checked_s"`
}

// limitedBatches sets the stage keys that the engine evaluates again before each batch.
const limitedBatches = `      groups: {by: node.attributes.zone}
      order_by: 'node.role == "PRIMARY"'
      guard: 'nodes.filter(n, n.status == "HEALTHY").size() * 2 > nodes.size()'
      max_unavailable: "10%"
      batch: "1%"
      health: none
`

// checkedBatches configures a stage with about 100 batches, a health check and default limits.
const checkedBatches = `      batch: "1%"
      health: {settle: 0s}
`

// measureLimits runs the same step on all nodes again, with limits. plainS is the CPU time of the run without limits.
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
