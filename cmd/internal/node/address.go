package node

import (
	"context"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/agent/client"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/retry"
)

// addressTimeout limits one check of the agent's URL. callSelf adds twice the probe timeout, because the response may have to wait
// for two probes.
const addressTimeout = 2 * time.Second

// checkAddress calls the agent's own URL until the agent answers or ctx ends. While the calls fail, the log and the node's
// status_reason show a warning. A failure is not fatal, because in some networks only other machines can reach the URL.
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
		changed := n.setWarning(&n.urlWarning, warning)
		if changed && err != nil {
			n.config.Log.Warn("the agent does not reach itself at api.advertise: if the control plane cannot reach that address either, no action reaches the "+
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
	return agent.JoinReasons(n.urlWarning, n.reloadWarning)
}

// setWarning sets one of the node's warnings, and updates the node's etcd key immediately. It reports whether the warning changed.
func (n *Node) setWarning(field *string, warning string) (changed bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if *field == warning {
		return false
	}
	*field = warning
	n.reportReasons()
	n.updateAtOnce()
	return true
}
