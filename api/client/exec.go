package client

import (
	"context"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// Exec runs a read-only action on nodes, and returns the results. If the request is retried, the action runs again.
func (c *Client) Exec(ctx context.Context, exec record.ExecRequest) (record.Exec, error) {
	body := struct {
		Action  string   `json:"action"`
		Where   string   `json:"where,omitempty"`
		Nodes   []string `json:"nodes,omitempty"`
		Timeout string   `json:"timeout,omitempty"`
	}{Action: exec.Action, Where: exec.Where, Nodes: exec.Nodes}
	if exec.Timeout != 0 {
		body.Timeout = exec.Timeout.String()
	}
	return ask[record.Exec](ctx, c, request{want: []string{"answers"}, timeout: 35 * time.Second}, join("clusters", exec.Cluster, "exec"), body)
}
