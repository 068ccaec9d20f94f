package client

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// Behind lists the nodes that are outdated, lagging, or due for a restart or reboot, up to the given limit. The argument selector
// filters the clusters, and the argument need filters the nodes. An empty filter matches everything.
func (c *Client) Behind(ctx context.Context, selector string, need record.Need, limit int) (behind record.Behind, err error) {
	query := queryOf(map[string]string{"selector": selector, "need": string(need), "limit": strconv.Itoa(limit)})
	err = c.call(ctx, request{method: http.MethodGet, path: "/behind", query: query, timeout: 35 * time.Second, want: []string{"remedies"}}, &behind)
	return behind, err
}
