package planner

import (
	"fmt"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestAnObjectionNamesTheProblemsWhoseRepairWouldEndIt(t *testing.T) {
	quorum := func(down ...string) record.NodeReason {
		r := record.NodeReason{Key: record.ReasonQuorumAtRisk, Cause: "the quorum needs it", Lacks: len(down)}
		for _, node := range down {
			r.Members = append(r.Members, record.NamedMember{Name: node, Node: node, State: record.MemberDown})
		}
		return r
	}
	other := func(key record.ReasonKey) record.NodeReason { return record.NodeReason{Key: key, Cause: "why"} }
	for name, c := range map[string]struct {
		objector int
		reasons  []record.NodeReason
		want     string
	}{
		"all lacking members are down":  {0, []record.NodeReason{quorum("db-2", "db-3")}, "server_down db-2, server_down db-3"},
		"a lacking member is healthy":   {0, []record.NodeReason{quorum("db-2", "db-4")}, ""},
		"a second reason would remain":  {0, []record.NodeReason{quorum("db-2"), other(record.ReasonFeedsMember)}, ""},
		"the node's own server is down": {1, []record.NodeReason{other(record.ReasonMembersUnknown)}, "server_down db-2"},
		"a node that is down is held":   {1, []record.NodeReason{other(record.ReasonHeld)}, ""},
	} {
		var known []record.Node
		for i, status := range []record.Status{record.StatusHealthy, record.StatusUnavailable, record.StatusUnavailable, record.StatusHealthy} {
			n := record.Node{NodeID: fmt.Sprint("db-", i+1), Status: status}
			if status == record.StatusUnavailable {
				n.SetStatus(status, status.Because(record.ReasonServerDown, "nothing listens"))
			}
			known = append(known, n)
		}
		n := &known[c.objector]
		for _, r := range c.reasons {
			r.Kind, r.Obstacle = record.ReasonMustNotStop, record.ObstacleUnsafe
			n.SetReasons(append(n.Reasons, r))
		}
		plan := record.Plan{Objections: []record.Error{{Code: record.CauseUnsafeToStop, Data: record.Document{"next": n.NodeID}}},
			WouldWait: &record.Wait{For: record.WaitNode, Data: record.Document{"code": record.CauseUnsafeToStop, "next": n.NodeID}}}
		explainObjections(&plan, known)
		for _, data := range []record.Document{plan.Objections[0].Data, plan.WouldWait.Data} {
			var got []string
			for _, cause := range record.KeyExplainedBy.Get(data) {
				got = append(got, fmt.Sprint(cause.(map[string]any)["finding"], " ", cause.(map[string]any)["node"]))
			}
			if strings.Join(got, ", ") != c.want {
				t.Errorf("%s: want %q; got %q", name, c.want, got)
			}
		}
	}
}
