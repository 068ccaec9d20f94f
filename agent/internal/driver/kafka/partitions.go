package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
)

// maxShards bounds the shards of a broker.
const maxShards = 1000

// partition is one that the broker has a replica of.
type partition struct {
	topic            string
	number, leader   int32
	replicas, inSync []int32
	minInSync        int
	moving           bool // it is being reassigned
	adding           []int32
}

func (p *partition) String() string { return p.topic + "-" + strconv.Itoa(int(p.number)) }

// seesAllTopics asks for a topic that does not exist. Kafka silently leaves out the topics that a user may not see, and those would seem safe.
func (k *kafka) seesAllTopics(ctx context.Context) error {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: new("no-such-topic.repliagent")}}
	answer, err := request.RequestWith(ctx, k.own())
	if err == nil && len(answer.Topics) == 1 && answer.Topics[0].ErrorCode == kerr.TopicAuthorizationFailed.Code {
		return errors.New("its user may not describe all topics; repliagent check prints the rights")
	}
	return err
}

// readPartitions returns the partitions of a broker as that knows them, in a fixed order.
func (k *kafka) readPartitions(ctx context.Context, id int32) (held []partition, err error) {
	answer, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, k.own())
	if err != nil {
		return nil, err
	}
	var topics []string
	for _, topic := range answer.Topics {
		before := len(held)
		for _, p := range topic.Partitions {
			if slices.Contains(p.Replicas, id) && topic.Topic != nil {
				held = append(held, partition{topic: *topic.Topic, number: p.Partition, leader: p.Leader, replicas: p.Replicas, inSync: p.ISR})
			}
		}
		if len(held) > before {
			topics = append(topics, *topic.Topic)
		}
	}
	if len(held) == 0 {
		return nil, nil
	}
	const key = "min.insync.replicas"
	values, failed, err := k.own().readConfigs(ctx, kmsg.ConfigResourceTypeTopic, topics, key)
	if err != nil {
		return nil, err
	}
	held = slices.DeleteFunc(held, func(p partition) bool { return failed[p.topic] == kerr.UnknownTopicOrPartition.Code }) // deleted meanwhile
	for i, p := range held {
		if err := refusal("DescribeConfigs of "+p.topic, failed[p.topic]); err != nil {
			return nil, err
		}
		if held[i].minInSync, err = strconv.Atoi(values[p.topic][key]); err != nil {
			return nil, fmt.Errorf("%s of %s: %w", key, p.topic, err)
		}
	}
	slices.SortFunc(held, comparePartitions)
	return held, nil
}

func comparePartitions(a, b partition) int {
	if a.topic != b.topic {
		return strings.Compare(a.topic, b.topic)
	}
	return int(a.number - b.number)
}

// readMoves marks the partitions that are being reassigned. The active controller answers.
func (k *kafka) readMoves(ctx context.Context, held []partition) error {
	answer, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(ctx, k.own())
	if err != nil {
		return err
	}
	for _, topic := range answer.Topics {
		for _, p := range topic.Partitions {
			if at, found := slices.BinarySearchFunc(held, partition{topic: topic.Topic, number: p.Partition}, comparePartitions); found {
				held[at].moving, held[at].adding = true, p.AddingReplicas
			}
		}
	}
	return refusal("ListPartitionReassignments", answer.ErrorCode)
}

// some names the first of some partitions, and counts the others.
func some(partitions []*partition) string {
	if len(partitions) == 1 {
		return partitions[0].String()
	}
	return fmt.Sprintf("%s and %d more partitions", partitions[0], len(partitions)-1)
}

