package client

import (
	"context"
	"net/http"

	"github.com/replicante-io/playbooks/record"
)

// PlanRun returns what a run will still do, and what has changed since its request. With fresh, the leader asks all agents first.
func (c *Client) PlanRun(ctx context.Context, runID string, fresh bool) (record.Plan, error) {
	var plan record.Plan
	r, err := newWrite(http.MethodPost, join("runs", runID, "plan"), map[string]bool{"fresh": fresh})
	if err == nil {
		r.key, r.want, r.timeout = "", []string{"cluster", "playbook", "stages"}, planPatience
		err = c.call(ctx, r, &plan)
	}
	return plan, err
}
