package controller

import (
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// planWarnings are what may surprise about a playbook in a cluster with these nodes.
func planWarnings(spec *playbook.Spec, known []record.Node) []record.Error {
	warnings := unseenRoles(spec, known)
	if unseen := choose.UnseenRestarts(spec, known); unseen != nil {
		nodes := make([]any, min(len(unseen.Nodes), maxNamed))
		for i := range nodes {
			nodes[i] = unseen.Nodes[i]
		}
		warnings = append(warnings, record.Error{Code: record.CodeUnseenStart, Data: record.Document{
			"stage": unseen.Stage, "settle": unseen.Settle.String(), "nodes": nodes, "count": int64(len(unseen.Nodes))}})
	}
	return warnings
}

// unseenRoles warns of roles with which a playbook compares those of nodes, and that no node of the cluster has.
func unseenRoles(spec *playbook.Spec, known []record.Node) []record.Error {
	seen := map[string]bool{}
	for i := range known {
		seen[known[i].Role] = true
		for _, shard := range known[i].Shards {
			seen[shard.Role] = true
		}
	}
	delete(seen, "")
	if len(seen) == 0 {
		return nil // nothing is known of roles
	}
	var warnings []record.Error
	for _, compared := range spec.Roles() {
		if !seen[compared.Role] && !slices.ContainsFunc(warnings, func(w record.Error) bool { return w.Data["role"] == compared.Role }) {
			roles := []any{}
			for _, role := range slices.Sorted(maps.Keys(seen)) {
				roles = append(roles, role)
			}
			warnings = append(warnings, record.Error{Code: record.CodeUnseenRole, Data: record.Document{
				"role": compared.Role, "path": compared.Path, "roles": roles[:min(len(roles), maxListed)]}})
		}
	}
	return warnings
}
