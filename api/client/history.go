package client

import (
	"context"
	"net/http"
	"strconv"

	"github.com/replicante-io/playbooks/record"
)

// StatsOptions select the runs that the statistics of a playbook cover. The zero value means the last 50 runs on all clusters.
type StatsOptions struct {
	Cluster string
	Limit   int
	// Brief leaves out the steps and nodes that fail.
	Brief bool
}

// PlaybookStats reads how long the last runs of a playbook took, and what failed.
func (c *Client) PlaybookStats(ctx context.Context, name string, options StatsOptions) (record.PlaybookStats, error) {
	query := queryOf(map[string]string{"cluster": options.Cluster})
	if options.Limit != 0 {
		query.Set("limit", strconv.Itoa(options.Limit))
	}
	if options.Brief {
		query.Set("brief", "true")
	}
	var answer record.PlaybookStats
	err := c.call(ctx, request{method: http.MethodGet, path: join("playbooks", name, "stats"), query: query, want: []string{"playbook", "runs"}}, &answer)
	return answer, err
}

// NodeRuns lists what runs did to a node, the newest run first. Limit 0 is no limit.
func (c *Client) NodeRuns(ctx context.Context, cluster, node string, limit int) ([]record.NodeRun, error) {
	return all[record.NodeRun](ctx, c, join("clusters", cluster, "nodes", node, "runs"), nil, limit)
}

// RunSuggestions reads who requested the newest runs, and why. An empty cluster or playbook means all.
func (c *Client) RunSuggestions(ctx context.Context, cluster, playbook string) (record.RunSuggestions, error) {
	query := queryOf(map[string]string{"cluster": cluster, "playbook": playbook})
	var answer record.RunSuggestions
	err := c.call(ctx, request{method: http.MethodGet, path: "/run-suggestions", query: query, want: []string{"requested_by", "reasons"}}, &answer)
	return answer, err
}
