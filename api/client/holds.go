package client

import (
	"context"
	"net/url"

	"github.com/replicante-io/playbooks/record"
)

var holdKeys = request{want: []string{"run_id", "state"}}

// Hold asks for a hold on a node. Only RenewHold grants it: call that every second until then, and touch the node only while the hold is GRANTED.
func (c *Client) Hold(ctx context.Context, cluster, node string, hold record.HoldRequest) (record.HoldStatus, error) {
	return post[record.HoldStatus](ctx, c, holdKeys, join("clusters", cluster, "nodes", node, "hold"), hold)
}

// RenewHold says that the holder is still there, and returns how far the hold is.
func (c *Client) RenewHold(ctx context.Context, cluster, node, runID string) (record.HoldStatus, error) {
	return ask[record.HoldStatus](ctx, c, holdKeys, join("clusters", cluster, "nodes", node, "hold", runID), nil)
}

// ReplaceLostHold is RenewHold for a hold that was granted, and that RenewHold no longer finds. It returns the hold that replaces it.
func (c *Client) ReplaceLostHold(ctx context.Context, cluster, node, runID string) (record.HoldStatus, error) {
	r := holdKeys
	r.query = url.Values{"granted": {"true"}}
	return ask[record.HoldStatus](ctx, c, r, join("clusters", cluster, "nodes", node, "hold", runID), nil)
}

// Release ends a hold, or withdraws one that is not granted yet. Its run ends when the node is healthy again.
func (c *Client) Release(ctx context.Context, cluster, node string, release record.ReleaseRequest) (record.HoldStatus, error) {
	return post[record.HoldStatus](ctx, c, holdKeys, join("clusters", cluster, "nodes", node, "release"), release)
}
