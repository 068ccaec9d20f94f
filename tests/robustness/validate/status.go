package validate

import (
	"context"
	"slices"
	"time"
)

// ReadStoredStatuses reads the node status changes from the oplog, starting at the given position. It assumes that all nodes were
// healthy until then.
func ReadStoredStatuses(ctx context.Context, url, database string, since LogPosition) ([]StoredStatus, error) {
	var all []StoredStatus
	last := map[nodeKey]storedNode{}
	err := readLog(ctx, url, database, "nodes", since, func(change *nodeChange) {
		node, known := last[change.Key.ID]
		if !known {
			node = storedNode{Status: "HEALTHY", Present: true}
		}
		node = change.apply(node)
		if known && node == last[change.Key.ID] {
			return
		}
		last[change.Key.ID] = node
		all = append(all, StoredStatus{
			Node: change.Key.ID.Node, Cluster: change.Key.ID.Cluster, TS: change.WallTime, Status: node.Status, Present: node.Present,
			Out: node.Disabled || node.NeverHealthy,
		})
	})
	return all, err
}

type nodeKey struct {
	Cluster string `bson:"cluster_id"`
	Node    string `bson:"node_id"`
}

// storedNode has the fields of a node document that StoredStatus needs.
type storedNode struct {
	Status       string `bson:"status"`
	Present      bool   `bson:"present"`
	Disabled     bool   `bson:"disabled"`
	NeverHealthy bool   `bson:"never_healthy"`
}

// nodeChange is a change event of the collection "nodes". It has either a whole document or the updated fields.
type nodeChange struct {
	Key struct {
		ID nodeKey `bson:"_id"`
	} `bson:"documentKey"`
	WallTime time.Time   `bson:"wallTime"`
	Document *storedNode `bson:"fullDocument"`
	Update   struct {
		Fields struct {
			Status       *string `bson:"status"`
			Present      *bool   `bson:"present"`
			Disabled     *bool   `bson:"disabled"`
			NeverHealthy *bool   `bson:"never_healthy"`
		} `bson:"updatedFields"`
		Removed []string `bson:"removedFields"` // a field may be removed when it becomes false
	} `bson:"updateDescription"`
}

// apply returns the node after the change.
func (c *nodeChange) apply(node storedNode) storedNode {
	if c.Document != nil {
		return *c.Document
	}
	fields := c.Update.Fields
	if fields.Status != nil {
		node.Status = *fields.Status
	}
	for name, field := range map[string]struct {
		into *bool
		set  *bool
	}{"present": {&node.Present, fields.Present}, "disabled": {&node.Disabled, fields.Disabled}, "never_healthy": {&node.NeverHealthy, fields.NeverHealthy}} {
		switch {
		case field.set != nil:
			*field.into = *field.set
		case slices.Contains(c.Update.Removed, name):
			*field.into = false
		}
	}
	return node
}
