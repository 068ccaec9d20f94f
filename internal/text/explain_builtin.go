package text

import "github.com/replicante-io/playbooks/record"

// builtinChecks explains the conditions of the built-in playbooks, whose names and values mean nothing to a reader who did not write
// them. The key is the expression, so that a user's check of the same name is not mistaken for one of these.
var builtinChecks = map[string]explainer{
	`params.even_unknown || nodes.all(n, n.status != "UNKNOWN")`: func(v values) draft {
		return v.headline("the datastore cannot be queried on {For}", "the datastore cannot be queried on some nodes").
			causeLines(v.statuses("false_for")...).
			advice("Fix what the agent reports. If only a restart can cure that, use a new run with the param even_unknown=true.")
	},
	`nodes.all(n, n.id != params.to || n.status == "HEALTHY")`: func(v values) draft {
		return v.headline("node {For} is not ready to become the primary", "the chosen node is not ready to become the primary").
			causeLines(v.statuses("false_for")...).advice("Repair that node, or choose another one.")
	},
	`(node.role == "PRIMARY") == (node.id == params.to)`: func(v values) draft {
		return v.headline("the primary's role is not where it was requested")
	},
}

// builtinCheck explains the nested error in v[key] if it is a false condition of a built-in playbook. Further templates of the draft
// are filled from v.
func (v values) builtinCheck(key string) (d draft, found bool) {
	why := errorOf(v.object(key))
	if why.Code != record.CauseCheckFalse || builtinChecks[values(why.Data).text("check")] == nil {
		return draft{}, false
	}
	return draft{explainError(why).Explanation, v}, true
}
