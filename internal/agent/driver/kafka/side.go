package kafka

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// exampleClusterIDs come from container images and their guides, so unrelated clusters share them.
var exampleClusterIDs = []string{"4L6g3nShT-eMCtK--X86sw", "5L6g3nShT-eMCtK--X86sw", "MkU3OEVBNTcwNTJENDM2Qk", "MkU3OEVBNTcwNTJENDM2Qg"}

// sideOf returns the side of an active controller that a majority of the voters follows, and nil for any other node.
// The voters' addresses are origins, because a voter that was formatted again may have a new cluster ID.
func sideOf(a answers, q *quorumHealth) *record.Side {
	side := &record.Side{Shard: metadataTopic, Repair: "Stop Kafka on the node, move its data directories away, and give it the other side's " +
		"controller.quorum settings. Then run kafka-storage.sh format with the other side's cluster ID and without --standalone, and start Kafka."}
	votes := 0
	for id := range q.nodes {
		if q.silence(id) <= maxSilence {
			side.Size++
			if slices.Contains(q.voters, id) {
				votes++
			}
		}
	}
	if a.Node.ID != q.leader || votes <= len(q.voters)/2 {
		return nil
	}
	if id := a.Cluster.ClusterID; id != "" && !slices.Contains(exampleClusterIDs, id) {
		side.Origins = append(side.Origins, id)
	}
	for _, id := range slices.Sorted(slices.Values(q.voters)) {
		voter, found := a.Quorum.Endpoints[id]
		if !found {
			voter = a.Node.Voters[id]
		}
		if namesOneMachine(voter.Host) {
			side.Origins = append(side.Origins, fmt.Sprintf("%d@%s", id, voter))
		}
	}
	return side
}

// namesOneMachine is false for hosts that can mean something else on each machine, such as "localhost" or a container named "kafka".
func namesOneMachine(host string) bool {
	if ip := net.ParseIP(host); ip != nil {
		return ip.IsGlobalUnicast()
	}
	return strings.Contains(host, ".") && !strings.HasPrefix(host, "localhost.")
}
