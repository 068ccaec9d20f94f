package bench

import (
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestAWrongResultOfABadDayIsAnError(t *testing.T) {
	const primary, replica, other = 0, 1, 2
	for name, spoil := range map[string]func(nodes []record.Node){
		"":                           func([]record.Node) {},
		"a failed node is missing":   func(nodes []record.Node) { nodes[primary].NodeID = "unknown" },
		"a finding is missing":       func(nodes []record.Node) { nodes[replica].Findings = nodes[replica].Findings[:1] },
		"a sound node has a finding": func(nodes []record.Node) { nodes[other].Findings = nodes[primary].Findings },
		"a member has no node":       func(nodes []record.Node) { nodes[replica].Reasons[0].Members[0].Node = "" },
		"a member has another node":  func(nodes []record.Node) { nodes[replica].Reasons[0].Members[0].Node = nodeID(other) },
	} {
		findings := []record.ClusterFinding{{Code: record.FindingWritesDown}, {Code: record.FindingNodeUnhealthy}}
		nodes := []record.Node{{NodeID: nodeID(primary), Findings: findings}, {NodeID: nodeID(replica), Findings: findings}, {NodeID: nodeID(other)}}
		nodes[replica].SetStatus(record.StatusUnhealthy, record.NodeReason{Kind: record.ReasonUnhealthy, Key: record.ReasonPrimaryLost,
			Cause: "its primary is down", Members: []record.NamedMember{{Name: memberAddress(primary), Node: nodeID(primary)}}})
		spoil(nodes)
		if err := verifyNodes(nodes, []shard{{primary, replica}}); (err == nil) != (name == "") {
			t.Errorf("%q: %v", name, err)
		}
	}
}
