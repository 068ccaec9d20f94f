package restartimpact

import (
	"fmt"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// A replica must never have a lower record.ReplicaLimit than its primary, not even in the middle of a run. So the replicas restart
// first to raise a limit, and the primary restarts first to lower a limit.

const primaryFirstAdvice = "run builtin.restart with -p " + record.ParamPrimaryFirst + "=true. " +
	"The primary then restarts first and in place, so writes stop until it is back."

// member is a node with the limits that it has before and after the run.
type member struct {
	id     string
	limits []record.ReplicaLimit
	harms  []record.Harm
}

// judgeLimits returns the harms that the run's changes of limits would do, and the nodes that it could compare with their primary
// or their replicas.
func judgeLimits(known []record.Node, reports map[string]*record.StartReport, restarted map[string]bool, primaryFirst bool) (found []finding, judged map[string]bool) {
	var shards []string
	primaries, replicas := map[string][]member{}, map[string][]member{}
	for i := range known {
		n, report := &known[i], reports[known[i].NodeID]
		if report == nil || len(report.Limits) == 0 {
			continue
		}
		m := member{n.NodeID, slices.Clone(report.Limits), report.Harms}
		if !restarted[n.NodeID] {
			for j := range m.limits {
				m.limits[j].After = m.limits[j].Before
			}
		}
		shard := ""
		if len(n.Shards) > 0 {
			shard = n.Shards[0].ID
		}
		if n.Role == record.RolePrimary {
			shards, primaries[shard] = append(shards, shard), append(primaries[shard], m)
		} else {
			replicas[shard] = append(replicas[shard], m)
		}
	}
	judged = map[string]bool{}
	for _, shard := range shards {
		if len(primaries[shard]) > 1 || len(replicas[shard]) == 0 {
			continue
		}
		found = append(found, judgeShard(primaries[shard][0], replicas[shard], primaryFirst)...)
		for _, m := range slices.Concat(primaries[shard], replicas[shard]) {
			judged[m.id] = true
		}
	}
	return found, judged
}

func judgeShard(primary member, replicas []member, primaryFirst bool) []finding {
	// The findings in mismatched apply in any order. Those in raised and lowered apply only if the run takes the wrong order.
	var mismatched, raised, lowered []finding
	for _, p := range primary.limits {
		harm := func(node, cause, advice string) finding {
			return finding{node, record.Harm{Kind: record.HarmReplicaLimit, Setting: p.Name, Cause: cause, Advice: advice}}
		}
		own := slices.IndexFunc(primary.harms, func(h record.Harm) bool { return h.Kind == record.HarmReplicaLimit && h.Setting == p.Name })
		for _, replica := range replicas {
			at := slices.IndexFunc(replica.limits, func(l record.ReplicaLimit) bool { return l.Name == p.Name })
			if at < 0 {
				continue
			}
			r := replica.limits[at]
			tooHigh := func(has int64) string {
				return fmt.Sprintf("It would start with %s %d, while its standby %s has %d. That standby would stop replaying.", p.Name, p.After, replica.id, has)
			}
			tooLow := func(has int64) string {
				return fmt.Sprintf("It would start with %s %d, while the primary %s has %d. A standby cannot run with the lower value.", p.Name, r.After, primary.id, has)
			}
			switch raises, lowers := p.After > p.Before, r.After < r.Before; {
			case raises && r.After < p.After:
				mismatched = append(mismatched, harm(primary.id, tooHigh(r.After), fmt.Sprintf("Make sure that the files of every standby have %s %d, and that the run includes those standbys.", p.Name, p.After)))
			case lowers && r.After < p.After:
				mismatched = append(mismatched, harm(replica.id, tooLow(p.After), "Make sure that the primary's files have the lower limit too, and that the run includes the primary. Then "+primaryFirstAdvice))
			case raises && r.Before < p.After:
				raised = append(raised, harm(primary.id, tooHigh(r.Before), "Start the run without "+record.ParamPrimaryFirst+", so that the standbys restart first."))
			case lowers && r.After < p.Before:
				lowered = append(lowered, harm(replica.id, tooLow(p.Before), "To lower the limit, "+primaryFirstAdvice))
			case p.After < min(p.Before, r.After) && own >= 0: // it would return as a standby of that replica
				lowered = append(lowered, finding{primary.id, primary.harms[own]})
			}
		}
	}
	switch {
	case len(mismatched) > 0:
		return mismatched
	case len(raised) > 0 && len(lowered) > 0:
		both := raised[0]
		both.Cause = fmt.Sprintf("To raise %s, the standbys must restart first. To lower %s, the primary must restart first.", raised[0].Setting, lowered[0].Setting)
		both.Advice = "Undo one of the two changes, and apply it in a second run."
		return []finding{both}
	case primaryFirst:
		return raised
	}
	return lowered
}
