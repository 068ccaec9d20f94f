package opensearch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
)

// answers holds what one status check has read from the server.
type answers struct {
	ID    string
	Own   node
	State *state
	// Answering has the nodes that have just answered. A node that hangs stays in the cluster state for half a minute.
	Answering map[string]node
	Explained map[shardID]explanation `json:",omitempty"`
	// AboveWatermark is true if this node's disk is too full to get its replicas back.
	AboveWatermark bool `json:",omitempty"`
}

// node is an entry of /_nodes.
type node struct {
	Version string   `json:"version"`
	Roles   []string `json:"roles"`
	JVM     struct {
		Started int64 `json:"start_time_in_millis"`
		Memory  struct {
			Heap int64 `json:"heap_max_in_bytes"`
		} `json:"mem,omitzero"`
	} `json:"jvm,omitzero"`
	Settings map[string]any `json:"settings,omitempty"`
}

func (n node) has(roles ...string) bool {
	return slices.ContainsFunc(n.Roles, func(role string) bool { return slices.Contains(roles, role) })
}

func (n node) mayManage() bool { return n.has("cluster_manager", "master") }

func (n node) storesShards() bool {
	return n.has("data", "search", "warm") || n.has(elasticsearch.tiers...)
}

func (n node) product() *product { return productOf(n.Version) }

func (n node) supported() bool { return n.product().supported.MatchString(n.Version) }

// order returns record.Upkeep.Order. Shards move from hot to cold tiers, and never to an older version, so the coldest tier goes first. A
// node of several tiers goes between them, and nodes without data go last.
func (n node) order() int {
	tiers := n.product().tiers
	coldest, hottest := len(tiers), len(tiers)
	for i, tier := range tiers {
		if n.has(tier) {
			coldest, hottest = min(coldest, i), i
		}
	}
	return coldest + hottest
}

// revision identifies a cluster state. A node that loses its manager changes its copy of the state without a new UUID.
type revision struct {
	UUID    string `json:"state_uuid"`
	Manager string `json:"master_node"`
}

// state is this node's copy of the cluster state. It does not change after it has been read.
type state struct {
	revision
	ClusterName string `json:"cluster_name"`
	ClusterUUID string `json:"cluster_uuid"`
	Nodes       map[string]struct {
		Name    string `json:"name"`
		Process string `json:"ephemeral_id"`
		Address string `json:"transport_address"`
	} `json:"nodes"`
	Routing struct {
		Indices map[string]struct {
			Shards map[int][]shardCopy `json:"shards"`
		} `json:"indices"`
	} `json:"routing_table"`
	Blocks struct {
		Global  map[string]block            `json:"global,omitempty"`
		Indices map[string]map[string]block `json:"indices,omitempty"`
	} `json:"blocks,omitzero"`
	Snapshots jobs `json:"snapshots,omitzero"`
	Restores  jobs `json:"restore,omitzero"`
	Metadata  struct {
		Coordination struct {
			Voters []string `json:"last_committed_config"`
		} `json:"cluster_coordination"`
	} `json:"metadata"`
	Settings settings
}

// name returns the name of a node, or its ID if the node has left.
func (s *state) name(id string) string { return cmp.Or(s.Nodes[id].Name, id) }

type block struct {
	Description string   `json:"description"`
	Levels      []string `json:"levels"`
}

// jobs lists the snapshots that are being taken or restored.
type jobs struct {
	Running []struct {
		Name    string `json:"snapshot"`
		Started int64  `json:"start_time_millis"`
	} `json:"snapshots"`
}

func (o *opensearch) get(ctx context.Context, path string, into any) error {
	return o.call(ctx, http.MethodGet, path, nil, into)
}

// filter returns the value of filter_path that selects some fields below a prefix.
func filter(prefix string, fields ...string) string { return prefix + strings.Join(fields, ","+prefix) }

// readOwn returns this node, with any further fields that are named.
func (o *opensearch) readOwn(ctx context.Context, fields ...string) (id string, own node, err error) {
	var answer struct{ Nodes map[string]node }
	err = o.get(ctx, "/_nodes/_local/jvm,settings?flat_settings&filter_path="+filter("nodes.*.", append(fields, "version", "roles", "jvm.start_time_in_millis")...), &answer)
	for id, own := range answer.Nodes {
		o.version.Store(&own.Version)
		return id, own, err
	}
	return "", own, cmp.Or(err, errors.New("the server does not describe its own node"))
}

// getLocal is get for this node's own copy of the cluster state. The path has a query.
func (o *opensearch) getLocal(ctx context.Context, path string, into any) error {
	return o.get(ctx, path+localQuery(*cmp.Or(o.version.Load(), new(""))), into)
}

