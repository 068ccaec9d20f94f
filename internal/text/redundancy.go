package text

import "github.com/replicante-io/playbooks/record"

// Redundancy says whether the control plane would survive the loss of one machine. The reasons follow the answer, a line each.
func Redundancy(r *record.Redundancy) []string {
	parts := map[string]string{record.PartReplicore: "replicore", record.PartEtcd: "etcd", record.PartMongoDB: "MongoDB", record.PartAgents: "agents"}
	var reasons, unchecked []string
	for _, gap := range r.Gaps {
		switch names := listOf(gap.Names, gap.Count); {
		case gap.Part == record.PartSQLite:
			return []string{"none; with SQLite, runs wait while the control machine is down"}
		case gap.NotChecked != "":
			unchecked = append(unchecked, parts[gap.Part]+" not checked: "+gap.NotChecked)
		case gap.Part == record.PartAgents:
			reasons = append(reasons, "only one server is known to "+names+"; an agent that dials out discovers the others by itself, and only one with a port needs them in repliagent.yaml")
		default:
			reasons = append(reasons, parts[gap.Part]+" cannot spare "+names+optional("; not serving: ", List(gap.Down)))
		}
	}
	answer := "the control plane would survive the loss of one machine"
	if reasons != nil {
		answer = "the control plane would NOT survive the loss of one machine"
	} else if unchecked != nil {
		answer = "it is unknown whether " + answer
	}
	return append(append([]string{answer}, reasons...), unchecked...)
}
