package cluster

import (
	"context"

	"github.com/replicante-io/playbooks/record"
)

// This file keeps released names working for other programs.

// Look is an alias.
//
// Deprecated: Use StatusCheck.
type Look = StatusCheck

// Seen is an alias.
//
// Deprecated: Use CheckResult.
type Seen = CheckResult

// Glances is an alias.
//
// Deprecated: Use StatusCache.
type Glances = StatusCache

// NewLook returns a StatusCheck.
//
// Deprecated: Use NewStatusCheck.
func (v *Inventory) NewLook(cluster string) *StatusCheck { return v.NewStatusCheck(cluster) }

// See runs one round of the check.
//
// Deprecated: Use Poll.
func (c *StatusCheck) See(ctx context.Context, names []string) CheckResult { return c.Poll(ctx, names) }

// NewGlances returns a StatusCache.
//
// Deprecated: Use NewStatusCache.
func NewGlances(inventory *Inventory, spawn func(work func(context.Context) error) bool) *StatusCache {
	return NewStatusCache(inventory, spawn)
}

// Look returns the nodes of a cluster with their newest facts.
//
// Deprecated: Use Nodes.
func (c *StatusCache) Look(ctx context.Context, cluster, first string) (nodes []record.Node, silent map[string]string) {
	return c.Nodes(ctx, cluster, first)
}

// Unwell returns the nodes of a cluster that are no longer HEALTHY.
//
// Deprecated: Use Unhealthy.
func (v *Inventory) Unwell(cluster string) []record.Node { return v.Unhealthy(cluster) }

// sharedLook is the name under which Share embeds sharedCheck. A snapshot in tests/compat has recorded this name.
type sharedLook = sharedCheck
