package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

const (
	// askTimeout limits a query if the agent does not report its probe timeout. maxAskTimeout caps the time allowed for any agent's
	// probes.
	askTimeout    = 15 * time.Second
	maxAskTimeout = 10 * time.Minute
	// callMargin is the time allowed for a query in addition to the probe.
	callMargin = 5 * time.Second
	// reconnectTimeout is how long to retry an agent that refuses connections.
	reconnectTimeout = 2 * time.Second
	// keepEvery is how often unchanged facts are saved with a new observed_ts.
	keepEvery = 30 * time.Second
)

// askNode queries a node's agent, and updates n with the response. Facts that the agent does not report are cleared. It stores the
// time of the call in the argument called. That value is nil while this process cannot call any agent.
func (v *Inventory) askNode(ctx context.Context, n *record.Node, called *atomic.Pointer[time.Time]) {
	timeout, now := timeoutOf(n), v.Clock.Now() // the facts get the query's start time as their timestamp
	info, err := v.nodeInfo(ctx, agentOf(n), timeout, called)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	before := *n
	defer func() { remember(n, &before) }()
	n.ObservedTS = &now
	n.Role, n.Shards, n.MinHealthyCopies, n.Hangs = "", nil, 0, false
	n.DropObjections()
	if err == nil && info.NodeID != "" && info.NodeID != n.NodeID {
		err = fmt.Errorf("%s belongs to node %q", theAgent(n), info.NodeID)
	}
	if err != nil {
		n.SetStatus(record.StatusUnreachable, whyUnreachable(err.Error()))
		return
	}
	status, reason := wire.ParseStatus(info.NodeStatus)
	if info.StatusReason != "" {
		reason = info.StatusReason
	}
	n.Status, n.StatusReason = record.Status(status), record.CleanText(reason, record.MaxReason)
	n.StoreID, n.StoreVersion = info.StoreID, info.StoreVersion.Number
	n.StartID, n.BootID = record.CleanText(info.StartID, record.MaxName), record.CleanText(info.BootID, record.MaxName)
	n.NoProbe, n.Upkeep = info.NoProbe, upkeepOf(info.Upkeep)
	setSafetyFacts(n, info.UnsafeToStop, info.MinHealthyCopies, info.Hangs)
	takeReasons(n, reasonsOf(info.Reasons))
	// Prefer the journal ID in the agent's response, because a third party may have written the etcd key.
	if info.JournalID != "" {
		n.JournalID = record.CleanText(info.JournalID, record.MaxName)
	}
	attributes := map[string]any{}
	maps.Copy(attributes, info.Attributes)
	if info.OneProbe {
		n.Shards = shards(info.Shards)
	} else if n.Status != record.StatusUnavailable {
		v.askRest(ctx, n, attributes)
	}
	if info.Role != "" {
		n.Role = info.Role
	}
	if err := setAttributes(n, attributes); err != nil {
		n.DropFacts("the answer of " + theAgent(n) + " cannot be used: " + err.Error())
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.nameMembers(n)
}

// reasonsOf parses the reasons in an agent's response. It returns nil if there are none, or if this version cannot parse them.
func reasonsOf(raw json.RawMessage) (reasons []record.NodeReason) {
	if len(raw) == 0 || json.Unmarshal(raw, &reasons) != nil {
		return nil
	}
	return reasons
}

// upkeepOf parses the upkeep field of an agent's response. It returns nil if the field is missing or this version cannot parse it.
func upkeepOf(raw json.RawMessage) *record.Upkeep {
	var upkeep *record.Upkeep
	if len(raw) == 0 || json.Unmarshal(raw, &upkeep) != nil {
		return nil
	}
	return upkeep.Storable()
}

// theAgent returns the phrase by which a status reason refers to a node's agent.
func theAgent(n *record.Node) string {
	if address := record.AgentAddress(n.AgentURL); address != "" {
		return "the agent at " + address
	}
	return "the agent"
}

// itsAgent returns the phrase for a node's agent that is used at the start of a status reason.
func itsAgent(n *record.Node) string {
	return "its agent (" + cmp.Or(record.AgentAddress(n.AgentURL), "which dials out") + ")"
}

func agentOf(n *record.Node) wire.Agent {
	return wire.Agent{URL: n.AgentURL, Cluster: n.ClusterID, Node: n.NodeID}
}

// timeoutOf returns the timeout for a query to a node's agent. It allows for two probes, because the agent may have to finish a
// running probe first.
func timeoutOf(n *record.Node) time.Duration {
	probe, err := time.ParseDuration(n.ProbeTimeout)
	if err != nil {
		return askTimeout
	}
	return max(askTimeout, 2*min(probe, maxAskTimeout/2)+callMargin)
}

// askRest fetches the datastore's attributes and shards separately, from an agent that does not include them in its first
// response.
func (v *Inventory) askRest(ctx context.Context, n *record.Node, attributes map[string]any) {
	missing := func(what string, err error) {
		addProblem(n, "the agent does not report "+what+": "+err.Error())
	}
	if extras, err := v.Agents.StoreInfo(ctx, agentOf(n)); err != nil {
		missing("the facts of its store", err)
	} else {
		maps.Copy(attributes, extras.Attributes)
	}
	if answer, err := v.Agents.ShardsInfo(ctx, agentOf(n)); err != nil {
		missing("its shards", err)
	} else {
		n.Role = wire.NodeRole(answer.Shards)
		n.Shards = shards(answer.Shards)
	}
}

// shards converts the shards in an agent's response. It returns nil if they are unknown.
func shards(published []wire.Shard) []record.Shard {
	if published == nil {
		return nil
	}
	shards := make([]record.Shard, len(published))
	for i, shard := range published {
		shards[i] = record.Shard{ID: shard.ID, Role: wire.ParseRole(shard.Role), MinHealthyCopies: max(0, shard.MinHealthyCopies)}
		if shard.Lag != nil {
			shards[i].Lag = &record.Lag{Value: shard.Lag.Value, Unit: wire.ParseUnit(shard.Lag.Unit)}
		}
	}
	return shards
}

// Acted records that an action has just ended. Later queries accept no facts cached before this time, because an action such as a
// switchover can change other nodes.
func (v *Inventory) Acted() { v.acted.Store(new(time.Now())) }

// nodeInfo asks an agent for its node's status. It retries briefly if the connection is refused, because a restarting agent is
// back within a second. It also retries for as long as this process cannot call any agent, because that is not this agent's
// fault.
func (v *Inventory) nodeInfo(ctx context.Context, agent wire.Agent, timeout time.Duration, called *atomic.Pointer[time.Time]) (wire.NodeInfo, error) {
	backoff := retry.New(200*time.Millisecond, time.Second)
	for begun := time.Now(); ; {
		now := time.Now()
		called.CompareAndSwap(nil, &now)
		call, cancel := context.WithTimeout(ctx, timeout)
		if acted := v.acted.Load(); acted != nil && now.Sub(*acted) < wire.MaxAge(ctx) {
			call = wire.WithMaxAge(call, now.Sub(*acted))
		}
		info, err := v.Agents.NodeInfo(call, agent)
		cancel()
		if errors.Is(err, wire.ErrCannotCall) {
			called.Store(nil)
			if backoff.Wait(ctx) {
				begun = time.Now()
				continue
			}
		}
		if err == nil || !errors.Is(err, wire.ErrNotSent) || errors.Is(err, wire.ErrBadURL) || time.Since(begun) > reconnectTimeout || !backoff.Wait(ctx) {
			return info, err
		}
	}
}

// applyResponses updates the inventory with agents' responses. It tells the cluster's runs what has changed, because the nodes' keys may
// show the change late or never.
//
// A response is dropped as stale if the node's key or another response arrived after the query was sent. A node with an
// unreadable key is not updated either, and the reason is added to its response.
func (v *Inventory) applyResponses(cluster string, answers []*record.Node) {
	v.mu.Lock()
	defer v.mu.Unlock()
	changed, proven := false, map[string]bool{}
	var news []record.Node
	for _, n := range answers {
		known := v.nodes[cluster][n.NodeID]
		if known != nil && known.NeverHealthy && n.Status == record.StatusHealthy {
			known.NeverHealthy, changed = false, true
			v.dirty[known.Key()] = struct{}{}
		}
		if unreadable := v.unreadable[n.Key()]; unreadable != "" {
			n.SetStatus(n.Status, append([]record.NodeReason{n.Status.Because(record.ReasonBadReport, unreadable)}, n.StatusReasons()...)...)
			continue
		}
		if known != nil && v.tracks(n) {
			v.tracker(cluster).Answer(n, *n.ObservedTS)
		}
		if known == nil || known.ObservedTS != nil && n.ObservedTS.Before(*known.ObservedTS) {
			delete(v.took, n.Key()) // later status checks should wait for this agent again
			continue
		}
		v.tunnels.noteAnswer(known, n)
		fresh := *known
		fresh.Status, fresh.StatusReason, fresh.Role, fresh.Shards = n.Status, n.StatusReason, n.Role, n.Shards
		fresh.StoreID, fresh.StoreVersion, fresh.Attributes, fresh.JournalID = n.StoreID, n.StoreVersion, n.Attributes, n.JournalID
		fresh.StartID, fresh.BootID, fresh.NoProbe, fresh.Upkeep = n.StartID, n.BootID, n.NoProbe, n.Upkeep
		fresh.Reasons, fresh.UnsafeToStop, fresh.MinHealthyCopies, fresh.Hangs = n.Reasons, n.UnsafeToStop, n.MinHealthyCopies, n.Hangs
		remember(&fresh, known)
		old := known.ObservedTS == nil || n.ObservedTS.Sub(*known.ObservedTS) > keepEvery
		if old || !reflect.DeepEqual(fresh, *known) {
			fresh.ObservedTS = n.ObservedTS
			if fresh.Present && isUrgentChange(&fresh, known) {
				news = append(news, fresh)
			}
			if hasNewSide(&fresh, known) {
				proven[n.NodeID] = true
			}
			v.History.Observe(v.shown(known), v.shown(&fresh), false)
			*known = fresh
			v.noteAliases(known)
			v.dirty[known.Key()] = struct{}{}
			changed = true
		}
	}
	if changed {
		v.wakeSaver()
	}
	v.judgeWrites(cluster, changed)
	v.notifyRuns(cluster, v.noteSplits(cluster, news, proven))
	for _, n := range answers {
		if known := v.nodes[cluster][n.NodeID]; known != nil {
			n.SplitSide = known.SplitSide
		}
	}
}

// notifyRuns passes changed nodes on to the runs of their cluster. The caller holds mu.
func (v *Inventory) notifyRuns(cluster string, news []record.Node) {
	if len(news) > 0 {
		v.Changed(cluster, false, news, nil)
	}
}

// isUrgentChange reports whether a node has changed in a way that must be reported to runs at once.
func isUrgentChange(now, known *record.Node) bool {
	return now.Status != known.Status || now.Role != known.Role || now.StartID != known.StartID || now.BootID != known.BootID ||
		now.UnsafeToStop != known.UnsafeToStop || now.Hangs != known.Hangs || now.Upkeep.Urgency() != known.Upkeep.Urgency()
}
