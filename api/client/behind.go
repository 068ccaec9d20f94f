package client

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// Behind lists at most limit nodes that are outdated, lagging, or due for a restart or reboot. The selector filters clusters, and
// need filters nodes. If empty, each matches everything.
func (c *Client) Behind(ctx context.Context, selector string, need record.Need, limit int) (behind record.Behind, err error) {
	query := queryOf(map[string]string{"selector": selector, "need": string(need), "limit": strconv.Itoa(limit)})
	err = c.call(ctx, request{method: http.MethodGet, path: "/behind", query: query, timeout: 35 * time.Second, want: []string{"remedies"}}, &behind)
	return behind, err
}
