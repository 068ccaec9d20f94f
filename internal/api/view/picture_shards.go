package view

import (
	"cmp"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// shardsOf returns the shards to draw for a node. If its data shards have no roles, as in Kafka, only the voters' shard shows who leads.
func shardsOf(n *record.Node) []record.Shard {
	if data := n.DataShards(); len(data) > 0 && data[0].Role != "" {
		return data
	}
	return n.KnownShards()
}

// arrange chooses the shape of a picture, and fills in its shards.
func (p *Picture) arrange() {
	several := slices.ContainsFunc(p.Nodes, func(n PictureNode) bool { return n.Leads+n.Copies > 1 })
	switch {
	case p.Total > maxDrawn:
		p.Shape = ShapeSummary
	case several && p.Total > maxColumns, p.ShardCount == 0 && !slices.ContainsFunc(p.Nodes, func(n PictureNode) bool { return n.Role+n.LastRole != "" }):
		p.Shape = ShapeNodes
	case several:
		p.Shape, p.Shards = ShapeMatrix, p.worstShards(p.shards())
	default:
		p.Shape, p.Shards = ShapeTrees, p.shards()
	}
}

// shards returns all shards of the nodes, by id.
func (p *Picture) shards() (all []PictureShard) {
	places, holders := map[string]int{}, map[string][]*PictureNode{}
	for i := range p.Nodes {
		n := &p.Nodes[i]
		shards, last := shardsOf(&n.Node), n.Shards == nil
		if role := cmp.Or(n.Role, n.LastRole); p.ShardCount == 0 && role != "" {
			shards, last = []record.Shard{{Role: role}}, n.Role == ""
		}
		for _, s := range shards {
			if holders[s.ID] == nil {
				places[s.ID], all = len(all), append(all, PictureShard{ID: s.ID})
			}
			holders[s.ID] = append(holders[s.ID], n)
			held := PictureCopy{Node: n.NodeID, Role: s.Role, Last: last}
			if s.Role != record.RolePrimary {
				held.Lag, held.Behind = s.Lag, s.Lag.IsFar()
			}
			all[places[s.ID]].Copies = append(all[places[s.ID]].Copies, held)
		}
	}
	for i := range all {
		s, nodes := &all[i], holders[all[i].ID]
		s.connect(nodes)
		if len(p.Zones) > 1 && len(nodes) > 1 && !slices.ContainsFunc(nodes, func(n *PictureNode) bool { return n.Zone != nodes[0].Zone }) {
			s.OneZone = nodes[0].Zone
		}
	}
	slices.SortFunc(all, func(a, b PictureShard) int { return record.CompareIDs(a.ID, b.ID) })
	return all
}

// connect sets the Source of the secondaries, if exactly one node currently reports being the primary. nodes[i] is the node of
// s.Copies[i].
func (s *PictureShard) connect(nodes []*PictureNode) {
	var primaries []string
	for _, c := range s.Copies {
		if c.Role == record.RolePrimary && !c.Last {
			primaries = append(primaries, c.Node)
		}
	}
	for i := range s.Copies {
		upstream, _ := nodes[i].Attributes["upstream"].(string)
		cascades := upstream != "" && upstream != nodes[i].Attributes["primary"] // a PostgreSQL standby that follows another standby
		if c := &s.Copies[i]; len(primaries) == 1 && c.Role == "SECONDARY" && !c.Last && !cascades && nodes[i].Status == record.StatusHealthy {
			c.Source = primaries[0]
		}
	}
}

// worstShards returns at most maxRows shards. If there are more, it prefers shards with a lagging or unhealthy copy.
func (p *Picture) worstShards(all []PictureShard) []PictureShard {
	if len(all) <= maxRows {
		return all
	}
	unhealthy := map[string]bool{}
	for i := range p.Nodes {
		unhealthy[p.Nodes[i].NodeID] = p.Nodes[i].Status != record.StatusHealthy
	}
	var behind, degraded, healthy []PictureShard
	for _, s := range all {
		switch {
		case slices.ContainsFunc(s.Copies, func(c PictureCopy) bool { return c.Behind }):
			behind = append(behind, s)
		case slices.ContainsFunc(s.Copies, func(c PictureCopy) bool { return unhealthy[c.Node] }):
			degraded = append(degraded, s)
		default:
			healthy = append(healthy, s)
		}
	}
	return slices.Concat(behind, degraded, healthy)[:maxRows]
}