// judgePartitions returns the shards of a broker: one for all partitions that have the same replicas.
func judgePartitions(held []partition, id int32, q *quorum, brokers int, f *driver.Facts) []agent.Shard {
	var behind, moving, thin, tight []*partition
	needs, missing := map[string]int{}, map[int32]bool{}
	for i := range held {
		p := &held[i]
		if p.moving {
			moving = append(moving, p)
		}
		if slices.Contains(p.adding, id) {
			continue
		}
		replicas := slices.DeleteFunc(slices.Sorted(slices.Values(p.replicas)), func(other int32) bool { return slices.Contains(p.adding, other) })
		group := "brokers-" + join(replicas, "-")
		needs[group] = max(needs[group], p.minInSync)
		others := len(replicas) - 1
		if others < p.minInSync {
			tight = append(tight, p)
		}
		if !slices.Contains(p.inSync, id) || p.leader < 0 {
			behind = append(behind, p)
			continue
		}
		unfit := slices.DeleteFunc(replicas, func(other int32) bool {
			_, err := q.measure(other)
			return other == id || err == nil && slices.Contains(p.inSync, other)
		})
		if others-len(unfit) < min(p.minInSync, others) {
			thin = append(thin, p)
			for _, other := range unfit {
				missing[other] = true
			}
		}
	}
	f.Attributes["partitions"], f.Attributes["out_of_sync"] = len(held), len(behind)
	if len(behind) > 0 {
		f.Degrade(wire.StatusUnhealthy, "it is not in sync in %s", some(behind))
	}
	if len(thin) > 0 {
		f.MarkUnsafe("%s would have too few replicas in sync; waiting for node %s", some(thin), join(slices.Sorted(maps.Keys(missing)), ", "))
	}
	if len(moving) > 0 {
		f.MarkUnsafe("a reassignment is moving %s", some(moving))
	}
	if len(tight) > 0 {
		f.Downtime = fmt.Sprintf("without it, %s would be offline or below min.insync.replicas", some(tight))
	}
	if len(needs) > maxShards {
		return []agent.Shard{{ID: "brokers", MinHealthyCopies: max(1, brokers-1)}}
	}
	shards := []agent.Shard{}
	for _, group := range slices.Sorted(maps.Keys(needs)) {
		shards = append(shards, agent.Shard{ID: group, MinHealthyCopies: needs[group]})
	}
	return shards
}

func join(ids []int32, separator string) string {
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = strconv.Itoa(int(id))
	}
	return strings.Join(texts, separator)
}

// Finish gives a broker back the lead of the partitions whose preferred replica it is, once it is in sync in all that it has. After half an
// hour it only warns, because an unfinished start prevents the next one.
func (k *kafka) Finish(ctx context.Context, notes driver.Notes) error {
	const noteBy, patience = "elect_by", 30 * time.Minute
	by, err := time.Parse(time.RFC3339, notes.Get(noteBy))
	if err != nil {
		by = time.Now().Add(patience)
		if err := notes.Set(noteBy, by.Format(time.RFC3339)); err != nil {
			return err
		}
	}
	n, err := k.identify(ctx)
	if err == nil && n.broker {
		err = k.elect(ctx, n.id)
	}
	switch {
	case err == nil:
		return nil
	case time.Now().After(by):
		return driver.Warn(notes, "it does not lead its partitions again after %s: %s; run a preferred election once it is in sync", patience, err)
	}
	return fmt.Errorf("it does not lead its partitions again yet: %w", err)
}

// elect asks for the elections that a broker still needs. It returns nil only if it has found none to ask for.
func (k *kafka) elect(ctx context.Context, id int32) error {
	const most = 1000 // in one request; the controller refuses very large ones
	held, err := k.readPartitions(ctx, id)
	if err != nil {
		return err
	}
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	if err := k.readMoves(ctx, held); err != nil {
		return err
	}
	request, wanted := kmsg.NewPtrElectLeadersRequest(), 0 // its type is the preferred election
	for _, p := range held {
		switch {
		case p.moving:
		case !slices.Contains(p.inSync, id):
			return errors.New("it is catching up")
		case p.replicas[0] == id && p.leader != id:
			wanted++
			if wanted > most {
				continue
			}
			if last := len(request.Topics) - 1; last < 0 || request.Topics[last].Topic != p.topic {
				request.Topics = append(request.Topics, kmsg.ElectLeadersRequestTopic{Topic: p.topic})
			}
			topic := &request.Topics[len(request.Topics)-1]
			topic.Partitions = append(topic.Partitions, p.number)
		}
	}
	if wanted == 0 { // a request without topics is one for all partitions
		return nil
	}
	answer, err := request.RequestWith(ctx, k.own())
	if err != nil {
		return err
	}
	codes := []int16{answer.ErrorCode}
	for _, topic := range answer.Topics {
		for _, p := range topic.Partitions {
			if p.ErrorCode != kerr.ElectionNotNeeded.Code {
				codes = append(codes, p.ErrorCode)
			}
		}
	}
	if err := refusal("ElectLeaders", codes...); err != nil {
		return err
	}
	return fmt.Errorf("waiting for the result of %d elections", wanted)
}