// readNodes returns the nodes that answer in time.
func (o *opensearch) readNodes(ctx context.Context) (map[string]node, error) {
	peers, cancel := driver.PeerContext(ctx)
	defer cancel()
	deadline, _ := peers.Deadline()
	var answer struct{ Nodes map[string]node }
	path := fmt.Sprintf("/_nodes/_all/process?timeout=%dms&filter_path=%s", max(1, time.Until(deadline).Milliseconds()), filter("nodes.*.", "version", "roles"))
	err := o.get(ctx, path, &answer)
	return answer.Nodes, err
}

// readState needs no manager, so the status checks of a large cluster do not all load one node.
func (o *opensearch) readState(ctx context.Context) (*state, error) {
	s := new(state)
	fields := strings.Join([]string{"cluster_name,cluster_uuid,state_uuid,master_node,blocks.global,blocks.indices.**." + diskBlock,
		filter("nodes.*.", "name", "ephemeral_id", "transport_address"), filter("*.snapshots.", "snapshot", "start_time_millis"),
		filter("routing_table.**.", "state", "primary", "node", "searchOnly", "reason", "delayed", "details", "type")}, ",")
	if err := o.getLocal(ctx, "/_cluster/state/version,master_node,nodes,routing_table,blocks,customs?filter_path="+fields, s); err != nil {
		return nil, err
	}
	// A pattern that matches no index keeps the server from encoding all mappings.
	if err := o.getLocal(ctx, "/_cluster/state/metadata/no-such-index*?filter_path=metadata.cluster_coordination", s); err != nil {
		return nil, err
	}
	var err error
	s.Settings, err = o.readSettings(ctx, true)
	return s, err
}

func (o *opensearch) ask(ctx context.Context) (a answers, err error) {
	if a.ID, a.Own, err = o.readOwn(ctx); err != nil || !a.Own.supported() {
		return a, err
	}
	o.ownID.Store(new(a.ID))
	var now revision
	if err := o.getLocal(ctx, "/_cluster/state/version,master_node?filter_path=state_uuid,master_node", &now); err != nil {
		return a, err
	}
	a.State = o.cached.Load()
	if a.State == nil || a.State.revision != now {
		if a.State, err = o.readState(ctx); err != nil {
			return a, err
		}
		o.cached.Store(a.State)
		o.explained = map[shardID]explanation{}
	}
	a.Answering, err = o.readNodes(ctx)
	if a.State.Manager == "" { // after an error, only the names of the missing voters are unknown
		return a, nil
	}
	if err != nil {
		return a, err
	}
	a.Explained = o.explained
	o.explainMissing(ctx, &a)
	a.AboveWatermark = o.aboveWatermark(ctx, &a)
	return a, nil
}

// explanation says why a copy is not assigned.
type explanation struct {
	Lasting  bool   // true if the cluster's layout or its versions leave no node for the copy
	Obstacle string // otherwise the server's word for the cause, or the error of the request
	Advice   string `json:",omitempty"` // the advice of that error
}

// explainMissing asks the manager about unassigned copies. It stops at the first copy that is worth waiting for. If the time runs out,
// the next status check continues.
func (o *opensearch) explainMissing(ctx context.Context, a *answers) {
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	for _, s := range a.State.shards() {
		if a.recovers(s) {
			return
		}
		if a.lacksCopy(s) {
			a.Explained[s.id()] = o.explain(ctx, s)
			if !a.Explained[s.id()].Lasting {
				return
			}
		}
	}
}

// permanentDeciders refuse a node because of the cluster's layout or its versions. Others, such as disk_threshold, show a fault.
var permanentDeciders = []string{"same_shard", "node_version", "filter", "awareness", "shards_limit", "target_pool", "search_replica_allocation",
	"index_version", "data_tier", "dedicated_frozen_node"}

// allocation is the answer of /_cluster/allocation/explain.
type allocation struct {
	CanAllocate string         `json:"can_allocate"`
	Nodes       []nodeVerdicts `json:"node_allocation_decisions"`
}

// nodeVerdicts says whether a node could take a copy.
type nodeVerdicts struct {
	ID       string `json:"node_id"`
	Deciders []verdict
}

type verdict struct{ Decider, Decision, Explanation string }

func (o *opensearch) explain(ctx context.Context, s shard) explanation {
	var answer allocation
	question := map[string]any{"index": s.index, "shard": s.number, "primary": !s.primary().started()}
	if err := o.call(ctx, http.MethodPost, "/_cluster/allocation/explain", question, &answer); err != nil {
		why := reason.Of(err).Value()
		return explanation{Obstacle: why.Cause, Advice: why.Advice}
	}
	for _, n := range answer.Nodes {
		refusals := slices.DeleteFunc(n.Deciders, func(v verdict) bool { return v.Decision != "NO" })
		if len(refusals) == 0 {
			return explanation{Obstacle: answer.CanAllocate}
		}
		if !slices.ContainsFunc(refusals, func(v verdict) bool { return slices.Contains(permanentDeciders, v.Decider) }) {
			return explanation{Obstacle: refusals[0].Decider}
		}
	}
	return explanation{Lasting: answer.CanAllocate == "no", Obstacle: answer.CanAllocate}
}
