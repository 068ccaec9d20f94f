package kafka

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

const metadataTopic = "__cluster_metadata"

// These error codes of a Metadata response are harmless. The topic is being created or deleted, or a broker is down.
var (
	topicErrors     = []int16{0, kerr.UnknownTopicOrPartition.Code, kerr.LeaderNotAvailable.Code}
	partitionErrors = []int16{0, kerr.LeaderNotAvailable.Code, kerr.ReplicaNotAvailable.Code, kerr.ListenerNotFound.Code}
)

// answers holds everything that one status check has read from the servers.
type answers struct {
	Node            *node
	Cluster         *kmsg.DescribeClusterResponse
	Features        features    `json:",omitzero"` // read only from a broker
	Partitions      []partition `json:",omitempty"`
	Degraded        []partition `json:",omitempty"` // the partitions of other brokers that lack a leader or an in-sync replica
	Quorum          *quorum     `json:",omitempty"` // nil if the active controller cannot be asked
	ControllerError string      `json:",omitempty"` // why Quorum is nil
	// Controller is set with ControllerError if the driver has asked another controller directly.
	Controller reason.Member `json:",omitzero"`
	// SilentVoters is set with ControllerError. It has those of Node.Voters that accept no connection. Recordings have neither field.
	SilentVoters []int32 `json:"-"`

	Offline  []offlineDirectory `json:",omitempty"`
	Throttle *throttle          `json:",omitempty"`
}

// partition describes a partition of a topic.
type partition struct {
	Topic            string
	topicID          [16]byte
	Number, Leader   int32
	Replicas, InSync []int32
	MinInSync        int     // 0 if unknown, which only happens for a partition of other brokers
	Moving           bool    `json:",omitempty"` // true if a reassignment is in progress
	Adding           []int32 `json:",omitempty"` // the replicas that the reassignment adds
}

func (p *partition) String() string { return p.Topic + "-" + strconv.Itoa(int(p.Number)) }

func (p *partition) topicKey() topicKey { return topicKey{p.Topic, p.topicID} }

// lacks reports whether the partition has no leader, or the broker is not in its ISR.
func (p *partition) lacks(id int32) bool { return p.Leader < 0 || !slices.Contains(p.InSync, id) }

// ask sends the requests of one status check. It returns an error if this node cannot be asked or is unsupported.
func (k *kafka) ask(ctx context.Context) (a answers, err error) {
	if a.Node, err = k.identify(ctx); err != nil {
		return a, err
	}
	if a.Cluster, err = readNodes(ctx, k.own(), a.Node); err != nil {
		return a, err
	}
	if a.Node.Broker {
		if a.Features, err = readFeatures(ctx, k.own()); err != nil {
			return a, err
		}
		if a.Partitions, a.Degraded, err = readPartitions(ctx, k.own(), a.Node.ID); err != nil {
			return a, err
		}
		if err := k.minISRCache.fill(ctx, k.own(), &a); err != nil {
			return a, err
		}
	}

	peerCtx, cancel := driver.PeerContext(ctx)
	defer cancel()
	a.Quorum, err = k.readQuorum(peerCtx, a.Node, a.Cluster)
	if err == nil && a.Node.Broker {
		err = k.readReassignments(peerCtx, a.Partitions, a.Degraded)
	}
	if err != nil {
		a.loseController(err)
		a.SilentVoters = silentVoters(ctx, k.config, a.Node)
		return a, nil
	}

	a.Offline, err = readOffline(ctx, k.own(), a.Node.ID, a.Partitions)
	for i, directory := range a.Offline {
		a.Offline[i].Fault = findFault(a.Node.PID, directory.Path)
	}
	a.Throttle = readThrottle(peerCtx, func(id int32) kmsg.Requestor {
		if address := addressOf(a.Cluster, id); id != a.Node.ID && address != "" {
			return k.clients.Get(address)
		}
		return k.own() // it refuses to describe another broker
	}, a.Node.ID, a.Partitions)
	return a, err
}

// loseController records why the active controller cannot be asked. A broker only forwards the request, so its error says nothing about
// a particular controller.
func (a *answers) loseController(err error) {
	a.Quorum, a.ControllerError = nil, driver.Brief(err).Error()
	if address := addressOf(a.Cluster, a.Cluster.ControllerID); !a.Node.Broker && a.Cluster.ControllerID != a.Node.ID && address != "" {
		a.Controller = driver.Failed(address, err)
	}
}

// seesAllTopics checks that the user may describe every topic, by asking for a topic that does not exist.
// Kafka silently omits the topics that a user may not see, so the driver would otherwise allow a stop that harms them.
func (k *kafka) seesAllTopics(ctx context.Context) error {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: new("no-such-topic.repliagent")}}
	answer, err := request.RequestWith(ctx, k.own())
	if err == nil && len(answer.Topics) == 1 && answer.Topics[0].ErrorCode == kerr.TopicAuthorizationFailed.Code {
		return reason.New(record.ReasonMissingRight, "the driver's user lacks the Describe permission on some topics").
			Advise("repliagent check lists the required privileges")
	}
	return err
}

// readPartitions returns the broker's own view of its partitions, and of the degraded partitions of other brokers. Both lists are
// sorted by topic and number, and lack MinInSync.
func readPartitions(ctx context.Context, from kmsg.Requestor, id int32) (held, degraded []partition, err error) {
	answer, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, from)
	if err != nil {
		return nil, nil, err
	}
	for _, topic := range answer.Topics {
		if topic.Topic == nil {
			return nil, nil, unknownValue{"the name of a topic", "null"}
		}
		if !slices.Contains(topicErrors, topic.ErrorCode) {
			return nil, nil, unknownValue{"the error of the topic " + *topic.Topic, errorName(topic.ErrorCode)}
		}
		for _, state := range topic.Partitions {
			p := partition{Topic: *topic.Topic, topicID: topic.TopicID, Number: state.Partition, Leader: state.Leader, Replicas: state.Replicas, InSync: state.ISR}
			switch {
			case !slices.Contains(partitionErrors, state.ErrorCode):
				return nil, nil, unknownValue{"the error of the partition " + p.String(), errorName(state.ErrorCode)}
			case slices.Contains(p.Replicas, id):
				held = append(held, p)
			case p.Leader < 0 || len(p.InSync) < len(p.Replicas):
				degraded = append(degraded, p)
			}
		}
	}
	slices.SortFunc(held, comparePartitions)
	slices.SortFunc(degraded, comparePartitions)
	return held, degraded, refusal("Metadata", answer.ErrorCode)
}

func comparePartitions(a, b partition) int {
	if a.Topic != b.Topic {
		return strings.Compare(a.Topic, b.Topic)
	}
	return int(a.Number - b.Number)
}

// readReassignments marks the partitions that are being reassigned. The broker forwards the request to the active controller.
func (k *kafka) readReassignments(ctx context.Context, lists ...[]partition) error {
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
