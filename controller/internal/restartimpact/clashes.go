package restartimpact

import (
	"fmt"

	"github.com/replicante-io/playbooks/record"
)

// findClashes returns a harm for each node that would get the same unique value as another node of its shard. Each driver sees only the values
// that the other members have now.
func findClashes(targets []record.Node, reports map[string]*record.StartReport) (found []finding) {
	type value struct{ shard, setting, text string }
	var all []value
	holders := map[value][]string{}
	for _, n := range targets {
		for _, c := range reports[n.NodeID].Changes {
			if v := (value{n.WriteShard(), c.Name, c.After}); c.Unique && !c.Hidden && !c.AfterUnknown {
				holders[v] = append(holders[v], n.NodeID)
				if len(holders[v]) == 2 {
					all = append(all, v)
				}
			}
		}
	}
	for _, v := range all {
		for _, node := range holders[v] {
			found = append(found, finding{node, record.Harm{Kind: record.HarmAgainstMembers, Setting: v.setting,
				Cause: fmt.Sprintf("It would start with %s %s, and so would another member.", v.setting, v.text), Advice: "Give each member a value of its own."}})
		}
	}
	return found
}
