package cluster

import (
	"maps"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
)

// The replica that holds an agent's tunnel also keeps the node's key. If both die, nobody removes the key, and it reports the node's last
// status until its lease ends. Runs rely on that lease, because the agent may only be slow to reconnect to another replica. People need
// to know sooner, so such a node is shown as UNREACHABLE, while the record that decisions use stays as it is.

// departures is implemented by a client of agents that uses tunnels. See tunnel.Hub.Departed.
type departures interface {
	Departed(instance string) (gone, overdue bool)
}

// relay is a replica that the keys of nodes name as the holder of their tunnels.
type relay struct {
	nodes  map[record.NodeKey]struct{}
	lost   bool   // true if the replica is gone, and its agents should have reconnected to another replica by now
	reason string // the status reason of its nodes while it is lost
}

// tunnels is guarded by Inventory.mu.
type tunnels struct {
	byInstance map[string]*relay
	byNode     map[record.NodeKey]*relay
	// disconnected has the status reasons of the nodes of lost relays, by cluster and node, as the runs were last told.
	disconnected map[string]map[string]string
	// heard has the ObservedTS that a node had before its queries began to fail.
	heard map[record.NodeKey]*time.Time
}

func (v *Inventory) departed(instance string) (gone, overdue bool) {
	if d, ok := v.Agents.(departures); ok {
		return d.Departed(instance)
	}
	return false, false
}

// shown returns a node as people see it. The result may be n itself. The caller holds mu.
func (v *Inventory) shown(n *record.Node) *record.Node {
	if r := v.tunnels.byNode[n.Key()]; r != nil && r.lost && n.Present {
		n = new(Unreachable(*n, r.reason))
	}
	if heard := v.tunnels.heard[n.Key()]; heard != nil && n.Status == record.StatusUnreachable {
		n = new(*n)
		n.ObservedTS = heard
	}
	return n
}

// show replaces each node with the node as people see it.
func (v *Inventory) show(nodes []record.Node) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for i := range nodes {
		nodes[i] = *v.shown(&nodes[i])
	}
}

// noteAnswer keeps a failed query from being shown as an observation of a node without a port. The caller holds mu.
func (t *tunnels) noteAnswer(known, answer *record.Node) {
	if answer.Status != record.StatusUnreachable {
		delete(t.heard, known.Key())
	} else if known.AgentURL == wire.NoPort && t.heard[known.Key()] == nil {
		t.heard[known.Key()] = known.ObservedTS
	}
}

func (t *tunnels) remove(key record.NodeKey) {
	if r := t.byNode[key]; r != nil {
		delete(r.nodes, key)
		delete(t.byNode, key)
	}
}

// noteTunnel records the tunnel, which may be nil, that a node's live key names. The argument before is the node as it was last shown.
// The caller holds mu.
func (v *Inventory) noteTunnel(before, n *record.Node, tunnel *membership.Connection, snapshot bool) {
	t := &v.tunnels
	t.remove(n.Key())
	delete(t.heard, n.Key())
	if tunnel == nil {
		return
	}
	r := t.byInstance[tunnel.Instance]
	if r == nil {
		r = &relay{nodes: map[record.NodeKey]struct{}{},
			reason: "replicore process " + record.CleanText(tunnel.Replica, record.MaxName) + " is gone, and the agent has not connected to another"}
		gone, overdue := v.departed(tunnel.Instance)
		r.lost = overdue || gone && before.StatusReason == r.reason // an earlier leader may already have waited for the agent to reconnect
		t.byInstance[tunnel.Instance] = r
	}
	r.nodes[n.Key()], t.byNode[n.Key()] = struct{}{}, r
	if !snapshot || before.ObservedTS == nil || before.ObservedTS.After(*n.ObservedTS) {
		return
	}
	// Reading a key again does not show that the agent is alive, because the key may have outlived its agent.
	if gone, _ := v.departed(tunnel.Instance); gone || !isUrgentChange(n, before) {
		n.ObservedTS = before.ObservedTS
	}
}

// checkRelays finds the relays that are lost or back, and passes that on to the views and the runs.
func (v *Inventory) checkRelays() {
	v.mu.Lock()
	defer v.mu.Unlock()
	t, disconnected := &v.tunnels, map[string]map[string]string{}
	maps.DeleteFunc(t.byInstance, func(_ string, r *relay) bool { return len(r.nodes) == 0 })
	for instance, r := range t.byInstance {
		gone, overdue := v.departed(instance)
		v.setLost(r, overdue || gone && r.lost)
		if !r.lost {
			continue
		}
		for key := range r.nodes {
			if disconnected[key.Cluster] == nil {
				disconnected[key.Cluster] = map[string]string{}
			}
			disconnected[key.Cluster][key.Node] = r.reason
		}
	}
	clusters := maps.Clone(disconnected)
	maps.Copy(clusters, t.disconnected)
	for cluster := range clusters {
		if v.Disconnected != nil && !maps.Equal(disconnected[cluster], t.disconnected[cluster]) {
			v.Disconnected(cluster, disconnected[cluster])
		}
	}
	t.disconnected = disconnected
}

// setLost changes how the nodes of a relay are shown. The caller holds mu.
func (v *Inventory) setLost(r *relay, lost bool) {
	if r.lost == lost {
		return
	}
	before := map[record.NodeKey]*record.Node{}
	for key := range r.nodes {
		before[key] = v.shown(v.nodes[key.Cluster][key.Node])
	}
	r.lost = lost
	for key := range r.nodes {
		v.History.Observe(before[key], v.shown(v.nodes[key.Cluster][key.Node]), false)
		v.dirty[key] = struct{}{}
	}
	v.wakeSaver()
}

// WithDisconnected calls do() with the last value that the Disconnected callback got for a cluster. That callback is delayed until do()
// returns, so the caller misses no change.
func (v *Inventory) WithDisconnected(cluster string, do func(reasons map[string]string)) {
	v.mu.Lock()
	defer v.mu.Unlock()
	do(v.tunnels.disconnected[cluster])
}
