package client

import (
	"context"
	"net/url"
	"strconv"

	"github.com/replicante-io/playbooks/record"
)

var holdKeys = request{want: []string{"run_id", "state"}}

// Hold requests a hold on a node. The hold is granted only during a renewal, so call RenewHold every second until the state is
// GRANTED. Work on the node only while the hold is GRANTED.
func (c *Client) Hold(ctx context.Context, cluster, node string, hold record.HoldRequest) (record.HoldStatus, error) {
	return post[record.HoldStatus](ctx, c, holdKeys, join("clusters", cluster, "nodes", node, "hold"), hold)
}

// RenewHold tells the leader that the holder is still alive, and returns the hold's status.
func (c *Client) RenewHold(ctx context.Context, cluster, node, runID string) (record.HoldStatus, error) {
	return ask[record.HoldStatus](ctx, c, holdKeys, join("clusters", cluster, "nodes", node, "hold", runID), nil)
}

// NoteHeldCommand renews a hold, and reports the process ID of its command.
func (c *Client) NoteHeldCommand(ctx context.Context, cluster, node, runID string, pid int) (record.HoldStatus, error) {
	r := holdKeys
	r.query = url.Values{"pid": {strconv.Itoa(pid)}}
	return ask[record.HoldStatus](ctx, c, r, join("clusters", cluster, "nodes", node, "hold", runID), nil)
}

// ReplaceLostHold returns a replacement for a granted hold that the store has lost. Call it if RenewHold no longer finds the hold.
func (c *Client) ReplaceLostHold(ctx context.Context, cluster, node, runID string) (record.HoldStatus, error) {
	r := holdKeys
	r.query = url.Values{"granted": {"true"}}
	return ask[record.HoldStatus](ctx, c, r, join("clusters", cluster, "nodes", node, "hold", runID), nil)
}

// Release ends a hold, or withdraws a hold that is not granted yet. The hold's run ends when the node is healthy again.
func (c *Client) Release(ctx context.Context, cluster, node string, release record.ReleaseRequest) (record.HoldStatus, error) {
	// The response has no run if it has HoldStatus.Accepted.
	return post[record.HoldStatus](ctx, c, request{want: []string{"state"}}, join("clusters", cluster, "nodes", node, "release"), release)
}
