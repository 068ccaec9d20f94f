package record

// Placement says where a node stands in its datastore's replication. Treat it as immutable.
type Placement struct {
	Shard  string `json:"shard,omitempty"`  // empty if the node has never had exactly one shard with data
	Source string `json:"source,omitempty"` // the address from which the node replicates; empty if it has none, or its driver reports none
	// GaveUpRole is true once the run has told the node, as the primary of its shard, to hand its role over.
	GaveUpRole bool `json:"gave_up_role,omitempty"`
}

// sourceAttributes are the attributes in which drivers name a replica's source. The first one that a node has counts.
var sourceAttributes = []string{"upstream", "primary"}

// Placement returns nil unless the node has a driver, and is HEALTHY. Any other node may be on its way to another place.
func (n *Node) Placement() *Placement {
	if n.Status != StatusHealthy || !n.Upkeep.KnowsDatastore() {
		return nil
	}
	var p Placement
	if shards := n.DataShards(); len(shards) == 1 && shards[0].Role != "" {
		p.Shard = shards[0].ID
	}
	for _, name := range sourceAttributes {
		if source, has := n.Attributes[name].(string); has && p.Source == "" {
			p.Source = CleanText(source, maxID)
		}
	}
	if p == (Placement{}) {
		return nil
	}
	return &p
}
