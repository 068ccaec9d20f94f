package node

import (
	"context"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/client"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/retry"
)

// addressTimeout bounds one check of the agent's URL. The probe's time comes on top, twice, because the answer may wait for two probes.
const addressTimeout = 2 * time.Second

// checkAddress calls the agent at its own URL until it answers or ctx ends. Meanwhile the log and the node's status_reason carry a warning. It
// is only a warning, because in some networks a machine cannot reach its own URL while others can.
func (n *Node) checkAddress(ctx context.Context) {
	agents := client.New(client.Config{DialTimeout: addressTimeout, TLS: n.config.TLS})
	defer agents.Close()
	for backoff := retry.New(time.Second, time.Minute); ; {
		err := n.callSelf(ctx, agents)
		if ctx.Err() != nil {
			return
		}
		warning := ""
		if err != nil {
			warning = fmt.Sprintf("the agent does not reach itself at api.advertise: %v; correct api.advertise, unless only this machine "+
				"cannot reach it there", err)
		}
		changed := n.setWarning(&n.warned, warning)
		if changed && err != nil {
			n.config.Log.Warn("the agent does not reach itself at api.advertise: where the control plane does not either, no action reaches the "+
				"node; correct api.advertise, unless only this machine cannot reach it there", "url", n.config.URL, "error", err)
		} else if err == nil {
			n.config.Log.Info("the agent reaches itself at api.advertise", "url", n.config.URL)
		}
		if err == nil || !backoff.Wait(ctx) {
			return
		}
	}
}

// callSelf calls the agent's URL. It fails unless this agent answers.
func (n *Node) callSelf(ctx context.Context, agents *client.Client) error {
	ctx, cancel := context.WithTimeout(ctx, addressTimeout+2*n.agent.Setup().ProbeTimeout)
	defer cancel()
	info, err := agents.NodeInfo(ctx, wire.Agent{URL: n.config.URL, Cluster: n.config.Agent.ClusterID, Node: n.config.Agent.NodeID})
	if own := n.config.Agent; err == nil && (info.NodeID != own.NodeID || info.ClusterID != own.ClusterID) {
		return fmt.Errorf("at %s the agent of node %q of cluster %q answers", n.config.URL, info.NodeID, info.ClusterID)
	}
	return err
}

// warning returns the known problems of the agent, or "".
func (n *Node) warning() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return agent.JoinReasons(n.warned, n.stale)
}

// setWarning sets one of the node's warnings, and puts it into the key at once. It reports whether the warning has changed.
func (n *Node) setWarning(field *string, warning string) (changed bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if *field == warning {
		return false
	}
	*field = warning
	n.reported.StatusReason = agent.JoinReasons(n.warned, n.stale, n.reason)
	n.updateAtOnce()
	return true
}
