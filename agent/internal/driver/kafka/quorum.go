package kafka

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

const (
	metadataTopic = "__cluster_metadata"
	// silence is how long a node may go without fetching the metadata. It fetches at least twice a second. Kafka itself takes 9 s or more to
	// notice a dead broker, and lists it as in sync until then.
	silence = 3 * time.Second
)

// readNodes returns the brokers that are not fenced if the server is a broker, and else the controllers.
func (k *kafka) readNodes(ctx context.Context, broker bool) (*kmsg.DescribeClusterResponse, error) {
	const controllers = 2
	request := kmsg.NewPtrDescribeClusterRequest()
	if !broker {
		request.EndpointType = controllers
	}
	answer, err := request.RequestWith(ctx, k.own())
	if err != nil {
		return nil, err
	}
	return answer, refusal("DescribeCluster", answer.ErrorCode)
}

// addressOf returns the address of a node, or "".
func addressOf(cluster *kmsg.DescribeClusterResponse, id int32) string {
	for _, n := range cluster.Brokers {
		if n.NodeID == id {
			return net.JoinHostPort(n.Host, strconv.Itoa(int(n.Port)))
		}
	}
	return ""
}

// quorum is what the active controller knows of the nodes that fetch the metadata: voters, and brokers too. All times are by its clock.
type quorum struct {
	leader int32
	voters []int32
	nodes  map[int32]kmsg.DescribeQuorumResponseTopicPartitionReplicaState
	maxLag time.Duration
}

func (k *kafka) readQuorum(ctx context.Context, n *node, cluster *kmsg.DescribeClusterResponse) (*quorum, error) {
	from := k.own()
	if !n.broker && cluster.ControllerID != n.id {
		address := addressOf(cluster, cluster.ControllerID)
		if address == "" {
			return nil, errors.New("it knows none")
		}
		from = k.clients.Get(address)
	}
	request := kmsg.NewPtrDescribeQuorumRequest()
	request.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: metadataTopic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	answer, err := request.RequestWith(ctx, from)
	switch {
	case err != nil:
		return nil, err
	case answer.ErrorCode != 0:
		return nil, refusal("DescribeQuorum", answer.ErrorCode)
	case len(answer.Topics) != 1 || len(answer.Topics[0].Partitions) != 1:
		return nil, errors.New("DescribeQuorum does not describe the metadata")
	}
	log := answer.Topics[0].Partitions[0]
	q := &quorum{leader: log.LeaderID, maxLag: k.config.MaxLag, nodes: map[int32]kmsg.DescribeQuorumResponseTopicPartitionReplicaState{}}
	for _, state := range log.Observers { // a node with a new disk is listed twice
		if other, twice := q.nodes[state.ReplicaID]; !twice || state.LastFetchTimestamp > other.LastFetchTimestamp {
			q.nodes[state.ReplicaID] = state
		}
	}
	for _, state := range log.CurrentVoters {
		q.voters, q.nodes[state.ReplicaID] = append(q.voters, state.ReplicaID), state
	}
	return q, refusal("DescribeQuorum", log.ErrorCode)
}

// members returns the node itself, the voters, and the nodes that it lists. The observers are left out: they include brokers that have gone.
func (q *quorum) members(n *node, cluster *kmsg.DescribeClusterResponse) (members []record.Member) {
	ids := append([]int32{n.id}, q.voters...)
	for _, other := range cluster.Brokers {
		ids = append(ids, other.NodeID)
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		members = append(members, record.Member{ID: strconv.Itoa(int(id)), Address: addressOf(cluster, id)})
	}
	return members
}

// measure returns how far a node's metadata is behind, or nil, and an error unless the node is there and within max_lag.
func (q *quorum) measure(id int32) (*agent.Lag, error) {
	state, now := q.nodes[id], q.nodes[q.leader].LastFetchTimestamp
	if state.LastCaughtUpTimestamp <= 0 || now <= 0 {
		return nil, errors.New("has not caught up with the active controller")
	}
	silent, lag := time.Duration(now-state.LastFetchTimestamp)*time.Millisecond, time.Duration(now-state.LastCaughtUpTimestamp)*time.Millisecond
	switch {
	case silent > silence:
		return driver.Seconds(lag), fmt.Errorf("has not fetched the metadata for %s", silent.Round(time.Second))
	case lag > q.maxLag:
		return driver.Seconds(lag), fmt.Errorf("is %s behind the active controller", lag.Round(time.Second))
	}
	return driver.Seconds(lag), nil
}

// judge adds the node's place in the quorum.
func (q *quorum) judge(n *node, f *driver.Facts) {
	lag, err := q.measure(n.id)
	if err != nil {
		f.Degrade(wire.StatusUnhealthy, "it %s", err)
	}
	votes := slices.Contains(q.voters, n.id)
	f.Attributes["voter"], f.Attributes["active_controller"] = votes, q.leader
	switch {
	case n.id == q.leader:
		f.Role = record.RolePrimary
	case votes || n.broker:
		f.Role = "SECONDARY"
	default:
		f.Role = "LEARNER"
	}
	if !votes {
		return
	}
	majority := len(q.voters)/2 + 1
	f.Shards = append(f.Shards, agent.Shard{ID: metadataTopic, Role: f.Role, Lag: lag, MinHealthyCopies: majority})
	var problems []string
	for _, id := range q.voters {
		if _, err := q.measure(id); err != nil && id != n.id {
			problems = append(problems, fmt.Sprintf("node %d %s", id, err))
		}
	}
	others := len(q.voters) - 1
	if others < majority {
		f.Downtime = agent.JoinReasons(f.Downtime, "without it the controllers have no majority, so no leader of a partition can change")
	}
	if others-len(problems) < min(majority, others) {
		f.MarkUnsafe("the controllers need %d of %d voters, and %s", majority, len(q.voters), strings.Join(problems, ", and "))
	}
}
