package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/replicante-io/playbooks/agent/internal/driver"
)

const metadataTopic = "__cluster_metadata"

// answers holds everything that one status check learns from the servers.
type answers struct {
	Node            *node
	Cluster         *kmsg.DescribeClusterResponse
	Partitions      []partition `json:",omitempty"`
	Degraded        []partition `json:",omitempty"` // the partitions of other brokers that lack a leader or an in-sync replica
	Quorum          *quorum     `json:",omitempty"` // nil if the active controller cannot be asked
	ControllerError string      `json:",omitempty"` // why Quorum is nil
}

// partition describes a partition of a topic.
type partition struct {
	Topic            string
	Number, Leader   int32
	Replicas, InSync []int32
	MinInSync        int     // 0 if unknown, which only happens for a partition of other brokers
	Moving           bool    `json:",omitempty"` // true if a reassignment is in progress
	Adding           []int32 `json:",omitempty"` // the replicas that the reassignment adds
}

func (p *partition) String() string { return p.Topic + "-" + strconv.Itoa(int(p.Number)) }

// quorum is the active controller's view of the nodes that fetch the metadata log. Brokers that do not vote are observers.
type quorum struct {
	Leader            int32
	Voters, Observers []fetcher
}

// fetcher is a node's progress in fetching the metadata log. The times are Unix milliseconds on the active controller's clock.
type fetcher struct {
	ID                      int32
	LastFetch, LastCaughtUp int64
}

// ask sends the requests of one status check. It returns an error if this node cannot be asked or is unsupported.
func (k *kafka) ask(ctx context.Context) (a answers, err error) {
	if a.Node, err = k.identify(ctx); err != nil {
		return a, err
	}
	if a.Cluster, err = k.readNodes(ctx, a.Node.Broker); err != nil {
		return a, err
	}
	if a.Node.Broker {
		if a.Partitions, a.Degraded, err = k.readPartitions(ctx, a.Node.ID); err != nil {
			return a, err
		}
	}

	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	a.Quorum, err = k.readQuorum(ctx, a.Node, a.Cluster)
	if err == nil && a.Node.Broker {
		err = k.readMoves(ctx, a.Partitions, a.Degraded)
	}
	if err != nil {
		a.Quorum, a.ControllerError = nil, err.Error()
	}
	return a, nil
}

// readNodes lists the unfenced brokers if the server is a broker. Otherwise it lists the controllers.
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

// readQuorum asks the active controller for the state of the metadata log. A broker forwards the request, but a controller does not.
func (k *kafka) readQuorum(ctx context.Context, n *node, cluster *kmsg.DescribeClusterResponse) (*quorum, error) {
	from := k.own()
	if !n.Broker && cluster.ControllerID != n.ID {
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
	q := &quorum{Leader: log.LeaderID, Voters: fetchers(log.CurrentVoters), Observers: fetchers(log.Observers)}
	return q, refusal("DescribeQuorum", log.ErrorCode)
}

func fetchers(states []kmsg.DescribeQuorumResponseTopicPartitionReplicaState) (all []fetcher) {
	for _, state := range states {
		all = append(all, fetcher{ID: state.ReplicaID, LastFetch: state.LastFetchTimestamp, LastCaughtUp: state.LastCaughtUpTimestamp})
	}
	return all
}

// seesAllTopics checks that the user may describe every topic, by asking for a topic that does not exist.
// Kafka silently omits the topics that a user may not see, so the driver would otherwise allow a stop that harms them.
func (k *kafka) seesAllTopics(ctx context.Context) error {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: new("no-such-topic.repliagent")}}
	answer, err := request.RequestWith(ctx, k.own())
	if err == nil && len(answer.Topics) == 1 && answer.Topics[0].ErrorCode == kerr.TopicAuthorizationFailed.Code {
		return errors.New("its user may not describe all topics; repliagent check prints the rights")
	}
	return err
}

// readPartitions returns the broker's own view of its partitions, and of the degraded partitions of other brokers. Both lists are
// sorted by topic and number.
func (k *kafka) readPartitions(ctx context.Context, id int32) (held, degraded []partition, err error) {
	answer, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, k.own())
	if err != nil {
		return nil, nil, err
	}
	var all []partition
	var topics []string
	for _, topic := range answer.Topics {
		before := len(all)
		for _, p := range topic.Partitions {
			if (slices.Contains(p.Replicas, id) || p.Leader < 0 || len(p.ISR) < len(p.Replicas)) && topic.Topic != nil {
				all = append(all, partition{Topic: *topic.Topic, Number: p.Partition, Leader: p.Leader, Replicas: p.Replicas, InSync: p.ISR})
			}
		}
		if len(all) > before {
			topics = append(topics, *topic.Topic)
		}
	}
	if len(all) == 0 {
		return nil, nil, nil
	}
	const key = "min.insync.replicas"
	values, failed, err := k.own().readConfigs(ctx, kmsg.ConfigResourceTypeTopic, topics, key)
	if err != nil {
		return nil, nil, err
	}
	slices.SortFunc(all, comparePartitions)
	for _, p := range all {
		p.MinInSync, err = strconv.Atoi(values[p.Topic][key])
		switch {
		case failed[p.Topic] == kerr.UnknownTopicOrPartition.Code: // the topic was deleted between the two requests
		case !slices.Contains(p.Replicas, id):
			degraded = append(degraded, p)
		case failed[p.Topic] != 0:
			return nil, nil, refusal("DescribeConfigs of "+p.Topic, failed[p.Topic])
		case err != nil:
			return nil, nil, fmt.Errorf("%s of %s: %w", key, p.Topic, err)
		default:
			held = append(held, p)
		}
	}
	return held, degraded, nil
}

func comparePartitions(a, b partition) int {
	if a.Topic != b.Topic {
		return strings.Compare(a.Topic, b.Topic)
	}
	return int(a.Number - b.Number)
}

// readMoves marks the partitions that are being reassigned. The broker forwards the request to the active controller.
func (k *kafka) readMoves(ctx context.Context, lists ...[]partition) error {
	answer, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(ctx, k.own())
	if err != nil {
		return err
	}
	for _, topic := range answer.Topics {
		for _, p := range topic.Partitions {
			for _, list := range lists {
				if at, found := slices.BinarySearchFunc(list, partition{Topic: topic.Topic, Number: p.Partition}, comparePartitions); found {
					list[at].Moving, list[at].Adding = true, p.AddingReplicas
				}
			}
		}
	}
	return refusal("ListPartitionReassignments", answer.ErrorCode)
}
