package run

import (
	"context"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// identifyTimeout limits the request for an agent's node ID.
const identifyTimeout = 5 * time.Second

// identify verifies the agent's node ID before the action is sent, because a key in etcd may contain the URL of another node's
// agent. The check is not needed if the action has a journal ID. The result is true if the check failed and ended the action.
func (d *dispatcher) identify(ctx context.Context) (ended bool) {
	if d.Action.JournalID != "" || d.identified {
		return false
	}
	call, cancel := context.WithTimeout(ctx, identifyTimeout)
	defer cancel()
	d.asked, d.held = time.Now(), 0
	info, err := d.agents.NodeInfo(call, d.agent())
	switch {
	case err == nil && (info.NodeID == "" || info.NodeID == d.Node):
		d.identified = true
		return false
	case err == nil:
		d.refused(record.CodeUnreachable, record.Document{"agent_url": d.URL, "other_node": record.CleanText(info.NodeID, record.MaxName)})
		return true
	case d.neverSent(err):
		d.unreachable(err)
		return true
	}
	return false // the agent may still be the right one; the POST will show whether it is reachable
}
