package planner

import (
	"cmp"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/controller/internal/start"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// planWarnings returns warnings about the parts of a playbook that may not work as expected on these nodes.
func planWarnings(spec *playbook.Spec, known []record.Node) []record.Error {
	warnings := unseenRoles(spec, known)
	if unseen := choose.UnseenRestarts(spec, known); unseen != nil {
		nodes := make([]any, min(len(unseen.Nodes), start.MaxNamed))
		for i := range nodes {
			nodes[i] = unseen.Nodes[i]
		}
		warnings = append(warnings, record.Error{Code: record.CodeUnseenStart, Data: record.Document{
			"stage": unseen.Stage, "settle": unseen.Settle.String(), "nodes": nodes, "count": int64(len(unseen.Nodes))}})
	}
	return warnings
}

// driverRoles are the roles that drivers report.
var driverRoles = []string{record.RolePrimary, "SECONDARY", "ARBITER", "LEARNER", "OBSERVER", "RECOVERING"}

// unseenRoles warns of each role that the playbook's expressions test for, and that seems misspelt because no node of the cluster has
// it. A node whose role is unknown counts with its last role. If the nodes use the drivers' names, all these names are right, even if
// no node has the role now, as during an election. PRIMARY is still reported if probes say "master".
func unseenRoles(spec *playbook.Spec, known []record.Node) []record.Error {
	seen := map[string]bool{}
	for i := range known {
		seen[cmp.Or(known[i].Role, known[i].LastRole)] = true
		for _, shard := range known[i].Shards {
			seen[shard.Role] = true
		}
	}
	delete(seen, "")
	if len(seen) == 0 {
		return nil // no node reports a role
	}
	likeDrivers := slices.ContainsFunc(driverRoles, func(role string) bool { return seen[role] })
	var warnings []record.Error
	for _, compared := range spec.Roles() {
		valid := seen[compared.Role] || likeDrivers && slices.Contains(driverRoles, compared.Role)
		if !valid && !slices.ContainsFunc(warnings, func(w record.Error) bool { return w.Data["role"] == compared.Role }) {
			roles := []any{}
			for _, role := range slices.Sorted(maps.Keys(seen)) {
				roles = append(roles, role)
			}
			warnings = append(warnings, record.Error{Code: record.CodeUnseenRole, Data: record.Document{
				"role": compared.Role, "path": compared.Path, "roles": roles[:min(len(roles), start.MaxListed)]}})
		}
	}
	return warnings
}

// primaryFirst warns if a stage takes a primary out of service in its first batch, ahead of nodes with other roles. Only the
// first such stage is reported. A primary that stays unhealthy until it is restarted goes first on purpose.
func primaryFirst(plan *record.Plan, spec *playbook.Spec, known []record.Node) []record.Error {
	if plan.Params[record.ParamPrimaryFirst] == true {
		return nil
	}
	other := func(n record.PlanNode) bool { return n.Role != "" && n.Role != record.RolePrimary }
	for _, st := range plan.Stages {
		if st.Pass != record.PassMain || len(st.Batches) == 0 || st.Batches[0].Batch > 1 || slices.Contains(st.AtRunTime, "order_by") ||
			!slices.ContainsFunc(st.Batches[1:], func(b record.PlanBatch) bool { return slices.ContainsFunc(b.Nodes, other) }) {
			continue
		}
		stage := &spec.Stages[slices.IndexFunc(spec.Stages, func(s playbook.Stage) bool { return s.Name == st.Name })]
		for i := range known {
			n := &known[i]
			if n.Role == record.RolePrimary && !n.RestartCures() && choose.MayStopNode(stage, n) &&
				slices.ContainsFunc(st.Batches[0].Nodes, func(first record.PlanNode) bool { return first.Node == n.NodeID }) {
				return []record.Error{{Code: record.CodePrimaryFirst, Data: record.Document{"stage": st.Name, "node": n.NodeID}}}
			}
		}
	}
	return nil
}
